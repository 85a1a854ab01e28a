//! The flags that trade latency against cost.

use std::time::{Duration, Instant};

use super::rollback::{self, assert_says, program};
use super::site::Site;
use crate::support::eventually;

#[tokio::test(flavor = "multi_thread")]
async fn writes_gather_for_as_long_as_the_flag_says() {
    let site = Site::new().await;
    let member = site.member("a").with(&["--gather-writes=1s"]).serve();
    let mut client = member.client().await;

    let began = Instant::now();
    client.put("first", "begins the pause").await;
    client.put("second", "waits for its last quarter").await;
    assert!(began.elapsed() >= Duration::from_millis(750));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_lags_as_the_flag_says_but_not_at_a_challenge_or_a_stop() {
    let site = rollback::Site::start(&["--archive-lag=8s"]);
    let dir = site.dir.path().display().to_string();
    let list = format!("backup list file://{dir}/archive");
    let began = Instant::now();
    for (key, end) in [("a", "to 2"), ("b", "to 3"), ("c", "to 4")] {
        site.put(key, "").await;
        eventually("the write is uploaded", || program(&list).1.contains(end)).await;
    }
    assert!(began.elapsed() >= Duration::from_secs(7));

    let elsewhere = format!("recover --data-dir {dir}/new --archive file://{dir}/archive --yes");
    assert_says(&program(&elsewhere), 1, &["a running store writes this archive"]);

    let last = site.put("last", "").await;
    site.restart("TERM", |_| assert_says(&program(&list), 0, &[&format!("to {last}")]));
}
