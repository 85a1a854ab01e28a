//! The client of the service's admin API, with the few requests and fields that are needed here.

mod transport;

use http::Method;
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use self::transport::Transport;
pub(crate) use self::transport::{Address, TlsFiles, TransportError};

/// An account as the service shows it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct View {
    pub(crate) name: String,
    pub(crate) id: String,
    /// A text, because later releases may add states.
    pub(crate) state: String,
    pub(crate) endpoints: Vec<String>,
    /// Stands for the CA that signs its certificates now.
    pub(crate) signer: Option<String>,
    pub(crate) warnings: Vec<String>,
}

/// A client certificate. It has no `Debug`, so that its key cannot get into the log.
#[derive(Default, Deserialize)]
pub(crate) struct Credentials {
    pub(crate) certificate: String,
    pub(crate) key: String,
    /// The CA of the hosts; `None` if they have the operator's own certificates.
    pub(crate) ca: Option<String>,
    pub(crate) expires: Timestamp,
}

/// Why a request has not succeeded, by what is then known.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AdminError {
    /// The service itself has said that there is no such account.
    #[error("{0}")]
    NotFound(String),
    /// It has changed nothing, for the reason in its text.
    #[error("{0}")]
    Refused(String),
    /// There is no answer that tells anything. A change may have been made all the same.
    #[error("{0}")]
    Unavailable(String),
}

pub(crate) struct Admin {
    transport: Transport,
}

impl Admin {
    /// Checks that the files fit the address and can be used, but does not connect.
    pub(crate) fn new(address: Address, files: TlsFiles) -> Result<Self, TransportError> {
        Ok(Self { transport: Transport::new(address, files)? })
    }

    /// Succeeds if a host is there and admits the controller.
    pub(crate) async fn ping(&self) -> Result<(), AdminError> {
        self.send(Method::GET, "/livez", &Value::Null).await.map(drop)
    }

    /// The account of this name, also if it is deleted.
    pub(crate) async fn show(&self, name: &str) -> Result<Option<View>, AdminError> {
        unless_missing(self.call(Method::GET, &format!("/v1/accounts/{name}"), &Value::Null).await)
    }

    /// Is refused if the name is taken.
    pub(crate) async fn create(&self, document: &Value) -> Result<(), AdminError> {
        self.call::<IgnoredAny>(Method::POST, "/v1/accounts", document).await.map(drop)
    }

    /// Replaces the document of `account`, and returns the service's warnings about it.
    pub(crate) async fn apply(
        &self,
        account: &View,
        document: &Value,
    ) -> Result<Vec<String>, AdminError> {
        #[derive(Deserialize)]
        struct Plan {
            accounts: Vec<Planned>,
            warnings: Vec<String>,
        }
        #[derive(Deserialize)]
        struct Planned {
            changes: Vec<Change>,
        }
        #[derive(Deserialize)]
        struct Change {
            field: String,
            from: String,
            to: String,
        }

        let path = format!("/v1/accounts/{}{}", account.name, only(account));
        let plan: Plan = self.call(Method::PUT, &path, document).await?;
        for Change { field, from, to } in plan.accounts.into_iter().flat_map(|it| it.changes) {
            tracing::info!(account = account.name, field, from, to, "changed an account");
        }
        Ok(plan.warnings)
    }

    /// Changes nothing else, and nothing at all unless a protected account has this name and id.
    pub(crate) async fn lift_protection(&self, name: &str, id: &str) -> Result<(), AdminError> {
        let path = format!("/v1/accounts/{name}");
        let shown = unless_missing(self.call::<Value>(Method::GET, &path, &Value::Null).await)?;
        let Some(shown) = shown.filter(|it| it["id"] == id && it["document"]["protected"] == true)
        else {
            return Ok(());
        };

        let mut document = shown["document"].clone();
        document["protected"] = false.into();
        self.call::<IgnoredAny>(Method::PUT, &format!("{path}?id={id}"), &document).await.map(drop)
    }

