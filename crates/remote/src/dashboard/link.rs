//! Keeps a connection to one of the endpoints, and makes the page's calls on it.
//!
//! There is one remedy for a member that has restarted or died, an expired token and a replaced
//! certificate: connect again from the beginning, and repeat the call. Repeating is safe because
//! calls only read. Nothing happens between calls.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use config::Url;
use prost::Message;
use state::Refusal;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};
use wire::dashboard::{CallRequest, CallResponse, PageRequest};
use wire::grpc::{Code, Status};

use super::page::Page;
use crate::client::{Channel, Client};
use crate::failure::{AuthRefusal, Failure};
use crate::settings::Remote;

const PAGE: &str = "meridian.dashboard.v1.Dashboard/Page";
const CALL: &str = "meridian.dashboard.v1.Dashboard/Call";
const HEALTH_CHECK: &str = "grpc.health.v1.Health/Check";

/// The calls that waited for a failed attempt to connect share its error, instead of each making
/// another.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// While a call is pending, the member is asked this often whether it is still there.
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// The least time that it gets to answer. On a slow network, a large value may be in the way.
const MIN_PING_TIMEOUT: Duration = Duration::from_secs(5);

const NO_SERVICE: &str = "This server is etcd, or an older release of Meridian, and cannot serve \
                          meridian dashboard. Upgrade an older Meridian, or start it with \
                          --listen-dashboard-urls and open that address.";
const NO_USER: &str = "Authentication is on: give any user with --user and ETCDCTL_PASSWORD, or \
                       with --cert and --key.";

/// Why no endpoint can be used: for each, the cause and the remedy.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct NoMember(Vec<String>);

/// The way to the cluster, shared by all calls.
pub struct Link {
    remote: Arc<Remote>,
    /// Locked while connecting, so that one call does it for all.
    connection: Mutex<Connection>,
    /// The page of the member that was last connected.
    page: watch::Sender<Arc<Page>>,
}

struct Connection {
    state: State,
    /// The endpoints in the order in which they are tried. The one in use is the first, so that a
    /// mere expired token does not move the page to another member.
    endpoints: VecDeque<Url>,
}

enum State {
    Connected(Arc<Channel>),
    /// The connection has failed, and nobody has tried again yet.
    Lost,
    Failed {
        at: Instant,
        error: NoMember,
    },
}

impl Link {
    /// Connects to the first endpoint that answers and accepts the credentials.
    pub async fn open(remote: Arc<Remote>) -> Result<Self, NoMember> {
        let mut endpoints = remote.endpoints.iter().cloned().collect();
        let (channel, page) = connect(&remote, &mut endpoints).await?;

        let state = State::Connected(Arc::new(channel));
        let connection = Mutex::new(Connection { state, endpoints });
        Ok(Self { remote, connection, page: watch::Sender::new(Arc::new(page)) })
    }

    /// The page of the member that was last connected.
    pub fn page(&self) -> Arc<Page> {
        Arc::clone(&self.page.borrow())
    }

    /// Tells when another member, or another release, has taken over.
    pub fn pages(&self) -> watch::Receiver<Arc<Page>> {
        self.page.subscribe()
    }

    /// Returns the member's answer or refusal. Trouble with the connection or the credentials is
    /// `Unavailable`, with a text for the operator.
    pub async fn call(&self, request: &CallRequest) -> Result<CallResponse, Status> {
        let mut is_repeated = false;
        loop {
            let channel = self.channel().await.map_err(unavailable)?;
            let failure = match unary(&self.remote, &channel, CALL, request).await {
                Ok(response) => return Ok(response),
                Err(Failure::Status(code, message)) if !is_token_stale(code, &message) => {
                    return Err(Status::new(code, message));
                }
                // The member is there, and would take as long again.
                Err(late @ Failure::Late(_)) => {
                    return Err(Status::new(Code::DeadlineExceeded, late.to_string()));
                }
                Err(failure) => failure,
            };

            self.forget(&channel).await;
            if is_repeated {
                return Err(unavailable(explain(&self.page().endpoint, &failure)));
            }
            is_repeated = true;
        }
    }

