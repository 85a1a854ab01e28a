//! Confirms the tail without a write, by asking the standbys.
//!
//! The [barrier](crate::barrier) proves two things: that what was read is durable, and that the
//! server was still the primary. Most linearizable reads find the log ending with an entry that the
//! member already has, which is therefore durable. Only the second proof is left for them.
//!
//! # The argument
//!
//! A *witness* is a standby, with the process that received the primary's write-ahead log when it
//! was last surveyed. After a read has arrived, the primary is asked for its last row, and each
//! witness whether that process still runs.
//!
//! 1. A failover promotes a standby, and all that can be known of are witnesses: those that are
//!    or were connected to any of the servers, those that `synchronous_standby_names` names, and
//!    the other hosts of the address. The synchronous ones would not do, because a receiver
//!    outlives a cut in the network.
//! 2. A standby ends its receiver before it ends its recovery (`FinishWalRecovery`). A receiver
//!    connects only once, so a standby that follows another primary has another process too.
//! 3. So if all the processes still run, no successor had acknowledged a write when the read
//!    arrived. Every acknowledged write is then on the primary, which has been asked since.
//!
//! That holds for the configuration under which the witnesses were chosen, so the primary's answer
//! names the time at which it was loaded. A server without synchronous standbys needs no witnesses,
//! because its barrier would wait for nobody. The promotion of a server that is in none of the
//! three lists is noticed only by the next barrier.
//!
//! No time takes part in this. A barrier is still due every second, so that reads fail as writes do
//! when the primary loses its standbys or its disk. And whenever an answer is missing or
//! unexpected, the read takes the barrier.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join, join_all};
use journal::Slot;
use journal::remote::{BatchResult, EntryId, KnownSlot, ReadBatch, State};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::Row;

use crate::connection::Connection;
use crate::database::Database;
use crate::log::Log;
use crate::query::{SqlResult, column, nonce_of, query, slot_of};
use crate::schema::{ERASED, kind};
use crate::statements as sql;
use crate::survey::{Survey, Surveyor};

/// The longest time between two barriers while reads arrive.
const BARRIER_INTERVAL: Duration = Duration::from_secs(1);

/// A survey of this age is repeated, to find standbys that have connected since.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);

/// The pause after a survey that has found its witnesses. Without them it is [`SURVEY_INTERVAL`].
const SURVEY_PAUSE: Duration = Duration::from_secs(1);

/// A witness that takes longer is not waited for, because the barrier may need only the others.
const ANSWER_WITHIN: Duration = Duration::from_millis(50);

/// The most reads that go straight to the barrier after attempts in vain.
const MAX_SKIPPED: u32 = 16;

/// The witnesses of one read connection: a journal's, or that over which a pool reads tails.
#[derive(Default)]
pub(crate) struct Witnesses {
    survey: Mutex<Option<Arc<Survey>>>,
    /// Signalled by a read that finds no survey, or an old one.
    wanted: Notify,
    /// The attempts in a row that have found a new entry, as they do while others write much.
    in_vain: AtomicU32,
    /// The reads that make no attempt for that reason.
    to_skip: AtomicU32,
}

impl Witnesses {
    /// Surveys the standbys whenever reads need that, over the connection that `reading` returns.
    pub(crate) async fn maintain(
        &self,
        database: &Database,
        reading: impl Fn() -> Option<Arc<Connection>>,
    ) -> ! {
        let mut surveyor = Surveyor::new(database);
        loop {
            self.wanted.notified().await;
            let Some(connection) = reading() else { continue };
            let survey = surveyor.survey(&connection.link).await;
            drop(connection);

            let pause = if survey.is_some() { SURVEY_PAUSE } else { SURVEY_INTERVAL };
            *self.survey.lock() = survey.map(Arc::new);
            sleep(pause).await;
        }
    }