    pub(crate) async fn issue(
        &self,
        account: &View,
        user: &str,
        valid_for: &str,
    ) -> Result<Credentials, AdminError> {
        let path = format!("/v1/accounts/{}/credentials{}", account.name, only(account));
        self.call(Method::POST, &path, &json!({ "user": user, "valid_for": valid_for })).await
    }

    /// Deletes the account so that it can be brought back. `None` if none has this name and id.
    pub(crate) async fn delete(&self, name: &str, id: &str) -> Result<Option<View>, AdminError> {
        let path = format!("/v1/accounts/{name}?id={id}");
        unless_missing(self.call(Method::DELETE, &path, &Value::Null).await)
    }

    /// Has the hosts erase the account. `None` once none has this name and id.
    pub(crate) async fn erase(&self, name: &str, id: &str) -> Result<Option<View>, AdminError> {
        let path = format!("/v1/accounts/{name}?id={id}&erase=true");
        unless_missing(self.call(Method::DELETE, &path, &Value::Null).await)
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &Value,
    ) -> Result<T, AdminError> {
        let answer = self.send(method, path, body).await?;
        // serde's own text may quote the answer, which can have a key in it.
        serde_json::from_slice(&answer).map_err(|_| self.stranger(http::StatusCode::OK))
    }

    /// The body of a successful answer.
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: &Value,
    ) -> Result<bytes::Bytes, AdminError> {
        let answer = self.transport.exchange(method, path, body).await.map_err(|why| {
            AdminError::Unavailable(format!("the admin API {}: {why}", self.transport.address))
        })?;
        let status = answer.status();
        if status.is_success() {
            return Ok(answer.into_body());
        }
        Err(read_error(answer.body()).unwrap_or_else(|| self.stranger(status)))
    }

    fn stranger(&self, status: http::StatusCode) -> AdminError {
        AdminError::Unavailable(format!(
            "{} has answered with {status}, but not as an admin API does: check that --admin is \
             one of the hosts' --listen-admin-urls",
            self.transport.address
        ))
    }
}

/// `None` unless the service has written `body`. The 404 of a proxy says nothing about an account.
fn read_error(body: &[u8]) -> Option<AdminError> {
    #[derive(Deserialize)]
    struct Body {
        code: String,
        error: String,
    }

    let Body { code, error } = serde_json::from_slice(body).ok()?;
    Some(match code.as_str() {
        "not_found" => AdminError::NotFound(error),
        // The line is that of the request's JSON, and would mislead whoever has written the YAML.
        "invalid" => AdminError::Refused(error.trim_start_matches("line 1: ").to_owned()),
        "conflict" | "too_large" => AdminError::Refused(error),
        _ => AdminError::Unavailable(error),
    })
}

fn unless_missing<T>(answer: Result<T, AdminError>) -> Result<Option<T>, AdminError> {
    match answer {
        Err(AdminError::NotFound(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// The query that keeps a request from touching another account that has taken the name since.
///
/// A host that shows no `signer` is older than the parameter, and would refuse it. Deletions are
/// not sent without it, and wait until the hosts are upgraded.
fn only(account: &View) -> String {
    match account.signer {
        Some(_) => format!("?id={}", account.id),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_service_can_say_that_an_account_is_missing() {
        let missing = read_error(br#"{"code": "not_found", "error": "there is no account"}"#);
        assert!(matches!(missing, Some(AdminError::NotFound(_))));
        assert!(read_error(b"404 page not found").is_none());
        assert!(read_error(br#"{"code": 404, "message": "not found"}"#).is_none());
    }

    #[test]
    fn an_unknown_code_tells_nothing() {
        let later = read_error(br#"{"code": "of_a_later_release", "error": "text"}"#);
        assert!(matches!(later, Some(AdminError::Unavailable(_))));
    }
}
