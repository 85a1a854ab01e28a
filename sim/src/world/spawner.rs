//! Background jobs of a member, such as checkpoints and digests. Each runs between two steps after
//! a random delay, unless the process ends first.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use super::net::Net;
use super::{Nanos, Node, SECOND, journal};

/// The maximum delay of a job.
const MAX_DELAY: Nanos = SECOND;

type Work = Box<dyn FnOnce() + Send>;
/// The due time, name and closure of a job.
type Job = (Nanos, &'static str, Work);

/// The pending jobs of one process.
#[derive(Clone)]
pub(crate) struct SimSpawner {
    node: Node,
    net: Net,
    waiting: Arc<Mutex<Vec<Job>>>,
}

impl SimSpawner {
    pub(crate) fn new(node: Node, net: &Net) -> Self {
        Self { node, net: net.clone(), waiting: Arc::default() }
    }

    /// Runs the jobs that are due.
    pub(crate) fn run_due(&self, now: Nanos) {
        loop {
            let next = {
                let mut waiting = self.waiting.lock();
                let due = waiting.iter().position(|(at, ..)| *at <= now);
                due.map(|due| waiting.remove(due))
            };
            let Some((_, name, work)) = next else { return };
            {
                let mut net = self.net.0.lock();
                net.counts.jobs += 1;
                net.trace.record(self.node, format_args!("job: {name}"));
            }
            journal::run_blocking(work);
        }
    }
}

impl engine::Spawner for SimSpawner {
    fn run(&self, name: &'static str, work: Work) -> io::Result<()> {
        let mut net = self.net.0.lock();
        let at = net.now + net.rng.below(MAX_DELAY);
        self.waiting.lock().push((at, name, work));
        Ok(())
    }
}
