//! The site of a service, whose calls become requests to the admin API.
//!
//! The credentials of that API can change everything, so the browser chooses neither method nor
//! path: each call stands for one `GET`. The page is this program's own, and not the host's as a
//! member's is, because the API stays the same between releases.

use std::fmt::Display;
use std::sync::Arc;

use account::Name;
use admin::{AdminClient, ClientError, Request};
use bytes::Bytes;
use dashboard::{Api, Call};
use futures::future::BoxFuture;
use remote::dashboard::{INDEX, tagged};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use wire::grpc::{Code, Status};

use super::secret::Secret;
use super::tunnel::admit;

/// `repeated` lets the hosts reuse what they know of the database, as for a member's page.
const DIAGNOSIS: &str = "/v1/diagnosis?repeated=true";
const UNKNOWN_CALL: Status =
    Status::fixed(Code::NotFound, "the page of a service has no such call");

/// The site on loopback.
pub(super) struct ServiceSite {
    admin: Arc<AdminClient>,
    secret: Secret,
}

/// What the page learns with its first call.
#[derive(Serialize)]
struct Session<'a> {
    /// Stands in place of a member's name.
    name: &'static str,
    /// Always true. It tells the page to show the views of a service.
    service: bool,
    /// The address of the admin API.
    endpoint: &'a str,
    /// See [`Secret::proof`].
    proof: &'a str,
}

impl ServiceSite {
    /// Returns the name of the host that answers at the address of `admin`.
    pub(super) async fn reach(admin: &AdminClient) -> Result<String, ClientError> {
        let found: admin::report::Diagnosis = diagnose(admin).await?;
        Ok(found.examined_by)
    }

    pub(super) const fn new(admin: Arc<AdminClient>, secret: Secret) -> Self {
        Self { admin, secret }
    }

    async fn answer(&self, call: Call) -> Result<Value, Status> {
        admit(&call, &self.secret)?;
        let path = match (call.name(), account(&call)?) {
            ("session", _) => {
                let session = Session {
                    name: "service",
                    service: true,
                    endpoint: self.admin.url(),
                    proof: self.secret.proof(),
                };
                return Ok(json!(session));
            }
            ("service", None) => return diagnose(&self.admin).await.map_err(unavailable),
            ("service", Some(name)) => format!("{DIAGNOSIS}&account={name}"),
            ("account", Some(name)) => format!("/v1/accounts/{name}"),
            ("record", Some(name)) => format!("/v1/accounts/{name}/record"),
            _ => return Err(UNKNOWN_CALL),
        };
        self.admin.send(Request::get(path)).await.map_err(unavailable)
    }
}

/// The diagnosis of the service, or for a limited administrator that of their own accounts.
async fn diagnose<T: DeserializeOwned>(admin: &AdminClient) -> Result<T, ClientError> {
    match admin.send(Request::get(DIAGNOSIS)).await {
        Err(ClientError::Refused(error)) if error.code == admin::Code::Forbidden => {}
        answer => return answer,
    }
    admin.send(Request::get(format!("{DIAGNOSIS}&own=true"))).await
}

fn unavailable(why: impl Display) -> Status {
    Status::new(Code::Unavailable, why.to_string())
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
