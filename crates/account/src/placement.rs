//! Decides which hosts run an account.
//!
//! The answer is a function of the catalogue alone, so every host computes the same, and no
//! controller has to assign anything. Hosts that see different revisions disagree for a moment.
//! That costs an extra member and no correctness, because the slots of the account's journal order
//! all of its members.
//!
//! The function is rendezvous hashing: each pair of account and host has a score, and the highest
//! win. A host that comes or goes therefore moves only the accounts that it wins or had won.
//!
//! An account that lists regions has winners in each of them. One that lists none has them among
//! the hosts near the journal, because every write waits for a round trip to there.
//!
//! Size and load enter through the catalogue too. A host that has no room for an account, or wants
//! to be rid of it, *declines* it in its [footprint](crate::Footprint), and then comes after its
//! equals. Only a host's own decision changes that order, so no account moves because a figure
//! wavers.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::contents::Contents;
use crate::document::Document;
use crate::host::{Host, Presence};
use crate::id::AccountId;
use crate::record::Account;

/// A host is far if it is at least this much further from the journal than another. The zones of
/// one region differ by much less.
pub const FAR_MS: u32 = 20;
/// The most copies of an account in all regions. A cluster can list 100 members, and those that are
/// moving count twice.
const MAX_MEMBERS: usize = 80;

/// Warm followers bring an account's members up to this number.
pub const WARM_MEMBERS: usize = 3;

/// The hosts for the copies of `account`. There are fewer if fewer run, and none if no host of its
/// regions does.
///
/// The first is the best one to lead: it is no observer unless all are, and no other that may lead
/// is much nearer to the journal.
#[must_use]
pub fn hosts<'a>(contents: &'a Contents, account: &Account) -> Vec<&'a Arc<Host>> {
    winners(account, candidates(contents, account))
}

/// The hosts besides [`hosts`] that may run a warm follower of `account`, the best first. They
/// could take the lead without making its writes slower.
#[must_use]
pub fn followers<'a>(contents: &'a Contents, account: &Account) -> Vec<&'a Arc<Host>> {
    let mut others = candidates(contents, account);
    let placed = winners(account, others.clone());

    // Each host would allow the whole of a ceiling.
    let has_room = placed.len() < WARM_MEMBERS && account.document.throughput.ceiling.is_none();
    if !has_room {
        return Vec::new();
    }

    let Some(first) = placed.first() else { return Vec::new() };
    let detours = Detours::new(contents);
    others.retain(|host| {
        let is_placed = placed.iter().any(|it| it.name == host.name);
        let is_far = exceeds(detours.of(host), detours.of(first));
        !(is_placed || is_far || host.is_observer || host.is_drained)
    });
    others
}

/// The [`hosts`] of `account`, and those of its [`followers`] that go before all others. Clients
/// that enter only there are not forwarded while those hosts have memory to spare.
#[must_use]
pub fn preferred<'a>(contents: &'a Contents, account: &Account) -> Vec<&'a Arc<Host>> {
    let mut preferred = hosts(contents, account);
    let missing = WARM_MEMBERS.saturating_sub(preferred.len());
    preferred.extend(followers(contents, account).into_iter().take(missing));
    preferred
}

/// As [`hosts`], if the host with this name were down.
#[must_use]
pub fn hosts_without<'a>(
    contents: &'a Contents,
    account: &Account,
    name: &str,
) -> Vec<&'a Arc<Host>> {
    let declined_by = declined_by(contents, account);
    winners(
        account,
        ranked(contents, account, declined_by, |host| host.is_running() && host.name != name),
    )
}

/// True if `host` is down, and has neither stopped in order nor given its accounts up.
#[must_use]
pub fn has_crashed(contents: &Contents, host: &Host) -> bool {
    host.has_ended() && contents.load_of(host).is_some()
}

/// All hosts that may run `account`, the best first.
#[must_use]
pub fn candidates<'a>(contents: &'a Contents, account: &Account) -> Vec<&'a Arc<Host>> {
    ranked(contents, account, declined_by(contents, account), Host::is_running)
}

