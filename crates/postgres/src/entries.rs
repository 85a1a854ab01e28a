//! Appends and reads.
//!
//! Appends are pipelined on one connection. Each creates its slot only if the previous one holds
//! the expected entry, and the server runs them in order, so all predecessors of a slot precede it
//! in the WAL.
//!
//! Reads are valid once a following barrier has returned (`barrier.rs`). It proves that this server
//! could still commit, and that everything committed so far is on its standbys. That covers every
//! row that was read, even one whose own wait for the standbys was interrupted.
//!
//! This is also how an append with an unknown outcome ends. Its retry finds the slot taken and
//! writes nothing, so it has waited for no standby and proves nothing. The client then reads the
//! slot, and it is the barrier of that read which makes the entry durable.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, try_join_all};
use journal::remote::{
    BatchResult, Content, Created, KnownSlot, Occupant, ReadBatch, ReadRange, State, Stored,
};
use journal::{JournalError, Nonce, Slot, Successor};
use tokio::time::Instant;
use tokio_postgres::Row;

use crate::connection::Connection;
use crate::database::checksum;
use crate::failure::{Failure, FailureKind};
use crate::guarantee::Dialect;
use crate::log::{Log, gone};
use crate::query::{SqlResult, Value, column, nonce_of, query, slot_of};
use crate::schema::{ERASED, kind};
use crate::session::LastEntry;
use crate::statements as sql;

/// The maximum number of slots in one read.
const MAX_SLOTS: u64 = 4096;

/// The same for a read of `LONG_READ` bytes or more that is far from the server. Looking at rows in
/// vain then costs less than another round trip.
const MAX_SLOTS_FAR: u64 = 32_768;
const LONG_READ: usize = 1 << 20;

/// The first parameters of an append: log, slot, nonce, kind, length, checksum and body.
pub(crate) fn row_values(log: &Log, entry: Stored) -> [Value; 7] {
    let slot = entry.slot.0;
    let length = entry.length() as u64;
    let kind = match entry.content {
        Content::Body => kind::BODY,
        Content::Chunks => kind::PARTS,
        Content::End => kind::END,
    };
    [
        log.text(),
        slot.into(),
        entry.nonce.into(),
        Value::Int(kind),
        length.into(),
        Value::Int(checksum(slot, entry.nonce, kind, &entry.bytes).into()),
        Value::Bytes(entry.bytes),
    ]
}

/// Sends an append now. `before` is the nonce that the slot before must hold.
pub(crate) fn append(
    connection: &Arc<Connection>,
    log: &Log,
    entry: Stored,
    before: Value,
) -> BoxFuture<'static, SqlResult<Created>> {
    let Some(statement) = &connection.append else {
        let why = Failure::new(FailureKind::Local, "the connection is not for appends");
        return async { Err(why) }.boxed();
    };

    let trimmed = match connection.statement(sql::TRIMMED) {
        Ok(trimmed) => trimmed,
        Err(why) => return async { Err(why) }.boxed(),
    };

    let own_slot = entry.slot.0;
    let slot_before = Value::from(entry.slot.0 - 1);
    let [name, slot, nonce, kind, length, sum, body] = row_values(log, entry);
    let values = [name, slot, nonce, kind, length, sum, body, slot_before, before];

    // The warnings are counted before the statement is sent, so that none about it is missed.
    let warnings = connection.link.warnings();
    let rows = connection.link.append(statement, values);

    // The server may hold the statement up between finding the predecessor and creating the row,
    // until the slot has been filled, trimmed and deleted. The next statement sees that trim, and
    // costs no round trip of its own.
    let first = query(connection.link.client(), trimmed, [log.text()]);
    let is_created = async move {
        if rows.await? == 0 {
            return Ok(false);
        }
        let first = first.await.and_then(|first| slot_of(first.first().ok_or_else(gone)?, 0));
        let first = first.map_err(|failure| Failure { kind: FailureKind::Ambiguous, ..failure })?;
        Ok(own_slot >= first)
    };

    let connection = Arc::clone(connection);
    async move {
        let answer = connection.unless_replaced(is_created).await;
        match connection.validate_append(warnings, answer) {
            Ok(true) => Ok(Created::New),
            // The slot is taken or trimmed, or the predecessor is another.
            Ok(false) => Ok(Created::Nothing),
            // Without `ON CONFLICT`, which is not portable, a taken slot is an error.
            Err(failure) if failure.kind == FailureKind::Duplicate => Ok(Created::Nothing),
            // On other databases, a full disk does not prove that nothing was written.
            Err(failure)
                if failure.kind == FailureKind::Full
                    && connection.link.dialect != Dialect::Postgres =>
            {
                Err(Failure { kind: FailureKind::Ambiguous, ..failure })
            }
            Err(failure) => Err(failure),
        }
    }
    .boxed()
}

