//! The queues of a pool, and how many lanes serve each.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join4;
use journal::remote::{Role, SharedPing};
use tokio::task::JoinSet;

use super::appends::{self, Append};
use super::jobs::{self, Job};
use super::lane::Lane;
use super::queue::Queue;
use super::reads::{self, Read};
use super::retries::Retries;
use super::stats::Counters;
use crate::backend::monitor_settings;
use crate::connection::Connection;
use crate::database::Database;
use crate::query::SqlResult;
use crate::witnesses::Witnesses;
use crate::{heartbeats, scouts};

/// Entries in one commit. The answer to so many fits into the server's send buffer of 8 KiB, so the
/// server never waits for a client to read before it commits.
const MAX_GROUP: usize = 128;

/// Logs in one round of reads of tails and single slots.
const MAX_TAILS: usize = 256;

/// Logs in one round of reads of entries, each of which can bring megabytes.
const MAX_RANGES: usize = 32;

/// The connections that are kept ready on a standby while the primary is silent. With them, the
/// lanes for small appends and for reads go on at once, and one more.
const SPARES: usize = 6;

/// The queues, by what a request would hold up if it waited among the others.
#[derive(Default)]
pub(super) struct Queues {
    pub(super) small_appends: Arc<Queue<Append>>,
    pub(super) large_appends: Arc<Queue<Append>>,
    /// Appends of logs whose last group has failed. Each is a group by itself.
    pub(super) lone_appends: Arc<Queue<Append>>,
    /// Reads of tails and single slots.
    pub(super) tails: Arc<Queue<Read>>,
    /// Reads of entries.
    pub(super) ranges: Arc<Queue<Read>>,
    pub(super) jobs: Arc<Queue<Job>>,
}

impl Queues {
    /// The open connections, those that appends wait for last.
    pub(super) fn open_connections(&self) -> Vec<Arc<Connection>> {
        let mut all = self.jobs.open_connections();
        for queue in [&self.ranges, &self.tails] {
            all.extend(queue.open_connections());
        }
        for queue in [&self.lone_appends, &self.large_appends, &self.small_appends] {
            all.extend(queue.open_connections());
        }
        all
    }
}

/// The running part of a pool. Its tasks end when the pool and all its journals are dropped.
pub(super) struct Lanes {
    pub(super) database: Arc<Database>,
    pub(super) counters: Arc<Counters>,
    pub(super) queues: Arc<Queues>,
    ping: SharedPing,
    tasks: JoinSet<()>,
}

impl Lanes {
    /// Starts eleven lanes and the task that watches the servers, on the current runtime.
    pub(super) fn start(database: &Arc<Database>) -> Self {
        let counters = Arc::new(Counters::default());
        let queues = Arc::new(Queues::default());
        let retries = Arc::new(Retries::new());
        let mut lanes = Self {
            database: Arc::clone(database),
            counters: Arc::clone(&counters),
            queues: Arc::clone(&queues),
            ping: SharedPing::default(),
            tasks: JoinSet::new(),
        };

        // With two lanes, one group travels while the other waits for the disk. More would only
        // make the groups smaller.
        for (queue, max_entries) in [
            (&queues.small_appends, MAX_GROUP),
            (&queues.small_appends, MAX_GROUP),
            (&queues.large_appends, MAX_GROUP),
            (&queues.lone_appends, 1),
        ] {
            let lane = Lane::new(database, &counters, &retries, queue, Role::Append);
            lanes.spawn(appends::serve(lane, max_entries));
        }
        let witnesses = Arc::new(Witnesses::default());
        for (queue, max_batches, witnesses) in [
            (&queues.tails, MAX_TAILS, Some(Arc::clone(&witnesses))),
            (&queues.ranges, MAX_RANGES, None),
            (&queues.ranges, MAX_RANGES, None),
        ] {
            let lane = Lane::new(database, &counters, &retries, queue, Role::Read);
            lanes.spawn(reads::serve(lane, max_batches, witnesses));
        }
        for _ in 0..4 {
            let lane = Lane::new(database, &counters, &retries, &queues.jobs, Role::Background);
            lanes.spawn(jobs::serve(lane));
        }

        let database = Arc::clone(database);
        lanes.spawn(async move {
            let open = || queues.open_connections().into_iter().next();
            let scouts = scouts::run(&database, SPARES);
            let surveys = witnesses.maintain(&database, || queues.tails.open_connections().pop());
            let heartbeats = heartbeats::run(&database);
            join4(monitor_settings(&database, open), scouts, surveys, heartbeats).await;
        });
        lanes
    }

    /// The round trip to the primary, measured once for all journals. A job has its connection to
    /// itself, and the time is taken inside it, so no wait in a queue counts.
    pub(super) async fn ping(&self) -> SqlResult<Duration> {
        let timeline = self.database.lookout.primary().map_or(0, |it| it.lifetime.timeline);
        let job = |connection: Arc<Connection>| async move {
            connection.limited(connection.link.ping()).await
        };
        self.ping.get(timeline, async { jobs::submit(&self.queues.jobs, job).await }).await
    }

    fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let failure = &self.database.options.failure;
        let task = failure.guard_task("the pool of database connections", task);
        self.tasks.spawn(task);
    }
}
