//! Judges a change of the database's server once for all logs of a process, and agrees with the
//! other processes on whether the change has lost anything.
//!
//! # May this process use the server?
//!
//! A restart, a promotion and a restore each give the server another [`Lifetime`]. Before the first
//! use of a new one, the process asks it for the newest entry that it has seen of each log, and for
//! its own *heartbeats*: rows that it commits every few seconds. A server that lacks an entry, or
//! more than the last heartbeats, is refused for as long as the process runs. It may be a standby
//! that was promoted for a drill, or a former primary, while the true one merely restarts.
//!
//! If no better server appears, the logs that have lost entries fail with `Diverged`, so that their
//! members save their states. Whether to go on without those entries is the operator's decision.
//!
//! Among several servers that pass, `rivals` chooses the one that the other processes use.
//!
//! # Has the change lost anything?
//!
//! A process knows only its own appends, and a store that is not loaded has no member that could
//! compare anything. PostgreSQL does not tell an ordinary role either whether a standby had
//! received everything. So the processes keep a [registry](registry::Registry) in the database:
//!
//! 1. A process registers on a connection before it appends there. The row precedes its entries in
//!    the write-ahead log, so a server that has any of them has the row.
//! 2. A process without a connection is marked as *left* by the others. The mark follows its
//!    entries in that log, so a server that has the mark has them all.
//! 3. A process registers on a new lifetime only if it may use it, as above.
//! 4. So if each process has either left or registered on the new lifetime, none has lost an entry.
//!    A process that was running before the change writes that *verdict*. If one is still missing
//!    after some seconds, the verdict is that nothing is proven.
//! 5. A registration can be lost together with the entries behind it, so the verdict also needs the
//!    old server's last registry, all of which the new server must have. That server announces
//!    each registration, and a process has heard them all if it was listening until the server
//!    *gave way*: it shut down, or was read-only when the process left it. A restart needs no such
//!    proof, because the server reads its own log again. Nor does a promotion if each commit
//!    waited for all standbys.
//! 6. Without such proof, the other standbys can show that nothing is lost (`standbys`).
//!
//! A setting alone proves nothing. Commits that wait for a standby, or for the copies of a storage
//! service, still get lost when a replica in another region is promoted.
//!
//! Verdicts stay, and form a chain. A store that is loaded months later follows it back to the
//! lifetime that it has last accounted for (`incarnation.rs` in the crate `engine`).
//!
//! Each case that escapes needs a change that no remaining process has seen:
//!
//! * The old primary takes writes again after it has given way, or changes its standbys.
//! * A standby that was ahead of the promoted one is rebuilt, and follows it, before the verdict.
//!
//! `judge` decides all this without I/O, `rows` has the SQL, and `heartbeats.rs` beside this folder
//! is the task that connects the two.

mod judge;
mod registry;
mod rivals;
mod rows;
mod seen;
mod standbys;
#[cfg(test)]
mod tests;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::try_join;
use journal::{Continuation, Evidence};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use self::judge::{Holdings, Judge, Refusal, Step, TOLERATED_HEARTBEATS};
use self::registry::{ProcessId, Verdict};
pub(crate) use self::rivals::Choice;
use self::rows::OwnRow;
use self::seen::Entry;
pub(crate) use self::seen::Seen;
use crate::failure::{Failure, FailureKind};
use crate::lifetime::Lifetime;
use crate::link::Link;
use crate::query::SqlResult;

/// How long a former server has to say that it is read-only, beyond the round trip.
const LAST_WORD: Duration = Duration::from_millis(250);

/// What one process knows about the history of its database. All its connections share it.
pub(crate) struct Continuity {
    own: ProcessId,
    /// The number of the last row that this process has tried to write.
    numbers: AtomicU64,
    /// The limit of a statement, and the time for which a better server than a refused one is
    /// waited for.
    deadline: Duration,
    began: Instant,
    state: Mutex<State>,
    /// The lifetime in use. It changes only under the lock of `state`.
    present: watch::Sender<Option<Lifetime>>,
}

struct State {
    judge: Judge,
    logs: Vec<Followed>,
    refusing: Option<Refusing>,
}

/// A time in which servers have been refused, and none has been connected to.
struct Refusing {
    since: Instant,
    /// The last server that was refused, and the reason.
    why: String,
}

struct Followed {
    seen: Arc<Seen>,
    /// The heartbeats since the log was closed. A server that has one of them has the log's
    /// entries.
    heartbeats: usize,
}

impl State {
    fn newest(&self) -> Vec<(Arc<str>, Entry)> {
        let newest = |log: &Followed| Some((Arc::clone(&log.seen.log), (*log.seen.newest.lock())?));
        self.logs.iter().filter_map(newest).collect()
    }
}

