//! Orders the tasks that are due, and keeps the limits, retries and progress of their attempts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use server::hosted::StoreName;
use tokio::time::Instant;

use super::next::Due;
use super::status::JobProgress;
use super::task::{Lane, Task};

/// The pause after a first failure. It doubles up to the lane's longest.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// The first and the longest limit on a turn.
const FIRST_LIMIT: Duration = Duration::from_mins(10);
const LONGEST_LIMIT: Duration = Duration::from_hours(12);

/// One try at the tasks that a store has due in one lane.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) store: StoreName,
    pub(crate) lane: Lane,
    /// The most urgent comes first.
    pub(crate) tasks: Vec<Task>,
    /// After this long, a turn lets the other accounts go first.
    pub(crate) limit: Duration,
}

/// How an [`Attempt`] has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Done,
    /// Nothing has failed, but the limit has passed.
    OutOfTime,
    Failed(String),
}

/// The jobs of one host. Each operation takes a time that grows with the logarithm of their number.
#[derive(Default)]
pub(super) struct Queue {
    jobs: BTreeMap<(StoreName, Lane), Job>,
    /// Those that wait, by the time from which each may begin.
    waiting: BTreeMap<Rank, BTreeSet<(Instant, StoreName)>>,
    running: BTreeMap<Lane, usize>,
}

/// What one store has due in one lane.
pub(super) struct Job {
    /// Each with the time from which it is due.
    pub(super) tasks: BTreeMap<Task, Instant>,
    is_held: bool,
    is_running: bool,
    /// An attempt has begun, and none has been done since.
    is_begun: bool,
    /// That of the attempt that runs, once it has reported any.
    pub(super) progress: Option<JobProgress>,
    /// That of the last attempt. It stays during the next, so that a finding does not come and go.
    pub(super) failure: Option<String>,
    not_before: Instant,
    pause: Duration,
    limit: Duration,
}

/// A job whose attempt has come to nothing goes last, or it could starve the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_begun: bool,
    task: Task,
}

impl Job {
    const fn new(not_before: Instant) -> Self {
        Self {
            tasks: BTreeMap::new(),
            is_held: false,
            is_running: false,
            is_begun: false,
            progress: None,
            failure: None,
            not_before,
            pause: FIRST_PAUSE,
            limit: FIRST_LIMIT,
        }
    }

    /// `None` unless it waits.
    fn position(&self) -> Option<(Rank, Instant)> {
        let task = *self.tasks.keys().next().filter(|_| !self.is_running && !self.is_held)?;
        let due = *self.tasks.values().min()?;
        Some((Rank { is_begun: self.is_begun, task }, due.max(self.not_before)))
    }
}

impl Queue {
    /// Replaces the tasks of a store. One that was due already keeps its time.
    pub(super) fn plan(&mut self, store: StoreName, dues: &[Due], now: Instant) {
        let known = self.of_store(store).map(|(lane, _)| lane);
        for lane in BTreeSet::from_iter(known.chain(dues.iter().map(|due| due.task.lane()))) {
            let dues = || dues.iter().filter(|due| due.task.lane() == lane);
            self.edit(store, lane, now, |job| {
                let time = |due: &Due| match job.tasks.get(&due.task) {
                    Some(known) if due.at <= now => due.at.min(*known),
                    _ => due.at,
                };
                job.tasks = dues().map(|due| (due.task, time(due))).collect();
                job.is_held = dues().any(|due| due.is_held);
            });
        }
    }

    /// Lets the jobs of a store whose record has changed go on at once, unless they have failed.
    pub(super) fn hasten(&mut self, store: StoreName, now: Instant) {
        for lane in Vec::from_iter(self.of_store(store).map(|(lane, _)| lane)) {
            self.edit(store, lane, now, |job| {
                if job.failure.is_none() {
                    job.not_before = job.not_before.min(now);
                }
            });
        }
    }

