//! The queue of claims that the Lock and Election services share.
//!
//! A claim is a key `NAME/LEASE` attached to that lease. The claim with the lowest create revision
//! owns the name; every other claim watches for the deletion of its predecessor. Keys and
//! transactions are those of etcd's `clientv3/concurrency`, so its users contend for the same
//! names. All requests go through the KV service with the caller's credentials.
//!
//! Revisions only grow, so no claim can enter the queue ahead of an existing one: a claim that once
//! finds no older one stays the owner for as long as its key exists. A claim whose client has left
//! would block all later ones until its lease expires, which is why a [`Claim`] deletes its key
//! when it is dropped.

use std::sync::Arc;
use std::time::Duration;

use basics::Backoff;
use bytes::Bytes;
use engine::watch::{Create, Response};
use grpc::{Code, Context, Limit, Status, TOO_MANY_REQUESTS};
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request;
use prost::Message;
use state::{KeyRange, KeyValue, LeaseId, OpReply, Revision, TxnReply, View};
use wire::etcdserverpb as pb;
use wire::status;

use super::kv::Executed;
use super::{ServerState, kv, lease, range, unexpected_reply};

/// TTL, in seconds, of the lease granted to a caller that passes none.
const SESSION_TTL: i64 = 60;
/// Attempts to withdraw a claim while the commit queue is full. The pauses after them add up
/// to ten seconds.
const WITHDRAW_ATTEMPTS: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(5120);

/// Selects whether the transaction that creates a claim also reads the current owner.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum OwnerLookup {
    Read,
    Skip,
}

/// The result of a transaction.
pub(super) struct Transacted {
    pub(super) revision: Revision,
    pub(super) reply: TxnReply,
    view: Option<Arc<View>>,
}

/// A caller and the lease that its claims are attached to.
#[derive(Clone)]
pub(super) struct Session {
    server: Arc<ServerState>,
    context: Arc<Context>,
    lease: LeaseId,
}

impl Session {
    /// Grants a lease if `lease` is 0. The server does not renew it; that is up to the caller.
    pub(super) async fn open(
        server: &Arc<ServerState>,
        context: Context,
        lease: i64,
    ) -> Result<Self, Status> {
        let mut session =
            Self { server: Arc::clone(server), context: Arc::new(context), lease: LeaseId(lease) };
        if session.lease == LeaseId::NONE {
            let request = pb::LeaseGrantRequest { ttl: SESSION_TTL, id: 0 };
            let size = request.encoded_len();
            let granted = lease::grant(server, &session.context, request, size).await;
            session.lease = LeaseId(granted.map_err(as_client_error)?.id);
        }
        Ok(session)
    }

    /// A session for requests that create no claim.
    pub(super) fn without_lease(server: &Arc<ServerState>, context: Context) -> Self {
        let server = Arc::clone(server);
        let context = Arc::new(context);
        Self { server, context, lease: LeaseId::NONE }
    }

    pub(super) const fn lease(&self) -> LeaseId {
        self.lease
    }

    pub(super) async fn transact(&self, request: pb::TxnRequest) -> Result<Transacted, Status> {
        let size = request.encoded_len();
        let executed = kv::transact(&self.server, &self.context, request, size).await;
        let Executed { revision, reply, view, .. } = executed.map_err(as_client_error)?;
        let OpReply::Txn(reply) = reply else { return Err(unexpected_reply()) };
        Ok(Transacted { revision, reply, view })
    }

    /// The first key that an operation of a transaction has read, if it is a range.
    async fn first_read(&self, txn: &Transacted, index: usize) -> Result<Option<KeyValue>, Status> {
        let (Some((_, OpReply::Range(keys))), Some(view)) =
            (txn.reply.responses.get(index), &txn.view)
        else {
            return Ok(None);
        };
        range::first_of(&self.server, Arc::clone(view), keys.clone()).await.map_err(as_client_error)
    }

    /// The first key that a range request returns, and the revision of the read.
    pub(super) async fn first(
        &self,
        request: pb::RangeRequest,
    ) -> Result<(Revision, Option<KeyValue>), Status> {
        range::read_first(&self.server, &self.context, request).await.map_err(as_client_error)
    }

    pub(super) async fn delete(&self, key: Bytes) -> Result<Revision, Status> {
        let request = pb::DeleteRangeRequest { key, ..pb::DeleteRangeRequest::default() };
        let size = request.encoded_len();
        let deleted = kv::delete(&self.server, &self.context, request, size).await;
        Ok(deleted.map_err(as_client_error)?.revision)
    }

