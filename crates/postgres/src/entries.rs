//! Appends and reads.
//!
//! Appends are pipelined on one connection. Each creates its slot only if the previous one holds
//! the expected entry, and the server runs them in order, so all predecessors of a slot precede it
//! in the WAL.
//!
//! Reads are valid once a following barrier has returned. It proves that this server was the
//! primary and that everything committed so far is on its standbys. That covers every row that was
//! read, even one whose own wait for the standbys was interrupted.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, try_join_all};
use journal::remote::{BatchResult, Content, Created, EntryId, ReadBatch, State, Stored};
use journal::{JournalError, Nonce, Slot, Successor};
use tokio::time::Instant;
use tokio_postgres::Row;

use crate::connection::Connection;
use crate::database::checksum;
use crate::failure::{Failure, FailureKind};
use crate::guarantee::Dialect;
use crate::query::{SqlResult, Value, column, nonce_of, query, slot_of};
use crate::schema::kind;
use crate::statements as sql;

/// An append that took longer is read again: its slot may have been trimmed meanwhile.
const PROMPT: Duration = Duration::from_secs(1);

/// The maximum number of slots in one read.
const MAX_SLOTS: u64 = 4096;

/// Sends an append now.
pub(crate) fn append(
    connection: &Arc<Connection>,
    entry: Stored,
    before: Value,
) -> BoxFuture<'static, SqlResult<Created>> {
    let Some(statement) = &connection.append else {
        let why = Failure::new(FailureKind::Local, "the connection is not for appends");
        return async { Err(why) }.boxed();
    };
    let (slot, length) = (entry.slot.0, entry.length() as u64);
    let kind = match entry.content {
        Content::Body => kind::BODY,
        Content::Chunks => kind::PARTS,
        Content::End => kind::END,
    };
    let values = [
        connection.database.text(),
        slot.into(),
        entry.nonce.into(),
        Value::Int(kind),
        length.into(),
        Value::Int(checksum(slot, entry.nonce, kind, &entry.bytes).into()),
        Value::Bytes(entry.bytes),
        Value::from(slot - 1),
        before,
    ];
    let (sent, warnings) = (Instant::now(), connection.link.warnings());
    let answer = connection.link.append(statement, values);
    let connection = Arc::clone(connection);
    async move {
        match connection.validate(warnings, answer.await) {
            Ok(_) if connection.link.generation != connection.database.generation() => {
                let why = "the server's settings are no longer safe";
                Err(Failure::new(FailureKind::Ambiguous, why))
            }
            Ok(1) if sent.elapsed() < PROMPT => Ok(Created::New),
            Ok(_) => Ok(Created::Nothing),
            Err(failure) if failure.kind == FailureKind::Duplicate => Ok(Created::Nothing),
            // On other databases, a full disk does not prove that nothing was written.
            Err(failure)
                if failure.kind == FailureKind::Full && connection.link.dialect != Dialect::Postgres =>
            {
                Err(Failure { kind: FailureKind::Ambiguous, ..failure })
            }
            Err(failure) => Err(failure),
        }
    }
    .boxed()
}

/// Answers without a barrier if all requests only poll for entries after the last one, because
/// an empty read may lag. The last entry is still compared with the member's.
async fn nothing_new(connection: &Connection, batch: &ReadBatch) -> Option<BatchResult> {
    let (from, known) = (batch.reads.first()?.0, batch.known.last().copied());
    let same = batch.reads.iter().all(|(other, _)| *other == from);
    if batch.tail || !same || known.is_some_and(|known| known.slot.next() != from) {
        return None;
    }
    let last = connection.link.last_entry(connection.last.as_ref(), connection.database.text());
    let (slot, nonce) = last.await.ok()??;
    (Slot(slot).next() == from).then(|| BatchResult {
        state: State { first: Slot(slot), tail: from, successor: None },
        reads: batch.reads.iter().map(|_| Ok(Vec::new())).collect(),
        slots: Vec::new(),
        known: known.map(|known| (known, Some(nonce))).into_iter().collect(),
    })
}

