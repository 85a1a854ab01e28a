//! The HTTP endpoints that share the client port with gRPC: health, version, metrics and, under
//! `/v3/`, the JSON gateway. Bodies and status codes match etcd's.

mod access;
mod compression;
mod health;
mod metrics;
mod profiles;
mod query;
mod starting;

use std::borrow::Cow;
use std::sync::Arc;

pub use access::Access;
use bytes::Bytes;
pub use compression::compress;
use diagnosis::Position;
use gateway::Gateway;
use grpc::page::{PLAIN, error, page};
use grpc::{HttpHandler, Peer, ReplyBody, RequestBody};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use observe::process;
use peers::progress;
use query::Query;
use services::ETCD_VERSION;
use services::Services;
pub(crate) use starting::{StartingPages, WaitsFor};
use state::ClusterVersion;

/// The gateway's OpenAPI document, which etcd does not serve.
const OPENAPI: &str = "/v3/openapi.json";
/// etcd's error for a gateway request whose client certificate would authenticate it on gRPC.
const COMMON_NAME_IGNORED: &str = "CommonName of client sending a request against gateway will be \
                                   ignored and not used as expected";
const JSON: &str = "application/json";
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

/// The HTTP router of a member, cloned for each client connection.
#[derive(Clone)]
pub struct Pages {
    services: Services,
    access: Arc<Access>,
    secure: bool,
    gateway: bool,
    peer: Peer,
}

impl Pages {
    /// Creates a router without access restrictions.
    #[must_use]
    pub fn new(services: Services) -> Self {
        let peer = Peer::default();
        Self { services, access: Arc::default(), secure: false, gateway: true, peer }
    }

    /// Applies `access`. `secure` is true for TLS connections.
    #[must_use]
    pub fn guarded(self, access: Arc<Access>, secure: bool) -> Self {
        Self { access, secure, ..self }
    }

    /// Sets the client of this connection, and enables or disables the JSON gateway.
    #[must_use]
    pub fn of_peer(self, peer: Peer, gateway: bool) -> Self {
        Self { gateway, peer, ..self }
    }

    fn is_for_gateway(&self, path: &str) -> bool {
        self.gateway && path.starts_with("/v3/") && path != OPENAPI
    }

    async fn page(&self, method: &Method, path: &str, query: Query<'_>) -> Response<Bytes> {
        // Clients of the gateway ask for the version before they log in.
        if self.services.is_stranger(&self.peer) && path != "/version" {
            return error(StatusCode::FORBIDDEN, "this page needs a client certificate");
        }
        if let Err(refusal) = self.services.admit_page(path).await {
            return error(StatusCode::TOO_MANY_REQUESTS, &refusal.message);
        }

        match path {
            "/health" | "/version" | "/livez" | "/readyz" | "/debug/vars"
                if *method != Method::GET =>
            {
                not_allowed()
            }
            _ if self.access.profiles && path.starts_with(profiles::PREFIX) => {
                profiles::profiles(method, &path[profiles::PREFIX.len()..], &query).await
            }
            "/health" => health::health(&self.services, &query).await,
            "/version" => page(StatusCode::OK, JSON, version(self.services.cluster_version())),
            "/metrics" => page(StatusCode::OK, METRICS, metrics::of_member(&self.services).await),
            "/debug/vars" => page(StatusCode::OK, "application/json; charset=utf-8", self.vars()),
            OPENAPI if self.gateway => match *method {
                Method::GET | Method::HEAD => page(StatusCode::OK, JSON, gateway::document()),
                _ => not_allowed(),
            },
            _ => match health::find(path) {
                Some(_) if *method != Method::GET => not_allowed(),
                Some(checks) => health::run(&self.services, checks, &query).await,
                None => error(StatusCode::NOT_FOUND, "404 page not found"),
            },
        }
    }

