//! Which certificates open which accounts.

use std::time::Duration;

use rand::prelude::*;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa};
use rustls::pki_types::{CertificateDer, UnixTime};

use super::Search::{Narrow, Wide};
use super::*;
use crate::authority::{self, HostUse};
use crate::{Account, Change, Clients, Contents, Declaration, Document, Phase, Serial};

const DAY: Duration = Duration::from_hours(24);

type Ca = CertifiedIssuer<'static, rcgen::KeyPair>;

fn now() -> i64 {
    tls::seconds(UnixTime::now())
}

fn chain(pem: &str) -> Vec<CertificateDer<'static>> {
    tls::certificates(pem.as_bytes()).unwrap().all
}

fn account(name: &str, clients: Clients) -> Account {
    let document = Document { clients, ..Document::new(name.parse().unwrap()) };
    let mut account = Account::new(document, 0);
    account.authorities.push(authority::of_account(account.id).unwrap());
    account
}

fn issued_by(account: &Account) -> String {
    authority::issue_client(&account.authorities[0], "root", DAY).unwrap().certificate
}

fn catalogue<'a>(accounts: impl IntoIterator<Item = &'a Account>) -> Contents {
    let mut contents = Contents::default();
    for account in accounts {
        contents.apply(&Change::account(account.clone()));
    }
    contents
}

fn index<'a>(accounts: impl IntoIterator<Item = &'a Account>) -> Index {
    let mut index = Index::default();
    index.update(&catalogue(accounts));
    index
}

fn named(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.use_authority_key_identifier_extension = true;
    params
}