    /// The present connection, or a new one.
    async fn channel(&self) -> Result<Arc<Channel>, NoMember> {
        let Connection { state, endpoints } = &mut *self.connection.lock().await;
        match state {
            State::Connected(channel) => return Ok(Arc::clone(channel)),
            State::Failed { at, error } if at.elapsed() < RETRY_AFTER => return Err(error.clone()),
            State::Failed { .. } | State::Lost => {}
        }

        match connect(&self.remote, endpoints).await {
            Ok((channel, page)) => {
                if page.tag != self.page().tag {
                    self.page.send_replace(Arc::new(page));
                }
                let channel = Arc::new(channel);
                *state = State::Connected(Arc::clone(&channel));
                Ok(channel)
            }
            Err(error) => {
                *state = State::Failed { at: Instant::now(), error: error.clone() };
                Err(error)
            }
        }
    }

    /// Gives up a connection, unless another call has replaced it already.
    async fn forget(&self, failed: &Arc<Channel>) {
        let state = &mut self.connection.lock().await.state;
        if matches!(state, State::Connected(channel) if Arc::ptr_eq(channel, failed)) {
            *state = State::Lost;
        }
    }
}

/// Tries the endpoints in turn, and leaves the one that has answered at the front.
async fn connect(
    remote: &Remote,
    endpoints: &mut VecDeque<Url>,
) -> Result<(Channel, Page), NoMember> {
    // This reads the certificates, which may have been renewed since the last time.
    let client = Client::new(remote).map_err(|why| NoMember(vec![why.to_string()]))?;

    let mut reasons = Vec::new();
    for _ in 0..endpoints.len() {
        // The endpoint goes to the back before it is tried. A login without a leader can outlast
        // the browser's call, which cancels this future; the next call must then try another.
        let url = endpoints[0].clone();
        endpoints.rotate_left(1);

        match fetch_page(remote, &client, &url).await {
            Ok(connected) => {
                endpoints.rotate_right(1);
                return Ok(connected);
            }
            Err(failure) => reasons.push(explain(url.as_str(), &failure)),
        }
    }
    Err(NoMember(reasons))
}

/// A member sends its page only to a user that it accepts, so this checks the credentials too.
async fn fetch_page(
    remote: &Remote,
    client: &Client<'_>,
    url: &Url,
) -> Result<(Channel, Page), Failure> {
    let channel = client.open(url).await?;
    let response = unary(remote, &channel, PAGE, &PageRequest {}).await?;
    Ok((channel, Page::new(url, response)))
}

/// Makes a call, and gives up early if the member falls silent.
async fn unary<R: Message + Default>(
    remote: &Remote,
    channel: &Channel,
    method: &str,
    request: &impl Message,
) -> Result<R, Failure> {
    let mut calling = channel.clone();
    let limit = remote.command_timeout;
    tokio::select! {
        biased;
        result = calling.unary(method, request) => result,
        failure = silence(remote, channel.clone()) => Err(failure),
        () = sleep(limit) => Err(Failure::Late(limit)),
    }
}

/// Completes when the member no longer answers at all. A machine that has lost its power or its
/// network closes no connection, and without this would look like a slow call.
async fn silence(remote: &Remote, mut channel: Channel) -> Failure {
    let limit = remote.dial_timeout.max(MIN_PING_TIMEOUT);
    loop {
        sleep(PING_INTERVAL).await;
        // A refusal is a sign of life too, and a broken connection fails the call itself.
        if timeout(limit, channel.unary::<()>(HEALTH_CHECK, &())).await.is_err() {
            return Failure::Silent(limit);
        }
    }
}

/// True for the refusals after which etcd's own client logs in again.
fn is_token_stale(code: Code, message: &str) -> bool {
    let stale = [Refusal::UserEmpty, Refusal::AuthOldRevision].map(Status::from);
    code == Code::Unauthenticated || stale.iter().any(|status| status.message == message)
}

fn explain(endpoint: &str, failure: &Failure) -> String {
    match failure {
        Failure::Status(Code::Unimplemented, _) => format!("{endpoint}: {NO_SERVICE}"),
        _ if failure.auth_refusal() == Some(AuthRefusal::WrongPassword) => {
            format!("{endpoint}: {} Check the name and the password.", failure.problem())
        }
        // The usual remedy asks for the root role, which the dashboard does not need.
        _ if failure.needs_login() => format!("{endpoint}: {} {NO_USER}", failure.problem()),
        _ => format!("{endpoint}: {failure}"),
    }
}

fn unavailable(why: impl fmt::Display) -> Status {
    Status::new(Code::Unavailable, format!("No member can be used.\n{why}"))
}
