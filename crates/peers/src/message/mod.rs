//! Encodes and decodes peer messages. An unknown message is an error, which closes the connection.

mod places;

use std::time::Duration;

use bytes::Bytes;
use engine::EngineError;
use engine::StoreId;
use engine::replication::{
    FollowerMessage, Hello, LeaderMessage, LeaseRequest, LeaseResponse, Position, Processes,
};
use grpc::frame;
use journal::{Nonce, Slot};
use pb::answer::What as LeaseResponseKind;
use pb::ask::What as LeaseRequestKind;
use pb::fault::Kind as FaultKind;
use pb::follow_request::Says as Request;
use pb::follow_response::Says as Response;
use prost::Message;
use state::{Epoch, LeaseId, MemberId};
use wire::peer as pb;

/// What a follower expects that names no interval: earlier versions close a connection after one
/// silent second.
const UNSTATED_HEARTBEAT: Duration = Duration::from_millis(100);

/// A message that is malformed, or that this version does not know. Holds which one it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode {0}: the members run incompatible versions")]
pub struct UnknownMessage(pub(super) &'static str);

/// The first request of a peer connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opening {
    /// The id of the caller's cluster.
    pub cluster: u64,
    /// The identity of the caller's store, if it knows one.
    pub store: Option<StoreId>,
    /// The caller.
    pub hello: Hello,
    /// The caller expects a message at least this often.
    pub heartbeat: Duration,
}

pub(super) fn encode_hello(Opening { cluster, store, hello, heartbeat }: Opening) -> Bytes {
    request(Request::Hello(pb::Hello {
        cluster,
        store: store.map(|id| id.to_string()).unwrap_or_default(),
        member: hello.member.0,
        session: hello.session,
        epoch: hello.epoch.0,
        applied: hello.applied.0,
        proof: encode_nonce(hello.proof),
        reach: hello.reach.map(places::encode_reach),
        process: hello.processes.map_or(0, |processes| processes.caller),
        called_process: hello.processes.map_or(0, |processes| processes.callee),
        heartbeat_ms: u32::try_from(heartbeat.as_millis()).unwrap_or(u32::MAX),
    }))
}

/// Decodes the first request.
///
/// # Errors
/// If the message is malformed or unknown.
pub fn decode_hello(message: Bytes) -> Result<Opening, UnknownMessage> {
    let Ok(Some(Request::Hello(message))) =
        pb::FollowRequest::decode(message).map(|request| request.says)
    else {
        return Err(UnknownMessage("the first request"));
    };
    let hello = Hello {
        member: MemberId(message.member),
        session: message.session,
        epoch: Epoch(message.epoch),
        applied: Slot(message.applied),
        proof: decode_nonce(&message.proof),
        reach: message.reach.map(places::decode_reach),
        processes: (message.process != 0)
            .then_some(Processes { caller: message.process, callee: message.called_process }),
    };
    let heartbeat = match message.heartbeat_ms {
        0 => UNSTATED_HEARTBEAT,
        millis => Duration::from_millis(millis.into()),
    };
    Ok(Opening {
        cluster: message.cluster,
        store: StoreId::parse(&message.store),
        hello,
        heartbeat,
    })
}

fn encode_nonce(nonce: Option<Nonce>) -> Bytes {
    nonce.map(|Nonce(nonce)| Bytes::copy_from_slice(&nonce.to_le_bytes())).unwrap_or_default()
}

fn decode_nonce(bytes: &[u8]) -> Option<Nonce> {
    bytes.try_into().map(u128::from_le_bytes).ok().map(Nonce)
}

fn encode_position(Position { slot, nonce }: Position) -> pb::Position {
    pb::Position { slot: slot.0, nonce: encode_nonce(Some(nonce)) }
}

fn decode_position(position: &pb::Position) -> Option<Position> {
    Some(Position { slot: Slot(position.slot), nonce: decode_nonce(&position.nonce)? })
}

pub(super) fn encode_follower_message(message: FollowerMessage) -> Bytes {
    request(match message {
        FollowerMessage::Commands { epoch, first, body } => {
            Request::Commands(pb::Commands { epoch: epoch.0, first, body })
        }
        FollowerMessage::Lease { id, request } => {
            let what = match request {
                LeaseRequest::Renew(lease) => LeaseRequestKind::Renew(lease.0),
                LeaseRequest::Remaining(lease) => LeaseRequestKind::Remaining(lease.0),
                LeaseRequest::Leases => LeaseRequestKind::Leases(pb::Nothing {}),
            };
            Request::Ask(pb::Ask { id, what: Some(what) })
        }
        FollowerMessage::Leaving => Request::Leaving(pb::Nothing {}),
        FollowerMessage::Report(report) => Request::Report(places::encode_report(*report)),
        FollowerMessage::Wants(wants) => Request::Wants(places::encode_wants(wants)),
        FollowerMessage::Confirm { id } => Request::Confirm(id),
    })
}