/// Sends everything at once, the barrier last.
pub(crate) async fn read_batch(
    connection: &Connection,
    batch: ReadBatch,
) -> SqlResult<BatchResult> {
    if let Some(result) = nothing_new(connection, &batch).await {
        return Ok(result);
    }
    let (began, warnings, client) =
        (Instant::now(), connection.link.warnings(), || connection.link.client());
    let log = || connection.database.text();
    let (mut reads, mut slots) = (Vec::new(), Vec::new());
    for (from, limit) in &batch.reads {
        let end = Value::from(from.0.saturating_add(MAX_SLOTS));
        let before = Value::from(from.0.saturating_sub(1));
        let values = [log(), from.0.into(), end, Value::from(*limit as u64), before];
        reads.push(query(client(), connection.statement(sql::READ)?, values));
    }
    for slot in &batch.slots {
        slots.push(query(client(), connection.statement(sql::HELD)?, [log(), slot.0.into()]));
    }
    // A slot is only created after its predecessor, so one known entry vouches for all earlier
    // ones.
    let known = batch.known.last().copied().unwrap_or_default();
    let end = query(client(), connection.statement(sql::STATE)?, [log(), known.slot.0.into()]);
    // Read after the rows, so that it reflects any trim that removed some of them.
    let trimmed = query(client(), connection.statement(sql::TRIMMED)?, [log()]);
    let barrier = connection.link.barrier();
    let answers = async move {
        let (reads, slots) = (try_join_all(reads).await?, try_join_all(slots).await?);
        let (end, trimmed) = (end.await?, trimmed.await?);
        barrier.await?;
        SqlResult::Ok((reads, slots, end, trimmed))
    };
    let (reads, slots, end, trimmed) = connection.validate(warnings, answers.await)?;
    connection.database.stats.barrier.record(began.elapsed());
    if connection.link.is_reconfigured() {
        connection.database.reconfigured.notify_one();
    }
    let found = |mark: EntryId| SqlResult::Ok((mark, optional_nonce(&end, 3)?));
    Ok(BatchResult {
        state: state(&end, &trimmed)?,
        reads: reads.into_iter().map(|rows: Vec<Row>| read_entries(connection, &rows)).collect(),
        slots: slots.iter().map(|rows| held(rows)).collect::<SqlResult<_>>()?,
        known: batch.known.last().copied().map(found).transpose()?.into_iter().collect(),
    })
}

fn read_entries(connection: &Connection, rows: &[Row]) -> Result<Vec<Stored>, JournalError> {
    rows.iter().map(|row| read_entry(connection, row)).collect()
}

fn read_entry(connection: &Connection, row: &Row) -> Result<Stored, JournalError> {
    let fields = || -> SqlResult<_> {
        let (slot, nonce, kind) = (slot_of(row, 0)?, nonce_of(row, 1)?, column::<i64>(row, 2)?);
        Ok((slot, nonce, kind, column::<i64>(row, 3)?, column::<&[u8]>(row, 4)?))
    };
    let (slot, nonce, kind, sum, bytes) = fields().map_err(Failure::into_journal)?;
    let log = &connection.database.log;
    if sum != i64::from(checksum(slot, nonce, kind, bytes)) {
        return Err(JournalError::Damaged(format!(
            "log {log:?} in the database: the checksum of slot {slot} is wrong; restore the database"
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

fn state(end: &[Row], trimmed: &[Row]) -> SqlResult<State> {
    let lost = || Failure::new(FailureKind::Schema, "the log is no longer in the database");
    let last = end.first().ok_or_else(lost)?;
    let first = Slot(slot_of(trimmed.first().ok_or_else(lost)?, 0)?);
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

fn held(rows: &[Row]) -> SqlResult<Option<(Nonce, Content)>> {
    let Some(row) = rows.first() else { return Ok(None) };
    let content = if column::<i64>(row, 1)? == kind::END { Content::End } else { Content::Body };
    Ok(Some((nonce_of(row, 0)?, content)))
}
