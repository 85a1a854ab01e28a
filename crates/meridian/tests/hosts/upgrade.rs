//! During a rolling upgrade, any host can take over any account. A host that holds the level stands
//! in for one of the earlier release.

use std::time::Duration;

use serde_json::json;
use state::Level;

use super::commands::says;
use super::sickness::account_on;
use super::support::{Credentials, Host, REGION, get};
use crate::flags::bucket::Bucket;
use crate::support::soon;

const OLD: Level = Level(5);

fn start_old(bucket: &Bucket, name: &str) -> Host {
    let flags = [REGION, "--memory-limit=512MiB", &format!("--name={name}")];
    Host::start_on(bucket, &[&flags[..], &[&format!("--hold-level={OLD}")]].concat())
}

fn upgrade(host: Host) -> Host {
    let mut setup = host.stop("TERM");
    setup.flags.retain(|flag| !flag.starts_with("--hold-level"));
    setup.start()
}

/// A level from the metrics of the member that serves the account, unless that is just moving.
async fn level(host: &Host, account: &Credentials, metric: &str) -> Option<Level> {
    let page = host.page("127.0.0.1", account, "/metrics").await.ok()?;
    let value = page.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(' '))?;
    Some(Level(value.parse().unwrap()))
}

async fn until_newest(host: &Host, account: &Credentials, metric: &str) {
    soon(async {
        while level(host, account, metric).await != Some(Level::NEWEST) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_host_takes_over_from_an_upgraded_one_and_levels_rise_after_the_last() {
    let bucket = Bucket::start().await;
    let last = start_old(&bucket, "last");
    let first = start_old(&bucket, "first");
    let (name, account) = account_on(&last, "first").await;
    last.connect(&account).await.put("order", "placed").await;

    // Once the account lists no old member, only the service's level holds it back.
    let first = upgrade(first);
    until_newest(&last, &account, "meridian_level_lowest_member").await;
    last.connect(&account).await.put("order", "paid").await;

    let first = first.stop("KILL");
    last.until(&name, |account| account["placement"] == json!(["last"])).await;
    assert_eq!(get(&mut last.connect(&account).await, "order").await.unwrap(), "paid");
    assert_eq!(level(&last, &account, "meridian_level").await, Some(OLD));

    let first = first.start();
    let _last = upgrade(last);
    until_newest(&first, &account, "meridian_level").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_that_an_upgraded_host_founds_has_the_level_of_the_service() {
    let bucket = Bucket::start().await;
    let old = start_old(&bucket, "old");
    let new = Host::start_on(&bucket, &[REGION, "--name=new"]);
    let (name, account) = account_on(&new, "new").await;
    new.connect(&account).await.put("order", "paid").await;
    assert_eq!(level(&new, &account, "meridian_level").await, Some(OLD));

    new.stop("KILL");
    old.until(&name, |account| account["placement"] == json!(["old"])).await;
    assert_eq!(get(&mut old.connect(&account).await, "order").await.unwrap(), "paid");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_host_that_is_down_holds_the_level_until_it_is_forgotten() {
    let bucket = Bucket::start().await;
    let old = start_old(&bucket, "old");
    let new = Host::start_on(&bucket, &[REGION, "--name=new"]);
    let account = new.create("shop").await;
    old.stop("TERM");
    let hosts = &new.call("GET", "/v1/hosts", json!(null)).await["hosts"];
    assert_eq!([&hosts[0]["level"], &hosts[1]["level"]], [Level::NEWEST.0, OLD.0]);

    says(&new, "host forget old", "Forgot");
    until_newest(&new, &account, "meridian_level").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_account_has_a_folder_for_checkpoints_only_while_an_old_host_may_need_it() {
    for level in [OLD, Level::NEWEST] {
        let bucket = Bucket::start().await;
        let folder = tempfile::tempdir().unwrap();
        let archive = format!("--archive=file://{}", folder.path().display());
        let host = Host::start_on(&bucket, &[&archive, &format!("--hold-level={level}")]);
        let account = host.create("shop").await;
        host.connect(&account).await.put("order", "paid").await;

        let shop = host.until("shop", |_| true).await;
        let subfolder = format!("meridian.{}", shop["id"].as_str().unwrap());
        assert_eq!(folder.path().join(subfolder).exists(), level == OLD);
    }
}
