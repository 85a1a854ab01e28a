//! What doctor says of a service whose PostgreSQL has lost something, and whether its advice works.

use serde_json::json;

use super::commands::says;
use super::diagnosis::{clears, finds};
use super::history::with_archive;
use super::support::{Setup, get};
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

    let diagnosis = host.call("GET", "/v1/diagnosis?account=shop", json!(null)).await;
    let finding = &diagnosis["findings"][0];
    assert_eq!([&finding["check"], &finding["subject"]], ["possible-loss", "account shop"]);
    let command = finding["remedy"].as_str().unwrap().split('`').nth(1).unwrap();
    says(&host, command.strip_prefix("meridian ").unwrap(), "nothing was changed");

    clears(&host.stop("TERM").start(), "possible-loss").await;
}