fn digest(newest: &[(Arc<str>, Entry)]) -> u64 {
    let mut hasher = DefaultHasher::new();
    newest.hash(&mut hasher);
    hasher.finish()
}

impl Continuity {
    pub(crate) fn new(deadline: Duration) -> Self {
        let own = ProcessId(rand::random_range(1..=i64::MAX));
        Self {
            own,
            numbers: AtomicU64::new(0),
            deadline,
            began: Instant::now(),
            state: Mutex::new(State { judge: Judge::new(own), logs: Vec::new(), refusing: None }),
            present: watch::Sender::new(None),
        }
    }

    /// Makes the entries of a log count.
    pub(crate) fn follow(&self, seen: Arc<Seen>) {
        self.state.lock().logs.push(Followed { seen, heartbeats: 0 });
    }

    /// The lifetime that the newest connection has found.
    pub(crate) fn present(&self) -> Option<Lifetime> {
        *self.present.borrow()
    }

    /// Completes when the process uses another lifetime than this one.
    pub(crate) async fn end_of(&self, lifetime: Lifetime) {
        drop(self.present.subscribe().wait_for(|present| *present != Some(lifetime)).await);
    }

    /// Whether `present` has all that was acknowledged in `earlier`.
    pub(crate) fn continuation(
        &self,
        earlier: Lifetime,
        present: Lifetime,
        evidence: Evidence,
    ) -> Continuation {
        self.state.lock().judge.continuation(earlier, present, evidence, self.began.elapsed())
    }

    /// Why a server was last refused, unless one has been connected to since.
    pub(crate) fn refusal(&self) -> Option<String> {
        self.state.lock().refusing.as_ref().map(|refusing| refusing.why.clone())
    }

    /// Fails if the server of a new connection lacks what this process has seen. Asks it only if
    /// its lifetime is a new one.
    pub(crate) async fn check(&self, link: &mut Link) -> SqlResult<()> {
        let Some(found) = link.lifetime else { return Ok(()) };
        let newest = {
            let state = self.state.lock();
            if !state.judge.is_change(found) {
                return Ok(());
            }
            state.newest()
        };

        let client = link.client();
        let asked = try_join(rows::shortened(&client, &newest), rows::read(&client));
        let (shortened, registry) = self.in_time(asked).await?;
        let registration = registry.processes.get(&self.own).map_or(0, |row| row.number);
        let holdings = Holdings { shortened_logs: shortened.len(), registration };

        let mut state = self.state.lock();
        let Some(refusal) = state.judge.refusal(found, holdings) else {
            link.checked = Some(digest(&newest));
            return Ok(());
        };
        let failure = refused(refusal);
        let since = state.refusing.as_ref().map_or_else(Instant::now, |refusing| refusing.since);
        state.refusing = Some(Refusing { since, why: format!("{} {failure}", link.host) });
        if since.elapsed() >= self.deadline {
            for Followed { seen, .. } in &state.logs {
                if let Some(entry) = *seen.newest.lock()
                    && shortened.iter().any(|log| **log == *seen.log)
                {
                    *seen.loss.lock() = Some(format!(
                        "{} lacks slot {}, which was acknowledged or shown to clients",
                        link.host, entry.slot
                    ));
                }
            }
        }
        Err(failure)
    }

    /// Chooses between two servers that have passed the [check](Self::check), each given with its
    /// lifetime.
    pub(crate) async fn choose(
        &self,
        first: (&Link, Lifetime),
        second: (&Link, Lifetime),
    ) -> SqlResult<Choice> {
        let clients = [first.0.client(), second.0.client()];
        let asked = try_join(
            rows::read_use(&clients[0], first.1, self.own),
            rows::read_use(&clients[1], second.1, self.own),
        );
        let (first, second) = self.in_time(asked).await?;
        Ok(rivals::choose(first, second, self.present()))
    }

    /// Makes the lifetime of a [checked](Self::check) link the present one, if `agrees` does.
    pub(crate) fn accept(
        &self,
        link: &Link,
        agrees: impl FnOnce(Lifetime) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let Some(found) = link.lifetime else { return Ok(()) };

        // Under the lock, a link that was opened before a failover cannot undo a later one's news.
        let mut state = self.state.lock();
        if state.judge.is_change(found) && link.checked != Some(digest(&state.newest())) {
            let why = "another server has answered while this one was checked";
            return Err(Failure::new(FailureKind::Unreachable, why));
        }
        agrees(found)?;

        state.judge.arrive(found, self.began.elapsed());
        self.present.send_if_modified(|present| present.replace(found) != Some(found));
        if state.refusing.take().is_some() {
            state.logs.iter().for_each(|log| *log.seen.loss.lock() = None);
        }
        Ok(())
    }

