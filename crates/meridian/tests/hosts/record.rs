//! The service record of an account.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::commands::says;
use super::support::{Host, REGION, get};
use crate::flags::bucket::Bucket;
use crate::support::soon;

/// Longer than any pause that the record takes for latency, or for a slow process.
const OUTAGE: Duration = Duration::from_secs(5);

/// A figure of the whole record. A test may run across the end of a month.
pub(super) async fn total(host: &Host, name: &str, field: &str) -> f64 {
    let record = host.call("GET", &format!("/v1/accounts/{name}/record"), Value::Null).await;
    let sum = |list: &str| -> f64 {
        record[list].as_array().unwrap().iter().filter_map(|it| it[field].as_f64()).sum()
    };
    assert!((sum("days") - sum("months")).abs() < 0.01, "{record}");
    sum("months")
}

async fn until(host: &Host, name: &str, field: &str, check: impl Fn(f64) -> bool) -> f64 {
    soon(async {
        loop {
            match total(host, name, field).await {
                figure if check(figure) => return figure,
                _ => sleep(Duration::from_millis(100)).await,
            }
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_counts_once_whichever_hosts_come_and_go() {
    let bucket = Bucket::start().await;
    let start = |name| Host::start_on(&bucket, &[name, REGION, "--unload-after=200ms"]);
    let hosts = ["--name=one", "--name=two"].map(start);
    let shop = hosts[0].declare(json!({ "name": "shop", "copies": 2 })).await;
    for host in &hosts {
        let mut client = host.connect(&shop).await;
        client.put("key", "x".repeat(1000).leak()).await;
        get(&mut client, "key").await;
        get(&mut client, "other").await;
        drop(client);
        host.until("shop", |shop| shop["state"] == "unloaded").await;
    }

    // The third host has served nothing, so it has these figures from the catalogue.
    let third = start("--name=three");
    until(&third, "shop", "writes", |writes| writes >= 2.0).await;
    drop(hosts.map(|host| host.stop("TERM")));
    assert_eq!(total(&third, "shop", "writes").await as u64, 2);
    assert_eq!(total(&third, "shop", "reads").await as u64, 4);
    assert!((2000.0..3000.0).contains(&total(&third, "shop", "received_bytes").await));
    says(&third, "account show shop", "service by month");
    says(&third, "account show shop --record", "WRITE P99");

    says(&third, "account delete shop --erase", "Erased");
    third.create("shop").await;
    assert_eq!(total(&third, "shop", "requests").await as u64, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_time_without_any_host_counts_against_an_account_that_nobody_used() {
    let began = Instant::now();
    let host = Host::start(&[]);
    host.create("idle").await;
    until(&host, "idle", "recorded_seconds", |seconds| seconds > 2.0).await;

    let setup = host.stop("TERM");
    sleep(OUTAGE).await;
    let host = setup.start();
    let recorded = total(&host, "idle", "unavailable_seconds").await;
    assert!(
        recorded >= OUTAGE.as_secs_f64() && recorded < began.elapsed().as_secs_f64() - 1.0,
        "{recorded}"
    );
    says(&host, "account show idle --record", "OUTAGE SINCE");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_of_the_backend_shows_while_it_lasts() {
    let bucket = Bucket::start().await;
    let host = Host::start_on(&bucket, &[REGION]);
    let mut client = host.connect(&host.create("shop").await).await;
    client.put("key", "before").await;
    until(&host, "shop", "recorded_seconds", |seconds| seconds > 1.0).await;

    bucket.set_silent(true);
    let began = Instant::now();
    let waiting = tokio::spawn(async move { client.put("key", "during").await });
    let during = until(&host, "shop", "unavailable_seconds", |seconds| seconds > 2.0).await;
    bucket.set_silent(false);
    drop(waiting.await);

    let recorded = total(&host, "shop", "recorded_seconds").await;
    assert!(during <= recorded - 1.0, "{during} of {recorded}, in {:?}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_age_of_a_backup_that_fell_behind_stays_in_the_record() {
    let archive = Bucket::start().await;
    let host = Host::start(&[&archive.archive_flag()]);
    let mut client = host.connect(&host.create("shop").await).await;
    client.put("order", "open").await;

    archive.deny(Some(""));
    client.put("order", "paid").await;
    let oldest = async |host: &Host| {
        let record = host.call("GET", "/v1/accounts/shop/record", Value::Null).await;
        let days = record["days"].as_array().unwrap().iter();
        days.filter_map(|day| day["backup_age_seconds"].as_f64()).fold(0.0, f64::max)
    };
    soon(async {
        while oldest(&host).await < OUTAGE.as_secs_f64() {
            sleep(Duration::from_millis(100)).await;
        }
    })
    .await;

    archive.deny(None);
    assert!(oldest(&host.stop("TERM").start()).await >= OUTAGE.as_secs_f64());
}
