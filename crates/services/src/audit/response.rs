//! Adds the results of a successful response to its audit record.

use audit::{Record, insert_bytes};
use bytes::Bytes;
use grpc::{Code, Status};
use prost::Message;
use wire::{etcdserverpb as pb, v3electionpb as election, v3lockpb as lock};

use super::request::{hex, parse, txn_keys};
use crate::Method;

/// The tag of field 1, which is the header in all of etcd's responses.
const HEADER_TAG: u8 = 0x0a;

/// The revision in a response's header. The beginning of the message is enough.
pub(super) fn revision(response: &[u8]) -> Option<i64> {
    let header = response.strip_prefix(&[HEADER_TAG])?;
    let header = pb::ResponseHeader::decode_length_delimited(header).ok()?;
    (header.revision > 0).then_some(header.revision)
}

/// Returns `None` if a message cannot be decoded; the record then lacks these results.
pub(super) fn add_results(
    record: &mut Record,
    method: Method,
    request: &Bytes,
    response: &Bytes,
) -> Option<()> {
    let details = &mut record.request.details;
    match method {
        Method::DeleteRange => {
            details["deleted"] = parse::<pb::DeleteRangeResponse>(response)?.deleted.into()
        }
        Method::Txn => {
            let response: pb::TxnResponse = parse(response)?;
            details["succeeded"] = response.succeeded.into();
            record.request.keys = txn_keys(parse(request)?, Some(&response));
        }
        Method::LeaseGrant => {
            let response: pb::LeaseGrantResponse = parse(response)?;
            details["lease"] = hex(response.id);
            details["ttl"] = response.ttl.into();
        }
        Method::LeaseKeepAlive => {
            details["ttl"] = parse::<pb::LeaseKeepAliveResponse>(response)?.ttl.into()
        }
        Method::MemberAdd => {
            details["member"] = hex(parse::<pb::MemberAddResponse>(response)?.member?.id)
        }
        Method::Lock => insert_bytes(details, "key", &parse::<lock::LockResponse>(response)?.key),
        Method::Campaign => insert_bytes(
            details,
            "key",
            &parse::<election::CampaignResponse>(response)?.leader?.key,
        ),
        Method::Watch => {
            let response: pb::WatchResponse = parse(response)?;
            if response.canceled {
                record.status = watch_error(response.cancel_reason);
            }
        }
        _ => {}
    }
    Some(())
}

/// etcd's protocol gives a rejected watch no code, only a text. If authorization failed, that is a
/// status as grpc-go formats it.
fn watch_error(reason: String) -> Status {
    let status = Code::ALL.into_iter().find_map(|code| {
        let message = reason.strip_prefix(&Status::fixed(code, "").to_string())?;
        Some(Status::new(code, message.to_owned()))
    });
    status.unwrap_or_else(|| Status::new(Code::InvalidArgument, reason))
}
