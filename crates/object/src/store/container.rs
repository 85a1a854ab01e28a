//! AWS credentials from `AWS_CONTAINER_CREDENTIALS_FULL_URI` without a token file, as Greengrass,
//! CloudShell and local credential servers provide them. `object_store` ignores the address in that
//! case and uses the role of the machine.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, Uri};
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use object_store::client::{HttpClient, HttpRequestBody};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use crate::error::{Error, ErrorKind};

/// The lifetime of credentials that name none.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(30 * 60);

/// The least time between two requests, for a server that hands out credentials shortly before they
/// expire.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Fetches credentials, and again after half of their remaining lifetime.
pub(crate) struct ContainerCredentials {
    client: HttpClient,
    uri: Uri,
    token: Option<HeaderValue>,
    cached: Mutex<Option<Cached>>,
}

struct Cached {
    credentials: Arc<AwsCredential>,
    renew_at: Instant,
}

impl ContainerCredentials {
    pub(crate) fn new(client: HttpClient, uri: Uri, token: Option<HeaderValue>) -> Self {
        Self { client, uri, token, cached: Mutex::new(None) }
    }

    async fn fetch(&self) -> Result<Cached, Error> {
        let mut request = Request::new(HttpRequestBody::empty());
        *request.uri_mut() = self.uri.clone();
        if let Some(token) = &self.token {
            request.headers_mut().insert(AUTHORIZATION, token.clone());
        }

        let response = self.client.execute(request).await.map_err(|e| Error::from_causes(&e))?;
        let body = response.into_body().bytes().await.map_err(|e| Error::from_causes(&e))?;
        parse(&body).ok_or_else(|| {
            let why = "AWS_CONTAINER_CREDENTIALS_FULL_URI answers without valid credentials";
            Error::new(ErrorKind::Invalid, why)
        })
    }
}

fn parse(body: &[u8]) -> Option<Cached> {
    let json: Value = serde_json::from_slice(body).ok()?;
    // The library panics on a value that cannot be part of a header.
    let field = |name: &str| {
        json[name].as_str().filter(|text| HeaderValue::from_str(text).is_ok()).map(str::to_owned)
    };
    let credentials = AwsCredential {
        key_id: field("AccessKeyId")?,
        secret_key: field("SecretAccessKey")?,
        token: field("Token"),
    };

    let lifetime = match json["Expiration"].as_str() {
        None => DEFAULT_LIFETIME,
        Some(text) => {
            let expiry = SystemTime::from(chrono::DateTime::parse_from_rfc3339(text).ok()?);
            expiry.duration_since(SystemTime::now()).unwrap_or_default()
        }
    };
    let renew_at = Instant::now() + (lifetime / 2).max(MIN_INTERVAL);
    Some(Cached { credentials: Arc::new(credentials), renew_at })
}

impl fmt::Debug for ContainerCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ContainerCredentials")
    }
}

#[async_trait]
impl CredentialProvider for ContainerCredentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        if let Some(cached) = &*self.cached.lock()
            && Instant::now() < cached.renew_at
        {
            return Ok(Arc::clone(&cached.credentials));
        }

        let failed = |error| object_store::Error::Generic { store: "S3", source: Box::new(error) };
        let fetched = self.fetch().await.map_err(failed)?;
        let credentials = Arc::clone(&fetched.credentials);
        *self.cached.lock() = Some(fetched);
        Ok(credentials)
    }
}
