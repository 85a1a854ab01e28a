//! Asks another member for its progress: how far it has applied the journal. Followers acknowledge
//! no entries, so the peer connection does not tell.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use config::Url;
use http::HeaderMap;
use serde_json::{Value, json};
use state::MemberId;
use wire::grpc::client::Channel;

use super::dial::Dialer;

/// The HTTP route on a peer listener.
pub const PATH: &str = "/position";
/// The header in which a member names its cluster and itself, as `CLUSTER/MEMBER` in hexadecimal.
const CALLER: &str = "meridian-caller";
const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_BODY_BYTES: usize = 4096;

/// The member that asks.
#[derive(Clone, Copy)]
pub struct Caller {
    /// The id of its cluster.
    pub cluster: u64,
    /// Its own id.
    pub member: MemberId,
}

impl Caller {
    /// The caller that a request claims to come from.
    pub fn of(headers: &HeaderMap) -> Option<Self> {
        let (cluster, member) = headers.get(CALLER)?.to_str().ok()?.split_once('/')?;
        let id = |text| u64::from_str_radix(text, 16).ok();
        Some(Self { cluster: id(cluster)?, member: MemberId(id(member)?) })
    }
}

/// The body of [`PATH`].
pub fn describe(status: &engine::Status) -> Value {
    json!({
        "id": format!("{:x}", status.member.0),
        "role": format!("{:?}", status.role).to_lowercase(),
        "applied": status.applied.0,
        "revision": status.revision.0,
    })
}

/// The reason why a member's progress is not known.
#[derive(Debug)]
pub enum FetchError {
    /// The member has no address to ask at.
    NoUrl,
    /// None of its URLs answered in time.
    Timeout,
    /// All of its URLs failed. This is the last failure.
    Failed(Box<dyn Error + Send + Sync>),
}

impl fmt::Display for FetchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoUrl => f.write_str("it has no peer URL"),
            Self::Timeout => write!(f, "no response within {TIMEOUT:?}"),
            Self::Failed(error) => error.fmt(f),
        }
    }
}

impl Error for FetchError {}

/// Asks at all of a member's `urls` at once, and returns the first response; null if the member
/// does not tell.
pub async fn fetch(dialer: &Dialer, caller: Caller, urls: &[String]) -> Result<Value, FetchError> {
    if urls.is_empty() {
        return Err(FetchError::NoUrl);
    }

    let attempts =
        futures::future::select_ok(urls.iter().map(|url| Box::pin(get(dialer, caller, url))));
    match tokio::time::timeout(TIMEOUT, attempts).await {
        Ok(result) => result.map(|(progress, _)| progress).map_err(FetchError::Failed),
        Err(_) => Err(FetchError::Timeout),
    }
}

async fn get(
    dialer: &Dialer,
    caller: Caller,
    url: &str,
) -> Result<Value, Box<dyn Error + Send + Sync>> {
    let stream = dialer.dial(&Url::parse(url)?).await?;
    let channel = Channel::open(stream, "http://localhost".to_owned()).await?;

    let caller = format!("{:x}/{:x}", caller.cluster, caller.member.0);
    match channel.get(PATH, &[(CALLER, &caller)], MAX_BODY_BYTES).await? {
        Some(body) => Ok(serde_json::from_slice(&body)?),
        None => Ok(Value::Null),
    }
}
