//! Refuses the requests that would by themselves take the process past its memory limit.
//!
//! That has to happen before the journal: once such a request is in an entry, every member runs out
//! of memory when it applies it, and again at every start.
//!
//! Three kinds of request cost far more than their size: a transaction of very many operations
//! ([`check_operations`]), a put that keeps a large value ([`reserve_copies`]), and the deletion of
//! many keys ([`check_deletions`]). The last two are measured on the present view, and the store
//! may change before the command is applied. So these are estimates, and only the state machine
//! decides what a command does.

use std::sync::Arc;

use budget::{Charge, Deletion, Purpose, Reservation};
use grpc::{CallMemory, Code, Limit, Payload, Status, TOO_MANY_REQUESTS};
use state::{
    Command, KeyRange, Op, Pause, Put, RangeQuery, Records, Selection, Turn, Txn, Values, View,
};
use tokio::sync::SemaphorePermit;

use super::fields::count_operations;
use super::response::{Halt, Job};
use super::{Method, ServerState};

/// The memory that deleting a key takes besides the key's bytes: its tombstone, and a copy of its
/// part of the index.
const TOMBSTONE_BYTES: u64 = 42;
/// What an account is charged for each operation of a transaction, beyond the first few.
const OPERATION_BYTES: usize = 384;
const UNCHARGED_OPERATIONS: usize = 8;

const TOO_MANY_DELETIONS: Status = Status::fixed(
    Code::ResourceExhausted,
    "meridian: deleting so many keys at once needs more memory than --memory-limit leaves; delete \
     a part of the range and compact, or raise the limit",
)
.at_limit(Limit::RequestMemory);

const NOT_COMPACTED: Status = Status::fixed(
    Code::ResourceExhausted,
    "meridian: deleted keys take memory until they are compacted, and --memory-limit leaves none; \
     compact at the current revision and delete fewer keys at a time, or raise the limit",
)
.at_limit(Limit::RequestMemory);

/// What an account is charged for a call, besides its headers and messages.
pub(super) const fn memory_of(method: Method) -> CallMemory {
    let (purpose, kibibytes) = match method {
        Method::Watch | Method::LeaseKeepAlive | Method::HealthWatch => (Purpose::Stream, 4),
        Method::Lock | Method::Campaign | Method::Observe => (Purpose::Stream, 12),
        Method::Snapshot => (Purpose::Stream, 1024),
        Method::DashboardCall => (Purpose::Call, 256),
        _ => return CallMemory::SHORT,
    };
    CallMemory { purpose, bytes: kibibytes << 10 }
}

/// Charges an answer that is a list in one piece, however long. Hold the result while it waits.
pub(super) fn charge_list(
    server: &ServerState,
    method: Method,
    answer: &Payload,
) -> Result<Option<Charge>, Status> {
    use Method::{LeaseLeases, LeaseTimeToLive, RoleGet, RoleList, UserGet, UserList};
    let (UserList | UserGet | RoleList | RoleGet | LeaseLeases | LeaseTimeToLive) = method else {
        return Ok(None);
    };
    let (Some(budget), Payload::Whole(list)) = (server.engine.budget(), answer) else {
        return Ok(None);
    };
    budget.charge(Purpose::Call, list.len()).map(Some).ok_or(TOO_MANY_REQUESTS)
}

/// Checks that an encoded `TxnRequest` fits into memory once it is decoded. An operation may take
/// two bytes before that, and hundreds afterwards. Hold the result until it is answered.
pub(super) fn check_operations(
    server: &ServerState,
    request: &[u8],
) -> Result<Option<Charge>, Status> {
    let Some(most) = server.engine.readers().shares.operations() else { return Ok(None) };
    let budget = server.engine.budget();

    // An operation takes at least two bytes, so a short request needs no counting.
    if budget.is_none() && request.len() as u64 <= 2 * most {
        return Ok(None);
    }
    let count = count_operations(request, most);
    if count <= most {
        let bytes = (count as usize).saturating_sub(UNCHARGED_OPERATIONS) * OPERATION_BYTES;
        let charge = budget.filter(|_| bytes > 0).map(|it| it.charge(Purpose::Call, bytes));
        return charge.map(|charge| charge.ok_or(TOO_MANY_REQUESTS)).transpose();
    }
    let text = format!(
        "meridian: --memory-limit allows {most} operations and conditions in one transaction; \
         split it, or raise the limit"
    );
    Err(Status::new(Code::ResourceExhausted, text).at_limit(Limit::RequestMemory))
}

/// Sets memory aside for the values that a command keeps with `ignore_value`. Apply writes each of
/// them again, so a request of a few bytes adds as much data as a put of those values. Hold the
/// result until the command is applied.
pub(super) async fn reserve_copies<'a>(
    server: &'a ServerState,
    command: &Command,
) -> Result<Option<SemaphorePermit<'a>>, Status> {
    let mut puts = Vec::new();
    match command.bare() {
        Command::Put(put) if put.ignore_value => puts.push(put),
        Command::Txn(txn) => puts_that_keep_values(txn, &mut puts),
        _ => {}
    }
    if puts.is_empty() {
        return Ok(None);
    }
    // Boxed, because this future is part of that of every write.
    Box::pin(wait_for_copies(server, puts)).await.map(Some)
}

fn puts_that_keep_values<'a>(txn: &'a Txn, puts: &mut Vec<&'a Put>) {
    for op in txn.success.iter().chain(&txn.failure) {
        match op {
            Op::Put(put) if put.ignore_value => puts.push(put),
            Op::Txn(nested) => puts_that_keep_values(nested, puts),
            _ => {}
        }
    }
}