    /// Begins the most urgent job for which its lane has room.
    ///
    /// # Errors
    /// If none may begin `now`: the time at which one may, unless that is only after another ends.
    pub(super) fn begin(&mut self, now: Instant) -> Result<Attempt, Option<Instant>> {
        let has_room = |lane: Lane| self.running.get(&lane).is_none_or(|it| *it < lane.width());
        let firsts = self.waiting.iter().filter_map(|(rank, stores)| {
            let lane = rank.task.lane();
            stores.first().filter(|_| has_room(lane)).map(|&(at, store)| (at, store, lane))
        });
        let Some((_, store, lane)) = firsts.clone().find(|(at, ..)| *at <= now) else {
            return Err(firsts.map(|(at, ..)| at).min());
        };

        *self.running.entry(lane).or_default() += 1;
        Ok(self.edit(store, lane, now, |job| {
            job.is_running = true;
            job.is_begun = true;
            job.not_before = now + lane.spacing();
            let due = job.tasks.iter().filter(|(_, at)| **at <= now);
            Attempt { store, lane, tasks: due.map(|(task, _)| *task).collect(), limit: job.limit }
        }))
    }

    /// Notes how far an attempt is.
    pub(super) fn report(&mut self, attempt: &Attempt, progress: JobProgress) {
        if let Some(job) = self.jobs.get_mut(&(attempt.store, attempt.lane)) {
            job.progress = Some(progress.after(job.progress));
        }
    }

    /// Ends an attempt. Returns true if it has failed for another reason than the one before.
    pub(super) fn end(&mut self, attempt: &Attempt, ending: &Ending, now: Instant) -> bool {
        let Attempt { store, lane, ref tasks, .. } = *attempt;
        *self.running.get_mut(&lane).expect("the attempt has begun") -= 1;
        self.edit(store, lane, now, |job| {
            job.is_running = false;
            job.progress = None;
            let earlier = job.failure.take();
            match ending {
                Ending::Done => {
                    job.tasks.retain(|task, _| !tasks.contains(task));
                    job.is_begun = false;
                    job.pause = FIRST_PAUSE;
                }
                // A large account must get the time that it needs in the end.
                Ending::OutOfTime => {
                    job.limit = (2 * job.limit).min(LONGEST_LIMIT);
                    job.not_before = now + job.pause;
                }
                Ending::Failed(why) => {
                    job.failure = Some(why.clone());
                    job.not_before = now + job.pause;
                    job.pause = (2 * job.pause).min(lane.longest_pause()).max(FIRST_PAUSE);
                }
            }
            job.failure.is_some() && job.failure != earlier
        })
    }

    /// True if an attempt has begun, and none has been done since.
    pub(super) fn is_begun(&self, store: StoreName, lane: Lane) -> bool {
        self.jobs.get(&(store, lane)).is_some_and(|job| job.is_begun)
    }

    pub(super) fn is_running(&self, store: StoreName, lane: Lane) -> bool {
        self.jobs.get(&(store, lane)).is_some_and(|job| job.is_running)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (StoreName, &Job)> {
        self.jobs.iter().map(|((store, _), job)| (*store, job))
    }

    /// Forgets what is left of a store that is gone, unless it runs.
    pub(super) fn forget(&mut self, store: StoreName, now: Instant) {
        self.plan(store, &[], now);
        self.hasten(store, now);
    }

    fn of_store(&self, store: StoreName) -> impl Iterator<Item = (Lane, &Job)> {
        let jobs = self.jobs.range((store, Lane::Survey)..=(store, Lane::Request));
        jobs.map(|((_, lane), job)| (*lane, job))
    }

    /// Changes a job, and keeps its place among the waiting ones true.
    fn edit<T>(
        &mut self,
        store: StoreName,
        lane: Lane,
        now: Instant,
        change: impl FnOnce(&mut Job) -> T,
    ) -> T {
        let mut job = self.jobs.remove(&(store, lane)).unwrap_or_else(|| Job::new(now));
        if let Some((rank, at)) = job.position() {
            self.waiting.entry(rank).or_default().remove(&(at, store));
        }
        let result = change(&mut job);

        if job.tasks.is_empty() && !job.is_running {
            // Only the spacing outlasts the tasks, or one that comes back at once could spin.
            if job.not_before <= now {
                return result;
            }
            job = Job::new(job.not_before.min(now + lane.spacing()));
        }
        if let Some((rank, at)) = job.position() {
            self.waiting.entry(rank).or_default().insert((at, store));
        }
        self.jobs.insert((store, lane), job);
        result
    }
}
