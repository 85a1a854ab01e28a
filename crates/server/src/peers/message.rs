//! What is said over a line, as messages and back. What cannot be understood ends the line: whoever sent it
//! is another version, and what it says must not be guessed.

use bytes::Bytes;
use engine::EngineError;
use engine::replication::{FollowerMessage, Hello, LeaderMessage, LeaseRequest, LeaseResponse};
use journal::{Nonce, Slot};
use prost::Message;
use state::{Epoch, LeaseId, MemberId, Position};

use crate::grpc::frame;
use crate::wire::peer as pb;
use pb::answer::What as Answered;
use pb::ask::What as Asked;
use pb::fault::Kind;
use pb::follow_request::Says as Request;
use pb::follow_response::Says as Response;

/// What came cannot be understood.
pub(super) fn not_understood(what: &str) -> String {
    format!("{what} that this version does not understand: replicas must be of versions that fit")
}

/// The first message of a line, framed.
pub(super) fn hello(cluster: u64, hello: &Hello) -> Bytes {
    request(Request::Hello(pb::Hello {
        cluster,
        member: hello.member.0,
        session: hello.session,
        epoch: hello.epoch.0,
        applied: hello.applied.0,
    }))
}

/// The cluster that is meant, and who calls.
///
/// # Errors
/// It cannot be understood.
pub fn read_hello(message: Bytes) -> Result<(u64, Hello), String> {
    match pb::FollowRequest::decode(message).map(|request| request.says) {
        Ok(Some(Request::Hello(said))) => {
            let hello = Hello {
                member: MemberId(said.member),
                session: said.session,
                epoch: Epoch(said.epoch),
                applied: Position(said.applied),
            };
            Ok((said.cluster, hello))
        }
        _ => Err(not_understood("a line begins with a message")),
    }
}

/// An order, framed.
pub(super) fn order(order: FollowerMessage) -> Bytes {
    request(match order {
        FollowerMessage::Commands { epoch, first, body } => {
            Request::Commands(pb::Commands { epoch: epoch.0, first, body })
        }
        FollowerMessage::Lease { id, ask } => {
            let what = match ask {
                LeaseRequest::Renew(lease) => Asked::Renew(lease.0),
                LeaseRequest::Remaining(lease) => Asked::Remaining(lease.0),
                LeaseRequest::Leases => Asked::Leases(pb::Nothing {}),
            };
            Request::Ask(pb::Ask { id, what: Some(what) })
        }
        FollowerMessage::Leaving => Request::Leaving(pb::Nothing {}),
    })
}

/// What a follower asks for.
///
/// # Errors
/// It cannot be understood.
pub fn read_order(message: Bytes) -> Result<FollowerMessage, String> {
    let says = pb::FollowRequest::decode(message).ok().and_then(|request| request.says);
    match says {
        Some(Request::Commands(pb::Commands { epoch, first, body })) => {
            Ok(FollowerMessage::Commands { epoch: Epoch(epoch), first, body })
        }
        Some(Request::Ask(pb::Ask { id, what: Some(what) })) => {
            let ask = match what {
                Asked::Renew(lease) => LeaseRequest::Renew(LeaseId(lease)),
                Asked::Remaining(lease) => LeaseRequest::Remaining(LeaseId(lease)),
                Asked::Leases(_) => LeaseRequest::Leases,
            };
            Ok(FollowerMessage::Lease { id, ask })
        }
        Some(Request::Leaving(_)) => Ok(FollowerMessage::Leaving),
        _ => Err(not_understood("an order")),
    }
}

fn request(says: Request) -> Bytes {
    frame(&pb::FollowRequest { says: Some(says) })
}

/// The first answer on a line, framed: it is open.
pub(super) fn welcome() -> Bytes {
    response(Response::Welcome(pb::Nothing {}))
}