/// Answers without a barrier if all requests only poll for entries after the last one. That is safe
/// because an empty result shows no row that might not be durable, and a read may lag.
///
/// The last entry is still compared with the member's, so an idle follower notices a loss too.
pub(crate) async fn nothing_new(
    connection: &Connection,
    log: &Log,
    batch: &ReadBatch,
) -> Option<BatchResult> {
    let from = batch.reads.first()?.from;
    let known = batch.known.last().copied();

    // A linearizable tail needs the barrier. And the query returns the nonce of the last row only,
    // so that must be the slot of the known entry.
    let same = batch.reads.iter().all(|read| read.from == from);
    if batch.tail || !same || known.is_some_and(|known| known.slot.next() != from) {
        return None;
    }

    if connection.link.is_far() && !log.stillness.lock().expects_nothing(from) {
        return None;
    }

    // If the log ends anywhere else, or the query fails, the full read finds out why.
    let last = connection.link.last_entry(connection.last.as_ref(), log.text());
    let LastEntry { slot, nonce } = last.await.ok()??;
    if slot.next() != from {
        return None;
    }

    // The true first slot was not read. Naming the last one keeps it from counting as trimmed,
    // which would skip its comparison.
    Some(BatchResult {
        state: State { first: slot, tail: from, successor: None },
        reads: batch.reads.iter().map(|_| Ok(Vec::new())).collect(),
        slots: Vec::new(),
        known: known.map(|known| KnownSlot { known, stored: Some(nonce) }).into_iter().collect(),
    })
}

/// Sends all statements of a batch at once, and uses no result before the barrier has returned.
pub(crate) async fn read_batch(
    connection: &Connection,
    log: &Log,
    batch: ReadBatch,
) -> SqlResult<BatchResult> {
    if let Some(result) = nothing_new(connection, log, &batch).await {
        return Ok(result);
    }

    let began = Instant::now();
    let warnings = connection.link.warnings();
    let rows = send_batch(connection, log, &batch)?;

    // The barrier comes last, because it covers only what was read before it.
    let barrier = connection.link.barrier();
    let answers = async move {
        let rows = rows.await?;
        barrier.await?;
        SqlResult::Ok(rows)
    };

    // A barrier whose own wait was interrupted succeeds with a warning, and proves nothing.
    let rows = connection.validate(warnings, answers.await)?;
    log.stats.barrier.observe(began.elapsed());
    connection.report_reconfiguration();
    rows.decode(log, &batch)
}

/// The rows that answer a [`ReadBatch`]. They may be used only after a barrier.
pub(crate) struct BatchRows {
    reads: Vec<Vec<Row>>,
    slots: Vec<Vec<Row>>,
    end: Vec<Row>,
    trimmed: Vec<Row>,
}

/// Sends the queries of a batch now.
///
/// [`query`] sends a statement when it is called, and the server runs them in that order: entries,
/// slots, the tail with the known entry, the first slot.
pub(crate) fn send_batch(
    connection: &Connection,
    log: &Log,
    batch: &ReadBatch,
) -> SqlResult<BoxFuture<'static, SqlResult<BatchRows>>> {
    let client = || connection.link.client();
    let log = || log.text();

    let mut reads = Vec::new();
    for ReadRange { from, limit } in &batch.reads {
        let is_long = connection.link.is_far() && *limit >= LONG_READ;
        let end = from.0.saturating_add(if is_long { MAX_SLOTS_FAR } else { MAX_SLOTS });
        let end = Value::from(end);
        let before = Value::from(from.0.saturating_sub(1));
        let values = [log(), from.0.into(), end, Value::from(*limit as u64), before];
        reads.push(query(client(), connection.statement(sql::READ)?, values));
    }
    let mut slots = Vec::new();
    for slot in &batch.slots {
        slots.push(query(client(), connection.statement(sql::HELD)?, [log(), slot.0.into()]));
    }

    // A slot is only created after its predecessor, in one statement, so the newest known entry
    // vouches for all earlier ones.
    let known_slot = batch.known.last().copied().unwrap_or_default().slot;
    let end = query(client(), connection.statement(sql::STATE)?, [log(), known_slot.0.into()]);

    // Read after the rows, so that it reflects any trim that removed some of them. Otherwise a
    // trimmed entry would look lost.
    let trimmed = query(client(), connection.statement(sql::TRIMMED)?, [log()]);

    let rows = async move {
        let reads = try_join_all(reads).await?;
        let slots = try_join_all(slots).await?;
        Ok(BatchRows { reads, slots, end: end.await?, trimmed: trimmed.await? })
    };
    Ok(rows.boxed())
}

