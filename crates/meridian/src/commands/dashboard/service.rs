//! The site of a service, whose calls become requests to the admin API.
//!
//! The credentials of that API can change everything, so the browser chooses neither method nor
//! path: each call stands for one `GET`. The page is this program's own, and not the host's as a
//! member's is, because the API stays the same between releases.

use std::sync::Arc;

use account::Name;
use admin::report::Diagnosis;
use admin::{AdminClient, ClientError, Request};
use bytes::Bytes;
use dashboard::{Api, Call};
use futures::future::BoxFuture;
use remote::dashboard::{INDEX, tagged};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wire::grpc::{Code, Status};

use super::secret::Secret;
use super::tunnel::admit;

/// `repeated` lets the hosts reuse what they know of the database, as for a member's page.
const DIAGNOSIS: &str = "/v1/diagnosis?repeated=true";
/// Limits a diagnosis to the accounts that the administrator may read.
const OWN_ACCOUNTS: &str = "&own=true";
const UNKNOWN_CALL: Status =
    Status::fixed(Code::NotFound, "the page of a service has no such call");

/// The site on loopback.
pub(super) struct ServiceSite {
    admin: Arc<AdminClient>,
    secret: Secret,
    /// The administrator may look only at some accounts, and not at the hosts.
    is_limited: bool,
}

/// What the page learns with its first call.
#[derive(Serialize)]
struct Session<'a> {
    /// Stands in place of a member's name.
    name: &'static str,
    /// Always true. It tells the page to show the views of a service.
    service: bool,
    /// See [`ServiceSite::is_limited`].
    limited: bool,
    /// The address of the admin API.
    endpoint: &'a str,
    /// See [`AdminClient::flags`].
    flags: &'a str,
    /// See [`Secret::proof`].
    proof: &'a str,
}

/// The part of an account's view that the page needs. The rest names hosts, which a limited
/// administrator is not to see.
#[derive(Serialize, Deserialize)]
struct DeclaredAccount {
    document: Value,
    endpoints: Vec<String>,
}

impl ServiceSite {
    /// Finds out what the administrator may see. Also returns the name of the host that answers,
    /// which is empty for a limited administrator.
    pub(super) async fn connect(
        admin: Arc<AdminClient>,
        secret: Secret,
    ) -> Result<(Self, String), ClientError> {
        let mut site = Self { admin, secret, is_limited: false };
        let found = match site.admin.send::<Diagnosis>(Request::get(DIAGNOSIS)).await {
            Err(ClientError::Refused(error)) if error.code == admin::Code::Forbidden => {
                site.is_limited = true;
                site.limited_diagnosis(OWN_ACCOUNTS).await?
            }
            answer => answer?,
        };
        Ok((site, found.examined_by))
    }

    async fn answer(&self, call: Call) -> Result<Value, Status> {
        admit(&call, &self.secret)?;
        let answer = match (call.name(), account(&call)?) {
            ("session", _) => Ok(json!(self.session())),
            ("service", name) => self.diagnose(name).await,
            ("account", Some(name)) => {
                let declared = self.get::<DeclaredAccount>(format!("/v1/accounts/{name}")).await;
                declared.map(|it| json!(it))
            }
            ("record", Some(name)) => self.get(format!("/v1/accounts/{name}/record")).await,
            ("record", None) => self.get("/v1/record".to_owned()).await,
            ("restorable", Some(name)) => self.get(format!("/v1/accounts/{name}/backups")).await,
            ("backends", None) => self.get("/v1/backends".to_owned()).await,
            _ => return Err(UNKNOWN_CALL),
        };
        answer.map_err(|error| status_of(&error))
    }

    fn session(&self) -> Session<'_> {
        Session {
            name: "service",
            service: true,
            limited: self.is_limited,
            endpoint: self.admin.url(),
            flags: self.admin.flags(),
            proof: self.secret.proof(),
        }
    }

    /// The diagnosis of one account, or else of all that the administrator may see.
    async fn diagnose(&self, account: Option<Name>) -> Result<Value, ClientError> {
        let query = match account {
            Some(name) => format!("&account={name}"),
            None if self.is_limited => OWN_ACCOUNTS.to_owned(),
            None => String::new(),
        };
        if self.is_limited {
            return Ok(json!(self.limited_diagnosis(&query).await?));
        }
        self.get(format!("{DIAGNOSIS}{query}")).await
    }

    /// A host of an earlier release describes the hosts to a limited administrator too.
    async fn limited_diagnosis(&self, query: &str) -> Result<Diagnosis, ClientError> {
        Ok(self.get::<Diagnosis>(format!("{DIAGNOSIS}{query}")).await?.without_hosts())
    }

    async fn get<T: DeserializeOwned>(&self, path: String) -> Result<T, ClientError> {
        self.admin.send(Request::get(path)).await
    }
}

/// The page takes "not found" to mean that the host's release lacks a route.
fn status_of(error: &ClientError) -> Status {
    let code = match error {
        ClientError::Refused(refusal) => match refusal.code {
            admin::Code::Forbidden => Code::PermissionDenied,
            admin::Code::NotFound => Code::NotFound,
            admin::Code::Invalid => Code::InvalidArgument,
            _ => Code::Unavailable,
        },
        ClientError::Unanswered(_) => Code::Unavailable,
    };
    Status::new(code, error.to_string())
}

/// The account that a call names. A [`Name`] has no character that means anything in a URL.
fn account(call: &Call) -> Result<Option<Name>, Status> {
    let name = call.arguments()["account"].as_str().map(str::parse::<Name>).transpose();
    name.map_err(|why| Status::new(Code::InvalidArgument, why.to_string()))
}

impl Api for ServiceSite {
    fn hosts(&self) -> &[String] {
        &[]
    }

    fn file(&self, path: &str) -> Option<Bytes> {
        let file = dashboard::page_file(path)?;
        Some(if path == INDEX { tagged(&file, "service") } else { file })
    }

    fn call(&self, call: Call) -> BoxFuture<'_, Result<Value, Status>> {
        Box::pin(self.answer(call))
    }
}