pub(super) fn is_welcome(message: Bytes) -> bool {
    let says = pb::FollowResponse::decode(message).ok().and_then(|response| response.says);
    matches!(says, Some(Response::Welcome(_)))
}

/// News, framed.
pub(super) fn news(news: LeaderMessage) -> Bytes {
    response(match news {
        LeaderMessage::Entry { slot, nonce, body } => {
            let nonce = nonce.map(|Nonce(nonce)| Bytes::copy_from_slice(&nonce.to_le_bytes()));
            Response::Entry(pb::Entry { slot: slot.0, body, nonce: nonce.unwrap_or_default() })
        }
        LeaderMessage::Refused { first, count, fault } => {
            let fault = Some(pb::Fault { kind: Some(kind(fault)) });
            Response::Refused(pb::Refused { first, count, fault })
        }
        LeaderMessage::Lease { id, answer } => {
            let what = match answer {
                LeaseResponse::Seconds(Some(seconds)) => Answered::Seconds(seconds),
                LeaseResponse::Seconds(None) => Answered::NoSuchLease(pb::Nothing {}),
                LeaseResponse::Leases(leases) => {
                    let ids = leases.into_iter().map(|lease| lease.0).collect();
                    Answered::Leases(pb::Leases { ids })
                }
                LeaseResponse::Unknown => Answered::Unknown(pb::Nothing {}),
            };
            Response::Answer(pb::Answer { id, what: Some(what) })
        }
        LeaderMessage::Heartbeat => Response::Idle(pb::Nothing {}),
    })
}

/// What the writer tells.
///
/// # Errors
/// It cannot be understood.
pub fn read_news(message: Bytes) -> Result<LeaderMessage, String> {
    let says = pb::FollowResponse::decode(message).ok().and_then(|response| response.says);
    match says {
        Some(Response::Entry(pb::Entry { slot, body, nonce })) => {
            let nonce = nonce.as_ref().try_into().map(u128::from_le_bytes).ok().map(Nonce);
            Ok(LeaderMessage::Entry { slot: Slot(slot), nonce, body })
        }
        Some(Response::Refused(pb::Refused { first, count, fault })) => {
            Ok(LeaderMessage::Refused { first, count, fault: read_fault(fault) })
        }
        Some(Response::Answer(pb::Answer { id, what: Some(what) })) => {
            let answer = match what {
                Answered::Seconds(seconds) => LeaseResponse::Seconds(Some(seconds)),
                Answered::NoSuchLease(_) => LeaseResponse::Seconds(None),
                Answered::Leases(leases) => {
                    LeaseResponse::Leases(leases.ids.into_iter().map(LeaseId).collect())
                }
                Answered::Unknown(_) => LeaseResponse::Unknown,
            };
            Ok(LeaderMessage::Lease { id, answer })
        }
        Some(Response::Idle(_)) => Ok(LeaderMessage::Heartbeat),
        _ => Err(not_understood("news")),
    }
}

fn response(says: Response) -> Bytes {
    frame(&pb::FollowResponse { says: Some(says) })
}

fn kind(fault: EngineError) -> Kind {
    match fault {
        EngineError::Stopped => Kind::Stopped(pb::Nothing {}),
        EngineError::TooManyRequests => Kind::TooManyRequests(pb::Nothing {}),
        EngineError::Timeout => Kind::Timeout(pb::Nothing {}),
        EngineError::NoSpace => Kind::NoSpace(pb::Nothing {}),
        EngineError::HeldBack(why) => Kind::HeldBack(why),
        EngineError::Unavailable(why) => Kind::Unavailable(why),
    }
}

