//! The machines of the service, which outlive their processes.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use account::{Contents, Presence};
use tokio::time::timeout;

use super::buckets::Buckets;
use super::network::Network;
use super::process::Process;
use crate::runtime::node::Node;
use crate::runtime::turns;

/// Kubernetes kills a process that has not stopped after this long.
const GRACE: Duration = Duration::from_secs(30);

/// All machines.
pub(super) struct Fleet {
    pub(super) network: Arc<Network>,
    /// The interval of restore tests; `None` if the operator has turned them off.
    pub(super) test_interval: Option<Duration>,
    buckets: Buckets,
    machines: Vec<Machine>,
}

struct Machine {
    node: Node,
    folder: PathBuf,
    process: Option<Process>,
}

impl Fleet {
    pub(super) fn new(
        hosts: u8,
        test_interval: Option<Duration>,
        folder: &Path,
        buckets: &Buckets,
    ) -> Self {
        let machine = |number| {
            let node = Node(number);
            Machine { node, folder: folder.join(node.to_string()), process: None }
        };
        let machines = (1..=hosts).map(machine).collect();
        Self { network: Arc::default(), test_interval, buckets: buckets.clone(), machines }
    }

    pub(super) fn len(&self) -> usize {
        self.machines.len()
    }

    /// Starts a process on each machine that has none.
    pub(super) fn start_all(&mut self) {
        for Machine { node, folder, process } in &mut self.machines {
            process.get_or_insert_with(|| {
                Process::start(*node, folder, self.test_interval, &self.buckets, &self.network)
            });
        }
    }

    /// Asks a process to stop in order, and waits for that.
    pub(super) async fn terminate(&mut self, number: usize) {
        if let Some(process) = &mut self.machines[number].process {
            process.terminate.take();
            drop(timeout(GRACE, &mut process.ended).await);
        }
        self.kill(number);
    }

    /// Ends a process wherever its threads wait. Its connections stay open, as after a power loss.
    pub(super) fn kill(&mut self, number: usize) {
        let Machine { node, folder, process } = &mut self.machines[number];
        turns::kill(*node);

        // A process that was killed runs no destructor.
        std::mem::forget((process.take(), self.network.leave(&node.to_string())));
        if folder.exists() {
            release_locks(folder);
        }
    }

    pub(super) fn kill_all(&mut self) {
        (0..self.len()).for_each(|number| self.kill(number));
    }

    pub(super) fn lose_disk(&mut self, number: usize) {
        self.kill(number);
        drop(fs::remove_dir_all(&self.machines[number].folder));
    }

    /// The catalogue, if all hosts serve and agree that they are up.
    pub(super) fn contents(&self) -> Option<Arc<Contents>> {
        let all = self.network.all();
        let contents = all.first()?.host.catalogue().contents();
        let up = contents.hosts.values().filter(|host| host.presence == Presence::Up);
        let is_current = |host: &host::Host| {
            host.is_serving()
                && !host.lacks_registration()
                && host.catalogue().contents().revision == contents.revision
        };
        let is_whole = all.len() == self.len() && up.count() == self.len();
        (is_whole && all.iter().all(|it| is_current(&it.host))).then_some(contents)
    }

    /// The bytes that the processes hold.
    pub(super) fn memory(&self) -> u64 {
        let processes = self.machines.iter().filter_map(|machine| machine.process.as_ref());
        processes.map(|process| process.memory.held()).sum()
    }
}

/// The files of a killed process stay open, and their locks with them. So each is replaced.
fn release_locks(folder: &Path) {
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            release_locks(&path);
        } else if path.file_name().is_some_and(|name| name.eq_ignore_ascii_case("lock")) {
            let bytes = fs::read(&path).expect("a lock file");
            fs::remove_file(&path).and_then(|()| fs::write(&path, bytes)).expect("a new lock file");
        }
    }
}