impl BatchRows {
    pub(crate) fn decode(self, log: &Log, batch: &ReadBatch) -> SqlResult<BatchResult> {
        let Self { reads, slots, end, trimmed } = self;
        if let Some(read) = batch.reads.first()
            && reads.iter().all(Vec::is_empty)
        {
            log.stillness.lock().note(read.from);
        }

        let known = batch.known.last().copied();
        let known_slot =
            |known| SqlResult::Ok(KnownSlot { known, stored: optional_nonce(&end, 3)? });
        Ok(BatchResult {
            state: state(&end, &trimmed)?,
            reads: reads.into_iter().map(|rows| read_entries(log, &rows)).collect(),
            slots: slots.iter().map(|rows| occupant(rows)).collect::<SqlResult<_>>()?,
            known: known.map(known_slot).transpose()?.into_iter().collect(),
        })
    }
}

fn read_entries(log: &Log, rows: &[Row]) -> Result<Vec<Stored>, JournalError> {
    rows.iter().map(|row| read_entry(log, row)).collect()
}

/// Decodes a row of [`sql::READ`], and verifies its checksum.
fn read_entry(log: &Log, row: &Row) -> Result<Stored, JournalError> {
    let slot = slot_of(row, 0).map_err(Failure::into_journal)?;
    let nonce = nonce_of(row, 1).map_err(Failure::into_journal)?;
    let kind: i64 = column(row, 2).map_err(Failure::into_journal)?;
    let sum: i64 = column(row, 3).map_err(Failure::into_journal)?;
    let bytes: &[u8] = column(row, 4).map_err(Failure::into_journal)?;

    let log = &log.name;
    if sum != i64::from(checksum(slot, nonce, kind, bytes)) {
        return Err(JournalError::Damaged(format!(
            "log {log:?} in the database: the checksum of slot {slot} is wrong; restore the \
             database"
        )));
    }

    let content = match kind {
        kind::BODY => Content::Body,
        kind::PARTS => Content::Chunks,
        other => {
            return Err(JournalError::Damaged(format!(
                "log {log:?} in the database has a row of kind {other} in slot {slot}: written by \
                 a newer version, or damaged"
            )));
        }
    };
    Ok(Stored { slot: Slot(slot), nonce, content, bytes: Bytes::copy_from_slice(bytes) })
}

/// The bounds of the log, from the rows of [`sql::STATE`] and [`sql::TRIMMED`].
fn state(end: &[Row], trimmed: &[Row]) -> SqlResult<State> {
    let last = end.first().ok_or_else(gone)?;
    let first = Slot(slot_of(trimmed.first().ok_or_else(gone)?, 0)?);
    if first.0 == ERASED.cast_unsigned() {
        return Err(gone());
    }

    let slot = Slot(slot_of(last, 0)?);
    if column::<i64>(last, 1)? != kind::END {
        return Ok(State { first, tail: slot.next(), successor: None });
    }
    let successor = String::from_utf8_lossy(column::<&[u8]>(last, 2)?).into_owned();
    Ok(State { first, tail: slot, successor: Some(Successor(successor)) })
}

fn optional_nonce(rows: &[Row], at: usize) -> SqlResult<Option<Nonce>> {
    let bytes = rows.first().map(|row| column::<Option<&[u8]>>(row, at)).transpose()?.flatten();
    Ok(bytes.map(|bytes| Nonce(bytes.try_into().map_or(0, u128::from_le_bytes))))
}

/// Decodes the result of [`sql::HELD`].
fn occupant(rows: &[Row]) -> SqlResult<Option<Occupant>> {
    let Some(row) = rows.first() else { return Ok(None) };
    let content = if column::<i64>(row, 1)? == kind::END { Content::End } else { Content::Body };
    Ok(Some(Occupant { nonce: nonce_of(row, 0)?, content }))
}
