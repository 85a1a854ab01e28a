//! Only the store's own word makes an object count as stored, existing or absent.

use http::Method;
use journal::{JournalError, Objects};

use super::fake::{
    AZURE, Answer, Fake, GOOGLE, S3, get, json_error, put, response, unavailable, xml_error,
};
use crate::store::Condition;

const LOGIN_PAGE: &str = "<HTML><body>Please sign in</body></HTML>";

#[tokio::test(start_paused = true)]
async fn a_write_that_the_store_did_not_confirm_fails() {
    for (url, status, body) in [
        (S3, 404, xml_error("NoSuchKey", "")),
        (S3, 412, String::new()),
        (S3, 304, String::new()),
        (S3, 202, String::new()),
        (S3, 200, xml_error("InternalError", "")),
        (S3, 200, LOGIN_PAGE.to_owned()),
        (AZURE, 404, xml_error("BlobNotFound", "")),
        (AZURE, 409, xml_error("BlobAlreadyExists", "")),
        (AZURE, 412, xml_error("LeaseIdMissing", "")),
        (AZURE, 200, LOGIN_PAGE.to_owned()),
        (GOOGLE, 404, json_error("notFound", "No such object: b/p/x")),
        (GOOGLE, 412, json_error("conditionNotMet", "")),
        (GOOGLE, 412, json_error("orgPolicyConstraintFailed", "")),
        (GOOGLE, 200, "{}".to_owned()),
    ] {
        let fake = Fake::default();
        let archive = fake.archive(url);
        let absent = match url {
            GOOGLE => json_error("notFound", "No such object: b/p/x"),
            _ => xml_error("BlobNotFound", ""),
        };
        let case = format!("{url} {status} {body}");
        fake.intercept(move |request| {
            let is_read = request.method() == Method::GET;
            Some(Answer::Whole(if is_read {
                response(404, &absent)
            } else {
                response(status, &body)
            }))
        });

        let result = put(&archive, "x", "content").await;
        assert!(matches!(result, Err(JournalError::Unavailable(_))), "{case}: {result:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_shared_checkpoint_does_not_exist_without_its_chunks() {
    for (status, code) in [(404, "NoSuchKey"), (412, "PreconditionFailed")] {
        let fake = Fake::default();
        let journal = fake.journal().await.unwrap();
        fake.intercept(move |request| {
            let is_chunk = request.body().ends_with(b"content");
            is_chunk.then(|| Answer::Whole(response(status, &xml_error(code, ""))))
        });
        unavailable(put(&journal, "checkpoint", "content").await);
        assert_eq!(journal.list().await, Ok(Vec::new()));

        fake.heal();
        put(&journal, "checkpoint", "content").await.unwrap();
        assert_eq!(get(&journal, "checkpoint").await.unwrap(), b"content");
    }
}

#[tokio::test(start_paused = true)]
async fn an_object_that_exists_is_occupied_even_if_it_is_empty() {
    let archive = Fake::default().archive(S3);
    for content in ["", "content"] {
        let name = format!("x{content}");
        put(&archive, &name, content).await.unwrap();
        assert!(matches!(put(&archive, &name, "other").await, Err(JournalError::Occupied(_))));
    }
}

#[tokio::test(start_paused = true)]
async fn replacing_a_deleted_object_fails_its_condition() {
    let bucket = Fake::default().bucket(S3);
    assert!(!bucket.put("x", "new".into(), Condition::Version("\"1\"".into())).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn no_other_response_passes_for_an_empty_or_complete_listing() {
    let truncated = "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>";
    for (url, status, body) in [
        (S3, 404, xml_error("NoSuchKey", "")),
        (S3, 200, xml_error("InternalError", "")),
        (S3, 200, LOGIN_PAGE.to_owned()),
        (S3, 200, "<ListAllMyBucketsResult></ListAllMyBucketsResult>".to_owned()),
        (S3, 200, truncated.to_owned()),
        (AZURE, 404, xml_error("BlobNotFound", "")),
        (AZURE, 200, LOGIN_PAGE.to_owned()),
        (GOOGLE, 200, json_error("backendError", "")),
        (GOOGLE, 200, r#"{"kind":"storage#buckets"}"#.to_owned()),
    ] {
        let fake = Fake::default();
        fake.answer(&[Method::GET], status, &body);
        let listed = fake.archive(url).list().await;
        assert!(listed.is_err(), "{url} {status} {body}: {listed:?}");
    }
}

/// A page of the listing of `url` that has the object `name`, and the token `next` unless that is
/// empty.
fn page(url: &str, name: &str, next: &str) -> String {
    match url {
        S3 => format!(
            "<ListBucketResult><Contents><Key>p/{name}</Key><Size>1</Size>\
             <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>\
             <NextContinuationToken>{next}</NextContinuationToken></ListBucketResult>"
        ),
        AZURE => format!(
            "<EnumerationResults><Prefix>p/</Prefix><Blobs><Blob><Name>p/{name}</Name><Properties>\
             <Last-Modified>Thu, 01 Jan 2026 00:00:00 GMT</Last-Modified>\
             <Content-Length>1</Content-Length><Content-Type>text/plain</Content-Type>\
             </Properties></Blob></Blobs><NextMarker>{next}</NextMarker></EnumerationResults>"
        ),
        _ => format!(r#"{{"items":[{{"name":"p/{name}","size":"1"}}],"nextPageToken":"{next}"}}"#),
    }
}

#[tokio::test(start_paused = true)]
async fn a_listing_is_handed_over_page_by_page_and_fails_without_its_last() {
    for (url, has_last) in [S3, AZURE, GOOGLE].into_iter().flat_map(|it| [(it, true), (it, false)])
    {
        let fake = Fake::default();
        fake.intercept(move |request| {
            Some(Answer::Whole(match request.uri().query().unwrap().contains("=second") {
                false => response(200, &page(url, "a", "second")),
                true if has_last => response(200, &page(url, "b", "")),
                true => response(503, ""),
            }))
        });

        let mut names = String::new();
        let scanned = fake.archive(url).scan(&mut |object| names += &object.name).await;
        assert_eq!(scanned.is_ok(), has_last, "{url}: {scanned:?}");
        assert_eq!(names, if has_last { "ab" } else { "a" }, "{url}");
    }
}

#[tokio::test(start_paused = true)]
async fn errors_name_the_cause_and_not_the_credentials() {
    let old_date = "<Error><Code>AuthenticationFailed</Code><Message>Server failed to authenticate\
                    </Message><AuthenticationErrorDetail>Request date header too old: 'Fri'\
                    </AuthenticationErrorDetail></Error>";
    let locked = "Access Denied because object protected by object lock.";
    for (url, status, body, cause) in [
        (S3, 403, xml_error("RequestTimeTooSkewed", ""), "the clock of this machine is wrong"),
        (AZURE, 403, old_date.to_owned(), "the clock of this machine is wrong"),
        (
            S3,
            403,
            xml_error("AccessDenied", locked),
            "s3://b/p/x: store.test: the object is locked",
        ),
        (S3, 400, xml_error("InvalidRequest", "Object is WORM protected"), "is locked"),
        (AZURE, 409, xml_error("BlobImmutableDueToLegalHold", ""), "is locked"),
        (GOOGLE, 403, json_error("retentionPolicyNotMet", ""), "is locked"),
        (AZURE, 409, xml_error("BlobArchived", ""), "az://b/p/x: store.test: the object is in a"),
        (S3, 400, xml_error("KMS.DisabledException", ""), "the KMS key"),
        (S3, 400, xml_error("InvalidStorageClass", "is not valid"), "InvalidStorageClass is not"),
    ] {
        let fake = Fake::default();
        fake.answer(&[Method::GET], status, &body);
        let error = unavailable(get(&fake.archive(url), "x").await);
        assert!(error.contains(cause) && !error.contains("credentials"), "{body}: {error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_delete_that_azure_refuses_inside_a_batch_names_the_lock() {
    let fake = Fake::default();
    fake.intercept(|_| {
        let batch = "--x\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\nHTTP/1.1 409 \
                     This operation is not permitted as the blob is immutable due to a \
                     policy.\r\nx-ms-error-code: BlobImmutableDueToPolicy\r\n\r\n\r\n--x--\r\n";
        let mut answer = response(202, batch);
        answer.headers_mut().insert("content-type", "multipart/mixed; boundary=x".parse().unwrap());
        Some(Answer::Whole(answer))
    });

    let error = fake.bucket(AZURE).delete("x").await.unwrap_err().message;
    assert!(error.contains("cannot delete az://b/p/x: the object is locked"), "{error}");
}
