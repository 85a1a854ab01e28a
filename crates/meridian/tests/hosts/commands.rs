//! `meridian account` and the actions of `meridian host`, as an operator types them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::Value;

use super::support::{Credentials, Host, REGION, Setup, get};
use crate::flags::bucket::Bucket;
use crate::process::running::{free_address, run};
use crate::tls::support::{Ca, Leaf, Pair, TestPki};

/// Runs a command line in the host's folder, and returns what it has printed: its result if the
/// exit code is 0, and else its error.
pub(super) fn meridian(host: &Host, line: &str) -> Result<String, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.current_dir(host.setup.dir.path()).args(line.split(' '));
    command.env("MERIDIAN_ADMIN", host.setup.admin.to_string());
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[track_caller]
pub(super) fn says(host: &Host, line: &str, words: &str) {
    let output = meridian(host, line).unwrap();
    assert!(output.contains(words), "{line}: {output}");
}

#[track_caller]
pub(super) fn refuses(host: &Host, line: &str, words: &str) {
    let error = meridian(host, line).unwrap_err();
    assert!(error.contains(words), "{line}: {error}");
}

pub(super) fn read_credentials(host: &Host, folder: &str) -> Credentials {
    let read = |file| fs::read_to_string(host.setup.dir.path().join(folder).join(file)).unwrap();
    Credentials {
        ca: read("ca.crt"),
        pair: Pair { cert: read("client.crt"), key: read("client.key") },
    }
}

pub(super) async fn opens(host: &Host, credentials: &Credentials) -> bool {
    host.page("127.0.0.1", credentials, "/version").await.is_ok()
}

#[tokio::test]
async fn an_account_is_created_used_deleted_and_brought_back() {
    let host = Host::start(&[]);
    says(&host, "account create shop --quota 1Gi", "Created the account shop");
    refuses(&host, "account create blog --floor 9 --ceiling 8", "--floor: 9 is above");
    says(&host, "account credentials shop --out shop", "--etcd-servers=https://127.0.0.1:");
    let mode = |path| fs::metadata(host.setup.dir.path().join(path)).unwrap().permissions().mode();
    assert_eq!(["shop", "shop/client.key"].map(|path| mode(path) & 0o777), [0o700, 0o600]);

    let shop = read_credentials(&host, "shop");
    host.connect(&shop).await.put("key", "value").await;
    says(&host, "account list", "shop  serving");
    says(&host, "account show shop", "default: leader");

    says(&host, "account delete shop", "It is erased at 2");
    assert!(!opens(&host, &shop).await);
    refuses(&host, "account create shop", "meridian account undelete shop");
    says(&host, "account undelete shop", "takes clients again");
    assert_eq!(get(&mut host.connect(&shop).await, "key").await.as_deref(), Some("value"));

    // The successor has the name, and neither the data nor the credentials.
    says(&host, "account delete shop --erase", "Erased the account shop");
    says(&host, "account create shop", "Created");
    assert!(!opens(&host, &shop).await);
    refuses(&host, "account credentials shop --out shop", "--force");
    says(&host, "account credentials shop --out shop --force", "Wrote");
    assert_eq!(get(&mut host.connect(&read_credentials(&host, "shop")).await, "key").await, None);
}

#[tokio::test]
async fn credentials_are_rotated_without_a_gap() {
    let host = Host::start(&[]);
    meridian(&host, "account create shop").unwrap();
    meridian(&host, "account credentials shop --out shop").unwrap();
    let old = read_credentials(&host, "shop");

    says(&host, "account credentials shop --out shop --rotate", "revoke shop --old");
    refuses(&host, "account credentials shop --out shop --rotate", "in a rotation already");
    let new = read_credentials(&host, "shop");
    assert!(opens(&host, &old).await && opens(&host, &new).await);

    says(&host, "account revoke shop --old", "Revoked");
    assert!(!opens(&host, &old).await && opens(&host, &new).await);
    says(&host, "account revoke shop --all", "Revoked all");
    assert!(!opens(&host, &new).await);
}

