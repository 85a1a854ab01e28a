//! Calls the API server of the Kubernetes cluster in which this process is a pod.

use std::path::Path;
use std::time::Duration;

use basics::without_controls;
use bytes::Bytes;
use config::Url;
use http::{Method, Request, StatusCode, header};
use security::{ClientTls, SettingNames};
use serde_json::Value;
use tokio::time::timeout;

use self::ApiServerError::{Refused, Settings};
use super::dial::{Dialer, Limits, Protocol, authority};
use super::exchange::exchange;
use super::failure::Failure;

/// Where the kubelet puts the credentials of a pod's service account.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const LIMITS: Limits = Limits { connect: Duration::from_secs(5), answer: Duration::from_secs(10) };
/// More than an object of Kubernetes can have.
const MAX_ANSWER_BYTES: usize = 8 << 20;

const SETTING_NAMES: SettingNames =
    SettingNames { authorities: "the pod's service account", certificate: "", key: "" };

/// Why a call has failed. Each text is ready to be printed.
#[derive(Debug, thiserror::Error)]
pub enum ApiServerError {
    /// The pod's variables or files are unusable.
    #[error("{0}")]
    Settings(String),
    /// No answer has come.
    #[error("{0}")]
    Unreachable(String),
    /// The API server has refused.
    #[error("the API server answers {0}: {1}")]
    Refused(StatusCode, String),
}

/// The API server, as a pod's service account reaches it.
#[derive(Debug)]
pub struct ApiServer {
    url: Url,
    tls: ClientTls,
}

impl ApiServer {
    /// `host` and `port` are the values of `KUBERNETES_SERVICE_HOST` and `KUBERNETES_SERVICE_PORT`.
    pub fn new(host: &str, port: &str) -> Result<Self, ApiServerError> {
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        let url = Url::parse(&format!("https://{host}:{port}"))
            .map_err(|why| Settings(why.to_string()))?;
        let authorities = Some(Path::new(SERVICE_ACCOUNT).join("ca.crt"));
        Ok(Self { url, tls: ClientTls { authorities, identity: None, skip_verify: false } })
    }

    /// The object at `path`, or `None` if there is none.
    pub async fn get(&self, path: &str) -> Result<Option<Value>, ApiServerError> {
        self.call(Method::GET, path, Bytes::new()).await
    }

    /// Creates the object at `path`, or gives it the fields of `object`. Unlike a POST, this can be
    /// permitted for one name.
    pub async fn apply(&self, path: &str, object: &Value) -> Result<(), ApiServerError> {
        let target = format!("{path}?fieldManager=meridian&force=true");
        let applied = self.call(Method::PATCH, &target, object.to_string().into()).await?;
        applied.map(drop).ok_or_else(|| Refused(StatusCode::NOT_FOUND, path.to_owned()))
    }

    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Option<Value>, ApiServerError> {
        // The kubelet replaces the token before it expires, so it is read for each call.
        let token_file = Path::new(SERVICE_ACCOUNT).join("token");
        let token = std::fs::read_to_string(&token_file)
            .map_err(|why| Settings(format!("cannot read {}: {why}", token_file.display())))?;
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, authority(&self.url))
            .header(header::AUTHORIZATION, format!("Bearer {}", token.trim()))
            .header(header::CONTENT_TYPE, "application/apply-patch+yaml")
            .body(body)
            .map_err(|why| Settings(format!("{path}: {why}")))?;

        let dialer = Dialer::with_names(&self.tls, SETTING_NAMES, LIMITS, &[])
            .map_err(|why| Settings(why.to_string()))?;
        let stream = dialer.connect(&self.url, Protocol::Http1).await;
        let stream = stream.map_err(|failure| self.unreachable(&failure))?;
        let answer = timeout(LIMITS.answer, exchange(stream, request, MAX_ANSWER_BYTES)).await;
        let answer = answer
            .map_err(|_| self.unreachable(&Failure::Silent(LIMITS.answer)))?
            .map_err(|error| self.unreachable(&dialer.explain_exchange(&error)))?;

        let object: Value = serde_json::from_slice(answer.body()).unwrap_or_default();
        match answer.status() {
            StatusCode::OK | StatusCode::CREATED => Ok(Some(object)),
            StatusCode::NOT_FOUND => Ok(None),
            status => {
                let message = without_controls(object["message"].as_str().unwrap_or_default());
                Err(Refused(status, message.to_string()))
            }
        }
    }

    fn unreachable(&self, failure: &Failure) -> ApiServerError {
        ApiServerError::Unreachable(format!(
            "the API server at {}: {} Check that no network policy keeps this pod from it.",
            self.url,
            failure.problem()
        ))
    }
}
