//! Decides which calls of a browser are passed on to the member.
//!
//! The crate `dashboard` has already refused unknown hosts and the calls of other sites. Files need
//! no secret: they are the same as in every copy of the program.
//!
//! The page may be of another release than this command, so the following must not change. The page
//! sends the secret and its [tag](Page::tag) in the headers below. The status 401 tells it that the
//! secret is wrong, and 409 that it has to load itself again. `session` gains the fields `endpoint`
//! and `proof`, and the body of a 409 is that [proof](Secret::proof).

use bytes::Bytes;
use dashboard::{Api, Call};
use futures::future::BoxFuture;
use remote::dashboard::{Link, Page};
use serde_json::Value;
use wire::dashboard::CallRequest;
use wire::grpc::{Code, Status};

use super::secret::Secret;

const SECRET_HEADER: &str = "x-meridian-secret";
const TAG_HEADER: &str = "x-meridian-tunnel";

const NO_SECRET: Status = Status::fixed(
    Code::Unauthenticated,
    "the secret is missing or wrong; open the whole address that meridian dashboard printed",
);
const FOREIGN_ORIGIN: Status =
    Status::fixed(Code::PermissionDenied, "only the dashboard's own page may make this call");
const NO_LOGIN: Status = Status::fixed(
    Code::PermissionDenied,
    "the user is that of meridian dashboard; start it again with another --user",
);

/// Refuses a call unless it comes from this run's page.
pub(super) fn admit(call: &Call, secret: &Secret) -> Result<(), Status> {
    // Unlike a member's listener, this site is never behind a proxy that changes the host.
    if let Some(origin) = call.header("origin")
        && origin.strip_prefix(b"http://") != call.header("host")
    {
        return Err(FOREIGN_ORIGIN);
    }
    if !secret.matches(call.header(SECRET_HEADER).unwrap_or_default()) {
        return Err(NO_SECRET);
    }
    if call.name() == "login" {
        return Err(NO_LOGIN);
    }
    Ok(())
}

/// The site on loopback.
pub(super) struct Tunnel {
    link: Link,
    secret: Secret,
}

impl Tunnel {
    pub(super) const fn new(link: Link, secret: Secret) -> Self {
        Self { link, secret }
    }

    /// Only the name and the arguments are passed on, and none of the browser's headers.
    async fn forward(&self, call: Call) -> Result<Value, Status> {
        admit(&call, &self.secret)?;
        let arguments = call.arguments().to_string().into();
        let result = self.link.call(&CallRequest { name: call.name().to_owned(), arguments }).await;

        // The call may have moved the link. The open page has the name, the charts and the scripts
        // of the old member, so it gets neither the new one's answer nor its error.
        let page = self.link.page();
        if call.header(TAG_HEADER).is_some_and(|tag| tag != page.tag.as_bytes()) {
            return Err(Status::new(Code::Aborted, self.secret.proof().to_owned()));
        }
        self.answer(&call, &page, &result?.result)
    }

    fn answer(&self, call: &Call, page: &Page, json: &[u8]) -> Result<Value, Status> {
        let no_json = |error| Status::new(Code::Internal, format!("{page} sent no JSON: {error}"));
        let mut answer: Value = serde_json::from_slice(json).map_err(no_json)?;
        if let ("session", Value::Object(session)) = (call.name(), &mut answer) {
            session.insert("endpoint".to_owned(), page.endpoint.as_str().into());
            session.insert("proof".to_owned(), self.secret.proof().into());
        }
        Ok(answer)
    }
}

impl Api for Tunnel {
    fn hosts(&self) -> &[String] {
        &[]
    }

    fn file(&self, path: &str) -> Option<Bytes> {
        self.link.page().file(path)
    }

    fn call(&self, call: Call) -> BoxFuture<'_, Result<Value, Status>> {
        Box::pin(self.forward(call))
    }
}
