//! What keeps a slip from opening or erasing an account, and a leak from shutting others out.

use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::commands::{refuses, says};
use super::support::{Host, Setup, get};
use crate::process::running::Process;
use crate::process::terminal::open_terminal;
use crate::support::soon;
use crate::tls::served::dial_as;
use crate::tls::support::{Ca, Leaf};

#[tokio::test]
async fn an_account_is_opened_to_a_whole_ca_only_on_purpose() {
    let host = Host::start(&[]);
    let ca = Ca::new("company");
    let document = |mut clients: Value| {
        clients["ca"] = ca.pem().into();
        json!({ "name": "shop", "clients": clients })
    };
    let put = async |clients| host.try_call("PUT", "/v1/accounts/shop", document(clients)).await;
    assert_eq!(put(json!({ "names": [] })).await.0, 409);

    let shop = host.declare(document(json!({ "names": ["app"] }))).await;
    let stranger = shop.with(ca.sign(&Leaf::named("other")));
    for clients in [json!({ "names": [] }), json!({ "names": null }), json!({})] {
        let (status, error) = put(clients).await;
        assert!(status == 409 && error.to_string().contains("clients.unrestricted"), "{error}");
    }
    assert!(host.page("127.0.0.1", &stranger, "/version").await.is_err());

    let (_, plan) = put(json!({ "unrestricted": true })).await;
    assert_eq!(plan["accounts"][0]["changes"][0]["to"], "any");
    assert!(host.page("127.0.0.1", &stranger, "/version").await.is_ok());

    // What the API shows has an empty list, and can be sent back.
    let shown = host.call("GET", "/v1/accounts/shop", Value::Null).await;
    let plan = host.call("PUT", "/v1/accounts/shop", shown["document"].clone()).await;
    assert_eq!(plan["accounts"][0]["action"], "keep");
}

#[tokio::test]
async fn a_name_is_not_reused_while_another_account_admits_its_clients() {
    let host = Host::start(&[]);
    let both = json!([{ "name": "prod" }, { "name": "leases", "clients": { "of": "prod" } }]);
    host.call("POST", "/v1/apply", both.clone()).await;
    says(&host, "account delete prod --erase", "Erased");

    refuses(&host, "account create prod", "apply the document of leases without clients.of");
    assert_eq!(host.try_call("POST", "/v1/apply", both).await.0, 409);

    host.create("leases").await;
    says(&host, "account create prod", "Created");
}

#[tokio::test]
async fn an_account_may_name_one_that_a_later_batch_creates() {
    let host = Host::start(&[]);
    host.create("leases").await;

    let mut documents = vec![json!({ "name": "leases", "clients": { "of": "a120" } })];
    documents.extend((0..=120).map(|number| json!({ "name": format!("a{number}") })));
    host.call("POST", "/v1/apply", documents.into()).await;
}

#[tokio::test]
async fn a_protected_account_is_neither_deleted_nor_erased() {
    let host = Host::start(&[]);
    says(&host, "account create shop --protected", "Created");
    let host = host.stop("KILL").start();
    says(&host, "account export shop", "protected: true");
    refuses(&host, "account delete shop", "'protected: false'");
    refuses(&host, "account delete shop --erase --yes", "'protected: false'");

    fs::write(host.setup.dir.path().join("shop.yaml"), "{name: shop, protected: false}").unwrap();
    says(&host, "account apply -f shop.yaml", "protected: true -> false");
    says(&host, "account delete shop --erase", "Erased");
}

#[test]
fn on_a_terminal_an_erasure_needs_the_name_or_yes() {
    let host = Host::start(&[]);
    let erases = |flags: &[&str], answer: &str| {
        let (mut screen, terminal) = open_terminal();
        writeln!(screen, "{answer}").unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        command.args(["account", "delete", "shop", "--erase"]).args(flags).stdin(terminal);
        command.env("MERIDIAN_ADMIN", host.setup.admin.to_string());
        command.output().unwrap().status.success()
    };

    says(&host, "account create shop", "Created");
    assert!(!erases(&[], "yes"));
    says(&host, "account list", "shop  new");
    assert!(erases(&[], "shop"));

    says(&host, "account create shop", "Created");
    assert!(erases(&["--yes"], "no"));
}

#[tokio::test]
async fn accounts_that_leak_connections_shut_no_other_out() {
    let setup = Setup::new(&[]);
    let plain = setup.command();
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -n 512 && exec \"$@\"", "sh"]);
    command.arg(plain.get_program()).args(plain.get_args()).current_dir(setup.dir.path());
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let host = Host { process: Process::run(command, setup.client), setup };

    let mut leaked = Vec::new();
    for name in ["one", "two", "three"] {
        let mut config = host.create(name).await.config();
        config.alpn_protocols.clear();
        let open = async || {
            let mut stream = dial_as("127.0.0.1", host.setup.client, &config).await?;
            stream.write_all(b"GET /version HTTP/1.1\r\nHost: h\r\n\r\n").await?;
            stream.read_u8().await.map(|_| stream)
        };
        while let Ok(stream) = soon(open()).await {
            leaked.push(stream);
        }
    }
    host.process.says(&["an account has too many connections"]);

    let mut client = host.connect(&host.create("other").await).await;
    client.put("order", "paid").await;
    assert_eq!(get(&mut client, "order").await.as_deref(), Some("paid"));
}