/// Decodes a request after the first.
///
/// # Errors
/// If the message is malformed or unknown.
pub fn decode_follower_message(message: Bytes) -> Result<FollowerMessage, UnknownMessage> {
    let says = pb::FollowRequest::decode(message).ok().and_then(|request| request.says);
    match says {
        Some(Request::Commands(pb::Commands { epoch, first, body })) => {
            Ok(FollowerMessage::Commands { epoch: Epoch(epoch), first, body })
        }
        Some(Request::Ask(pb::Ask { id, what: Some(what) })) => {
            let request = match what {
                LeaseRequestKind::Renew(lease) => LeaseRequest::Renew(LeaseId(lease)),
                LeaseRequestKind::Remaining(lease) => LeaseRequest::Remaining(LeaseId(lease)),
                LeaseRequestKind::Leases(_) => LeaseRequest::Leases,
            };
            Ok(FollowerMessage::Lease { id, request })
        }
        Some(Request::Leaving(_)) => Ok(FollowerMessage::Leaving),
        Some(Request::Report(report)) => {
            Ok(FollowerMessage::Report(Box::new(places::decode_report(report))))
        }
        Some(Request::Wants(wants)) => Ok(FollowerMessage::Wants(places::decode_wants(wants))),
        Some(Request::Confirm(id)) => Ok(FollowerMessage::Confirm { id }),
        _ => Err(UnknownMessage("a follower's message")),
    }
}

fn request(says: Request) -> Bytes {
    frame(&pb::FollowRequest { says: Some(says) })
}

/// The first response, which tells the follower that the leader has accepted it.
pub(super) fn welcome() -> Bytes {
    response(Response::Welcome(pb::Nothing {}))
}

pub(super) fn is_welcome(message: Bytes) -> bool {
    let says = pb::FollowResponse::decode(message).ok().and_then(|response| response.says);
    matches!(says, Some(Response::Welcome(_)))
}

pub(super) fn encode_leader_message(message: LeaderMessage) -> Bytes {
    response(match message {
        LeaderMessage::Entry { slot, nonce, body } => {
            Response::Entry(pb::Entry { slot: slot.0, body, nonce: encode_nonce(nonce) })
        }
        LeaderMessage::Refused { first, count, error: fault } => {
            let fault = Some(pb::Fault { kind: Some(encode_error(fault)) });
            Response::Refused(pb::Refused { first, count, fault })
        }
        LeaderMessage::Lease { id, response } => {
            let what = match response {
                LeaseResponse::Seconds(Some(seconds)) => LeaseResponseKind::Seconds(seconds),
                LeaseResponse::Seconds(None) => LeaseResponseKind::NoSuchLease(pb::Nothing {}),
                LeaseResponse::Renewed(seconds) => LeaseResponseKind::Renewed(seconds),
                LeaseResponse::Leases(leases) => {
                    let ids = leases.into_iter().map(|lease| lease.0).collect();
                    LeaseResponseKind::Leases(pb::Leases { ids })
                }
                LeaseResponse::Unknown => LeaseResponseKind::Unknown(pb::Nothing {}),
            };
            Response::Answer(pb::Answer { id, what: Some(what) })
        }
        LeaderMessage::Heartbeat => Response::Idle(pb::Nothing {}),
        LeaderMessage::Overview(overview) => Response::Overview(places::encode_overview(*overview)),
        LeaderMessage::Continues(position) => Response::Continues(encode_position(position)),
        LeaderMessage::Deadlines { as_of, leases } => {
            // Rounding down could end a lease early.
            let deadline = |(LeaseId(lease), left): (LeaseId, Duration)| pb::Deadline {
                lease,
                left_ms: u64::try_from(left.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX),
            };
            let leases = leases.into_iter().map(deadline).collect();
            Response::Deadlines(pb::Deadlines { as_of: as_of.0, leases })
        }
        LeaderMessage::Confirmed { id, end } => {
            Response::Confirmed(pb::Confirmed { id, end: end.map(encode_position) })
        }
    })
}