/// One that a later version has added is told as what it is to a client in any case.
fn read_fault(fault: Option<pb::Fault>) -> EngineError {
    match fault.and_then(|fault| fault.kind) {
        Some(Kind::Stopped(_)) => EngineError::Stopped,
        Some(Kind::TooManyRequests(_)) => EngineError::TooManyRequests,
        Some(Kind::Timeout(_)) => EngineError::Timeout,
        Some(Kind::NoSpace(_)) => EngineError::NoSpace,
        Some(Kind::HeldBack(why)) => EngineError::HeldBack(why),
        Some(Kind::Unavailable(why)) => EngineError::Unavailable(why),
        None => {
            EngineError::Unavailable("the writer refused it for a reason unknown here".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grpc::PREFIX;

    fn bare(framed: Bytes) -> Bytes {
        framed.slice(PREFIX..)
    }

    #[test]
    fn a_hello_comes_back() {
        let said = Hello {
            member: MemberId(u64::MAX),
            session: 1 << 63,
            epoch: Epoch(7),
            applied: Position(9),
        };
        assert_eq!(read_hello(bare(hello(0xc1, &said))), Ok((0xc1, said)));
        assert!(read_hello(Bytes::from_static(b"\xff\xff")).is_err());
        assert!(read_hello(bare(news(LeaderMessage::Heartbeat))).is_err(), "the wrong direction");
    }

    #[test]
    fn every_order_comes_back() {
        let body = Bytes::from_static(b"commands");
        for said in [
            FollowerMessage::Commands { epoch: Epoch(3), first: 0, body: Bytes::new() },
            FollowerMessage::Commands { epoch: Epoch(u64::MAX), first: u64::MAX, body },
            FollowerMessage::Lease { id: 0, ask: LeaseRequest::Renew(LeaseId(i64::MIN)) },
            FollowerMessage::Lease { id: 1, ask: LeaseRequest::Remaining(LeaseId(-1)) },
            FollowerMessage::Lease { id: 2, ask: LeaseRequest::Leases },
            FollowerMessage::Leaving,
        ] {
            assert_eq!(read_order(bare(order(said.clone()))), Ok(said));
        }
    }

    #[test]
    fn all_news_comes_back() {
        let entry = |slot, nonce: Option<u128>, body| LeaderMessage::Entry {
            slot: Slot(slot),
            nonce: nonce.map(Nonce),
            body: Bytes::from_static(body),
        };
        let fault = |fault| LeaderMessage::Refused { first: 5, count: 2, fault };
        let answer = |answer| LeaderMessage::Lease { id: u64::MAX, answer };
        for said in [
            entry(1, None, b"entry"),
            entry(2, Some(0), b"entry"),
            entry(u64::MAX, Some(u128::MAX), b""),
            fault(EngineError::Stopped),
            fault(EngineError::TooManyRequests),
            fault(EngineError::Timeout),
            fault(EngineError::NoSpace),
            fault(EngineError::HeldBack("who".to_owned())),
            fault(EngineError::Unavailable("why".to_owned())),
            answer(LeaseResponse::Seconds(Some(0))),
            answer(LeaseResponse::Seconds(Some(i64::MIN))),
            answer(LeaseResponse::Seconds(None)),
            answer(LeaseResponse::Leases(Vec::new())),
            answer(LeaseResponse::Leases(vec![LeaseId(1), LeaseId(-1), LeaseId(i64::MAX)])),
            answer(LeaseResponse::Unknown),
            LeaderMessage::Heartbeat,
        ] {
            assert_eq!(read_news(bare(news(said.clone()))), Ok(said));
        }
        assert!(is_welcome(bare(welcome())));
        assert!(!is_welcome(bare(news(LeaderMessage::Heartbeat))));
    }

    #[test]
    fn what_a_later_version_adds_ends_the_line() {
        // A field that nobody knows here, and so no message at all.
        let later = Bytes::from_static(&[0xfa, 0x01, 0x00]);
        assert!(read_order(later.clone()).is_err());
        assert!(read_news(later).is_err());
        let empty = pb::FollowRequest { says: Some(Request::Ask(pb::Ask::default())) };
        assert!(read_order(empty.encode_to_vec().into()).is_err());
    }
}
