//! The machines of a site, and the processes on them.

use std::fs;
use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;

use parking_lot::Mutex;
use server::member::MemberError;
use state::Revision;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_local};

use super::bucket::Bucket;
use super::context::Context;
use super::member::{self, Observed, Spec};
use super::network::{Endpoint, Line};
use crate::machine::geography::Region;
use crate::runtime::capture;
use crate::runtime::node::{JOURNAL, Node};

/// One cluster: production, its replacement after a restore, or a drill.
pub(super) struct Site {
    pub(super) id: u64,
    pub(super) database: Bucket,
    /// The value of its members' `--archive`.
    pub(super) archive: Option<Bucket>,
    pub(super) machines: Vec<Machine>,
    /// A copy of the database from some incidents ago.
    pub(super) backup: Option<Bucket>,
}

impl Site {
    /// A site whose members have not been started yet.
    pub(super) fn new(context: &Arc<Context>, database: Bucket, archive: Option<Bucket>) -> Self {
        let id = context.unique();
        database.move_to(Region::HOME);
        let machine = |number: usize| {
            Machine::new(Spec {
                context: Arc::clone(context),
                site: id,
                node: Node(number as u8),
                database: database.clone(),
                archive: archive.clone(),
                folder: context.new_folder(),
                clock: Arc::default(),
                is_joining: false,
            })
        };
        let machines = (1..=context.settings.members).map(machine).collect();
        Self { id, database, archive, machines, backup: None }
    }

    /// Copies the database and the data directories, as a nightly job would.
    pub(super) fn back_up(&mut self) {
        self.backup = Some(self.database.copy());
        for machine in &mut self.machines {
            machine.backup = Some(machine.copy_directory());
        }
    }

    pub(super) fn leader(&self) -> Option<Arc<Endpoint>> {
        self.machines.iter().filter_map(Machine::endpoint).find(|endpoint| endpoint.is_leader())
    }

    pub(super) async fn kill_all(&mut self) {
        // They die in the same instant, so that none notices the death of another.
        self.machines.iter().flat_map(Machine::line).for_each(Line::cut);
        for machine in &mut self.machines {
            machine.kill().await;
        }
    }

    pub(super) async fn terminate_all(&mut self) {
        futures::future::join_all(self.machines.iter_mut().map(Machine::terminate)).await;
    }
}

/// The machine of one member, with its data directory.
pub(super) struct Machine {
    pub(super) spec: Spec,
    /// A copy of the data directory from some incidents ago.
    pub(super) backup: Option<PathBuf>,
    process: Option<Process>,
    observed: Arc<Mutex<Observed>>,
}

struct Process {
    task: JoinHandle<Result<(), MemberError>>,
    line: Line,
    /// The equivalent of SIGTERM.
    terminate: watch::Sender<bool>,
}

impl Machine {
    pub(super) fn new(spec: Spec) -> Self {
        Self { spec, backup: None, process: None, observed: Arc::default() }
    }

    /// Starts a process, unless there is one whose end has not been [collected](Self::exit).
    pub(super) fn start(&mut self) {
        if self.process.is_some() {
            return;
        }
        self.spec.context.say(format_args!("start {}", self.spec.label()));

        let line = Line::new(self.spec.region());
        let (terminate, terminated) = watch::channel(false);
        let run = member::run(self.spec.clone(), line.clone(), terminated, self.observed.clone());
        let task = spawn_local(on_node(self.spec.node, run));
        self.process = Some(Process { task, line, terminate });
    }

    pub(super) fn line(&self) -> Option<&Line> {
        self.process.as_ref().map(|process| &process.line)
    }

    /// The member, if it serves.
    pub(super) fn endpoint(&self) -> Option<Arc<Endpoint>> {
        self.observed.lock().endpoint.upgrade().filter(|endpoint| endpoint.is_open())
    }

    /// The revision with which the member has last stopped in good order, unless it may have
    /// forgotten that.
    pub(super) fn last_revision(&self) -> Option<Revision> {
        self.observed.lock().last_revision
    }

    /// The error with which the process has ended by itself, if it has.
    pub(super) async fn exit(&mut self) -> Option<MemberError> {
        let process = self.process.take_if(|process| process.task.is_finished())?;
        self.collect(process).await
    }

    /// Asks the process to stop, and waits until it has.
    pub(super) async fn terminate(&mut self) {
        let Some(process) = self.process.take() else { return };
        self.spec.context.say(format_args!("terminate {}", self.spec.label()));
        self.spec.context.counts().terminations += 1;
        process.terminate.send_replace(true);
        self.collect(process).await;
    }

    /// Ends the process at once.
    pub(super) async fn kill(&mut self) {
        let Some(process) = self.process.take() else { return };
        self.spec.context.say(format_args!("kill {}", self.spec.label()));
        self.spec.context.counts().crashes += 1;
        if !process.task.is_finished() {
            self.observed.lock().last_revision = None;
        }

        // Destructors and threads go on for a moment. They reach only the old folder, and no
        // bucket.
        self.spec.folder = self.copy_directory();
        process.line.cut();
        process.task.abort();
        self.collect(process).await;
    }

    async fn collect(&self, process: Process) -> Option<MemberError> {
        let ended = process.task.await;
        process.line.cut();
        ended.ok()?.err()
    }

    pub(super) fn copy_directory(&self) -> PathBuf {
        let copy = self.spec.context.new_folder();
        copy_folder(&self.spec.folder, &copy);
        copy
    }

    /// Gives the stopped member another data directory, which need not exist.
    pub(super) fn replace_directory(&mut self, folder: PathBuf) {
        assert!(self.process.is_none(), "the member is stopped");
        self.observed.lock().last_revision = None;
        self.spec.folder = folder;
    }
}

/// Attributes the logs of `task` to `node`.
async fn on_node<T>(node: Node, task: impl Future<Output = T>) -> T {
    let mut task = pin!(task);
    poll_fn(|waker| {
        capture::set_node(node);
        let polled = task.as_mut().poll(waker);
        capture::set_node(JOURNAL);
        polled
    })
    .await
}

fn copy_folder(from: &Path, to: &Path) {
    let Ok(entries) = fs::read_dir(from) else { return };
    fs::create_dir_all(to).expect("a new folder");
    for entry in entries.flatten() {
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy_folder(&from, &to);
        } else {
            fs::copy(from, to).expect("a copy of a file");
        }
    }
}
