//! Buckets as operators configure them: locks, versions, storage classes, and stores without
//! conditional writes.

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use journal::{JournalError, Objects};
use parking_lot::Mutex;
use tracing::span::{Attributes, Id, Record};

use super::fake::{Answer, Fake, GOOGLE, S3, get, put, response, unavailable, xml_error};
use crate::format::Manifest;
use crate::objects::PART;

#[tokio::test(start_paused = true)]
async fn a_bucket_with_object_lock_gets_checksums_and_no_other_does() {
    let fake = Fake::default();
    let archive = fake.archive(S3);
    fake.intercept(|request| {
        assert!(!request.headers().contains_key("x-amz-checksum-sha256"));
        None
    });
    put(&archive, "before", "1").await.unwrap();

    fake.heal();
    fake.0.lock().object_lock = true;
    put(&archive, "after", "2").await.unwrap();
    assert_eq!(get(&archive, "after").await.unwrap(), b"2");
    fake.journal().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_bucket_that_refuses_deletes_takes_an_archive_but_no_journal() {
    let fake = Fake::default();
    let archive = fake.archive(S3);
    let abandoned = Manifest { upload: 1, parts: 1, size: 1 }.part_key("p/old", 0);
    fake.0.lock().objects.insert(abandoned, "x".into());
    fake.answer(&[Method::DELETE], 400, &xml_error("InvalidRequest", "Object is WORM protected"));

    put(&archive, "large", vec![1; PART]).await.unwrap();
    assert!(unavailable(archive.delete("large").await).contains("is locked"));
    assert!(fake.journal().await.unwrap_err().to_string().contains("is locked"));

    // The retention period has ended.
    fake.heal();
    archive.delete("large").await.unwrap();
    assert_eq!(archive.list().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_store_without_conditions_takes_an_archive_but_no_journal() {
    for url in [S3.to_owned(), format!("{S3}&conditional_put=disabled")] {
        let fake = Fake::default();
        fake.0.lock().lacks_conditions = true;
        let archive = fake.archive(&url);

        put(&archive, "x", "first").await.unwrap();
        for writer in [archive.clone(), fake.archive(&url)] {
            assert!(matches!(put(&writer, "x", "second").await, Err(JournalError::Occupied(_))));
        }
        assert_eq!(get(&archive, "x").await.unwrap(), b"first");

        fake.answer(&[Method::PUT], 412, "");
        unavailable(put(&archive, "y", "refused").await);
        fake.heal();

        let error = fake.journal().await.unwrap_err().to_string();
        assert!(error.contains("must support conditional writes"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cold_object_is_named_and_can_be_listed_deleted_and_restored() {
    let fake = Fake::default();
    let archive = fake.archive(S3);
    for name in ["needed", "expired"] {
        put(&archive, name, "content").await.unwrap();
        fake.0.lock().cold.insert(format!("p/{name}"));
    }

    let error = unavailable(get(&archive, "needed").await);
    assert!(error.contains("s3://b/p/needed") && error.contains("restore-object"), "{error}");
    assert!(matches!(put(&archive, "needed", "x").await, Err(JournalError::Occupied(_))));
    archive.delete("expired").await.unwrap();
    assert_eq!(archive.list().await.unwrap().len(), 1);

    fake.0.lock().cold.clear();
    assert_eq!(get(&archive, "needed").await.unwrap(), b"content");
}

#[tokio::test(start_paused = true)]
async fn an_archive_is_read_whole_just_after_versioning_was_turned_on() {
    let fake = Fake::default();
    fake.0.lock().versioned = Some(Default::default());
    let writer = fake.archive(S3);
    put(&writer, "x", "content").await.unwrap();

    for reader in [writer, fake.archive(S3)] {
        fake.0.lock().misses = 3;
        assert_eq!(get(&reader, "x").await.unwrap(), b"content");
    }
}

#[tokio::test(start_paused = true)]
async fn an_archive_confirms_the_same_missing_object_only_once() {
    let bucket = Fake::default().bucket(S3);
    let archive = crate::BucketObjects::new(&bucket);
    for _ in 0..3 {
        assert!(archive.get("challenge").await.unwrap().is_none());
    }
    assert_eq!(bucket.stats().requests(crate::Operation::List), 1);
}

#[tokio::test(start_paused = true)]
async fn versions_and_expiry_rules_are_reported_once() {
    let expiry = r#"expiry-date="Fri, 23 Dec 2030 00:00:00 GMT", rule-id="old""#;
    for (header, warning) in [
        (("x-amz-version-id", "3sL4kqtJ"), Some("grows without limit")),
        (("x-ms-version-id", "2026-01-01T00:00:00Z"), Some("grows without limit")),
        (("x-amz-expiration", expiry), Some("will delete objects that are still needed")),
        (("x-amz-version-id", "null"), None),
    ] {
        let fake = Fake::default();
        fake.0.lock().put_headers.push(header);
        let warnings = warnings_of_two_writes(&fake, S3).await;
        assert_eq!(warnings.len(), usize::from(warning.is_some()), "{warnings:?}");
        assert!(warnings.concat().contains(warning.unwrap_or_default()), "{warnings:?}");
    }

    let google = Fake::default();
    google.intercept(|_| {
        Some(Answer::Whole(response(200, r#"{"name":"p/x","versioning":{"enabled":true}}"#)))
    });
    assert!(warnings_of_two_writes(&google, GOOGLE).await.concat().contains("grows without limit"));
}

async fn warnings_of_two_writes(fake: &Fake, url: &str) -> Vec<String> {
    let warnings = Warnings::default();
    let _collecting = super::capture::logs(warnings.clone());
    let archive = fake.archive(url);
    for _ in 0..2 {
        put(&archive, "x", "content").await.unwrap();
        fake.0.lock().objects.clear();
    }

    // Simulated time passes only when all tasks are idle.
    tokio::time::sleep(Duration::from_secs(1)).await;
    warnings.0.lock().clone()
}

/// Collects the messages of warnings.
#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<Vec<String>>>);

impl tracing::Subscriber for Warnings {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::WARN
    }

    fn event(&self, event: &tracing::Event<'_>) {
        event.record(&mut |field: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            if field.name() == "message" {
                self.0.lock().push(format!("{value:?}"));
            }
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