fn ca(common_name: &str, parent: Option<&Ca>) -> Ca {
    let mut params = named(common_name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = rcgen::KeyPair::generate().unwrap();
    match parent {
        Some(parent) => CertifiedIssuer::signed_by(params, key, parent).unwrap(),
        None => CertifiedIssuer::self_signed(params, key).unwrap(),
    }
}

fn client(params: &CertificateParams, ca: &Ca) -> String {
    params.signed_by(&rcgen::KeyPair::generate().unwrap(), ca).unwrap().pem()
}

fn trusting(ca: &Ca, names: &[&str]) -> Clients {
    let names = names.iter().map(ToString::to_string).collect();
    Clients { ca: Some(ca.pem()), names, ..Clients::default() }
}

fn pinning(pem: &str) -> Clients {
    Clients { certificates: vec![pem.to_owned()], ..Clients::default() }
}

#[test]
fn an_issued_certificate_opens_its_account_and_no_other() {
    let shop = account("shop", Clients::default());
    let bank = account("bank", Clients::default());
    let index = index([&shop, &bank]);
    let credential = chain(&issued_by(&shop));

    assert_eq!(index.find(&credential, now(), Narrow), Ok(shop.id));
    assert_eq!(index.open("shop", &credential, now(), Narrow), Ok(shop.id));
    assert!(matches!(index.open("bank", &credential, now(), Narrow), Err(Refusal::NotTrusted(..))));
    assert!(matches!(
        index.open("none", &credential, now(), Narrow),
        Err(Refusal::NoSuchAccount(_))
    ));

    let service = authority::of_service().unwrap();
    let of_host = authority::issue_host(&service, "a", HostUse::Links, DAY).unwrap();
    let refusal = index.find(&chain(&of_host.certificate), now(), Narrow);
    assert!(matches!(refusal, Err(Refusal::Unknown { .. })));
}

#[test]
fn a_new_certificate_works_on_a_clock_that_is_behind_and_ends_on_time() {
    let shop = account("shop", Clients::default());
    let index = index([&shop]);
    let credential = chain(&issued_by(&shop));

    assert!(index.find(&credential, now() - 30 * 60, Narrow).is_ok());
    let refusal = index.find(&credential, now() + 25 * 60 * 60, Narrow).unwrap_err();
    assert!(refusal.to_string().contains("it expired at"), "{refusal}");
}

#[test]
fn a_pinned_certificate_signs_nothing() {
    let pinned = ca("self-signed", None);
    let shop = account("shop", pinning(&pinned.pem()));
    let index = index([&shop]);

    assert_eq!(index.find(&chain(&pinned.pem()), now(), Narrow), Ok(shop.id));
    let signed = client(&named("root"), &pinned) + &pinned.pem();
    assert!(index.open("shop", &chain(&signed), now(), Narrow).is_err());
}

#[test]
fn accounts_that_share_a_ca_are_told_apart_by_names() {
    let shared = ca("operator", None);
    let between = ca("between", Some(&shared));
    let name = |number| format!("tenant-{number}");
    let accounts: Vec<_> =
        (0..40).map(|number| account(&name(number), trusting(&shared, &[&name(number)]))).collect();
    let index = index(&accounts);

    let credential = chain(&(client(&named("tenant-7"), &between) + &between.pem()));
    assert_eq!(index.find(&credential, now(), Narrow), Ok(accounts[7].id));
    let refusal = index.open("tenant-8", &credential, now(), Narrow).unwrap_err();
    assert!(refusal.to_string().contains("clients.names"), "{refusal}");

    // The names do not limit the account's own CA.
    assert_eq!(index.find(&chain(&issued_by(&accounts[8])), now(), Narrow), Ok(accounts[8].id));
}

#[test]
fn cas_with_one_subject_are_told_apart_by_key_ids() {
    let cas: Vec<_> = (0..40).map(|_| ca("etcd-ca", None)).collect();
    let accounts: Vec<_> =
        (0..40).map(|at| account(&format!("a{at}"), trusting(&cas[at], &[]))).collect();
    let mut params = named("kube-apiserver");
    let with_id = chain(&client(&params, &cas[3]));
    params.use_authority_key_identifier_extension = false;
    let without_id = chain(&client(&params, &cas[3]));

    assert_eq!(index(&accounts).find(&with_id, now(), Narrow), Ok(accounts[3].id));
    assert_eq!(index(&accounts).find(&without_id, now(), Narrow), Err(Refusal::TooManyCandidates));
    assert_eq!(index(&accounts).find(&without_id, now(), Wide), Ok(accounts[3].id));
    assert_eq!(index(&accounts).open("a3", &without_id, now(), Narrow), Ok(accounts[3].id));
    assert_eq!(index(&accounts[..5]).find(&without_id, now(), Narrow), Ok(accounts[3].id));
}

#[test]
fn a_certificate_that_two_accounts_trust_selects_neither() {
    let shared = ca("operator", None);
    let both = ["shop", "bank"].map(|name| account(name, trusting(&shared, &[])));
    let refusal = index(&both).find(&chain(&client(&named("x"), &shared)), now(), Narrow);
    assert!(matches!(refusal, Err(Refusal::Ambiguous(..))));
}

#[test]
fn a_name_lets_no_client_into_the_account_that_trusts_the_root_above_its_ca() {
    let root = ca("root", None);
    let upper = ca("upper", Some(&root));
    let lower = ca("lower", Some(&upper));
    let bank = account("bank", trusting(&root, &[]));
    let shop = account("shop", trusting(&lower, &[]));
    let index = index([&bank, &shop]);

    let of_shop = client(&named("x"), &lower);
    assert_eq!(index.open("shop", &chain(&of_shop), now(), Narrow), Ok(shop.id));
    let up_to_the_root = chain(&(of_shop + &lower.pem() + &upper.pem()));
    assert!(matches!(
        index.open("bank", &up_to_the_root, now(), Narrow),
        Err(Refusal::Ambiguous(..))
    ));
}

#[test]
fn an_update_reports_the_accounts_whose_trust_has_changed() {
    let mut shop = account("shop", Clients::default());
    let old = chain(&issued_by(&shop));
    let mut index = index([&shop]);

    shop.document.quota_bytes += 1;
    assert_eq!(index.update(&catalogue([&shop])), []);
    assert!(index.find(&old, now(), Narrow).is_ok());

    shop.authorities = vec![authority::of_account(shop.id).unwrap()];
    let new = chain(&issued_by(&shop));
    assert_eq!(index.update(&catalogue([&shop])), [shop.id]);
    assert!(index.find(&old, now(), Narrow).is_err() && index.find(&new, now(), Narrow).is_ok());

    shop.phase = Phase::Deleted { at: 1, erase_at: 2, waited: 0 };
    assert_eq!(index.update(&catalogue([&shop])), [shop.id]);
    assert!(
        index.find(&new, now(), Narrow).is_err()
            && index.open("shop", &new, now(), Narrow).is_err()
    );
}

#[test]
fn an_update_reports_the_accounts_that_have_guests_of_a_changed_one() {
    let mut shop = account("shop", Clients::default());
    let bank = account("bank", Clients::default());
    let branch = account("branch", Clients { of: Some(shop.name().clone()), ..Clients::default() });
    let mut contents = catalogue([&shop, &bank, &branch]);
    let mut index = Index::default();
    index.update(&contents);

    shop.authorities = vec![authority::of_account(shop.id).unwrap()];
    contents.apply(&Change::account(shop.clone()));
    assert_eq!(index.update(&contents), [shop.id, branch.id]);
}

#[test]
fn an_index_that_follows_the_edits_agrees_with_a_new_one() {
    let mut rng = StdRng::seed_from_u64(1);
    let pool = ["a", "a", "b", "c"].map(|name| account(name, Clients::default()));
    let chains = pool.each_ref().map(|it| chain(&issued_by(it)));
    let opened = |index: &Index| chains.each_ref().map(|it| index.find(it, now(), Narrow).ok());

    let mut contents = Contents::default();
    let mut earlier = contents.clone();
    let mut follower = Index::default();
    for step in 0..2500 {
        let mut drawn = pool.choose(&mut rng).unwrap().clone();
        match rng.random_range(0..1000) {
            0..2 => earlier = contents.clone(),
            2 => contents = earlier.clone(),
            3..200 => contents.apply(&Change::RemoveAccount(drawn.name().clone())),
            200..400 => {
                drawn.phase = Phase::Deleted { at: 1, erase_at: 2, waited: 0 };
                contents.apply(&Change::account(drawn));
            }
            _ => contents.apply(&Change::account(drawn)),
        }

        if rng.random_ratio(1, 3) {
            let before = opened(&follower);
            let reported = follower.update(&contents);
            let expected = opened(&index(contents.accounts().map(|it| &**it)));
            assert_eq!(opened(&follower), expected, "step {step}");

            let closed = before.iter().zip(expected).filter(|(_, now)| now.is_none());
            let mut closed = closed.filter_map(|(before, _)| *before);
            assert!(closed.all(|id| reported.contains(&id)), "step {step}");
        }
    }
}

#[test]
fn documents_overlap_if_one_credential_would_open_both() {
    let root = ca("root", None);
    let below = ca("below", Some(&root));
    let signed = client(&named("x"), &root);
    let overlaps = |one, other| overlap(&account("a", one), &account("b", other)).is_some();

    assert!(overlaps(trusting(&root, &[]), trusting(&root, &["x"])));
    assert!(overlaps(trusting(&root, &["x", "y"]), trusting(&below, &["y"])));
    assert!(overlaps(trusting(&root, &["x"]), pinning(&signed)));
    assert!(overlaps(pinning(&signed), pinning(&signed)));
    assert!(!overlaps(trusting(&root, &["x"]), trusting(&root, &["y"])));
    assert!(!overlaps(trusting(&root, &["y"]), pinning(&signed)));
    assert!(!overlaps(trusting(&root, &[]), trusting(&ca("root", None), &[])));

    let shop = account("shop", Clients::default());
    assert!(overlap(&shop, &account("bank", pinning(&issued_by(&shop)))).is_some());
}

#[test]
fn clients_that_no_host_could_use_are_refused() {
    let pair = authority::of_service().unwrap();
    let good = pair.certificate;
    let names = vec!["x".to_owned()];
    assert_eq!(check_clients(&pinning(&good)), Ok(()));

    for (clients, expected) in [
        (pinning("text"), "is not PEM"),
        (pinning(&(good.clone() + &pair.key.0)), "has a private key"),
        (pinning(&good.repeat(2)), "several certificates"),
        (Clients { certificates: vec![good.clone(); 3], ..Clients::default() }, "at most 2"),
        (Clients { ca: Some(good.repeat(9)), ..Clients::default() }, "more than 8"),
        (Clients { names, ..Clients::default() }, "limits clients.ca"),
    ] {
        let error = check_clients(&clients).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_expired_or_revoked_certificate_is_traced_to_its_account_and_a_forged_one_is_not() {
    let later = now() + 2 * 86_400;
    let mut shop = account("shop", Clients::default());
    let own = chain(&issued_by(&shop));
    // Its CA has the very name of the account's.
    let forger = authority::of_account(shop.id).unwrap();
    let forged = chain(&authority::issue_client(&forger, "root", DAY).unwrap().certificate);

    assert_eq!(index([&shop]).lapsed(&own, now()), None);
    assert_eq!(index([&shop]).lapsed(&own, later), Some((shop.id, Lapse::OutOfDate)));
    assert_eq!(index([&shop]).lapsed(&forged, later), None);

    shop.revoke_authorities(0);
    assert!(index([&shop]).find(&own, now(), Narrow).is_err());
    assert_eq!(index([&shop]).lapsed(&own, now()), Some((shop.id, Lapse::Revoked)));
    assert_eq!(index([&shop]).lapsed(&forged, now()), None);
}

/// One step of [`nothing_that_is_done_to_one_account_moves_the_clients_of_another`].
fn draw_change(
    rng: &mut StdRng,
    old: &Account,
    cas: &[Ca],
    leaves: &[String],
    step: i64,
) -> Account {
    // The account "c" is a tenant's.
    let by = Declaration { revision: step, is_limited: old.name().as_str() == "c" };
    let with_clients =
        |clients| old.with_document(Document { clients, ..old.document.clone() }, by);
    let mut new = old.clone();
    let names = *[&[][..], &[], &["x"], &["y"], &["x", "y"]].choose(rng).unwrap();
    match rng.random_range(0..8) {
        0 => new.is_suspended = !old.is_suspended,
        1 => new.phase = Phase::Deleted { at: 1, erase_at: 2, waited: 0 },
        2 => new.phase = Phase::Active,
        3 => {
            let leaf = chain(leaves.choose(rng).unwrap()).remove(0);
            let serial = Serial::of(tls::Certificate::parse(&leaf).unwrap().serial());
            new.revoked_serials.insert(serial);
        }
        4 => {
            let leaf = leaves.choose(rng).unwrap().split_inclusive("END CERTIFICATE-----").next();
            new = with_clients(pinning(leaf.unwrap()));
        }
        _ => new = with_clients(trusting(cas.choose(rng).unwrap(), names)),
    }
    new
}

#[test]
fn nothing_that_is_done_to_one_account_moves_the_clients_of_another() {
    let mut arrivals = 0;
    for seed in 0..60 {
        let rng = &mut StdRng::seed_from_u64(seed);

        // Two deep trees of CAs, some with the same name. A client presents its whole path.
        let mut cas: Vec<Ca> = Vec::new();
        let mut paths: Vec<String> = Vec::new();
        for at in 0..7_usize {
            let parent = (at > 1).then(|| at - rng.random_range(1..=2));
            let new = ca(["one", "other"].choose(rng).unwrap(), parent.map(|it| &cas[it]));
            paths.push(new.pem() + parent.map_or("", |it| &paths[it]));
            cas.push(new);
        }
        let of_each = cas.iter().zip(&paths).flat_map(|it| [(it, "x"), (it, "y")]);
        let leaves =
            Vec::from_iter(of_each.map(|((ca, path), name)| client(&named(name), ca) + path));
        let chains = Vec::from_iter(leaves.iter().map(|leaf| chain(leaf)));

        let mut accounts =
            Vec::from_iter(["a", "b", "c"].map(|it| account(it, Clients::default())));
        let mut known = index(&accounts);
        for step in 1..25 {
            // In half of the seeds every client connects, and its host notes the way.
            let have_connected = seed % 2 == 0;
            let before = Vec::from_iter(chains.iter().map(|it| known.find(it, now(), Narrow).ok()));
            for (chain, id) in chains.iter().zip(&before).filter(|_| have_connected) {
                let Some(noted) = id.and_then(|id| known.with_client(id, chain, now())) else {
                    continue;
                };
                *accounts.iter_mut().find(|it| it.id == noted.id).unwrap() = noted.clone();
                known.update(&catalogue(&accounts));
            }

            let at = rng.random_range(0..accounts.len());
            let (old, new) = (&accounts[at], draw_change(rng, &accounts[at], &cas, &leaves, step));
            let is_refused =
                accounts.iter().any(|it| it.id != new.id && overlap(&new, it).is_some());
            if is_refused {
                continue;
            }
            let has_same_clients = new.document.clients == old.document.clients;
            let changed = new.id;
            accounts[at] = new;
            known.update(&catalogue(&accounts));

            let is_pinned = |presented: &[CertificateDer<'_>]| {
                let mut pins = accounts.iter().flat_map(|it| &it.document.clients.certificates);
                pins.any(|pin| chain(pin)[0] == presented[0])
            };
            for (chain, before) in chains.iter().zip(before) {
                let after = known.find(chain, now(), Narrow).ok();
                if after == Some(accounts[2].id) {
                    // The tenant gets only what it would also trust without the CAs in between.
                    let alone = index([&accounts[2]]).find(&chain[..1], now(), Narrow);
                    assert_eq!(alone.ok(), after, "seed {seed}, step {step}");
                }

                let Some(id) = before else { continue };
                let name = accounts.iter().find(|it| it.id == id).unwrap().name();
                if id != changed {
                    arrivals += 1;
                    let is_refused = after.is_none() && !have_connected;
                    assert!(after == before || is_refused, "seed {seed}, step {step}");
                    assert_eq!(known.open(name.as_str(), chain, now(), Narrow), Ok(id));
                } else if has_same_clients || (have_connected && !is_pinned(chain)) {
                    assert!(after.is_none() || after == before, "seed {seed}, step {step}");
                }
            }
        }
    }
    assert!(arrivals > 1000, "only {arrivals} clients were checked");
}

#[test]
fn a_new_certificate_that_its_account_has_yet_to_declare_does_not_get_into_that_of_its_root() {
    let root = ca("root", None);
    let policy = ca("policy", Some(&root));
    let [issuing, successor] = [(); 2].map(|()| ca("issuing", Some(&policy)));
    let issue = |name, ca: &Ca| chain(&(client(&named(name), ca) + &ca.pem() + &policy.pem()));
    let declare = |account: &Account, clients, revision| {
        let by = Declaration { revision, is_limited: false };
        account.with_document(Document { clients, ..account.document.clone() }, by)
    };

    // The bank pins its client, which connects. Another change to its clients removes nothing.
    let leaf = client(&named("x"), &issuing);
    let first = chain(&(leaf.clone() + &issuing.pem() + &policy.pem()));
    let bank = declare(&account("bank", Clients::default()), pinning(&leaf), 1);
    let bank = index([&bank]).with_client(bank.id, &first, now()).unwrap();
    let more = Clients { ca: Some(ca("other", None).pem()), ..pinning(&leaf) };
    let bank = declare(&bank, more, 2);

    let shop = declare(&account("shop", Clients::default()), trusting(&root, &[]), 3);
    let index = index([&bank, &shop]);
    for renewed in [issue("x", &issuing), issue("x", &successor)] {
        assert!(matches!(index.find(&renewed, now(), Narrow), Err(Refusal::OfAnother { .. })));
    }
    assert_eq!(index.find(&first, now(), Narrow), Ok(bank.id));
    assert_eq!(index.find(&issue("y", &successor), now(), Narrow), Ok(shop.id));

    // The bank pins the next certificate early, and the old one has got into the shop meanwhile.
    let next = client(&named("x"), &issuing);
    let bank = declare(&bank, pinning(&next), 4);
    let shop = index.with_client(shop.id, &first, now()).unwrap();
    let next = chain(&(next + &issuing.pem() + &policy.pem()));
    assert_eq!(self::index([&bank, &shop]).find(&next, now(), Narrow), Ok(bank.id));
}

#[test]
fn the_root_of_a_limited_administrator_neither_gets_nor_locks_out_a_client_that_names_no_account() {
    let root = ca("root", None);
    let policy = ca("policy", Some(&root));
    let issuing = ca("issuing", Some(&policy));
    let deep = |name| chain(&(client(&named(name), &issuing) + &issuing.pem() + &policy.pem()));
    let declare = |account: &Account, clients, revision, is_limited| {
        let document = Document { clients, ..account.document.clone() };
        account.with_document(document, Declaration { revision, is_limited })
    };
    let only_by_name = |account: &Account, client: &str| {
        Err(Refusal::OnlyByName {
            account: account.name().clone(),
            subject: format!("CN={client}"),
            issuer: "CN=issuing".to_owned(),
        })
    };

    let team = declare(&account("team", Clients::default()), trusting(&root, &[]), 1, true);
    let bank = declare(&account("bank", Clients::default()), trusting(&issuing, &["x"]), 2, false);
    let both = index([&team, &bank]);
    assert_eq!(both.find(&deep("x"), now(), Narrow), Ok(bank.id));
    assert_eq!(both.find(&deep("undeclared"), now(), Narrow), only_by_name(&team, "undeclared"));
    assert_eq!(both.open("team", &deep("own"), now(), Narrow), Ok(team.id));
    assert_eq!(both.find(&chain(&client(&named("own"), &root)), now(), Narrow), Ok(team.id));

    // The bank's client has once asked for the wrong account.
    let mistaken = index([&both.with_client(team.id, &deep("x"), now()).unwrap(), &bank]);
    assert_eq!(mistaken.find(&deep("x"), now(), Narrow), Ok(bank.id));
    assert_eq!(mistaken.open("bank", &deep("x"), now(), Narrow), Ok(bank.id));

    // A tenant declares the issuer below an older root, and the root's client asks for it once.
    let older = declare(&account("older", Clients::default()), trusting(&root, &[]), 1, false);
    let later = declare(&account("later", Clients::default()), trusting(&issuing, &[]), 2, true);
    let later = index([&older, &later]).with_client(later.id, &deep("x"), now()).unwrap();
    assert_eq!(index([&older, &later]).open("older", &deep("x"), now(), Narrow), Ok(older.id));
    let older = index([&older, &later]).with_client(older.id, &deep("x"), now()).unwrap();
    assert_ne!(index([&older, &later]).find(&deep("x"), now(), Narrow), Ok(later.id));

    // The bank is erased. The operator's later change endorses nothing that the tenant declared.
    let team = declare(&team, trusting(&root, &["x"]), 3, false);
    assert_eq!(index([&team]).find(&deep("x"), now(), Narrow), only_by_name(&team, "x"));

    // A name that the tenant adds to the operator's root is the tenant's declaration.
    let shop = declare(&account("shop", Clients::default()), trusting(&root, &["y"]), 4, false);
    let shop = declare(&shop, trusting(&root, &["x", "y"]), 5, true);
    assert_eq!(index([&shop]).find(&deep("y"), now(), Narrow), Ok(shop.id));
    assert_eq!(index([&shop]).find(&deep("x"), now(), Narrow), only_by_name(&shop, "x"));
}
