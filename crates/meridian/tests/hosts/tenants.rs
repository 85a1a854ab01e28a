//! Tenants who do not trust one another: what each may do, and that access which is taken away is
//! gone.

use std::fs;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::Code;
use wire::etcdserverpb as pb;

use super::admins::Admins;
use super::commands::{meridian, read_credentials, refuses, says};
use super::door::opens;
use super::isolation::{enable_authentication, watch_everything};
use super::sickness::{Relay, start_through};
use super::support::{Credentials, Host, REGION, get};
use crate::auth::support::{add_user, call, login};
use crate::flags::bucket::Bucket;
use crate::process::running::{free_address, run};
use crate::support::soon;
use crate::tls::served::{dial_as, grpc_as};
use crate::tls::support::{Ca, Leaf, Pair, client};

const NO_NAME: &str = "127.0.0.1";
const SHOP: &str = "shop.etcd.test";

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_is_cut_off_stops_serving_until_it_knows_what_it_has_missed() {
    let bucket = Bucket::start().await;
    let relay = Relay::to(bucket.address()).await;
    let mut setup = start_through(&relay, &bucket, "cut").stop("TERM");
    setup.flags.push("--access-timeout=5s".to_owned());
    let cut = setup.start();
    let other = Host::start_on(&bucket, &[REGION, "--name=other"]);
    let (name, credentials) = super::sickness::account_on(&other, "cut").await;
    let mut client = cut.connect(&credentials).await;
    client.put("order", "paid").await;
    let (_requests, mut events) = watch_everything(&mut client).await;

    // For all that this host can tell, the other one has the database and takes commands.
    other.process.signal("STOP");
    relay.cut(true);
    soon(events.message()).await.map(|_: Option<pb::WatchResponse>| ()).unwrap_err();
    cut.process.says(&["serves no client until it can read the catalogue"]);
    assert_eq!(cut.page(NO_NAME, &credentials, "/version").await.unwrap_or_default(), "");

    other.process.signal("CONT");
    cut.process.says(&["this host serves its clients again"]);
    let version = async || cut.page(NO_NAME, &credentials, "/version").await.unwrap_or_default();
    soon(async { while !version().await.contains("etcdserver") {} }).await;

    let suspend =
        async || other.call("POST", &format!("/v1/accounts/{name}/suspend"), json!({})).await;
    soon(async { while suspend().await["warnings"].to_string().contains("not confirmed") {} })
        .await;
    assert!(!opens(&cut, NO_NAME, &credentials).await);
    cut.process.signal("STOP");
    assert!(suspend().await["warnings"].to_string().contains("the host cut is down or does not"));
}

#[tokio::test]
async fn a_new_password_ends_the_streams_that_the_old_one_has_opened() {
    let host = Host::start(&[]);
    let mut owner = host.connect(&host.create("shop").await).await;
    add_user(&mut owner, "anna", &["root"]).await;
    enable_authentication(&mut owner).await;
    let (_requests, mut of_anna) = watch_everything(&mut login(&owner, "anna").await).await;
    let (_requests, mut of_root) = watch_everything(&mut login(&owner, "root").await).await;

    let (name, password) = ("anna".to_owned(), "new".to_owned());
    let change = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
    let path = "/etcdserverpb.Auth/UserChangePassword";
    call::<_, pb::AuthUserChangePasswordResponse>(&mut owner, path, change).await.unwrap();
    assert_eq!(soon(of_anna.message()).await.unwrap_err().code(), Code::Unauthenticated);

    owner.put("key", "value").await;
    assert_eq!(soon(of_root.message()).await.unwrap().unwrap().events.len(), 1);
}

/// A root, the CA two steps below it, and a client of that which presents its whole path.
fn hierarchy() -> (Ca, Ca, Pair) {
    let root = Ca::new("root");
    let policy = root.sign_ca("policy", 1);
    let issuing = policy.sign_ca("issuing", 2);
    let mut pair = issuing.sign(&Leaf::named("client"));
    pair.cert += &(issuing.pem() + &policy.pem());
    (root, issuing, pair)
}

async fn trusting(host: &Host, name: &str, ca: &Ca) -> Credentials {
    let credentials = host.declare(json!({ "name": name, "clients": { "ca": ca.pem() } })).await;
    host.connect(&credentials).await.put("whose", name).await;
    credentials
}