/// Decodes a response after the first.
///
/// # Errors
/// If the message is malformed or unknown.
pub fn decode_leader_message(message: Bytes) -> Result<LeaderMessage, UnknownMessage> {
    let says = pb::FollowResponse::decode(message).ok().and_then(|response| response.says);
    match says {
        Some(Response::Entry(pb::Entry { slot, body, nonce })) => {
            let nonce = decode_nonce(&nonce);
            Ok(LeaderMessage::Entry { slot: Slot(slot), nonce, body })
        }
        Some(Response::Refused(pb::Refused { first, count, fault })) => {
            Ok(LeaderMessage::Refused { first, count, error: decode_error(fault) })
        }
        Some(Response::Answer(pb::Answer { id, what: Some(what) })) => {
            let response = match what {
                LeaseResponseKind::Seconds(seconds) => LeaseResponse::Seconds(Some(seconds)),
                LeaseResponseKind::NoSuchLease(_) => LeaseResponse::Seconds(None),
                LeaseResponseKind::Renewed(seconds) => LeaseResponse::Renewed(seconds),
                LeaseResponseKind::Leases(leases) => {
                    LeaseResponse::Leases(leases.ids.into_iter().map(LeaseId).collect())
                }
                LeaseResponseKind::Unknown(_) => LeaseResponse::Unknown,
            };
            Ok(LeaderMessage::Lease { id, response })
        }
        Some(Response::Idle(_)) => Ok(LeaderMessage::Heartbeat),
        Some(Response::Overview(overview)) => {
            Ok(LeaderMessage::Overview(Box::new(places::decode_overview(overview))))
        }
        Some(Response::Continues(position)) => {
            let position = decode_position(&position).ok_or(UnknownMessage("a position"))?;
            Ok(LeaderMessage::Continues(position))
        }
        Some(Response::Deadlines(pb::Deadlines { as_of, leases })) => {
            let leases =
                leases.iter().map(|it| (LeaseId(it.lease), Duration::from_millis(it.left_ms)));
            Ok(LeaderMessage::Deadlines { as_of: Slot(as_of), leases: leases.collect() })
        }
        Some(Response::Confirmed(pb::Confirmed { id, end })) => {
            Ok(LeaderMessage::Confirmed { id, end: end.as_ref().and_then(decode_position) })
        }
        _ => Err(UnknownMessage("the leader's message")),
    }
}

fn response(says: Response) -> Bytes {
    frame(&pb::FollowResponse { says: Some(says) })
}

fn encode_error(fault: EngineError) -> FaultKind {
    match fault {
        EngineError::Stopped => FaultKind::Stopped(pb::Nothing {}),
        EngineError::TooManyRequests => FaultKind::TooManyRequests(pb::Nothing {}),
        EngineError::Timeout => FaultKind::Timeout(pb::Nothing {}),
        EngineError::NoSpace => FaultKind::NoSpace(pb::Nothing {}),
        EngineError::HeldBack(why) => FaultKind::HeldBack(why),
        // A member checks its own values before it forwards a command, so a leader never sends this
        // error.
        EngineError::Damaged(why) | EngineError::Unavailable(why) => FaultKind::Unavailable(why),
    }
}