/// The [`declined_by`](crate::Footprint::declined_by) with which the copy on the host `from` goes
/// to `to`, and the others stay. `None` if there is none, because the two are not equals.
#[must_use]
pub fn steer(contents: &Contents, account: &Account, from: &str, to: &str) -> Option<Vec<String>> {
    let before = hosts(contents, account);
    let has = |hosts: &[&Arc<Host>], name: &str| hosts.iter().any(|host| host.name == name);
    if !heeds_footprints(contents) || has(&before, to) {
        return None;
    }

    let others = candidates(contents, account).into_iter().map(|host| host.name.clone());
    let mut declined_by: Vec<_> = others.filter(|it| it != to && !has(&before, it)).collect();
    // If `to` has no room after all, the copy stays where it is.
    declined_by.insert(0, from.to_owned());

    let after = winners(account, ranked(contents, account, &declined_by, Host::is_running));
    (has(&after, to) && !has(&after, from)).then_some(declined_by)
}

/// False while a host runs whose release places without footprints. The hosts would refuse each
/// other's clients if they disagreed.
fn heeds_footprints(contents: &Contents) -> bool {
    let mut hosts = contents.hosts.values().filter(|host| host.presence != Presence::Down);
    hosts.all(|host| contents.load_of(host).is_some())
}

fn declined_by<'a>(contents: &'a Contents, account: &Account) -> &'a [String] {
    match contents.footprints.get(&account.id) {
        Some(it) if !it.declined_by.is_empty() && heeds_footprints(contents) => &it.declined_by,
        _ => &[],
    }
}

/// The hosts of the account's regions for which `counts` is true, the best first.
fn ranked<'a>(
    contents: &'a Contents,
    account: &Account,
    declined_by: &[String],
    counts: impl Fn(&Host) -> bool,
) -> Vec<&'a Arc<Host>> {
    let document = &account.document;
    let mut hosts: Vec<_> = contents.hosts.values().filter(|host| counts(host)).collect();
    if !document.regions.is_empty() {
        hosts.retain(|host| region_of(document, host).is_some());
    }
    // Observers cannot replace the others, which had better say why they do not serve.
    if hosts.iter().any(|host| !host.is_observer && may_use_backend(contents, account, host)) {
        hosts.retain(|host| may_use_backend(contents, account, host));
    }
    if hosts.iter().any(|host| !host.is_observer && !is_excluded(contents, account, &host.name)) {
        hosts.retain(|host| !is_excluded(contents, account, &host.name));
    }
    leave_out_drained(&mut hosts);

    let detours = Detours::new(contents);
    let may_lead = hosts.iter().filter(|host| !host.is_observer);
    let least = may_lead.map(|host| detours.of(host)).min().unwrap_or(0);
    hosts.sort_by_cached_key(|host| {
        let is_far = exceeds(detours.of(host), least);
        let declined = declined_by.iter().position(|name| *name == host.name);
        let score = Reverse(score(account.id, &host.name));
        (host.is_observer, is_far, region_of(document, host), declined, score)
    });
    hosts
}

/// True if `host` has failed for the account's backend, although it is not marked down.
#[must_use]
pub fn is_excluded(contents: &Contents, account: &Account, host: &str) -> bool {
    contents.exclusions.get(&account.place.backend).is_some_and(|hosts| hosts.contains(host))
}

/// False if the account is in a named backend for which `host` has no recorded address.
#[must_use]
pub fn may_use_backend(contents: &Contents, account: &Account, host: &Host) -> bool {
    let backend = &account.place.backend;
    let database = contents.service.as_ref().and_then(|service| service.databases.get(backend));
    database
        .is_none_or(|it| host.backends.get(backend).is_some_and(|own| it.addresses.contains(own)))
}

/// The first hosts of each region. Without regions, all hosts count as one.
fn winners<'a>(account: &Account, mut ranked: Vec<&'a Arc<Host>>) -> Vec<&'a Arc<Host>> {
    let mut counts: BTreeMap<Option<usize>, usize> = BTreeMap::new();
    ranked.retain(|host| {
        let count = counts.entry(region_of(&account.document, host)).or_default();
        *count += 1;
        *count <= copies(&account.document)
    });
    ranked
}

