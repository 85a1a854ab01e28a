//! Transfers finish however long they take, and end when they make no progress.

use std::time::Duration;

use futures::future::try_join_all;
use http::Method;
use journal::remote::SOON;
use journal::{Append, Journal, Nonce, Objects, Slot};
use tokio::time::Instant;

use super::fake::{AZURE, Answer, Fake, GOOGLE, S3, get, put, response, unavailable};
use crate::journal::OBJECT_SIZE;
use crate::store::patience::STALL;

/// 1 Mbit/s in bytes.
const MEGABIT: u32 = 125_000;

/// The size of a part of an archived checkpoint.
const CHECKPOINT_PART: usize = 6 << 20;

/// Asserts that `bytes` have crossed the link once, so no transfer was abandoned.
#[track_caller]
fn assert_crossed_once(fake: &Fake, bytes: usize) {
    let transferred = std::mem::take(&mut fake.0.lock().transferred);
    assert!((bytes..bytes + bytes / 100).contains(&transferred), "{transferred} for {bytes}");
}

#[tokio::test]
async fn no_client_limits_the_total_time_of_a_request() {
    let fake = Fake::default();
    for url in [S3, AZURE, GOOGLE] {
        fake.bucket(url);
        assert!(!fake.0.lock().limits_total_time, "{url}");
    }
    fake.bucket(&format!("{S3}&timeout=5m"));
    assert!(fake.0.lock().limits_total_time);
}

#[tokio::test(start_paused = true)]
async fn an_archive_is_written_and_read_at_one_megabit() {
    let fake = Fake::default();
    fake.0.lock().rate = Some(MEGABIT);
    let archive = fake.archive(S3);
    let names: Vec<String> = (0..8).map(|number| format!("part-{number}")).collect();

    for name in &names {
        put(&archive, name, vec![7; CHECKPOINT_PART]).await.unwrap();
    }
    assert_crossed_once(&fake, 8 * CHECKPOINT_PART);

    try_join_all(names.iter().map(|name| get(&archive, name))).await.unwrap();
    assert_crossed_once(&fake, 8 * CHECKPOINT_PART);
}

#[tokio::test(start_paused = true)]
async fn a_shared_checkpoint_is_written_and_read_at_one_megabit() {
    let fake = Fake::default();
    let journal = fake.journal().await.unwrap();
    fake.0.lock().rate = Some(MEGABIT);
    let checkpoint = vec![7; 4 * OBJECT_SIZE];

    put(&journal, "checkpoint", checkpoint.clone()).await.unwrap();
    assert_crossed_once(&fake, checkpoint.len());

    assert!(get(&journal, "checkpoint").await.unwrap() == checkpoint);
    assert_crossed_once(&fake, checkpoint.len());
}

#[tokio::test(start_paused = true)]
async fn large_entries_are_appended_and_read_at_one_megabit() {
    const ENTRY: usize = 3 << 19;
    let fake = Fake::default();
    let journal = fake.journal().await.unwrap();
    fake.0.lock().rate = Some(MEGABIT);

    for slot in 1..=8 {
        let append = || journal.append(Slot(slot), Nonce(slot.into()), vec![7; ENTRY].into());
        let mut unknown = 0;
        while !matches!(append().await, Append::Committed) {
            unknown += 1;
            assert!(unknown <= 1, "slot {slot}");
        }
    }

    let reader = fake.journal().await.unwrap();
    let mut next = Slot(1);
    while next <= Slot(8) {
        next = reader.read(next, 16 << 20).await.unwrap().last().unwrap().slot.next();
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_that_hangs_on_a_fast_link_is_repeated_soon() {
    let fake = Fake::default();
    let journal = fake.journal().await.unwrap();
    let mut hangs = Some(Answer::Never);
    fake.intercept(move |request| hangs.take_if(|_| request.uri().path().ends_with("001")));

    let began = Instant::now();
    journal.read(Slot(1), 1).await.unwrap();
    assert!((SOON..SOON * 2).contains(&began.elapsed()), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_chunk_that_stalls_is_sent_again() {
    let fake = Fake::default();
    let journal = fake.journal().await.unwrap();
    let mut stalls = Some(Answer::Never);
    fake.intercept(move |request| stalls.take_if(|_| request.body().ends_with(b"content")));

    put(&journal, "checkpoint", "content").await.unwrap();
    assert_eq!(get(&journal, "checkpoint").await.unwrap(), b"content");
}

#[tokio::test(start_paused = true)]
async fn a_repeated_upload_finishes_on_a_much_slower_link() {
    let fake = Fake::default();
    fake.0.lock().rate = Some(MEGABIT / 10);
    let archive = fake.archive(S3);

    let mut failures = 0;
    while put(&archive, "part", vec![7; CHECKPOINT_PART]).await.is_err() {
        failures += 1;
        assert!(failures <= 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_without_progress_ends() {
    let fake = Fake::default();
    let archive = fake.archive(S3);
    let limit = STALL..STALL + Duration::from_secs(1);

    fake.intercept(|request| match *request.method() {
        Method::GET if request.uri().query().is_none() => {
            Some(Answer::Stalled(response(200, "half")))
        }
        _ => Some(Answer::Never),
    });

    let began = Instant::now();
    let error = unavailable(get(&archive, "x").await);
    assert!(
        error.contains("broke off after 4 bytes") && limit.contains(&began.elapsed()),
        "{error}"
    );

    let began = Instant::now();
    let error = unavailable(put(&archive, "x", "segment").await);
    assert!(error.contains("no response") && limit.contains(&began.elapsed()), "{error}");

    let began = Instant::now();
    let error = unavailable(archive.list().await);
    assert!(error.contains("no response") && limit.contains(&began.elapsed()), "{error}");
}
