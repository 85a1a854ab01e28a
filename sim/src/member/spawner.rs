//! Background jobs of a member, such as checkpoints and digests. Each runs between two steps after
//! a random delay, unless the process ends first.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::machine::journal;
use crate::machine::net::Net;
use crate::runtime::node::Node;
use crate::runtime::time::{Nanos, SECOND};

/// The maximum delay of a job.
const MAX_DELAY: Nanos = SECOND;

type Work = Box<dyn FnOnce() + Send>;
type Round = Box<dyn FnMut() -> ControlFlow<()> + Send>;

struct Job {
    due: Nanos,
    name: &'static str,
    round: Round,
    /// The time until the next round, if there is one.
    pause: Duration,
}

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
                let due = waiting.iter().position(|job| job.due <= now);
                due.map(|due| waiting.remove(due))
            };
            let Some(mut job) = next else { return };
            {
                let mut net = self.net.0.lock();
                net.counts.jobs += 1;
                net.trace.record(self.node, format_args!("job: {}", job.name));
            }
            if journal::run_blocking(&mut job.round).is_continue() {
                job.due = now + job.pause.as_nanos() as Nanos;
                self.waiting.lock().push(job);
            }
        }
    }
}

impl storage::Spawner for SimSpawner {
    fn run(&self, name: &'static str, work: Work) -> io::Result<()> {
        let mut work = Some(work);
        let once = move || {
            work.take().expect("there is one round")();
            ControlFlow::Break(())
        };
        self.repeat(name, Duration::ZERO, Box::new(once))
    }

    fn repeat(&self, name: &'static str, pause: Duration, round: Round) -> io::Result<()> {
        let mut net = self.net.0.lock();
        let due = net.now + net.rng.below(MAX_DELAY);
        self.waiting.lock().push(Job { due, name, round, pause });
        Ok(())
    }
}
