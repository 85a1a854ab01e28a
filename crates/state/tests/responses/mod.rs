//! Makes the response for an outcome as a server does, but with the shortest turns and no spare
//! memory.

use state::{
    Allowance, KeyValue, OpReply, Outcome, Pause, Records, Refusal, Reply, Revision, Selection,
    Turn, TxnReply, Values, View,
};

/// An outcome with copies of its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Responded {
    pub(crate) revision: Revision,
    pub(crate) result: Result<Response, Refusal>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    Range {
        kvs: Vec<KeyValue>,
        more: bool,
        count: i64,
    },
    Put {
        prev_kv: Option<KeyValue>,
    },
    DeleteRange {
        deleted: i64,
        prev_kvs: Vec<KeyValue>,
    },
    Txn(TxnResponse),
    /// A reply that never has records.
    Other(Reply),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TxnResponse {
    pub(crate) succeeded: bool,
    pub(crate) responses: Vec<(Revision, Response)>,
}

/// Each turn takes the next of `views`, which must all have the records.
pub(crate) fn respond(outcome: &Outcome, views: &[&View]) -> Responded {
    let result = outcome.result.clone().map(|reply| match reply {
        Reply::Put { prev_kv } => op(OpReply::Put { prev_kv }, views),
        Reply::DeleteRange { deleted, prev_kvs } => {
            op(OpReply::DeleteRange { deleted, prev_kvs }, views)
        }
        Reply::Txn(reply) => op(OpReply::Txn(reply), views),
        other => Response::Other(other),
    });
    Responded { revision: outcome.revision, result }
}

pub(crate) fn txn(reply: TxnReply, views: &[&View]) -> TxnResponse {
    let responses = reply.responses.into_iter();
    let responses = responses.map(|(revision, reply)| (revision, op(reply, views))).collect();
    TxnResponse { succeeded: reply.succeeded, responses }
}

fn op(reply: OpReply, views: &[&View]) -> Response {
    let kvs = |selection: Option<Selection>| match selection.map(|one| range(one, views)) {
        Some(Response::Range { kvs, .. }) => kvs,
        _ => Vec::new(),
    };
    match reply {
        OpReply::Range(selection) => range(selection, views),
        OpReply::Put { prev_kv } => Response::Put { prev_kv: kvs(prev_kv).pop() },
        OpReply::DeleteRange { deleted, prev_kvs } => {
            Response::DeleteRange { deleted, prev_kvs: kvs(prev_kvs) }
        }
        OpReply::Txn(reply) => Response::Txn(txn(reply, views)),
    }
}

fn range(selection: Selection, views: &[&View]) -> Response {
    let mut records = Records::twice(selection, Allowance::new(0));
    let kvs = copies(&mut records, views);
    let totals = in_turns(views, |view, turn| records.totals(view, turn));

    records.rewind();
    assert_eq!(copies(&mut records, views), kvs, "the second reading");
    Response::Range { kvs, more: totals.more, count: totals.count }
}

fn copies(records: &mut Records, views: &[&View]) -> Vec<KeyValue> {
    let mut kvs = Vec::new();
    in_turns(views, |view, turn| {
        records.visit(view, Values::Read, turn, |kv, turn| turn.copy(kv).map(|kv| kvs.push(kv)))
    });
    kvs
}

pub(crate) fn in_turns<T>(
    views: &[&View],
    mut step: impl FnMut(&View, &mut Turn) -> Result<T, Pause>,
) -> T {
    for view in views.iter().cycle().take(100_000) {
        match step(view, &mut Turn::of(1)) {
            Ok(result) => return result,
            Err(pause) => assert_eq!(pause, Pause::TurnOver),
        }
    }
    panic!("the turns make no progress");
}