async fn wait_for_copies<'a>(
    server: &'a ServerState,
    mut puts: Vec<&Put>,
) -> Result<SemaphorePermit<'a>, Status> {
    // Both branches may name a key, but only one of them runs.
    puts.sort_unstable_by_key(|put| &put.key);
    puts.dedup_by(|a, b| a.key == b.key);
    let bytes: usize = {
        let view = server.engine.view();
        puts.iter().filter_map(|put| view.get(&put.key)).map(|kv| kv.value.len()).sum()
    };

    // One value has been written before, so it may be written again whatever its size.
    let readers = server.engine.readers();
    let most = readers.shares.copies() as usize;
    if bytes > most && puts.len() > 1 {
        let text = format!(
            "meridian: the puts with ignore_value would copy {bytes} bytes of values, and one \
             transaction may copy {most}; split it"
        );
        return Err(Status::new(Code::ResourceExhausted, text).at_limit(Limit::RequestMemory));
    }

    // No more than `most` is asked for, because a request for more than the semaphore has would
    // wait for ever.
    let permit = readers.copies.acquire_many(bytes.min(most) as u32).await;

    // The copies that were made during the wait may have used up the memory for values.
    server.check_quota(1).await?;
    Ok(permit.expect("nothing closes the semaphore"))
}

/// Checks that there is memory for the tombstones of the keys that a command may delete. Hold the
/// result until the command is applied.
pub(super) async fn check_deletions(
    server: &ServerState,
    command: &Command,
) -> Result<Option<Reservation>, Status> {
    let mut deleted = Deleted::default();
    match command.bare() {
        Command::DeleteRange(delete) => deleted.add(&delete.range),
        Command::Txn(txn) => deleted.add_all(txn),
        _ => {}
    }
    let Deleted { named_bytes, ranges } = deleted;

    // Boxed, because this future is part of that of every transaction.
    let range_bytes =
        if ranges.is_empty() { 0 } else { Box::pin(check_ranges(server, ranges)).await? };

    // A host is stricter than a single server, because all its accounts would end with it.
    let Some(budget) = server.engine.budget() else { return Ok(None) };
    if named_bytes + range_bytes == 0 {
        return Ok(None);
    }

    let view = server.engine.view();
    let is_compacted = view.compact_revision() >= view.revision();
    match budget.reserve_tombstones(Deletion { named_bytes, range_bytes, is_compacted }) {
        Some(reservation) => Ok(Some(reservation)),
        None if is_compacted || range_bytes > Deletion::PART_BYTES => Err(TOO_MANY_DELETIONS),
        None => Err(NOT_COMPACTED),
    }
}

/// The keys that a command may delete.
#[derive(Default)]
struct Deleted<'a> {
    /// The memory of the tombstones for single keys.
    named_bytes: u64,
    ranges: Vec<&'a KeyRange>,
}

impl<'a> Deleted<'a> {
    fn add(&mut self, range: &'a KeyRange) {
        if range.is_point() {
            self.named_bytes += range.key.len() as u64 + TOMBSTONE_BYTES;
        } else {
            self.ranges.push(range);
        }
    }

    fn add_all(&mut self, txn: &'a Txn) {
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                Op::DeleteRange(delete) => self.add(&delete.range),
                Op::Txn(nested) => self.add_all(nested),
                _ => {}
            }
        }
    }
}

/// Checks that the process can hold the tombstones for `ranges`. Returns their memory, or 0 if
/// there was no need to measure it.
async fn check_ranges(server: &ServerState, ranges: Vec<&KeyRange>) -> Result<u64, Status> {
    let view = server.engine.view();
    let used = view.sizes().keys + view.sizes().movable;
    let of_process = used.max(server.engine.memory_in_use());
    let Some(room) = server.engine.readers().shares.deletions(of_process) else { return Ok(0) };

    // A single server usually has room for deleting everything, because a tombstone is about as
    // large as the key that it deletes.
    if server.engine.budget().is_none() && room >= used {
        return Ok(0);
    }

    // A part always passes here, so that a full store can be emptied.
    measure_tombstones(server, view, ranges, room.max(Deletion::PART_BYTES)).await
}

/// The memory of the tombstones for `ranges`. Fails once that is more than `room`.
async fn measure_tombstones(
    server: &ServerState,
    view: Arc<View>,
    mut ranges: Vec<&KeyRange>,
    room: u64,
) -> Result<u64, Status> {
    // Equal ranges, as in the two branches of a transaction, count once. Ranges that only overlap
    // count twice, which errs on the safe side.
    ranges.sort_unstable();
    ranges.dedup();

    let allowance = &server.engine.readers().allowance;
    let revision = view.revision();
    let mut reader = server.reader(view, revision);
    let mut total = 0;
    for range in ranges {
        let query = RangeQuery { range: range.clone(), ..RangeQuery::default() };
        let keys = Records::new(Selection::range(query, revision), allowance.clone());
        let (_, bytes) = reader.run(Tombstones { keys, bytes: 0 }, Tombstones::measure).await?;
        total += bytes;
        if total > room {
            return Err(TOO_MANY_DELETIONS);
        }
    }
    Ok(total)
}

/// Adds up the memory of the tombstones for a range.
struct Tombstones {
    keys: Records,
    bytes: u64,
}

impl Job for Tombstones {
    fn held_bytes(&self) -> usize {
        self.keys.unreserved_bytes()
    }
}

impl Tombstones {
    fn measure(&mut self, view: &View, turn: &mut Turn) -> Result<u64, Halt> {
        self.keys.visit(view, Values::Skipped, turn, |kv, _| {
            self.bytes += kv.key.len() as u64 + TOMBSTONE_BYTES;
            Ok::<_, Pause>(())
        })?;
        Ok(self.bytes)
    }
}