    async fn route(&self, request: Request<RequestBody>) -> Response<ReplyBody> {
        let path = without_beta(request.uri().path()).into_owned();
        if cleaned(&path).is_none() && self.is_for_gateway(&path) {
            let gateway = Gateway { services: self.services.clone(), peer: self.peer.clone() };
            if self.services.gateway_refuses(&self.peer) {
                gateway.report_certificate(&path, COMMON_NAME_IGNORED);
                return error(StatusCode::BAD_REQUEST, COMMON_NAME_IGNORED).map(ReplyBody::plain);
            }
            return gateway.handle(&path, request).await;
        }
        let query = request.uri().query().unwrap_or_default();
        let lacks_slash = self.gateway && path == "/v3";
        let clean = cleaned(&path).or_else(|| lacks_slash.then(|| "/v3/".to_owned()));
        let page = match clean {
            Some(clean) => redirect(request.method(), &clean, query),
            None => {
                let page = self.page(request.method(), &path, Query::parse(query)).await;
                if path == "/metrics" { compress(request.headers(), page) } else { page }
            }
        };
        page.map(ReplyBody::plain)
    }

    /// Serves a metrics listener: only metrics and health, without Host or CORS handling.
    pub(crate) async fn handle_metrics(
        &self,
        request: Request<RequestBody>,
    ) -> Response<ReplyBody> {
        match request.uri().path() {
            "/metrics" | "/health" => self.route(request).await,
            path if health::find(path).is_some() || cleaned(path).is_some() => {
                self.route(request).await
            }
            _ => error(StatusCode::NOT_FOUND, "404 page not found").map(ReplyBody::plain),
        }
    }

    /// Serves HTTP on a peer listener: `/position` and `/move` to members, and `/version` to
    /// anyone, as etcd does.
    pub(crate) async fn handle_peers(&self, request: Request<RequestBody>) -> Response<ReplyBody> {
        match request.uri().path() {
            "/version" => self.route(request).await,
            path @ (progress::PATH | progress::MOVE_PATH) => {
                let status = self.services.engine.status();
                let is_member = progress::Caller::of(request.headers()).is_some_and(|caller| {
                    caller.cluster == self.services.identity.cluster_id
                        && status.cluster.members().contains_key(&caller.member)
                });
                if !is_member {
                    return error(StatusCode::FORBIDDEN, "for members only").map(ReplyBody::plain);
                }
                if path == progress::MOVE_PATH
                    && let Some(mover) = self.services.mover()
                {
                    let body = serde_json::json!({ "ready": mover.take_part().await });
                    return page(StatusCode::OK, JSON, body.to_string()).map(ReplyBody::plain);
                }
                let overview = self.services.engine.cluster().overview();
                let archiver = self.services.archiver();
                let position = Position::of(&status, &overview, archiver.as_deref());
                let progress = progress::describe(&position);
                page(StatusCode::OK, JSON, progress.to_string()).map(ReplyBody::plain)
            }
            _ => error(StatusCode::NOT_FOUND, "404 page not found").map(ReplyBody::plain),
        }
    }

    fn vars(&self) -> String {
        let status = self.services.engine.status();
        let (command_line, limit) = if self.services.audience().sees_host() {
            (command_line(), process::descriptor_limit().unwrap_or_default())
        } else {
            (String::new(), 0)
        };
        let leads = status.leader == status.member;
        let state = if leads { "StateLeader" } else { "StateFollower" };
        let member = status.member.0;
        let leader = status.leader.0;
        let term = status.epoch.0;
        let durable = status.durable.0;
        let applied = status.applied.0;
        // Only a leader reports progress, and only its own.
        let progress = format!(
            ",\"progress\":{{\"{member:x}\":{{\"match\":{durable},\"next\":{},\
             \"state\":\"StateReplicate\"}}}}",
            durable + 1
        );
        let progress = if leads { &progress } else { "" };
        format!(
            "{{\n\"cmdline\": [{command_line}],\n\"file_descriptor_limit\": {limit},\n\
             \"raft.status\": {{\"id\":\"{member:x}\",\"term\":{term},\"vote\":\"{leader:x}\",\
             \"commit\":{durable},\"lead\":\"{leader:x}\",\"raftState\":\"{state}\",\
             \"applied\":{applied}{progress},\"leadtransferee\":\"0\"}}\n}}\n",
        )
    }
}