    /// Answers batches, each of one log, that ask only for the tail. Returns `None` if any of them
    /// needs the barrier, which then serves all.
    pub(crate) async fn tails(
        &self,
        connection: &Connection,
        batches: &[(&Log, &ReadBatch)],
    ) -> Option<Vec<BatchResult>> {
        let last_entries = batches.iter().map(|(_, batch)| last_known_if_only_tail(batch));
        let last_entries: Vec<EntryId> = last_entries.collect::<Option<_>>()?;
        // Far from the server, an attempt in vain would cost more than a successful one saves.
        if connection.link.is_far() {
            return None;
        }
        let survey = self.survey_for(connection)?;
        if !connection.link.had_barrier_within(BARRIER_INTERVAL) || self.skips() {
            return None;
        }

        let began = Instant::now();
        let statement = connection.statement(sql::END).ok()?;
        let ends =
            batches.iter().map(|(log, _)| query(connection.link.client(), statement, [log.text()]));
        let ends = join_all(ends.collect::<Vec<_>>());
        let receivers = survey.witnesses.iter().map(|witness| witness.is_receiving());
        let (ends, receivers) = join(ends, all_in_time(receivers.collect())).await;

        // If a query has failed, or its log is gone, the full read finds out why.
        let ends = ends.into_iter().map(|rows| rows.ok().filter(|rows| !rows.is_empty()));
        let ends: Vec<Vec<Row>> = ends.collect::<Option<_>>()?;
        if !receivers || !ends.iter().all(|end| survey.is_configuration_of(end)) {
            *self.survey.lock() = None;
            return None;
        }

        let results = last_entries.into_iter().zip(&ends).map(|(known, end)| {
            let state = state_ending_with(known, &end[0]).ok()??;
            let known = vec![KnownSlot { known, stored: known.nonce }];
            Some(BatchResult { state, reads: Vec::new(), slots: Vec::new(), known })
        });
        let results: Option<Vec<_>> = results.collect();
        self.note_attempt(results.is_some());
        let results = connection.validate(connection.link.warnings(), Ok(results?)).ok()?;
        for (log, _) in batches {
            log.stats.barrier.observe(began.elapsed());
            log.stats.count_witnessed();
        }
        Some(results)
    }

    /// The survey, if it was made over `connection`. Another one may lead to another primary.
    fn survey_for(&self, connection: &Connection) -> Option<Arc<Survey>> {
        let survey = self.survey.lock().clone().filter(|survey| survey.is_of(&connection.link));
        if survey.as_ref().is_none_or(|survey| survey.made.elapsed() >= SURVEY_INTERVAL) {
            self.wanted.notify_one();
        }
        survey
    }

    fn skips(&self) -> bool {
        let fewer = |left: u32| left.checked_sub(1);
        self.to_skip.try_update(Ordering::Relaxed, Ordering::Relaxed, fewer).is_ok()
    }

    fn note_attempt(&self, has_succeeded: bool) {
        if has_succeeded {
            self.in_vain.store(0, Ordering::Relaxed);
            return;
        }
        let before = self.in_vain.fetch_add(1, Ordering::Relaxed);
        self.to_skip.store(before.min(MAX_SKIPPED), Ordering::Relaxed);
    }
}

/// The last entry that the member has, if it wants to know nothing but whether the log ends there.
fn last_known_if_only_tail(batch: &ReadBatch) -> Option<EntryId> {
    let is_only_tail = batch.tail && batch.reads.is_empty() && batch.slots.is_empty();
    batch.known.last().copied().filter(|known| is_only_tail && known.nonce.is_some())
}

async fn all_in_time(answers: Vec<BoxFuture<'static, bool>>) -> bool {
    let answers = timeout(ANSWER_WITHIN, join_all(answers)).await;
    answers.is_ok_and(|answers| answers.into_iter().all(|is_receiving| is_receiving))
}

/// The bounds of the log from a row of [`sql::END`], if that is the entry `known`.
fn state_ending_with(known: EntryId, row: &Row) -> SqlResult<Option<State>> {
    let last = EntryId { slot: Slot(slot_of(row, 2)?), nonce: Some(nonce_of(row, 3)?) };
    let is_sealed = column::<i64>(row, 4)? == kind::END;
    let first = slot_of(row, 5)?;
    if last != known || is_sealed || first == ERASED.cast_unsigned() {
        return Ok(None);
    }
    Ok(Some(State { first: Slot(first), tail: last.slot.next(), successor: None }))
}
