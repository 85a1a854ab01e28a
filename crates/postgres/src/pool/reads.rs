//! Runs the waiting reads of many logs on one connection, with one barrier behind them all.
//!
//! Each log's queries are those of a single journal, in the same order (`entries.rs`). The argument
//! in `barrier.rs` needs only that they precede the barrier in its session, so it holds for each.
//! A request never joins a round that has been sent, which keeps its tail linearizable.
//!
//! A round in which no log has a new entry can do without the barrier (`witnesses.rs`).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::join_all;
use journal::remote::{BatchResult, ReadBatch};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::lane::{Lane, Round};
use super::queue::Request;
use crate::connection::Connection;
use crate::entries::{self, BatchRows};
use crate::failure::Failure;
use crate::log::Log;
use crate::query::SqlResult;
use crate::witnesses::Witnesses;

/// One journal's batch that waits for a round.
pub(super) struct Read {
    pub(super) log: Arc<Log>,
    pub(super) batch: ReadBatch,
    /// See [`Request::opened_since`].
    pub(super) opened_since: Option<Instant>,
    pub(super) reply: oneshot::Sender<SqlResult<BatchResult>>,
}

impl Read {
    fn answer(self, result: SqlResult<BatchResult>) {
        // The journal may have given up.
        drop(self.reply.send(result));
    }
}

impl Request for Read {
    fn is_abandoned(&self) -> bool {
        self.reply.is_closed()
    }

    fn opened_since(&self) -> Option<Instant> {
        self.opened_since
    }

    fn reject(self, why: Failure) {
        self.answer(Err(why));
    }
}

/// Serves a queue of reads, in rounds of at most `max_batches`. `witnesses` are those of the lane
/// for tails.
pub(super) async fn serve(
    mut lane: Lane<Read>,
    max_batches: usize,
    witnesses: Option<Arc<Witnesses>>,
) {
    let interval = lane.database.address.barrier_interval;
    loop {
        let fits = |taken: &[Read], _: &Read| taken.len() < max_batches;
        let Round { connection, requests } = lane.next_round(fits).await;
        let began = Instant::now();

        let mut reads = answer_polls(&mut lane, &connection, requests).await;
        if let (Some(witnesses), false) = (&witnesses, reads.is_empty()) {
            reads = answer_by_witnesses(&mut lane, &connection, witnesses, reads).await;
        }
        if !reads.is_empty() {
            answer_behind_barrier(&mut lane, &connection, reads).await;
        }

        if !interval.is_zero() {
            sleep_until(began + interval).await;
        }
    }
}

/// Answers the polls that find nothing new, and returns the reads that need a barrier.
async fn answer_polls(
    lane: &mut Lane<Read>,
    connection: &Connection,
    reads: Vec<Read>,
) -> Vec<Read> {
    // The round has a barrier in any case, and the attempt would delay it by a round trip.
    if reads.iter().any(|read| read.batch.tail) {
        return reads;
    }

    let polls = reads.iter().map(|read| entries::nothing_new(connection, &read.log, &read.batch));
    let polls = join_all(polls);
    let results = match lane.in_time(connection, polls).await {
        Ok(results) => results,
        Err(failure) => {
            reads.into_iter().for_each(|read| read.reject(failure.clone()));
            return Vec::new();
        }
    };

    let mut remaining = Vec::new();
    for (read, result) in reads.into_iter().zip(results) {
        match result {
            Some(result) => read.answer(Ok(result)),
            None => remaining.push(read),
        }
    }
    remaining
}

/// Answers all reads or none, and returns those that need a barrier.
async fn answer_by_witnesses(
    lane: &mut Lane<Read>,
    connection: &Connection,
    witnesses: &Witnesses,
    reads: Vec<Read>,
) -> Vec<Read> {
    let batches: Vec<_> = reads.iter().map(|read| (&*read.log, &read.batch)).collect();
    match lane.in_time(connection, witnesses.tails(connection, &batches)).await {
        Ok(None) => return reads,
        Ok(Some(results)) => {
            lane.counters.reads.fetch_add(reads.len() as u64, Ordering::Relaxed);
            reads.into_iter().zip(results).for_each(|(read, result)| read.answer(Ok(result)));
        }
        Err(failure) => reads.into_iter().for_each(|read| read.reject(failure.clone())),
    }
    Vec::new()
}

async fn answer_behind_barrier(lane: &mut Lane<Read>, connection: &Connection, reads: Vec<Read>) {
    let began = Instant::now();
    let warnings = connection.link.warnings();
    let answers = query_all(lane, connection, &reads).await;

    // A barrier whose own wait was interrupted succeeds with a warning, and proves nothing.
    let answers = match connection.validate(warnings, answers) {
        Ok(answers) => answers,
        Err(failure) => {
            connection.set_broken();
            for read in reads {
                if connection.link.warnings() != warnings {
                    read.log.stats.count_warning();
                }
                read.reject(failure.clone());
            }
            return;
        }
    };

    let took = began.elapsed();
    lane.timeout.answered(took);
    lane.counters.barriers.fetch_add(1, Ordering::Relaxed);
    lane.counters.reads.fetch_add(reads.len() as u64, Ordering::Relaxed);
    connection.report_reconfiguration();

    for (read, rows) in reads.into_iter().zip(answers) {
        read.log.stats.barrier.observe(took);
        let result = rows.and_then(|rows| rows.decode(&read.log, &read.batch));
        read.answer(result);
    }
}

/// Returns each read's rows once the barrier has passed. Each query is a transaction of its own, so
/// a log with damaged rows fails alone.
async fn query_all(
    lane: &mut Lane<Read>,
    connection: &Connection,
    reads: &[Read],
) -> SqlResult<Vec<SqlResult<BatchRows>>> {
    let mut sent = Vec::with_capacity(reads.len());
    for read in reads {
        sent.push(entries::send_batch(connection, &read.log, &read.batch)?);
    }
    let barrier = connection.link.barrier();

    // Each log has the whole timeout. Otherwise a round of many long reads could never succeed.
    let mut answers = Vec::with_capacity(sent.len());
    for rows in sent {
        answers.push(lane.in_time(connection, rows).await?);
    }
    lane.in_time(connection, barrier).await??;
    Ok(answers)
}
