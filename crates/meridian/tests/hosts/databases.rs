//! What doctor says of a service whose PostgreSQL has lost something, and whether its advice works.

use serde_json::{Value, json};

use super::commands::says;
use super::diagnosis::{clears, until};
use super::history::with_archive;
use super::support::{Host, Setup, get};
use crate::flags::bucket::Bucket;
use crate::process::standby::Pair;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_possible_loss_of_an_account_outlasts_its_member_and_not_its_host() {
    let pair = Pair::start();
    let journal = format!("--journal={}", pair.url());
    let host = with_archive(Setup::new(&[&journal, "--unload-after=200ms"])).start();
    let shop = host.create("shop").await;
    host.connect(&shop).await.put("kept", "1").await;
    host.until("shop", |account| account["state"] == "unloaded").await;

    let setup = host.stop("TERM");
    pair.detach_standby();
    pair.fail_over();
    std::fs::remove_dir_all(setup.data_dir()).unwrap();
    let host = setup.start();
    host.connect(&shop).await.put("later", "1").await;
    host.until("shop", |account| account["state"] == "unloaded").await;

    let diagnosis = host.call("GET", "/v1/diagnosis?account=shop", Value::Null).await;
    let finding = &diagnosis["findings"][0];
    assert_eq!([&finding["check"], &finding["subject"]], ["possible-loss", "account shop"]);
    let command = finding["remedy"].as_str().unwrap().split('`').nth(1).unwrap();
    says(&host, command.strip_prefix("meridian ").unwrap(), "nothing was changed");

    clears(&host.stop("TERM").start(), "possible-loss").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_accounts_of_an_emptied_backend_wait_until_it_is_adopted_and_they_are_restored() {
    let pair = Pair::start();
    let mut setup = with_archive(Setup::new(&["--backends=backends.yaml"]));
    let backends = format!("east: {{journal: '{}'}}", pair.url());
    std::fs::write(setup.dir.path().join("backends.yaml"), backends).unwrap();
    let default = Bucket::start().await;
    setup.flags.push(default.journal_flag());
    let host = setup.start();
    let shop = host.declare(json!({ "name": "shop", "backend": "east" })).await;
    host.connect(&shop).await.put("key", "value").await;
    let is_archived = |member: &Value| member["store"]["backup"]["revision"] == 2;
    host.until("shop", |it| it["members"].as_object().unwrap().values().any(is_archived)).await;

    // The connections stay, as they seem to when a database is created again between two checks.
    pair.ask(0, "DROP SCHEMA public CASCADE; CREATE SCHEMA public");
    host.until("shop", |account| account["state"] == "waiting").await;
    let advises_adoption = async |host: &Host| {
        let is_right = |finding: &Value| {
            finding["check"] == "backend-outage"
                && finding["remedy"].to_string().contains("`meridian host backends --adopt east`")
        };
        until(host, |diagnosis| diagnosis["findings"].as_array().unwrap().iter().any(is_right))
            .await
    };
    advises_adoption(&host).await;

    let host = host.stop("TERM").start();
    advises_adoption(&host).await;
    says(&host, "host backends --adopt east", "up");
    says(&host, "account restore --all --backend east", "restored shop");
    assert_eq!(get(&mut host.connect(&shop).await, "key").await.unwrap(), "value");
    clears(&host, "backend-outage").await;
}
