//! Runs the file journal's writer on a thread in lockstep with the simulation: only one of the two
//! runs at a time. The thread suspends in writes and syncs, so that other events interleave with
//! them.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::JoinHandle;

use journal::file::ManualDriver;

use crate::runtime::node::Node;
use crate::runtime::time::{Nanos, SECOND};
use crate::runtime::trace::Trace;
use crate::runtime::{capture, entropy, heap};

/// The default of `FileOptions::confirm_after`.
const MARK_AFTER: Nanos = SECOND;

enum Command {
    Step(Nanos),
    Mark(Nanos),
    /// The simulated I/O that the thread waited for has completed.
    Resume(Nanos),
    Finish(Nanos),
}

enum Response {
    /// The thread is suspended for this long.
    Suspended(Nanos),
    /// The command has finished; true if there may be more work.
    Done(bool),
    Panicked(Vec<String>),
}

struct Lockstep {
    commands: Receiver<Command>,
    response: SyncSender<Response>,
    /// The process is shutting down, so I/O completes without delay.
    is_finishing: bool,
    is_gone: bool,
}

thread_local! {
    static LOCKSTEP: RefCell<Option<Lockstep>> = const { RefCell::new(None) };
}

/// Suspends the journal thread for a simulated duration; does nothing on other threads. Returns
/// false if the process has ended meanwhile.
pub(crate) fn wait(duration: Nanos) -> bool {
    LOCKSTEP.with_borrow_mut(|lockstep| {
        let Some(lockstep) = lockstep else { return true };
        if lockstep.is_gone || lockstep.is_finishing {
            return !lockstep.is_gone;
        }
        let sent = lockstep.response.send(Response::Suspended(duration)).is_ok();
        match lockstep.commands.recv() {
            Ok(Command::Resume(now)) if sent => entropy::set_time(now, 0),
            Ok(Command::Finish(_)) => lockstep.is_finishing = true,
            _ => lockstep.is_gone = true,
        }
        !lockstep.is_gone
    })
}

/// The simulation's handle to the journal thread.
pub(crate) struct JournalThread {
    commands: Option<SyncSender<Command>>,
    response: Receiver<Response>,
    thread: Option<JoinHandle<()>>,
    /// The time until which the thread is suspended in I/O.
    suspended_until: Option<Nanos>,
    /// Set when requests may be queued.
    due: Arc<AtomicBool>,
    worked_at: Option<Nanos>,
}

impl JournalThread {
    pub(crate) fn new(
        node: Node,
        driver: ManualDriver,
        due: Arc<AtomicBool>,
        trace: Trace,
    ) -> Self {
        let (commands, receiver) = mpsc::sync_channel(1);
        let (sender, response) = mpsc::sync_channel(1);
        let payer = heap::payer();
        let work = move || {
            let _charging = heap::charge(payer);
            entropy::enter(1);
            capture::set_node(node);
            capture::with_trace(&trace, || work(driver, receiver, sender));
        };
        let thread = std::thread::Builder::new().name("journal".into()).spawn(work);
        let thread = Some(thread.expect("a thread"));
        Self {
            commands: Some(commands),
            response,
            thread,
            suspended_until: None,
            due,
            worked_at: None,
        }
    }

    /// Runs the thread up to `now`. Returns its panic messages, if any.
    pub(crate) fn step(&mut self, now: Nanos) -> Vec<String> {
        loop {
            let command = match self.suspended_until {
                Some(until) if until > now => return Vec::new(),
                Some(_) => Command::Resume(now),
                None if self.due.swap(false, Ordering::Relaxed) => Command::Step(now),
                None if self.worked_at.is_some_and(|at| at + MARK_AFTER <= now) => {
                    self.worked_at = None;
                    Command::Mark(now)
                }
                None => return Vec::new(),
            };
            if matches!(command, Command::Step(_)) {
                self.worked_at = Some(now);
            }
            match self.send(command) {
                Response::Suspended(duration) => self.suspended_until = Some(now + duration),
                Response::Done(more) => {
                    self.suspended_until = None;
                    self.due.fetch_or(more, Ordering::Relaxed);
                }
                Response::Panicked(reason) => {
                    self.commands = None;
                    self.due.store(false, Ordering::Relaxed);
                    return reason;
                }
            }
        }
    }

    fn send(&mut self, command: Command) -> Response {
        let sent = self.commands.as_ref().is_some_and(|commands| commands.send(command).is_ok());
        let response = if sent { self.response.recv().ok() } else { None };
        response.unwrap_or(Response::Panicked(vec!["the journal thread has exited".into()]))
    }

    /// Flushes the journal on a graceful shutdown.
    pub(crate) fn finish(mut self, now: Nanos) -> Vec<String> {
        match self.send(Command::Finish(now)) {
            Response::Panicked(reason) => reason,
            _ => Vec::new(),
        }
    }
}

impl Drop for JournalThread {
    /// Abandons the work in progress.
    fn drop(&mut self) {
        self.commands = None;
        if let Some(thread) = self.thread.take() {
            // A panic has already been reported.
            drop(thread.join());
        }
    }
}

fn work(mut driver: ManualDriver, receiver: Receiver<Command>, sender: SyncSender<Response>) {
    LOCKSTEP.set(Some(Lockstep {
        commands: receiver,
        response: sender.clone(),
        is_finishing: false,
        is_gone: false,
    }));
    loop {
        let command = LOCKSTEP
            .with_borrow(|lockstep| lockstep.as_ref().and_then(|it| it.commands.recv().ok()));
        let Some(command) = command else { return };
        let now = match command {
            Command::Step(now)
            | Command::Mark(now)
            | Command::Resume(now)
            | Command::Finish(now) => now,
        };
        entropy::set_time(now, 0);
        let done = catch_unwind(AssertUnwindSafe(|| execute(&mut driver, &command)));
        let (over, response) = match done {
            Ok(more) => (is_finishing(), Response::Done(more)),
            Err(_) => (true, Response::Panicked(capture::take_failures())),
        };
        if sender.send(response).is_err() || over {
            return;
        }
    }
}

/// Returns true if there may be more work.
fn execute(driver: &mut ManualDriver, command: &Command) -> bool {
    let more = match command {
        Command::Step(_) => driver.step(),
        Command::Mark(_) => {
            driver.idle();
            false
        }
        Command::Resume(_) => false,
        Command::Finish(_) => {
            LOCKSTEP.with_borrow_mut(|lockstep| {
                lockstep.iter_mut().for_each(|it| it.is_finishing = true)
            });
            false
        }
    };
    if is_finishing() {
        // `Finish` was this command, or arrived while the thread was suspended.
        driver.finish();
    }
    more && !is_finishing()
}

fn is_finishing() -> bool {
    LOCKSTEP.with_borrow(|lockstep| lockstep.as_ref().is_some_and(|lockstep| lockstep.is_finishing))
}
