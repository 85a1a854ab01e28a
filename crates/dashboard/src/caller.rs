//! Checks the page's user by making the equivalent request to the client API. Authentication,
//! permissions and the audit log therefore have no second implementation.

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use grpc::{Code, Context, PREFIX, Payload, Service, Status};
use prost::Message;
use serde::Serialize;
use serde_json::{Value, json};
use services::{Method, Services};
use state::{KeyRange, PermissionType, Refusal, Revision, View};
use wire::etcdserverpb as pb;

use super::call::{Arguments, encode_key, to_json};

/// The user of one call, identified by token or client certificate.
pub(super) struct Caller<'a> {
    pub(super) services: &'a Services,
    pub(super) context: Context,
}

#[derive(Serialize)]
struct Session<'a> {
    /// The member's name.
    name: &'a str,
    /// Null if the caller is no user.
    user: Option<&'a str>,
    /// The caller may see what needs the role `root`.
    root: bool,
    /// The key and the end of each range that the user's roles may read.
    readable: Vec<[String; 2]>,
}

impl Caller<'_> {
    /// Makes a request to the client API in the user's name.
    pub(super) async fn request<R: Message + Default>(
        &self,
        method: Method,
        request: impl Message,
    ) -> Result<R, Status> {
        match self.send(method, request).await? {
            Payload::Whole(framed) => decode(&framed),
            Payload::Pieces(pieces) => {
                decode(&pieces.stream.try_collect::<Vec<_>>().await?.concat().into())
            }
        }
    }

    /// As [`Caller::request`], for a response that may be too large to hold.
    pub(super) async fn send(
        &self,
        method: Method,
        request: impl Message,
    ) -> Result<Payload, Status> {
        let message = request.encode_to_vec().into();
        let response = Box::pin(self.services.unary(method, self.context.clone(), message)).await;
        response.map_err(unauthenticated)
    }

    /// Requires any authenticated user, as the Status request does.
    pub(super) async fn require_user(&self) -> Result<(), Status> {
        self.request(Method::Status, ()).await
    }

    /// Requires the root role. The audit log records a Status request.
    pub(super) async fn require_root(&self) -> Result<(), Status> {
        let auth = self.services.engine.auth();
        let identity = services::identity(self.services, &auth, &self.context);
        if let Err(status) = identity.and_then(|user| Ok(auth.may_administer(user.as_ref())?)) {
            self.services.rejected(Method::Status, &self.context, &status);
            return Err(unauthenticated(status));
        }
        self.require_user().await
    }

    /// Returns this member's newest view if the user may read `range`.
    pub(super) async fn view(&self, range: &KeyRange) -> Result<Arc<View>, Status> {
        // The view is taken first, so that the permissions are at least as new.
        let view = self.services.engine.serializable_view()?;
        self.require_read(range, Revision(0)).await.map(|()| view)
    }

    /// Requires read permission. The audit log records a Range request at `revision`.
    pub(super) async fn require_read(
        &self,
        range: &KeyRange,
        revision: Revision,
    ) -> Result<(), Status> {
        let request = pb::RangeRequest {
            key: range.key.clone(),
            range_end: range.range_end.clone(),
            revision: revision.0,
            count_only: true,
            serializable: true,
            ..pb::RangeRequest::default()
        };
        self.request(Method::Range, request).await
    }

    /// Exchanges a name and password for a token.
    pub(super) async fn login(&self, arguments: &Arguments) -> Result<Value, Status> {
        let [name, password] = ["name", "password"].map(|name| arguments.text(name).to_owned());
        let request = pb::AuthenticateRequest { name, password };
        let response: pb::AuthenticateResponse =
            self.request(Method::Authenticate, request).await?;
        Ok(json!({ "token": response.token }))
    }

    /// Describes the user, with the ranges that the user's roles may read.
    pub(super) async fn session(&self) -> Result<Value, Status> {
        self.require_user().await?;
        let auth = self.services.engine.auth();
        let identity = services::identity(self.services, &auth, &self.context)?;
        let name = identity.as_ref().and_then(|identity| identity.name()).map(|name| &**name);
        let roles = name.and_then(|name| auth.user(name)).map_or(&[][..], |user| user.roles());
        let grants = roles.iter().filter_map(|role| auth.role(role)).flatten();
        let readable = grants
            .filter(|grant| matches!(grant.kind, PermissionType::Read | PermissionType::ReadWrite))
            .map(|grant| [&grant.range.key, &grant.range.range_end].map(|key| encode_key(key)));
        Ok(to_json(&Session {
            name: &self.services.identity.name,
            user: name,
            root: auth.may_administer(identity.as_ref()).is_ok(),
            readable: readable.collect(),
        }))
    }
}

/// Decodes a response that has its prefix.
pub(super) fn decode<R: Message + Default>(framed: &Bytes) -> Result<R, Status> {
    R::decode(framed.slice(PREFIX..))
        .map_err(|error| Status::new(Code::Internal, error.to_string()))
}

/// Gives the errors that a new login resolves one code; etcd calls these two invalid arguments.
fn unauthenticated(status: Status) -> Status {
    let needs_login = [Refusal::UserEmpty, Refusal::AuthOldRevision].map(Status::from);
    if needs_login.contains(&status) {
        return Status { code: Code::Unauthenticated, ..status };
    }
    status
}
