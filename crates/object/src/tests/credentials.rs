//! Temporary credentials: where they come from, and what happens while they cannot be renewed.

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::fake::{Answer, Fake, json_error, response, xml_error};
use crate::bucket::Bucket;

const CONTAINER: &str = "s3://b/p?endpoint=http://store.test&auth=managed \
                         AWS_CONTAINER_CREDENTIALS_FULL_URI=http://tokens.test/role";

#[derive(Clone, Copy)]
enum Service {
    Issues(&'static str),
    Fails,
    Hangs,
}

/// A token service, and a store that has no objects and accepts one token.
struct Cloud {
    service: Service,
    valid: &'static str,
    /// The `Authorization` header of the last request for a token.
    authorization: Option<String>,
}

/// Every request to another host than the store's is one for a token, and must go to `tokens.test`.
fn cloud(line: &str) -> (Bucket, Arc<Mutex<Cloud>>) {
    let cloud = Cloud { service: Service::Issues("first"), valid: "first", authorization: None };
    let cloud = Arc::new(Mutex::new(cloud));
    let fake = Fake::default();
    let shared = Arc::clone(&cloud);
    fake.intercept(move |request| {
        let mut cloud = shared.lock();
        let header = |name| request.headers().get(name).map(|value| value.to_str().unwrap());
        if request.uri().host() == Some("store.test") {
            let token = header("x-amz-security-token").or(header("authorization")).unwrap();
            let allowed = token.ends_with(cloud.valid) && request.method() != Method::DELETE;
            return Some(Answer::Whole(match request.uri().path() {
                _ if !allowed => response(403, ""),
                path if path.starts_with("/storage") => {
                    response(404, &json_error("notFound", "No such object"))
                }
                _ => response(404, &xml_error("NoSuchKey", "")),
            }));
        }

        assert_eq!(request.uri().host(), Some("tokens.test"));
        cloud.authorization = header("authorization").map(str::to_owned);
        Some(match cloud.service {
            Service::Issues(token) => Answer::Whole(response(200, &token_response(token))),
            Service::Fails => Answer::Whole(response(500, "")),
            Service::Hangs => Answer::Never,
        })
    });
    (fake.bucket(line), cloud)
}

/// Credentials in the forms of AWS and of OAuth, which are due for renewal at once.
fn token_response(token: &str) -> String {
    let json = serde_json::json!({
        "AccessKeyId": "id", "SecretAccessKey": "secret", "Token": token,
        "Expiration": "2001-01-01T00:00:00Z",
        "access_token": token, "expires_in": 0,
    });
    json.to_string()
}

#[tokio::test(start_paused = true)]
async fn container_credentials_need_no_token_file() {
    let with_token = format!("{CONTAINER} AWS_CONTAINER_AUTHORIZATION_TOKEN=word");
    for (line, authorization) in [(CONTAINER, None), (&with_token, Some("word"))] {
        let (bucket, cloud) = cloud(line);
        bucket.get("x", None).await.unwrap();
        assert_eq!(cloud.lock().authorization.as_deref(), authorization);
    }
}

#[tokio::test(start_paused = true)]
async fn the_old_token_is_used_while_the_renewal_fails() {
    let azure = "az://b/p?endpoint=http://store.test&account=a AZURE_CLIENT_ID=c AZURE_TENANT_ID=t \
                 AZURE_CLIENT_SECRET=s AZURE_AUTHORITY_HOST=https://tokens.test";
    let token_file = tempfile::NamedTempFile::new().unwrap();
    let pod = format!(
        "{CONTAINER} AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE={}",
        token_file.path().display()
    );

    for line in [CONTAINER, &pod, azure] {
        let (bucket, cloud) = cloud(line);
        bucket.get("x", None).await.unwrap();

        for outage in [Service::Fails, Service::Hangs] {
            cloud.lock().service = outage;
            sleep(Duration::from_secs(60)).await;
            let began = Instant::now();
            for _ in 0..10 {
                bucket.get("x", None).await.unwrap();
            }
            assert!(began.elapsed() < journal::remote::SOON, "{line}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_denied_request_does_not_discard_a_valid_token() {
    let (bucket, cloud) = cloud(CONTAINER);
    bucket.get("x", None).await.unwrap();
    cloud.lock().service = Service::Fails;
    sleep(Duration::from_secs(60)).await;

    bucket.delete("x").await.unwrap_err();
    bucket.get("x", None).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_expired_token_names_the_failed_renewal_and_is_replaced_later() {
    let (bucket, cloud) = cloud(CONTAINER);
    bucket.get("x", None).await.unwrap();
    cloud.lock().service = Service::Fails;
    cloud.lock().valid = "second";
    sleep(Duration::from_secs(60)).await;

    let error = bucket.get("x", None).await.unwrap_err().message;
    assert!(error.contains("cannot obtain credentials from tokens.test"), "{error}");

    cloud.lock().service = Service::Issues("second");
    sleep(Duration::from_secs(1)).await;
    bucket.get("x", None).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_refusal_of_the_token_service_says_nothing_about_objects() {
    let skew =
        r#"{"error":"invalid_grant","error_description":"Token must be a short-lived token"}"#;
    for (status, body, cause) in [
        (404, xml_error("NoSuchKey", ""), "gives no credentials"),
        (400, skew.to_owned(), "the clock of this machine is wrong"),
        (200, "{}".to_owned(), "without valid credentials"),
    ] {
        let fake = Fake::default();
        fake.answer(&[Method::GET], status, &body);
        let error = fake.bucket(CONTAINER).get("x", None).await.unwrap_err().message;
        assert!(error.contains(cause), "{error}");
    }
}
