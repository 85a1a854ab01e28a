//! URLs, error responses and stored bytes.

use address::bucket::{escape, unescape};
use journal::Nonce;
use journal::remote::items::{Item, Name};

use super::memory::refused;
use crate::Address;
use crate::error::ErrorKind;
use crate::format::{Portion, decode_item, encode_item};

#[test]
fn urls_are_normalized() {
    for (url, shown) in [
        ("s3://b/", "s3://b"),
        ("az://c//x/y/?account=a&allow_http=true", "az://c/x/y"),
        ("gs://b/a%20b?endpoint=http%3A%2F%2F[::1]:1", "gs://b/a b"),
    ] {
        assert_eq!(Address::parse(url).unwrap().to_string(), shown);
    }
}

#[test]
fn invalid_urls_are_refused_without_showing_secrets() {
    for (url, words) in [
        ("s3:b", "expected s3://"),
        ("s3:///p", "bucket name is missing"),
        ("s3://id:s3cret/x@b", "begins with the bucket"),
        ("s3://b/../c", "may end with '.'"),
        ("s3://b?secret_access_key=s3cret", "would show a secret"),
        ("az://c?sig=s3cret", "would show a secret"),
        ("s3://b?regoin=s3cret", "unknown parameter regoin"),
        ("s3://b?s3cret", "has no value"),
        ("s3://b?region=a&region=b", "given twice"),
        ("gs://b?auth=s3cret", "'managed' or 'none'"),
        ("s3://b?endpoint=localhost:9000", "endpoint is invalid"),
        ("s3://b?endpoint=http://localhost:99999", "endpoint is invalid"),
        ("s3://b?endpoint=http://u:s3cret@localhost", "endpoint is invalid"),
    ] {
        let error = Address::parse(url).unwrap_err().to_string();
        assert!(error.contains(words) && !error.contains("s3cret"), "{url}: {error}");
    }
}

#[test]
fn responses_are_classified_by_status_and_code() {
    for (status, body, kind) in [
        (404, "<Code>BlobNotFound</Code>", ErrorKind::NoKey),
        (404, "<Code>NoSuchBucket</Code>", ErrorKind::Invalid),
        (404, "<html>no such route</html>", ErrorKind::Invalid),
        (409, "<Code>BlobAlreadyExists</Code>", ErrorKind::Condition),
        (409, "<Code>ConditionalRequestConflict</Code>", ErrorKind::Unknown),
        (400, "<Code>ExpiredToken</Code>", ErrorKind::Denied),
        (403, "<Code>QuotaExceeded</Code>", ErrorKind::Full),
        (403, r#"{"error":{"errors":[{"reason":"rateLimitExceeded"}]}}"#, ErrorKind::Throttled),
        (503, "<Code>SlowDown</Code>", ErrorKind::Unknown),
    ] {
        assert_eq!(refused(status, body).kind, kind, "{status} {body}");
    }
}

#[test]
fn any_name_is_one_segment_of_a_key() {
    for name in ["", "..", "a/b", "~-", "~~", "%41", "ü", "x.1"] {
        let key = escape(name);
        assert!(!key.contains('/') && !key.contains("~~") && !key.ends_with('.'), "{key}");
        assert_eq!(unescape(&key).as_deref(), Some(name));
    }
    assert_eq!(unescape("~probe-1"), None);
}

#[test]
fn every_changed_or_missing_byte_of_an_item_is_detected() {
    let name = Name::of_slot("p".into(), 3);
    let item = Item { name, slot: 3, nonce: Nonce(4), kind: 2, body: "body".into(), tag: None };
    let stored = encode_item(&item);
    assert!(stored.starts_with(b"MRDI\x02\0\0\0\x03\0\0\0\0\0\0\0\x04"));
    let decode = |bytes| decode_item(item.name.clone(), &bytes, Portion::Whole);
    for index in 0..stored.len() {
        let mut changed = stored.to_vec();
        changed[index] ^= 1;
        assert_eq!([decode(changed.into()), decode(stored.slice(..index))], [None, None]);
    }
    assert_eq!(decode(stored).as_ref(), Some(&item));
}