fn region_of(document: &Document, host: &Host) -> Option<usize> {
    document.regions.iter().position(|region| *region == host.region)
}

/// The number of copies in each region of `document`, or in all if it lists none.
#[must_use]
pub fn copies(document: &Document) -> usize {
    document.copies.min(MAX_MEMBERS / document.regions.len().max(1)).max(1)
}

/// True if `host` is much further from the journal than `other`.
#[must_use]
pub fn is_far(contents: &Contents, host: &Host, other: &Host) -> bool {
    let detours = Detours::new(contents);
    exceeds(detours.of(host), detours.of(other))
}

/// A host that takes accounts, may lead, and is much nearer to the journal than `host`.
#[must_use]
pub fn nearer_than<'a>(contents: &'a Contents, host: &Host) -> Option<&'a Arc<Host>> {
    let detours = Detours::new(contents);
    let others = contents.hosts.values();
    let others = others.filter(|it| it.is_running() && !it.is_drained && !it.is_observer);
    let nearest = others.min_by_key(|other| detours.of(other))?;
    exceeds(detours.of(host), detours.of(nearest)).then_some(nearest)
}

/// To serve from a drained host is better than not to serve, so one stays unless another can do its
/// work. An observer cannot do that of a host that may lead.
fn leave_out_drained(hosts: &mut Vec<&Arc<Host>>) {
    let has_other = hosts.iter().any(|host| !host.is_drained);
    let has_other_leader = hosts.iter().any(|host| !host.is_drained && !host.is_observer);
    hosts.retain(|host| {
        let is_replaced = if host.is_observer { has_other } else { has_other_leader };
        !(host.is_drained && is_replaced)
    });
}

const fn exceeds(detour_ms: u32, other_ms: u32) -> bool {
    detour_ms.saturating_sub(other_ms) >= FAR_MS
}

/// The detours of hosts to the journal, as far as they count for the placement.
struct Detours<'a> {
    /// A host of a release that publishes no detour also places without them. The hosts would
    /// refuse each other's clients if they disagreed, so none counts while such a host runs.
    are_known: bool,
    /// The hosts of a region share their least detour. So they are never told apart by a slow
    /// moment of one, and they all change at the same revision when the database has moved.
    by_region: BTreeMap<&'a str, u32>,
}

impl<'a> Detours<'a> {
    fn new(contents: &'a Contents) -> Self {
        let mut detours = Self { are_known: true, by_region: BTreeMap::new() };
        for host in contents.hosts.values().filter(|host| host.presence != Presence::Down) {
            match host.detour_ms {
                None => detours.are_known = false,
                Some(_) if host.region.is_empty() => {}
                Some(own) => {
                    let least = detours.by_region.entry(&host.region).or_insert(own);
                    *least = own.min(*least);
                }
            }
        }
        detours
    }

    fn of(&self, host: &Host) -> u32 {
        if !self.are_known {
            return 0;
        }
        self.by_region.get(host.region.as_str()).copied().or(host.detour_ms).unwrap_or(0)
    }
}

