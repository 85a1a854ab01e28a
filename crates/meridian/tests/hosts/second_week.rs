//! The commands that change, suspend, import and export an account, revoke one certificate, and
//! rotate the service's CA, and the rights of administrators.

use std::fs;

use serde_json::{Value, json};

use super::admins::Admins;
use super::commands::{meridian, opens, read_credentials, refuses, says};
use super::isolation::watch_everything;
use super::support::{Credentials, Host, REGION, get};
use super::writer::Writer;
use crate::flags::bucket::Bucket;
use crate::support::soon;
use crate::tls::support::{Ca, Leaf, TestPki};

const KEYS: &str = "
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: ['*.*']
  providers:
  - aesgcm: {keys: [{name: first, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
";

fn two_hosts(bucket: &Bucket, flags: &[&str]) -> [Host; 2] {
    ["--name=one", "--name=two"]
        .map(|name| Host::start_on(bucket, &[&[name, REGION], flags].concat()))
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_single_fields_keep_the_others_and_each_other() {
    let host = Host::start(&[]);
    host.declare(json!({ "name": "shop", "quota": "1GiB", "throughput": { "ceiling": 900 } }))
        .await;

    let patch = |fields| host.call("PATCH", "/v1/accounts/shop", fields);
    tokio::join!(
        patch(json!({ "throughput": { "floor": 7 } })),
        patch(json!({ "retention": { "deleted": "1d" } })),
        patch(json!({ "protected": true })),
    );
    says(&host, "account set shop quota=3GiB --dry-run", "quota: 1GiB -> 3GiB");
    let document = host.until("shop", |_| true).await["document"].take();
    assert_eq!(document["throughput"], json!({ "floor": 7, "ceiling": 900 }));
    assert_eq!([&document["quota"], &document["retention"]["deleted"]], ["1GiB", "1d"]);
    assert_eq!(document["protected"], true);

    says(&host, "account set shop --unset throughput.ceiling --unset protected", "900 -> none");
    refuses(&host, "account set shop quota=", "--unset FIELD");
    refuses(&host, "account set shop --unset qouta", "unknown field");
    refuses(&host, "account set shop name=blog", "cannot be renamed");
    refuses(&host, "account set blog quota=1GiB", "there is no account blog");

    // The removal of the last name must not open the account to all of a CA.
    fs::write(host.setup.dir.path().join("ca.crt"), Ca::new("platform").pem()).unwrap();
    says(&host, "account set shop clients.ca_file=ca.crt clients.names=a,b", "CN=platform");
    refuses(&host, "account set shop --unset clients.names", "clients.unrestricted");
}

#[tokio::test]
async fn a_suspension_ends_connections_and_outlasts_the_document_and_a_restart() {
    let host = Host::start(&[]);
    let shop = host.create("shop").await;
    let mut client = host.connect(&shop).await;
    client.put("key", "value").await;
    let (_requests, mut events) = watch_everything(&mut client).await;

    says(&host, "account suspend shop", "meridian account resume shop");
    assert!(soon(events.message()).await.is_err());
    host.declare(json!({ "name": "shop", "quota": "1GiB" })).await;
    let host = host.stop("KILL").start();
    assert!(!opens(&host, &shop).await);
    says(&host, "account list", "shop  suspended");

    says(&host, "account resume shop", "takes clients again");
    assert_eq!(get(&mut host.connect(&shop).await, "key").await.as_deref(), Some("value"));
}

#[tokio::test]
async fn one_certificate_is_revoked_and_a_wrong_one_is_not_taken_for_it() {
    let host = Host::start(&[]);
    let platform = Ca::new("platform");
    let kept = host.declare(json!({ "name": "shop", "clients": { "ca": platform.pem() } })).await;
    host.create("blog").await;
    let issue = |folder: &str| {
        let issued = meridian(&host, &format!("account credentials shop --out {folder} -w json"));
        let issued: Value = serde_json::from_str(&issued.unwrap()).unwrap();
        (read_credentials(&host, folder), issued["serial"].as_str().unwrap().to_owned())
    };
    let ((by_file, _), (by_serial, serial)) = (issue("anna"), issue("ben"));
    let [foreign, its_sibling] =
        [1, 2].map(|it| kept.with(platform.sign(&Leaf::named("x").serial(it))));
    fs::write(host.setup.dir.path().join("foreign.crt"), &foreign.pair.cert).unwrap();
    let (_requests, mut events) = watch_everything(&mut host.connect(&by_file).await).await;

    refuses(&host, &format!("account revoke blog --serial {serial}"), "nothing was revoked");
    refuses(&host, "account revoke blog --certificate anna/client.crt", "nothing was revoked");
    refuses(&host, "account revoke shop --certificate anna/ca.crt", "nothing was revoked");
    for choice in [
        "--certificate anna/client.crt",
        "--certificate foreign.crt",
        &format!("--serial {serial}"),
    ] {
        says(&host, &format!("account revoke shop {choice}"), "Revoked that certificate");
    }

    assert!(soon(events.message()).await.is_err());
    for revoked in [&by_file, &by_serial, &foreign] {
        assert!(!opens(&host, revoked).await);
    }
    assert!(opens(&host, &kept).await && opens(&host, &its_sibling).await);

    says(&host, "account revoke shop --all", "Revoked all");
    assert!(!opens(&host, &foreign).await);
}

#[tokio::test]
async fn a_revocation_that_would_leave_clients_in_is_refused_or_says_so() {
    let host = Host::start(&[]);
    let platform = Ca::new("platform");
    let team = platform.sign_ca("team", 7);
    host.declare(json!({ "name": "shop", "clients": { "ca": platform.pem() } })).await;
    let [one, two] = [1, 2].map(|it| team.sign(&Leaf::named("x").serial(it)).cert);
    let platform = platform.pem();
    let team = team.pem();
    let write = |parts: &[&str]| fs::write(host.setup.dir.path().join("it.crt"), parts.concat());
    let line = "account revoke shop --certificate it.crt";

    write(&[&platform]).unwrap();
    refuses(&host, line, "that is a CA of shop");
    write(&[&one, &team, &two]).unwrap();
    refuses(&host, line, "several clients");
    write(&[&one, &team, &platform]).unwrap();
    says(&host, line, "Revoked that certificate");

    write(&[&team]).unwrap();
    let line = line.replace("it.crt", &host.setup.dir.path().join("it.crt").to_string_lossy());
    super::diagnosis::says(&host, &line, 0, "Any that it has signed are still trusted");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_goes_out_and_comes_in_as_a_snapshot() {
    let bucket = Bucket::start().await;
    let keys = TestPki::new();
    let keys = format!("--encryption-config={}", keys.write("keys.yaml", KEYS).display());
    let hosts = two_hosts(&bucket, &[&bucket.archive_flag(), &keys]);
    let [one, _] = &hosts;
    let mut shop = one.connect(&one.create("shop").await).await;
    let large = "x".repeat(1 << 20);
    for key in ["a", "b", "c"] {
        shop.put(key, &large).await;
    }
    shop.put("key", "earlier").await;
    // The archive begins with a checkpoint, and has no state from before that.
    soon(async { while !meridian(one, "account show shop").unwrap().contains("to revision 5") {} })
        .await;
    shop.put("key", "later").await;

    // One of the two has to ask the other.
    for host in &hosts {
        says(host, "account snapshot shop now.db", "Wrote revision 6 of shop");
    }
    refuses(one, "account snapshot shop now.db", "already exists");
    says(one, "account snapshot shop earlier.db --revision 5", "Wrote revision 5 of shop");
    let archive = bucket.journal("log");
    let export = format!("backup export {archive} offline.db --account shop {keys}");
    soon(async {
        while meridian(one, &format!("{export} --revision 6")).is_err() {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    })
    .await;

    for (name, value) in [("now", "later"), ("earlier", "earlier"), ("offline", "later")] {
        says(one, &format!("account create {name} --from {name}.db"), "Created");
        let mut copy = one.connect(&one.credentials(name, json!({})).await).await;
        assert_eq!(get(&mut copy, "key").await.as_deref(), Some(value));
        assert!(get(&mut copy, "c").await == Some(large.clone()));
        assert!(copy.put("new", "value").await.header.unwrap().revision > 1_000_000);
    }
    refuses(one, "account create shop --from now.db", "exists already");
    refuses(one, "account create small --from now.db --quota 1MiB", "larger --quota");

    let mut damaged = fs::read(one.setup.dir.path().join("now.db")).unwrap();
    damaged[2 << 20] ^= 1;
    fs::write(one.setup.dir.path().join("damaged.db"), damaged).unwrap();
    assert!(meridian(one, "account create damaged --from damaged.db").is_err());
    refuses(one, "account show damaged", "there is no account");

    // This is what an interruption leaves.
    one.call("POST", "/v1/accounts?filling=true", json!({ "name": "cut" })).await;
    assert!(!opens(one, &one.credentials("cut", json!({})).await).await);
    says(one, "account create cut --from now.db", "Created");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ca_of_the_service_is_rotated_without_a_failed_request() {
    let bucket = Bucket::start().await;
    let hosts = two_hosts(&bucket, &[]);
    let [one, two] = &hosts;
    let old = one.create("shop").await;
    let signer = async || one.until("shop", |_| true).await["signer"].take();
    let first_signer = signer().await;
    let writer = Writer::start(one.connect(&old).await).await;
    let trusting = |file| Credentials {
        ca: fs::read_to_string(one.setup.dir.path().join(file)).unwrap(),
        ..old.clone()
    };
    // A step shows on a host at the latest when that has read the catalogue. One host forwards.
    let assert_opens = async |credentials: &Credentials, expected: bool| {
        for host in &hosts {
            host.call("GET", "/v1/authority", Value::Null).await;
            assert_eq!(opens(host, credentials).await, expected);
        }
    };

    refuses(one, "host rotate-ca switch", "no rotation");
    says(one, "host rotate-ca begin --out cancelled.crt", "rotate-ca switch");
    says(one, "host rotate-ca switch", "rotate-ca finish");
    assert_opens(&old, false).await;
    says(two, "host rotate-ca cancel", "one CA");
    assert_opens(&old, true).await;

    says(one, "host rotate-ca begin --out both.crt", "rotate-ca switch");
    refuses(one, "host rotate-ca finish", "still signs");
    assert_opens(&old, true).await;
    assert_ne!(signer().await, first_signer);
    for step in ["begin", "switch", "switch", "finish", "finish"] {
        says(two, &format!("host rotate-ca {step}"), "CA");
        assert_opens(&trusting("both.crt"), true).await;
    }

    says(one, "host rotate-ca --out new.crt", "one CA");
    assert_opens(&trusting("new.crt"), true).await;
    assert_opens(&trusting("cancelled.crt"), false).await;
    refuses(one, "host rotate-ca cancel", "cannot be taken back");
    writer.finish().await;

    fs::write(one.setup.dir.path().join("own.crt"), Ca::new("kubernetes").pem()).unwrap();
    refuses(one, "host rotate-ca --out own.crt", "give another --out");
}

#[test]
fn an_administrator_is_limited_to_reading_or_to_some_accounts() {
    let admins =
        Admins::start(&["--admin-grants=ops=write,monitor=read,team=write:team-*,team=read:shop"]);
    let host = &admins.host;
    let run = |name: &str, line: &str| admins.run(name, line);
    fs::write(host.setup.dir.path().join("both.yaml"), "- name: team-c\n- name: bank").unwrap();

    for (name, line, is_allowed) in [
        ("ops", "account create shop", true),
        ("ops", "account create bank", true),
        ("monitor", "account show bank", true),
        ("monitor", "host list", true),
        ("monitor", "account apply -f both.yaml --dry-run", true),
        ("monitor", "account set bank quota=1GiB", false),
        ("monitor", "account credentials bank --out bank", false),
        ("monitor", "account snapshot bank bank.db", false),
        ("monitor", "host rotate-ca begin", false),
        ("team", "account create team-a", true),
        ("team", "account credentials team-a --out team-a", true),
        ("team", "account show shop", true),
        ("team", "account delete shop", false),
        ("team", "account show bank", false),
        ("team", "account create blog", false),
        ("team", "account apply -f both.yaml", false),
        ("team", "account branch shop team-b", false),
        ("team", "account branch team-a blog", false),
        ("team", "account set team-a clients.of=bank", false),
        ("team", "host list", false),
        ("team", "move --to s3://bucket/elsewhere?endpoint=http://127.0.0.1:1&auth=none", false),
        ("unlisted", "account list", false),
    ] {
        match run(name, line) {
            Ok(output) => assert!(is_allowed, "{name}: {line}: {output}"),
            Err(error) => {
                assert!(!is_allowed && error.contains("--admin-grants"), "{name}: {line}: {error}")
            }
        }
    }
    let listed = run("team", "account list").unwrap();
    assert!(listed.contains("team-a") && listed.contains("shop"), "{listed}");
    assert!(!listed.contains("bank") && !listed.contains("team-c"), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_goes_to_another_service_while_its_host_goes_on() {
    let [old, new] = [Host::start(&[]), Host::start(&[])];
    let mut flags = String::new();
    for (host, prefix) in [(&old, "--"), (&new, "--to-")] {
        says(host, "account create shop", "Created");
        says(host, "account credentials shop --out shop", "Wrote");
        let folder = host.setup.dir.path().join("shop").display().to_string();
        flags += &format!(
            " {prefix}cacert={folder}/ca.crt {prefix}cert={folder}/client.crt \
             {prefix}key={folder}/client.key"
        );
    }
    old.connect(&read_credentials(&old, "shop")).await.put("key", "value").await;

    let stop = format!("{} account suspend shop", env!("CARGO_BIN_EXE_meridian"));
    fs::write(old.setup.dir.path().join("stop"), stop).unwrap();
    let sides = format!("--from=https://{} --to=https://{}", old.setup.client, new.setup.client);
    meridian(&old, &format!("import {sides}{flags} --cut-over --stop-command=sh<stop")).unwrap();

    let mut moved = new.connect(&read_credentials(&new, "shop")).await;
    assert_eq!(get(&mut moved, "key").await.as_deref(), Some("value"));
    assert_eq!(moved.put("key", "later").await.header.unwrap().revision, 3);
}