#[tokio::test]
async fn a_root_neither_locks_out_nor_receives_the_clients_of_a_ca_below_it() {
    let host = Host::start(&[]);
    let (root, issuing, pair) = hierarchy();
    let of_bank = trusting(&host, "bank", &issuing).await.with(pair);
    trusting(&host, "team", &root).await;
    assert_eq!(get(&mut host.connect(&of_bank).await, "whose").await.as_deref(), Some("bank"));

    for line in ["account suspend bank", "account delete bank"] {
        meridian(&host, line).unwrap();
        assert!(!opens(&host, NO_NAME, &of_bank).await, "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_root_that_a_limited_administrator_declares_gets_no_client_that_names_no_account() {
    let admins = Admins::start(&["--admin-grants=ops=write,team=write:team"]);
    let (root, issuing, pair) = hierarchy();
    let declare = |who: &str, name: &str, ca: &Ca| {
        let file = admins.pki.write("clients.crt", ca.pem());
        let line = format!("account create {name} --client-ca {}", file.display());
        admins.run(who, &line).unwrap();
    };

    declare("team", "team", &root);
    admins.run("team", "account credentials team --out team").unwrap();
    let of_bank = read_credentials(&admins.host, "team").with(pair);
    assert!(!opens(&admins.host, NO_NAME, &of_bank).await);
    admins.host.process.says(&["no account declares the issuer"]);

    // The operator makes the account anew from its export.
    let exported = admins.pki.write("team.yaml", admins.run("ops", "account export team").unwrap());
    admins.run("ops", "account delete team --erase").unwrap();
    admins.run("ops", &format!("account apply -f {}", exported.display())).unwrap();
    admins.run("team", "account credentials team --out again").unwrap();
    assert!(opens(&admins.host, NO_NAME, &read_credentials(&admins.host, "again")).await);
    assert!(!opens(&admins.host, NO_NAME, &of_bank).await);

    declare("ops", "bank", &issuing);
    admins.host.connect(&of_bank).await.put("whose", "bank").await;
    let mut team = admins.host.connect(&read_credentials(&admins.host, "again")).await;
    assert_eq!(get(&mut team, "whose").await, None);
}

#[tokio::test]
async fn a_client_stays_with_its_account_whatever_another_declares_and_its_own_changes() {
    let host = Host::start(&[]);
    let (root, issuing, pair) = hierarchy();
    let of_bank = trusting(&host, "bank", &root).await.with(pair);
    assert!(opens(&host, NO_NAME, &of_bank).await);
    host.process.says(&["noted a client of an account"]);

    trusting(&host, "team", &issuing).await;
    assert_eq!(get(&mut host.connect(&of_bank).await, "whose").await.as_deref(), Some("bank"));
    host.create("bank").await;
    assert!(!opens(&host, NO_NAME, &of_bank).await);

    // It is moved on purpose by a declaration that comes afterwards.
    host.create("team").await;
    trusting(&host, "team", &issuing).await;
    assert_eq!(get(&mut host.connect(&of_bank).await, "whose").await.as_deref(), Some("team"));
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_that_never_log_in_keep_nobody_out_and_are_closed() {
    let host = Host::start(&["--domain=etcd.test", "--memory-limit=64MiB"]);
    let shop = host.declare(json!({ "name": "shop", "clients": { "passwords": true } })).await;
    let root = enable_authentication(&mut host.connect(&shop).await).await;
    let anonymous = client(&shop.ca, None);

    // Its first request is larger than all that a stranger may send.
    let mut user = grpc_as(SHOP, host.setup.client, &anonymous).await.unwrap().with_token(&root);
    user.put("large", &"x".repeat(500_000)).await;
    let (_requests, mut events) = watch_everything(&mut user).await;

    let mut leaked = Vec::new();
    for _ in 0..400 {
        let mut stream = dial_as(SHOP, host.setup.client, &anonymous).await.unwrap();
        drop(stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await);
        leaked.push(stream);
    }
    assert!(opens(&host, NO_NAME, &shop).await);
    for mut stream in leaked {
        drop(soon(stream.read_to_end(&mut Vec::new())).await);
    }

    host.connect(&shop).await.put("key", "value").await;
    assert_eq!(soon(events.message()).await.unwrap().unwrap().events.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_manages_its_account_and_changes_nothing_that_the_operator_has_decided() {
    let archive = tempfile::tempdir().unwrap();
    let admins = Admins::start(&[
        &format!("--archive=file://{}", archive.path().display()),
        "--admin-grants=ops=write,team=write:shop,tenant=manage:shop",
    ]);
    let Admins { host, address, pki } = &admins;
    let run = |name: &str, line: &str| admins.run(name, line);
    run("ops", "account create shop --protected").unwrap();
    run("ops", "account create bank").unwrap();
    run("tenant", "account credentials shop --out shop").unwrap();
    let mut client = host.connect(&read_credentials(host, "shop")).await;
    client.put("order", "paid").await;
    client.put("order", "lost").await;
    soon(async { while !run("tenant", "account show shop").unwrap().contains("to revision 3") {} })
        .await;

    let grants = Some("--admin-grants");
    let operator = Some("operator");
    for (name, line, refusal) in [
        ("tenant", "account snapshot shop shop.db", None),
        ("tenant", "account rollback shop --revision 2 --yes", None),
        ("tenant", "account set shop clients.passwords=true", grants),
        ("tenant", "account revoke shop --all", None),
        ("tenant", "account suspend shop", None),
        ("tenant", "account resume shop", None),
        ("tenant", "account set shop quota=1TiB", grants),
        ("tenant", "account set shop memory=1GiB", grants),
        ("tenant", "account set shop throughput.floor=9999", grants),
        ("tenant", "account set shop backend=default", grants),
        ("tenant", "account set shop protected=false", grants),
        ("tenant", "account delete shop", grants),
        ("tenant", "account branch shop shop2", grants),
        ("tenant", "account credentials bank --out bank", grants),
        ("tenant", "host list", grants),
        ("ops", "account suspend shop", None),
        ("tenant", "account suspend shop", None),
        ("tenant", "account resume shop", operator),
        ("team", "account resume shop", operator),
        ("tenant", "account snapshot shop later.db", operator),
        ("ops", "account resume shop", None),
    ] {
        match (run(name, line), refusal) {
            (Ok(_), None) => {}
            (Err(error), Some(words)) if error.contains(words) => {}
            (outcome, _) => panic!("{name}: {line}: {outcome:?}"),
        }
    }

    let config = pki.client(Some(&pki.ca.sign(&Leaf::named("tenant"))));
    let page = async |path| super::support::page(NO_NAME, *address, config.clone(), path).await;
    assert!(page("/v1/diagnosis").await.unwrap().contains(" 403 "));
    let own = page("/v1/diagnosis?own=true").await.unwrap();
    assert!(own.contains(r#""name":"shop""#) && !own.contains("bank"), "{own}");

    let folder = host.setup.data_dir().display().to_string();
    for found in [own, page("/v1/diagnosis?account=shop").await.unwrap()] {
        assert!(found.contains(r#""examined_by":"""#) && !found.contains(&folder), "{found}");
        assert!(!found.contains(r#""placed""#), "{found}");
    }
    for path in ["/v1/record", "/v1/accounts/bank/backups"] {
        assert!(page(path).await.unwrap().contains(" 403 "), "{path}");
    }
}

#[tokio::test]
async fn an_alarm_that_a_tenant_raises_does_not_page_the_operator() {
    let host = Host::start(&[]);
    let mut client = host.connect(&host.create("shop").await).await;
    let member_id = client.put("key", "value").await.header.unwrap().member_id;
    let alarm = |action: pb::alarm_request::AlarmAction| pb::AlarmRequest {
        action: action as i32,
        member_id,
        alarm: pb::AlarmType::Corrupt as i32,
    };
    let path = "/etcdserverpb.Maintenance/Alarm";

    let raise = alarm(pb::alarm_request::AlarmAction::Activate);
    call::<_, pb::AlarmResponse>(&mut client, path, raise).await.unwrap();
    let diagnosis = host.call("GET", "/v1/diagnosis", Value::Null).await;
    assert!(diagnosis["findings"].to_string().contains("client-alarm"), "{diagnosis}");
    assert_ne!(diagnosis["verdict"], "critical");

    let end = alarm(pb::alarm_request::AlarmAction::Deactivate);
    call::<_, pb::AlarmResponse>(&mut client, path, end).await.unwrap();
    client.put("key", "again").await;
}

#[tokio::test]
async fn a_plain_server_does_not_serve_a_catalogue() {
    let host = Host::start(&[]);
    host.create("shop").await;
    let setup = host.stop("TERM");

    let catalogue = setup.data_dir().join("catalogue");
    let mut command = crate::process::running::meridian(&catalogue, free_address());
    command.arg("--initial-cluster-token=meridian.catalogue");
    run(command).said(1, &["the catalogue of a service", "meridian host"]);
}

#[test]
fn the_admin_api_on_a_socket_is_closed_to_other_users_whatever_the_umask() {
    use std::os::unix::fs::PermissionsExt;

    let host = Host::start(&["--listen-admin-urls=unix://admin.sock"]);
    says(&host, "account create shop --admin=unix://admin.sock", "shop");
    refuses(&host, "account list", "nothing listens");
    let mode = fs::metadata(host.setup.dir.path().join("admin.sock")).unwrap().permissions().mode();
    assert_eq!(mode & 0o007, 0, "{mode:o}");
}

#[tokio::test]
async fn a_client_that_has_never_connected_is_not_received_by_a_later_account() {
    let host = Host::start(&["--domain=etcd.test"]);
    let (root, issuing, pair) = hierarchy();
    let of_bank = trusting(&host, "bank", &root).await.with(pair);
    trusting(&host, "team", &issuing).await;

    assert!(!opens(&host, NO_NAME, &of_bank).await);
    let mut client = host.connect_as("bank.etcd.test", &of_bank).await;
    assert_eq!(get(&mut client, "whose").await.as_deref(), Some("bank"));
}