/// An error of a later version becomes `Unavailable`.
fn decode_error(fault: Option<pb::Fault>) -> EngineError {
    match fault.and_then(|fault| fault.kind) {
        Some(FaultKind::Stopped(_)) => EngineError::Stopped,
        Some(FaultKind::TooManyRequests(_)) => EngineError::TooManyRequests,
        Some(FaultKind::Timeout(_)) => EngineError::Timeout,
        Some(FaultKind::NoSpace(_)) => EngineError::NoSpace,
        Some(FaultKind::HeldBack(why)) => EngineError::HeldBack(why),
        Some(FaultKind::Unavailable(why)) => EngineError::Unavailable(why),
        None => EngineError::Unavailable(
            "the leader refused the command for a reason that this version does not know"
                .to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use engine::replication::{Overview, Place, Reach, Report, Standing, Wants};
    use grpc::PREFIX;

    use super::*;

    fn bare(framed: Bytes) -> Bytes {
        framed.slice(PREFIX..)
    }

    fn standing() -> Standing {
        Standing {
            member: MemberId(3),
            place: Place { region: "west".to_owned(), is_observer: true },
            is_connected: true,
            journal_distance: Some(Duration::from_micros(70_100)),
            leader_distance: Some(Duration::ZERO),
            lag: None,
            relay: Some(MemberId(2)),
        }
    }

    #[test]
    fn a_hello_round_trips() {
        let message = Hello {
            member: MemberId(u64::MAX),
            session: 1 << 63,
            epoch: Epoch(7),
            applied: Slot(9),
            proof: Some(Nonce(5)),
            reach: Some(Reach::Leader { is_observer: true, wants: Wants::EntriesAfter(Slot(0)) }),
            processes: Some(Processes { caller: 8, callee: 9 }),
        };
        let opening = Opening {
            cluster: 0xc1,
            store: Some(StoreId(7)),
            hello: message,
            heartbeat: Duration::from_secs(2),
        };
        assert_eq!(decode_hello(bare(encode_hello(opening))), Ok(opening));
        let earlier = decode_hello(bare(request(Request::Hello(pb::Hello::default())))).unwrap();
        assert_eq!((earlier.hello.proof, earlier.heartbeat), (None, UNSTATED_HEARTBEAT));
        assert_eq!(earlier.hello.reach, None);
        assert!(decode_hello(Bytes::from_static(b"\xff\xff")).is_err());
        assert!(
            decode_hello(bare(encode_leader_message(LeaderMessage::Heartbeat))).is_err(),
            "the wrong direction"
        );
    }

    #[test]
    fn follower_messages_round_trip() {
        let body = Bytes::from_static(b"commands");
        for message in [
            FollowerMessage::Commands { epoch: Epoch(3), first: 0, body: Bytes::new() },
            FollowerMessage::Commands { epoch: Epoch(u64::MAX), first: u64::MAX, body },
            FollowerMessage::Lease { id: 0, request: LeaseRequest::Renew(LeaseId(i64::MIN)) },
            FollowerMessage::Lease { id: 1, request: LeaseRequest::Remaining(LeaseId(-1)) },
            FollowerMessage::Lease { id: 2, request: LeaseRequest::Leases },
            FollowerMessage::Leaving,
            FollowerMessage::Report(Box::new(Report {
                standing: standing(),
                newest_distance: None,
                sent_at: Duration::from_secs(9),
            })),
            FollowerMessage::Wants(Wants::NewEntries),
            FollowerMessage::Wants(Wants::NoEntries),
            FollowerMessage::Confirm { id: 0 },
        ] {
            assert_eq!(
                decode_follower_message(bare(encode_follower_message(message.clone()))),
                Ok(message)
            );
        }
    }

    #[test]
    fn leader_messages_round_trip() {
        let entry = |slot, nonce: Option<u128>, body| LeaderMessage::Entry {
            slot: Slot(slot),
            nonce: nonce.map(Nonce),
            body: Bytes::from_static(body),
        };
        let fault = |fault| LeaderMessage::Refused { first: 5, count: 2, error: fault };
        let response = |response| LeaderMessage::Lease { id: u64::MAX, response };
        for message in [
            entry(1, None, b"entry"),
            entry(2, Some(0), b"entry"),
            entry(u64::MAX, Some(u128::MAX), b""),
            fault(EngineError::Stopped),
            fault(EngineError::TooManyRequests),
            fault(EngineError::Timeout),
            fault(EngineError::NoSpace),
            fault(EngineError::HeldBack("who".to_owned())),
            fault(EngineError::Unavailable("why".to_owned())),
            response(LeaseResponse::Seconds(Some(0))),
            response(LeaseResponse::Seconds(Some(i64::MIN))),
            response(LeaseResponse::Seconds(None)),
            response(LeaseResponse::Leases(Vec::new())),
            response(LeaseResponse::Leases(vec![LeaseId(1), LeaseId(-1), LeaseId(i64::MAX)])),
            response(LeaseResponse::Unknown),
            response(LeaseResponse::Renewed(60)),
            LeaderMessage::Heartbeat,
            LeaderMessage::Overview(Box::new(Overview {
                members: vec![standing(), Standing::default()],
                applied: Slot(4),
                report_sent_at: Some(Duration::ZERO),
            })),
            LeaderMessage::Continues(Position { slot: Slot(4), nonce: Nonce(0) }),
            LeaderMessage::Confirmed {
                id: 1,
                end: Some(Position { slot: Slot(4), nonce: Nonce(8) }),
            },
            LeaderMessage::Confirmed { id: 2, end: None },
            LeaderMessage::Deadlines {
                as_of: Slot(4),
                leases: vec![(LeaseId(-7), Duration::from_millis(1500))],
            },
        ] {
            assert_eq!(
                decode_leader_message(bare(encode_leader_message(message.clone()))),
                Ok(message)
            );
        }
        assert!(is_welcome(bare(welcome())));
        assert!(!is_welcome(bare(encode_leader_message(LeaderMessage::Heartbeat))));
    }

    #[test]
    fn unknown_messages_are_errors() {
        // A message with only an unknown field.
        let later = Bytes::from_static(&[0xfa, 0x01, 0x00]);
        assert!(decode_follower_message(later.clone()).is_err());
        assert!(decode_leader_message(later).is_err());
        let empty = pb::FollowRequest { says: Some(Request::Ask(pb::Ask::default())) };
        assert!(decode_follower_message(empty.encode_to_vec().into()).is_err());
    }
}