impl HttpHandler for Pages {
    async fn handle(&self, request: Request<RequestBody>) -> Response<ReplyBody> {
        let refusal = if self.secure { None } else { self.access.refusal(&request) };
        if let Some(refusal) = refusal {
            return refusal.map(ReplyBody::plain);
        }
        let origin = request.headers().get(header::ORIGIN).cloned();
        let mut response = if *request.method() == Method::OPTIONS {
            Response::new(ReplyBody::plain(Bytes::new()))
        } else {
            self.route(request).await
        };
        // CORS does not apply to a WebSocket upgrade.
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            self.access.allow(origin, &mut response);
        }
        response
    }

    fn cancels_on_half_close(&self, request: &Request<RequestBody>) -> bool {
        self.is_for_gateway(&without_beta(request.uri().path()))
    }
}

/// Returns the process arguments as JSON array elements. They must hold no secrets anyway, since
/// every local user can read them.
fn command_line() -> String {
    let words =
        std::env::args_os().map(|word| serde_json::json!(word.to_string_lossy()).to_string());
    words.collect::<Vec<_>>().join(",")
}

fn version(cluster: ClusterVersion) -> String {
    format!(
        "{{\"etcdserver\":\"{ETCD_VERSION}\",\"etcdcluster\":\"{cluster}\",\
         \"storage\":\"{cluster}\"}}"
    )
}

/// Maps `/v3beta/` to `/v3/`.
fn without_beta(path: &str) -> Cow<'_, str> {
    match path.strip_prefix("/v3beta/") {
        Some(rest) => Cow::Owned(format!("/v3/{rest}")),
        None => Cow::Borrowed(path),
    }
}

/// Resolves empty, `.` and `..` segments like Go's router. Returns `None` if the path is already
/// canonical.
fn cleaned(path: &str) -> Option<String> {
    let mut kept: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(kept.pop()),
            other => kept.push(other),
        }
    }
    let slash = if path.ends_with('/') && !kept.is_empty() { "/" } else { "" };
    let clean = format!("/{}{slash}", kept.join("/"));
    (clean != path).then_some(clean)
}

/// Redirects to the canonical `path`.
fn redirect(method: &Method, path: &str, query: &str) -> Response<Bytes> {
    let separator = if query.is_empty() { "" } else { "?" };
    let target = format!("{path}{separator}{query}");
    let mut response = Response::default();
    if *method == Method::GET || *method == Method::HEAD {
        let shown = target.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let shown = shown.replace('"', "&#34;").replace('\'', "&#39;");
        let body = format!("<a href=\"{shown}\">Temporary Redirect</a>.\n\n");
        response = page(StatusCode::OK, "text/html; charset=utf-8", body);
    }
    *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
    if let Ok(target) = HeaderValue::from_str(&target) {
        response.headers_mut().insert(header::LOCATION, target);
    }
    response
}

fn not_allowed() -> Response<Bytes> {
    let mut response = error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET"));
    response
}

#[cfg(test)]
mod tests {
    use super::cleaned;

    #[test]
    fn paths_are_cleaned_as_go_does() {
        for (path, clean) in [
            ("//livez", "/livez"),
            ("/livez//a", "/livez/a"),
            ("/readyz/../livez", "/livez"),
            ("/./livez/", "/livez/"),
            ("/../..", "/"),
        ] {
            assert_eq!(cleaned(path).as_deref(), Some(clean), "{path}");
        }
        for path in ["/", "/livez", "/livez/", "/a/b.c", "/..a"] {
            assert_eq!(cleaned(path), None, "{path}");
        }
    }
}