#[test]
fn a_file_is_planned_applied_and_exported() {
    let host = Host::start(&[]);
    let folder = host.setup.dir.path().join("declared");
    fs::create_dir(&folder).unwrap();
    let write = |name, text: &str| fs::write(folder.join(name), text).unwrap();
    write("ca.crt", &Ca::new("theirs").pem());

    write("a.yaml", "name: blog\n---\nname: shop\nclients:\n  ca_file: ca.crt\n");
    says(&host, "account apply -f declared/a.yaml --dry-run", "2 to create");
    says(&host, "account list", "no account yet");
    says(&host, "account apply -f declared/a.yaml", "+ shop\n    clients.ca: [\"CN=theirs");
    says(&host, "account apply -f declared/a.yaml", "0 created, 0 changed, 2 unchanged");

    write("b.yaml", "- {name: wiki}\n- {name: blog, clients: {ca_file: ca.crt}}\n");
    refuses(
        &host,
        "account apply -f declared/b.yaml",
        "b.yaml: line 2: the accounts blog and shop",
    );
    write("b.yaml", "name: blog\nquota: 1GiB\n");
    says(&host, "account apply -f declared/b.yaml", "quota: 2GiB -> 1GiB\n0 created, 1 changed");

    for export in ["account export", "account export -w json"] {
        write("all", &meridian(&host, export).unwrap());
        says(&host, "account apply -f declared/all", "0 created, 0 changed, 2 unchanged");
    }
}

#[test]
fn over_tls_the_api_serves_only_the_operators_certificates() {
    let open = Setup::new(&["--listen-admin-urls=http://0.0.0.0:0"]);
    run(open.command()).said(1, &["--admin-trusted-ca-file"]);

    let pki = TestPki::new();
    let ca = pki.write("admins.crt", pki.ca.pem()).display().to_string();
    let files = |name: &str, pair: &Pair| {
        [("crt", &pair.cert), ("key", &pair.key)].map(|(ending, text)| {
            pki.write(&format!("{name}.{ending}"), text).display().to_string()
        })
    };
    let [cert, key] = files("api", &pki.ca.sign(&Leaf::server()));
    let address = free_address();
    let host = Host::start(&[
        &format!("--listen-admin-urls=https://{address}"),
        &format!("--admin-cert-file={cert}"),
        &format!("--admin-key-file={key}"),
        &format!("--admin-trusted-ca-file={ca}"),
    ]);

    let create = format!("account create shop --admin=https://{address} --admin-cacert={ca}");
    let with = |[cert, key]: [String; 2]| format!("{create} --admin-cert={cert} --admin-key={key}");
    refuses(&host, &format!("account list --admin=http://{address}"), "requires TLS");
    refuses(&host, &create, "requires a client certificate");
    let stranger = Ca::new("other").sign(&Leaf::named("anna"));
    refuses(&host, &with(files("stranger", &stranger)), "--admin-trusted-ca-file");

    says(&host, &with(files("anna", &pki.ca.sign(&Leaf::named("anna")))), "Created");
    host.process.says(&["created an account", "CN=anna at 127.0.0.1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_is_drained_undrained_and_forgotten() {
    let bucket = Bucket::start().await;
    let one = Host::start_on(&bucket, &["--name=one", REGION]);
    let shop = one.create("shop").await;
    let mut client = one.connect(&shop).await;
    client.put("key", "value").await;
    refuses(&one, "host drain one", "no other host could take");

    let two = Host::start_on(&bucket, &["--name=two", REGION]);
    for (drained, other) in [("one", "two"), ("two", "one")] {
        meridian(&two, &format!("host undrain {other}")).unwrap();
        says(&two, &format!("host drain {drained}"), "is drained and empty");
        refuses(&two, &format!("host drain {other}"), "no other host could take");

        assert_eq!(get(&mut one.connect(&shop).await, "key").await.as_deref(), Some("value"));
        let account = two.call("GET", "/v1/accounts/shop", Value::Null).await;
        assert_eq!(account["placement"][0], other);
        assert_eq!(account["members"][other]["store"]["keys"], 1, "{account}");
    }

    refuses(&one, "host forget two", "is not down");
    two.stop("TERM");
    says(&one, "host list", "down,drained");
    says(&one, "host forget two", "Forgot");
    let hosts = one.call("GET", "/v1/hosts", Value::Null).await;
    assert_eq!(hosts["hosts"].as_array().unwrap().len(), 1);
}