    /// Creates a claim under `prefix`, or finds the existing one of this lease. Runs in its own
    /// task, so that a claim committed after the request was canceled is still withdrawn.
    pub(super) async fn claim(
        self,
        prefix: Bytes,
        value: Bytes,
        lookup: OwnerLookup,
    ) -> Result<Claim, Status> {
        let task = tokio::spawn(self.create_claim(prefix, value, lookup));
        task.await.map_err(|_| {
            Status::fixed(Code::Internal, "meridian: internal error: the lock task failed")
        })?
    }

    async fn create_claim(
        self,
        prefix: Bytes,
        value: Bytes,
        lookup: OwnerLookup,
    ) -> Result<Claim, Status> {
        let key = Bytes::from([&prefix[..], lease_hex(self.lease).as_bytes()].concat());
        let owner =
            (lookup == OwnerLookup::Read).then(|| op(Request::RequestRange(oldest(&prefix))));
        let put = self.put(key.clone(), value);
        let get = pb::RangeRequest { key: key.clone(), ..pb::RangeRequest::default() };

        // One transaction creates the key or finds it, and then reads the owner. A repeated request
        // with the same lease thus keeps its place, and a lock that is free takes no second
        // request.
        let request = pb::TxnRequest {
            compare: vec![created_at(key.clone(), Revision(0))],
            success: [Some(op(Request::RequestPut(put))), owner.clone()]
                .into_iter()
                .flatten()
                .collect(),
            failure: [Some(op(Request::RequestRange(get))), owner].into_iter().flatten().collect(),
        };

        let txn = self.transact(request).await?;
        let revision = txn.revision;
        let is_new = txn.reply.succeeded;

        let found = self.first_read(&txn, 0).await?;
        let owner = self.first_read(&txn, 1).await?;
        let (create_revision, value) = match found {
            None if is_new => (revision, None),
            Some(found) => (found.create_revision, Some(found.value)),
            None => return Err(unexpected_reply()),
        };
        let is_owner = owner.is_some_and(|owner| owner.create_revision == create_revision);

        // A key that was only found belongs to an earlier request, which may hold the lock with it.
        Ok(Claim {
            session: self,
            prefix,
            key,
            create_revision,
            existing_value: value,
            revision,
            is_owner,
            withdraw_on_drop: is_new,
        })
    }

    pub(super) fn put(&self, key: Bytes, value: Bytes) -> pb::PutRequest {
        pb::PutRequest { key, value, lease: self.lease.0, ..pb::PutRequest::default() }
    }

    /// Waits until a key that existed at `revision` is deleted, or the watch is compacted. The
    /// caller must read again in both cases.
    async fn until_deleted(&self, key: Bytes, revision: Revision) -> Result<(), Status> {
        // The watch begins right after the read, not at the present revision. A deletion between
        // the two would otherwise be missed, and the caller would wait for ever.
        let mut watch = self.server.engine.watch();
        watch.create(Create {
            range: KeyRange { key, range_end: Bytes::new() },
            start_revision: revision.next(),
            no_put: true,
            ..Create::default()
        });
        while let Some(response) = watch.next().await {
            check_created(&response)?;
            if response.events.is_some() || response.canceled {
                return Ok(());
            }
        }
        Err(status::STOPPED)
    }
}

/// Fails if a watcher was refused, which for the server's own happens only for lack of memory.
///
/// A refusal looks like a cancellation, but comes at once and again. A caller that went on to read
/// and watch anew would never yield, and would take its thread from all other clients.
pub(super) fn check_created(response: &Response) -> Result<(), Status> {
    if response.created && response.canceled { Err(TOO_MANY_REQUESTS) } else { Ok(()) }
}

/// A place in the queue for a lock or election. Dropping it before [`Claim::keep`] withdraws it.
pub(super) struct Claim {
    session: Session,
    prefix: Bytes,
    pub(super) key: Bytes,
    /// Determines the place in the queue.
    pub(super) create_revision: Revision,
    /// The key's value, if the claim already existed.
    pub(super) existing_value: Option<Bytes>,
    /// The revision of the transaction that created or found the claim.
    pub(super) revision: Revision,
    /// The claim had no predecessor at `revision`. Always false with [`OwnerLookup::Skip`].
    pub(super) is_owner: bool,
    withdraw_on_drop: bool,
}

impl Claim {
    pub(super) const fn session(&self) -> &Session {
        &self.session
    }

    /// Waits until all older claims are gone. Canceling the wait withdraws the claim, even one that
    /// an earlier request created.
    pub(super) async fn wait(&mut self) -> Result<(), Status> {
        self.withdraw_on_drop = true;

        // Each waiter watches only the claim just before its own, so a release wakes one waiter and
        // not all. That claim may also have been withdrawn while an older one still owns the name,
        // so the queue is read again after each deletion.
        let mut before = oldest(&self.prefix);
        before.sort_order = pb::range_request::SortOrder::Descend as i32;
        before.max_create_revision = self.create_revision.0 - 1;

        // This member has applied the claim, and older claims can only disappear. So one that it
        // does not see is gone for good, and the watch tells when one that it sees has gone: the
        // read needs no round trip to the leader or the journal.
        before.serializable = true;
        loop {
            let (revision, found) = self.session.first(before.clone()).await?;
            let Some(last) = found else { return Ok(()) };
            self.session.until_deleted(last.key, revision).await?;
        }
    }