    /// Registers the process for as long as the session of an accepted `link` lasts.
    pub(crate) async fn register(&self, link: &Link) -> SqlResult<()> {
        let Some(lifetime) = link.lifetime else { return Ok(()) };
        let client = link.client();
        unless_refused(self.in_time(rows::register(&client, self.next_row(lifetime))).await)
    }

    /// Registers the process, and has `link` hear of those that register later.
    pub(crate) async fn listen(&self, link: &Link, lifetime: Lifetime) -> SqlResult<()> {
        self.register(link).await?;
        self.in_time(rows::listen(&link.client(), lifetime)).await
    }

    /// Takes in the last that the server has said on a `link` that has listened and looked.
    pub(crate) async fn hear_out(&self, link: &Link, lifetime: Lifetime) {
        // The question goes first, so the registry is read when nobody can register any more.
        let client = link.client();
        let asked = try_join(rows::is_read_only(&client), rows::read(&client));
        if !link.is_closed()
            && let Ok(Ok((true, registry))) = timeout(LAST_WORD + link.distance(), asked).await
        {
            let rows = registry.processes.into_iter().map(|(process, row)| (process, row.number));
            return self.state.lock().judge.hear(lifetime, rows, true);
        }
        self.hear(link, lifetime, link.unasked.is_shut_down());
    }

    fn hear(&self, link: &Link, lifetime: Lifetime, is_shut_down: bool) {
        let names = link.unasked.take_notifications();
        let announced = names.iter().filter_map(|name| rows::announced(name));
        self.state.lock().judge.hear(lifetime, announced, is_shut_down);
    }

    /// Reads the registry, and takes the next step. Returns true if the lifetime has its verdict.
    pub(crate) async fn look(&self, link: &Link, lifetime: Lifetime) -> SqlResult<bool> {
        let client = link.client();
        self.hear(link, lifetime, false);
        let asked = try_join(rows::read(&client), rows::read_replication(&client));
        let (registry, replication) = self.in_time(asked).await?;
        let now = self.began.elapsed();
        let step = self.state.lock().judge.look(lifetime, registry, replication, now);
        match step {
            Step::Wait => {}
            Step::Conclude(verdict) => {
                unless_refused(self.in_time(rows::conclude(&client, lifetime, verdict)).await)?;
                if matches!(verdict, Verdict::Continues(_)) {
                    tracing::info!("the database's server has changed, and has lost nothing");
                }
            }
            Step::Proceed => {
                unless_refused(self.in_time(rows::mark_left(&client, self.own)).await)?
            }
        }
        Ok(step == Step::Proceed)
    }

    /// Commits a heartbeat. Like an append, it waits for as long as a synchronous standby is
    /// missing.
    pub(crate) async fn heartbeat(&self, link: &Link, lifetime: Lifetime) -> SqlResult<()> {
        let row = self.next_row(lifetime);
        let warnings = link.warnings();
        let committed = rows::heartbeat(&link.client(), row).await;
        if committed.is_err() || link.warnings() != warnings {
            return unless_refused(committed);
        }

        let mut state = self.state.lock();
        state.judge.note_heartbeat(row.number);
        state.logs.retain_mut(|log| {
            log.heartbeats += usize::from(Arc::strong_count(&log.seen) == 1);
            // The first of them may have been sent before the log's last entry.
            log.heartbeats <= TOLERATED_HEARTBEATS + 1
        });
        Ok(())
    }

    fn next_row(&self, lifetime: Lifetime) -> OwnRow {
        let number = self.numbers.fetch_add(1, Ordering::Relaxed) + 1;
        OwnRow { process: self.own, number, lifetime }
    }

    async fn in_time<T>(&self, answer: impl Future<Output = SqlResult<T>>) -> SqlResult<T> {
        let deadline = self.deadline;
        let late =
            |_| Failure::new(FailureKind::Unreachable, format!("no answer within {deadline:?}"));
        timeout(deadline, answer).await.map_err(late)?
    }
}

/// A full database must still be connected to, so that it refuses appends in so many words. One
/// that has become read-only must still be listened to, because that is how a switchover begins.
/// The next heartbeat that gets through registers the process.
fn unless_refused(written: SqlResult<()>) -> SqlResult<()> {
    match written {
        Err(failure) if matches!(failure.kind, FailureKind::Full | FailureKind::ReadOnly) => Ok(()),
        written => written,
    }
}

fn refused(refusal: Refusal) -> Failure {
    let what = match refusal {
        Refusal::EarlierTimeline => "is a former primary, or was restored to an earlier timeline",
        Refusal::LacksEntries => "lacks entries that were acknowledged",
        Refusal::LacksHeartbeats => "is an outdated copy of the database",
    };
    let why = format!(
        "{what}, so this process does not use it: bring back the server that has everything; if \
         that is gone for good, restart the process \
         (docs/operate/recover.md#the-database-lost-entries)"
    );
    Failure::new(FailureKind::ReadOnly, why)
}