/// Hosts of different releases must agree on this, so it is written out and never changes: FNV-1a
/// over the name, then the finalizer of SplitMix64, which spreads names that differ in one digit.
fn score(account: AccountId, host: &str) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325 ^ account.0;
    for byte in host.bytes() {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::place::{Database, Place};
    use crate::{Change, Service};

    fn host(name: &str, region: &str) -> Host {
        Host { region: region.to_owned(), detour_ms: Some(0), ..Host::named(name) }
    }

    fn far(name: &str, region: &str) -> Host {
        Host { detour_ms: Some(70), ..host(name, region) }
    }

    fn observer(name: &str, region: &str) -> Host {
        Host { is_observer: true, ..host(name, region) }
    }

    fn service(hosts: impl IntoIterator<Item = Host>) -> Contents {
        let mut contents = Contents::default();
        hosts.into_iter().for_each(|host| contents.apply(&Change::Host(host)));
        contents
    }

    fn account(id: u64) -> Account {
        Account { id: AccountId(id), ..Account::new(Document::new("a".parse().unwrap()), 0) }
    }

    fn names(contents: &Contents, account: &Account) -> Vec<String> {
        hosts(contents, account).iter().map(|host| host.name.clone()).collect()
    }

    #[test]
    fn a_new_host_takes_its_share_and_nothing_else_moves() {
        let three = service(["h1", "h2", "h3"].map(|name| host(name, "")));
        let four = service(["h1", "h2", "h3", "h4"].map(|name| host(name, "")));

        let mut moved = 0;
        for account in (1..=4000).map(account) {
            if names(&three, &account) != names(&four, &account) {
                assert_eq!(names(&four, &account), ["h4"]);
                moved += 1;
            }
        }
        assert!((900..1100).contains(&moved), "{moved}");
    }

    #[test]
    fn only_running_hosts_get_accounts_and_drained_ones_only_if_there_is_no_other() {
        let drained = Host { is_drained: true, ..host("drained", "") };
        let down = Host { presence: Presence::Down, ..host("down", "") };
        let leaving = Host { presence: Presence::Leaving, ..host("leaving", "") };
        let suspected = Host { presence: Presence::Suspected, ..host("suspected", "") };
        let mut account = account(1);
        account.document.copies = 3;

        let mut contents = service([drained, down, leaving]);
        assert_eq!(names(&contents, &account), ["drained"]);
        contents.apply(&Change::Host(suspected));
        assert_eq!(names(&contents, &account), ["suspected"]);
    }

    fn in_regions(id: u64, regions: &[&str]) -> Account {
        let mut account = account(id);
        account.document.regions = regions.iter().map(ToString::to_string).collect();
        account
    }

    /// The hosts that are the first choice of any account without regions.
    fn in_use(contents: &Contents) -> Vec<String> {
        let mut used: Vec<_> = (1..100).flat_map(|id| names(contents, &account(id))).collect();
        used.sort();
        used.dedup();
        used
    }

    #[test]
    fn the_scores_never_change() {
        assert_eq!(score(AccountId(255), "h1"), 0xa364_96e8_2894_77c0);
    }

    #[test]
    fn an_account_has_its_copies_in_each_of_its_regions_and_in_no_other() {
        let names_of_hosts = ["e1", "e2", "e3", "n1", "w1"];
        let contents = service(names_of_hosts.map(|name| host(name, &name[..1])));
        for id in 1..20 {
            let mut account = in_regions(id, &["w", "s", "e"]);
            account.document.copies = 2;
            let regions: Vec<_> = hosts(&contents, &account).iter().map(|it| &it.region).collect();
            assert_eq!(regions, ["w", "e", "e"]);

            assert!(names(&contents, &in_regions(id, &["s"])).is_empty());
        }
    }

    #[test]
    fn a_new_region_moves_no_copy_and_the_first_host_stays_near_the_journal() {
        let contents = service([host("e1", "east"), host("e2", "east"), far("w", "west")]);
        for id in 1..20 {
            let mut expected = names(&contents, &in_regions(id, &["east"]));
            expected.push("w".to_owned());
            assert_eq!(names(&contents, &in_regions(id, &["west", "east"])), expected);
        }
    }

    #[test]
    fn an_account_without_regions_follows_the_journal() {
        let zone = Host { detour_ms: Some(FAR_MS - 1), ..host("b", "") };
        let mut contents = service([host("a", ""), zone, far("c", "")]);
        assert_eq!(in_use(&contents), ["a", "b"]);

        for host in [far("a", ""), far("b", ""), host("c", "")] {
            contents.apply(&Change::Host(host));
        }
        assert_eq!(in_use(&contents), ["c"]);

        contents.apply(&Change::Host(Host { presence: Presence::Down, ..host("c", "") }));
        assert_eq!(in_use(&contents), ["a", "b"]);
    }

    #[test]
    fn the_hosts_of_a_region_are_equally_far() {
        let contents = service([host("e1", "east"), far("e2", "east"), far("w", "west")]);
        assert_eq!(in_use(&contents), ["e1", "e2"]);
    }

    #[test]
    fn no_detour_counts_beside_a_host_that_knows_none() {
        let mut contents = service([host("a", ""), far("b", ""), Host::named("c")]);
        assert_eq!(in_use(&contents), ["a", "b", "c"]);

        contents.apply(&Change::Host(Host { presence: Presence::Down, ..Host::named("c") }));
        assert_eq!(in_use(&contents), ["a"]);
    }

    #[test]
    fn an_observer_never_replaces_a_host_that_may_lead() {
        let mut contents = service([far("e", "east"), observer("w", "west")]);
        let account = in_regions(1, &["west", "east"]);
        assert_eq!(in_use(&contents), ["e"]);
        assert_eq!(names(&contents, &account), ["e", "w"]);

        contents.apply(&Change::Host(Host { is_drained: true, ..far("e", "east") }));
        assert_eq!(names(&contents, &account), ["e", "w"]);

        // The observer keeps its copy, from which it still answers reads.
        contents.apply(&Change::Host(Host { presence: Presence::Down, ..far("e", "east") }));
        assert_eq!(names(&contents, &account), ["w"]);
    }

    #[test]
    fn a_host_with_an_unknown_address_of_the_backend_gets_the_account_only_if_all_have_one() {
        let at = |name: &str, address: &str| Host {
            backends: [("east".to_owned(), address.to_owned())].into(),
            ..host(name, "")
        };
        let mut contents = service([at("a", "known"), at("b", "copy"), host("c", "")]);
        let mut record = Service::new(crate::authority::of_service().unwrap());
        let database = Database { id: "id".into(), addresses: vec!["known".into()] };
        record.databases.insert("east".into(), database);
        contents.apply(&Change::Service(record));
        let mut account = Account { place: Place::at("east"), ..account(1) };
        account.document.copies = 3;

        contents.apply(&Change::Host(Host { is_drained: true, ..at("a", "known") }));
        assert_eq!(names(&contents, &account), ["a"]);
        assert_eq!(in_use(&contents), ["b", "c"]);
        contents.apply(&Change::RemoveHost("a".into()));
        assert_eq!(names(&contents, &account).len(), 2);
    }

    #[test]
    fn a_host_that_lacks_a_backend_loses_only_its_accounts_and_only_to_one_that_has_it() {
        let mut contents = service([host("a", ""), host("b", "")]);
        let mut account = Account { place: Place::at("east"), ..account(1) };
        account.document.copies = 2;

        contents.exclusions.insert("east".into(), ["a".into()].into());
        assert_eq!(names(&contents, &account), ["b"]);
        assert_eq!(in_use(&contents), ["a", "b"]);
        contents.exclusions.insert("east".into(), ["a".into(), "b".into()].into());
        assert_eq!(names(&contents, &account).len(), 2);
    }

    #[test]
    fn followers_are_near_hosts_that_may_lead_up_to_three_members() {
        let near = ["a", "b", "c", "d"].map(|name| host(name, ""));
        let contents = service(near.into_iter().chain([far("e", ""), observer("f", "")]));
        let mut account = account(1);
        for (copies, may_follow, expected) in [(1, 3, 3), (2, 2, 3), (3, 0, 3), (4, 0, 4)] {
            account.document.copies = copies;
            assert_eq!(followers(&contents, &account).len(), may_follow);
            assert_eq!(preferred(&contents, &account), candidates(&contents, &account)[..expected]);
        }

        account.document.copies = 1;
        account.document.throughput.ceiling = Some(100);
        assert_eq!(preferred(&contents, &account).len(), 1);
    }

    #[test]
    fn the_copies_of_all_regions_fit_into_a_cluster() {
        let mut document = in_regions(1, &["r"; 16]).document;
        document.copies = 9;
        assert_eq!(copies(&document), 5);
    }
}