    /// Hands the claim to the client: it is no longer withdrawn on drop.
    pub(super) fn keep(mut self) {
        self.withdraw_on_drop = false;
    }

    /// Withdraws the claim and waits for the result.
    pub(super) async fn withdraw(mut self) {
        // Set first, so that the drop takes over if this future is canceled.
        self.withdraw_on_drop = true;
        let session = self.session.clone();
        let key = self.key.clone();
        withdraw(session, key, self.create_revision).await;
        self.withdraw_on_drop = false;
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let runtime = tokio::runtime::Handle::try_current();
        if let (true, Ok(runtime)) = (self.withdraw_on_drop, runtime) {
            let session = self.session.clone();
            let key = std::mem::take(&mut self.key);
            runtime.spawn(withdraw(session, key, self.create_revision));
        }
    }
}

/// Deletes a claim's key unless it was recreated: the same lease makes the same key, so it may by
/// now be the claim of a later request. On failure the key stays until its lease expires.
async fn withdraw(session: Session, key: Bytes, create_revision: Revision) {
    let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
    for _ in 0..WITHDRAW_ATTEMPTS {
        match session.transact(delete_if_unchanged(key.clone(), create_revision)).await {
            Err(status) if status.limit == Some(Limit::Queue) => {}
            Err(_) if session.server.engine.stopping() => return,
            Err(status) => {
                tracing::warn!(
                    %status,
                    "cannot delete an abandoned lock key before its lease expires"
                );
                return;
            }
            Ok(_) => return,
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
    tracing::warn!(
        "cannot delete an abandoned lock key before its lease expires: too many requests"
    );
}

/// A transaction that deletes `key` if it still has this create revision.
pub(super) fn delete_if_unchanged(key: Bytes, create_revision: Revision) -> pb::TxnRequest {
    let compare = vec![created_at(key.clone(), create_revision)];
    let delete = pb::DeleteRangeRequest { key, ..pb::DeleteRangeRequest::default() };
    let success = vec![op(Request::RequestDeleteRange(delete))];
    pb::TxnRequest { compare, success, failure: Vec::new() }
}

pub(super) fn prefix(name: &[u8]) -> Bytes {
    Bytes::from([name, b"/"].concat())
}

/// A request for the key under `prefix` with the lowest create revision.
pub(super) fn oldest(prefix: &Bytes) -> pb::RangeRequest {
    pb::RangeRequest {
        key: prefix.clone(),
        range_end: prefix_end(prefix),
        limit: 1,
        sort_order: pb::range_request::SortOrder::Ascend as i32,
        sort_target: pb::range_request::SortTarget::Create as i32,
        ..pb::RangeRequest::default()
    }
}

/// The range end of a prefix that ends in a slash.
pub(super) fn prefix_end(prefix: &[u8]) -> Bytes {
    Bytes::from([&prefix[..prefix.len().saturating_sub(1)], b"0"].concat())
}

/// Compares a key's create revision; 0 means that the key does not exist.
pub(super) fn created_at(key: Bytes, revision: Revision) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Equal as i32,
        target: CompareTarget::Create as i32,
        key,
        target_union: Some(TargetUnion::CreateRevision(revision.0)),
        ..pb::Compare::default()
    }
}

pub(super) const fn op(request: Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

/// Formats a lease id like Go's `%x`.
fn lease_hex(lease: LeaseId) -> String {
    let sign = if lease.0 < 0 { "-" } else { "" };
    format!("{sign}{:x}", lease.0.unsigned_abs())
}

/// etcd's Lock and Election services are clients of the KV service and return its client-side
/// errors, which gRPC reports as Unknown.
fn as_client_error(status: Status) -> Status {
    Status { code: Code::Unknown, ..status }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_ids_are_formatted_like_go() {
        for (lease, text) in [(0, "0"), (255, "ff"), (-1, "-1"), (i64::MIN, "-8000000000000000")] {
            assert_eq!(lease_hex(LeaseId(lease)), text);
        }
    }

    #[test]
    fn prefix_range_handles_a_name_ending_in_0xff() {
        let prefix = prefix(b"a\xff");
        assert_eq!((&prefix[..], &prefix_end(&prefix)[..]), (&b"a\xff/"[..], &b"a\xff0"[..]));
    }
}
