//! Asks another member for its progress: how far it has applied the journal. Followers acknowledge
//! no entries, so the peer connection does not tell.

use std::error::Error;
use std::time::Duration;

use boxed::boxed;
use config::Url;
use diagnosis::{Answer, ArchiveProgress, JobProgress, Peers, Position};
use engine::replication::Place;
use futures::future::BoxFuture;
use http::HeaderMap;
use serde_json::{Value, json};
use state::{MemberId, Revision, Slot};
use wire::grpc::client::Channel;

use super::dial::Dialer;

/// The HTTP route on a peer listener.
pub const PATH: &str = "/position";
/// The route at which the leader has a member do its part in a move of the journal. The request
/// says nothing more, because the member reads what is to be done from the journal.
pub const MOVE_PATH: &str = "/move";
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

/// The body of [`PATH`]. The caller has only named ids, so it holds no path, address or error text.
pub fn describe(position: &Position) -> Value {
    let archive = position.archive.map(|archive| {
        json!({
            "lag_seconds": archive.lag.as_secs_f64(),
            "failing": archive.is_failing,
            "proven_ms": archive.proven_ms,
            "proven_revision": archive.proven_revision.0,
            "proof_failing": archive.is_proof_failing,
            "fork": archive.fork,
            "uploading": archive.uploading.map(describe_job),
            "testing": archive.testing.map(describe_job),
        })
    });
    json!({
        "id": format!("{:x}", position.member.0),
        "role": position.role,
        "applied": position.applied.0,
        "revision": position.revision.0,
        "version": position.version,
        "region": position.place.region,
        "observer": position.place.is_observer,
        "archive": archive,
    })
}

/// Reads what [`describe`] has written. Earlier releases send only its first four fields.
fn parse(body: &Value) -> Option<Position> {
    Some(Position {
        member: MemberId(u64::from_str_radix(body["id"].as_str()?, 16).ok()?),
        role: body["role"].as_str()?.to_owned(),
        applied: Slot(body["applied"].as_u64()?),
        revision: Revision(body["revision"].as_i64()?),
        version: body["version"].as_str().unwrap_or_default().to_owned(),
        place: Place {
            region: body["region"].as_str().unwrap_or_default().to_owned(),
            is_observer: body["observer"].as_bool().unwrap_or_default(),
        },
        archive: parse_archive(&body["archive"]),
    })
}

fn parse_archive(archive: &Value) -> Option<ArchiveProgress> {
    Some(ArchiveProgress {
        lag: Duration::try_from_secs_f64(archive["lag_seconds"].as_f64()?).ok()?,
        is_failing: archive["failing"].as_bool()?,
        proven_ms: archive["proven_ms"].as_u64()?,
        proven_revision: Revision(archive["proven_revision"].as_i64()?),
        is_proof_failing: archive["proof_failing"].as_bool()?,
        fork: serde_json::from_value(archive["fork"].clone()).unwrap_or_default(),
        uploading: parse_job(&archive["uploading"]),
        testing: parse_job(&archive["testing"]),
    })
}

fn describe_job(job: JobProgress) -> Value {
    let JobProgress { age, done_bytes, total_bytes } = job;
    json!({ "seconds": age.as_secs(), "done_bytes": done_bytes, "total_bytes": total_bytes })
}

fn parse_job(job: &Value) -> Option<JobProgress> {
    Some(JobProgress {
        age: Duration::from_secs(job["seconds"].as_u64()?),
        done_bytes: job["done_bytes"].as_u64()?,
        total_bytes: job["total_bytes"].as_u64()?,
    })
}

/// Asks the other members on behalf of one member's diagnosis.
pub struct Inquirer {
    /// Reaches them.
    pub dialer: Dialer,
    /// The member that asks.
    pub caller: Caller,
}

impl Peers for Inquirer {
    fn ask<'a>(&'a self, urls: &'a [String]) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            match fetch(&self.dialer, self.caller, urls).await {
                Ok(body) => parse(&body).map_or(Answer::Withheld, Answer::Position),
                Err(error) => Answer::Unreachable(error.to_string()),
            }
        })
    }
}

/// The reason why a member's progress is not known.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The member has no address to ask at.
    #[error("it has no peer URL")]
    NoUrl,
    /// None of its URLs answered in time.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// All of its URLs failed. This is the last failure.
    #[error("{0}")]
    Failed(Box<dyn Error + Send + Sync>),
}

/// Asks at all of a member's `urls` at once, and returns the first response; null if the member
/// does not tell.
pub async fn fetch(dialer: &Dialer, caller: Caller, urls: &[String]) -> Result<Value, FetchError> {
    fetch_page(dialer, caller, urls, PATH, TIMEOUT).await
}

/// As [`fetch`], for any route and time limit.
#[boxed]
pub async fn fetch_page(
    dialer: &Dialer,
    caller: Caller,
    urls: &[String],
    path: &str,
    limit: Duration,
) -> Result<Value, FetchError> {
    if urls.is_empty() {
        return Err(FetchError::NoUrl);
    }

    let attempts =
        futures::future::select_ok(urls.iter().map(|url| Box::pin(get(dialer, caller, url, path))));
    match tokio::time::timeout(limit, attempts).await {
        Ok(result) => result.map(|(progress, _)| progress).map_err(FetchError::Failed),
        Err(_) => Err(FetchError::Timeout(limit)),
    }
}

async fn get(
    dialer: &Dialer,
    caller: Caller,
    url: &str,
    path: &str,
) -> Result<Value, Box<dyn Error + Send + Sync>> {
    let stream = dialer.dial(&Url::parse(url)?).await?;
    let channel = Channel::open(stream, "http://localhost".to_owned()).await?;

    let caller = format!("{:x}/{:x}", caller.cluster, caller.member.0);
    match channel.get(path, &[(CALLER, &caller)], MAX_BODY_BYTES).await? {
        Some(body) => Ok(serde_json::from_slice(&body)?),
        None => Ok(Value::Null),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_read_back_and_that_of_an_earlier_release_is_understood() {
        let earlier = json!({ "id": "1f", "role": "leader", "applied": 7, "revision": 5 });
        let mut position = parse(&earlier).unwrap();
        assert_eq!((position.member, position.applied), (MemberId(31), Slot(7)));
        assert_eq!((position.version.as_str(), position.archive), ("", None));

        position.version = "1.2.3".to_owned();
        position.place = Place { region: "east".to_owned(), is_observer: true };
        position.archive = Some(ArchiveProgress {
            lag: Duration::from_millis(1500),
            is_failing: true,
            proven_ms: 9,
            proven_revision: Revision(4),
            is_proof_failing: false,
            fork: Some([1, 2]),
            uploading: None,
            testing: Some(JobProgress {
                age: Duration::from_secs(3),
                done_bytes: 5,
                total_bytes: 7,
            }),
        });
        let body = describe(&position);
        for (name, value) in earlier.as_object().unwrap() {
            assert_eq!(&body[name], value, "earlier releases read {name}");
        }
        assert_eq!(parse(&body), Some(position));
    }
}
