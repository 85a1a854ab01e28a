//! Makes the threads of one run take turns, so that code with real threads runs deterministically.
//!
//! The C library's `pthread_create`, `pthread_join`, `epoll_wait` and futex wait are replaced. Of
//! the threads that descend from a call of [`begin`], only one runs at a time. It keeps its turn
//! until it would block or ends, and then passes it to the next one that can go on. All other
//! threads of the process call the C library.
//!
//! Wake-ups need no interception: every lock, channel and parker changes a futex's word before it
//! wakes the waiter.
#![allow(unsafe_code)]

use std::cell::RefCell;
use std::ffi::CStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU32, Ordering};
use std::time::Duration;

use libc::{c_int, c_long, c_void, pthread_attr_t, pthread_t, timespec};
use parking_lot::Mutex;

use super::node::Node;
use super::time::{MILLISECOND, Nanos, SECOND};
use super::trace::Trace;
use super::{capture, entropy, heap};

/// If no thread of a run can go on, a thread of another run may hold a lock of the process. The run
/// looks again after this pause, and takes so many looks in a row for a deadlock.
const STALL_PAUSE: Duration = Duration::from_millis(1);
const MAX_STALLS: u32 = 60_000;

/// The threads of one run. Only the one that has the turn locks this.
struct Run {
    /// In the order of their creation.
    threads: Vec<Arc<Thread>>,
    now: Nanos,
    /// The source of the threads' seeds.
    random: u64,
    /// Present if time skips to the next deadline whenever all threads wait. It is told the time.
    skipping: Option<Trace>,
}

struct Thread {
    /// The machine whose process it belongs to.
    node: Node,
    /// 1 if it is this thread's turn. The thread sleeps on this word otherwise.
    turn: AtomicU32,
    waits_for: Mutex<Wait>,
    id: Mutex<pthread_t>,
    has_ended: AtomicBool,
}

/// What a thread needs in order to go on.
#[derive(Clone)]
enum Wait {
    Nothing,
    /// A change of the word at this address, or the deadline.
    Futex {
        address: usize,
        value: u32,
        deadline: Option<Nanos>,
    },
    /// An event of this epoll instance, or the deadline.
    Events {
        epoll: c_int,
        deadline: Option<Nanos>,
    },
    End(Arc<Thread>),
}

#[derive(Clone)]
struct Current {
    run: Arc<Mutex<Run>>,
    thread: Arc<Thread>,
}

thread_local! {
    static CURRENT: RefCell<Option<Current>> = const { RefCell::new(None) };
}

fn current() -> Option<Current> {
    CURRENT.try_with(|current| current.try_borrow().ok()?.clone()).ok().flatten()
}

/// From now on, this thread takes turns with those that it starts.
pub(crate) fn begin(seed: u64) {
    let thread = Thread::new();
    let run = Run { threads: vec![Arc::clone(&thread)], now: 0, random: seed, skipping: None };
    CURRENT.set(Some(Current { run: Arc::new(Mutex::new(run)), thread }));
}

/// Reverses [`begin`]. Threads that are still blocked never get another turn.
pub(crate) fn end() {
    let_others_run();
    CURRENT.set(None);
}

/// From now on, time skips to the next deadline whenever all threads of the run wait. So any number
/// of runtimes can have timers.
pub(crate) fn skip_waits(trace: &Trace) {
    if let Some(current) = current() {
        current.run.lock().skipping = Some(trace.clone());
    }
}

/// Keeps this thread, and all that it starts, on the core where it runs now. They take turns
/// anyway, and would otherwise wait for another core at each. Code that starts a thread for each
/// core then also does the same on every machine.
pub(crate) fn stay_on_one_core() {
    // SAFETY: an empty set is all zeros, and the pointer is to a set of the given size.
    unsafe {
        let mut cores: libc::cpu_set_t = std::mem::zeroed();
        libc::CPU_SET(usize::try_from(libc::sched_getcpu()).unwrap_or_default(), &mut cores);
        libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &raw const cores);
    }
}

/// The simulated time of the run.
pub(crate) fn now() -> Nanos {
    current().map_or(0, |current| current.run.lock().now)
}

/// Sets the simulated time of all threads of the run.
pub(crate) fn set_time(now: Nanos) {
    if let Some(current) = current() {
        current.run.lock().set_time(now);
        entropy::set_time(now, 0);
    }
}

/// Gives the threads of `node` no further turn, as if their process had been killed. What they hold
/// is never released.
pub(crate) fn kill(node: Node) {
    if let Some(current) = current() {
        assert_ne!(current.thread.node, node, "a thread cannot kill its own process");
        current.run.lock().threads.retain(|thread| thread.node != node);
    }
}

/// Returns when all other threads of the run are blocked or have ended.
pub(crate) fn let_others_run() {
    let Some(current) = current() else { return };
    while current.next().is_some_and(|next| !Arc::ptr_eq(&next, &current.thread)) {
        current.wait(Wait::Nothing);
    }
}

impl Run {
    fn set_time(&mut self, now: Nanos) {
        self.now = now;
        if let Some(trace) = &self.skipping {
            trace.at(now);
        }
    }

    /// Returns false if time does not skip, or nobody waits for it.
    fn skip(&mut self) -> bool {
        let deadline = |thread: &Arc<Thread>| match *thread.waits_for.lock() {
            Wait::Futex { deadline, .. } | Wait::Events { deadline, .. } => deadline,
            Wait::Nothing | Wait::End(_) => None,
        };
        let first = self.skipping.as_ref().and(self.threads.iter().filter_map(deadline).min());
        first.inspect(|first| self.set_time(*first)).is_some()
    }
}

impl Thread {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            node: capture::node(),
            turn: AtomicU32::new(0),
            waits_for: Mutex::new(Wait::Nothing),
            id: Mutex::default(),
            has_ended: AtomicBool::new(false),
        })
    }

    fn can_go_on(&self, now: Nanos) -> bool {
        match &*self.waits_for.lock() {
            Wait::Nothing => true,
            Wait::End(other) => other.has_ended.load(Ordering::SeqCst),
            Wait::Futex { address, value, deadline } => {
                // SAFETY: the waiting thread borrows the word until its wait returns.
                let word = unsafe { AtomicU32::from_ptr(*address as *mut u32) };
                word.load(Ordering::SeqCst) != *value || deadline.is_some_and(|at| at <= now)
            }
            Wait::Events { epoll, deadline } => {
                // An epoll instance is readable while it has events, and this takes none of them.
                let mut asked = libc::pollfd { fd: *epoll, events: libc::POLLIN, revents: 0 };
                // SAFETY: the pointer is to one valid element.
                deadline.is_some_and(|at| at <= now)
                    || unsafe { libc::poll(&raw mut asked, 1, 0) } > 0
            }
        }
    }

    fn give_turn(&self) {
        self.turn.store(1, Ordering::SeqCst);
        self.futex(libc::FUTEX_WAKE, 1);
    }

    fn await_turn(&self) {
        while self.turn.swap(0, Ordering::SeqCst) == 0 {
            self.futex(libc::FUTEX_WAIT, 0);
        }
    }

    fn futex(&self, operation: c_int, value: c_long) {
        let word = self.turn.as_ptr() as c_long;
        let operation = c_long::from(operation | libc::FUTEX_PRIVATE_FLAG);
        // SAFETY: the word is valid, and there is no time-out.
        unsafe { real_syscall()(libc::SYS_futex, word, operation, value, 0, 0, 0) };
    }
}

impl Current {
    /// The first thread after this one that can go on. This one comes last.
    fn next(&self) -> Option<Arc<Thread>> {
        let run = self.run.lock();
        let own = run.threads.iter().position(|thread| Arc::ptr_eq(thread, &self.thread));
        let (before, after) = run.threads.split_at(own.map_or(0, |own| own + 1));
        after.iter().chain(before).find(|thread| thread.can_go_on(run.now)).cloned()
    }

    fn await_next(&self) -> Arc<Thread> {
        for _ in 0..MAX_STALLS {
            match self.next() {
                Some(next) => return next,
                None if self.run.lock().skip() => {}
                None => std::thread::sleep(STALL_PAUSE),
            }
        }
        // This may be inside a function of the C library, from which no panic can unwind.
        eprintln!("all threads of a simulated run wait for each other");
        std::process::abort()
    }

    fn wait(&self, wait: Wait) {
        *self.thread.waits_for.lock() = wait;
        let next = self.await_next();
        if !Arc::ptr_eq(&next, &self.thread) {
            next.give_turn();
            self.thread.await_turn();
        }

        *self.thread.waits_for.lock() = Wait::Nothing;
        entropy::set_time(self.run.lock().now, 0);
    }
}

type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;
type Routine = extern "C" fn(*mut c_void) -> *mut c_void;
type Create =
    unsafe extern "C" fn(*mut pthread_t, *const pthread_attr_t, Routine, *mut c_void) -> c_int;
type Join = unsafe extern "C" fn(pthread_t, *mut *mut c_void) -> c_int;

/// The C library's own function of this name. It takes no lock of Rust's, which would wait through
/// [`syscall`].
fn original(cache: &AtomicPtr<c_void>, name: &CStr) -> *mut c_void {
    if cache.load(Ordering::Relaxed).is_null() {
        // SAFETY: the name is a C string.
        cache.store(unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) }, Ordering::Relaxed);
    }
    cache.load(Ordering::Relaxed)
}

fn real_syscall() -> Syscall {
    static REAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
    // SAFETY: that is the type of the function.
    unsafe { std::mem::transmute::<*mut c_void, Syscall>(original(&REAL, c"syscall")) }
}

/// On Linux, variadic integer arguments are passed like fixed ones.
///
/// # Safety
/// As the system call.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    first: c_long,
    second: c_long,
    third: c_long,
    fourth: c_long,
    fifth: c_long,
    sixth: c_long,
) -> c_long {
    let operation = second as c_int & libc::FUTEX_CMD_MASK;
    let is_wait = matches!(operation, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET);
    let waiter = if number == libc::SYS_futex && is_wait { current() } else { None };
    let Some(current) = waiter else {
        // SAFETY: the arguments are the caller's.
        return unsafe { real_syscall()(number, first, second, third, fourth, fifth, sixth) };
    };

    // SAFETY: the fourth argument of a wait is a time-out or null.
    let deadline = unsafe { (fourth as *const timespec).as_ref() }.map(|timeout| {
        let timeout = (timeout.tv_sec as Nanos)
            .saturating_mul(SECOND)
            .saturating_add(timeout.tv_nsec as Nanos);
        match operation {
            libc::FUTEX_WAIT => current.run.lock().now.saturating_add(timeout),
            _ => timeout.saturating_sub(entropy::UPTIME),
        }
    });
    current.wait(Wait::Futex { address: first as usize, value: third as u32, deadline });

    if deadline.is_some_and(|deadline| deadline <= current.run.lock().now) {
        // SAFETY: `errno` is thread-local.
        unsafe { libc::__errno_location().write(libc::ETIMEDOUT) };
        return -1;
    }
    0
}

/// Tokio's runtimes with I/O wait here for their timers and for each other.
///
/// # Safety
/// As the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    epoll: c_int,
    events: *mut libc::epoll_event,
    capacity: c_int,
    mut milliseconds: c_int,
) -> c_int {
    if let Some(current) = current() {
        let now = current.run.lock().now;
        let deadline = Nanos::try_from(milliseconds).ok().map(|it| now + it * MILLISECOND);
        current.wait(Wait::Events { epoll, deadline });
        milliseconds = 0;
    }
    // SAFETY: the arguments are the caller's, and there is no signal mask.
    unsafe { libc::epoll_pwait(epoll, events, capacity, milliseconds, std::ptr::null()) }
}

/// What a new thread takes over from the one that starts it.
struct Start {
    current: Current,
    routine: Routine,
    argument: *mut c_void,
    seed: u64,
    captures: capture::Inheritance,
    payer: heap::Payer,
    logs: tracing::Dispatch,
}

extern "C" fn run_in_turn(start: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` has made the box for this thread.
    let Start { current, routine, argument, seed, captures, payer, logs } =
        *unsafe { Box::from_raw(start.cast::<Start>()) };
    current.thread.await_turn();
    CURRENT.set(Some(current.clone()));
    entropy::enter(seed);
    entropy::set_time(current.run.lock().now, 0);
    captures.enter();
    let _charging = heap::charge(payer);

    let result = tracing::dispatcher::with_default(&logs, || routine(argument));

    CURRENT.set(None);
    current.thread.has_ended.store(true, Ordering::SeqCst);
    current.run.lock().threads.retain(|thread| !Arc::ptr_eq(thread, &current.thread));
    current.await_next().give_turn();
    result
}

/// # Safety
/// As the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    id: *mut pthread_t,
    attributes: *const pthread_attr_t,
    routine: Routine,
    argument: *mut c_void,
) -> c_int {
    static REAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
    // SAFETY: that is the type of the function.
    let create =
        unsafe { std::mem::transmute::<*mut c_void, Create>(original(&REAL, c"pthread_create")) };
    let Some(Current { run, .. }) = current() else {
        // SAFETY: the arguments are the caller's.
        return unsafe { create(id, attributes, routine, argument) };
    };

    let thread = Thread::new();
    let start = Box::new(Start {
        current: Current { run: Arc::clone(&run), thread: Arc::clone(&thread) },
        routine,
        argument,
        seed: entropy::mix(&mut run.lock().random),
        captures: capture::Inheritance::of_this_thread(),
        payer: heap::payer(),
        logs: tracing::dispatcher::get_default(Clone::clone),
    });
    // SAFETY: `run_in_turn` takes the box, and calls the caller's routine with the caller's
    // argument.
    let error = unsafe { create(id, attributes, run_in_turn, Box::into_raw(start).cast()) };
    if error == 0 {
        // SAFETY: the call has written the id.
        *thread.id.lock() = unsafe { id.read() };
        run.lock().threads.push(thread);
    }
    error
}

/// # Safety
/// As the C library's function.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(id: pthread_t, result: *mut *mut c_void) -> c_int {
    if let Some(current) = current() {
        let other = current.run.lock().threads.iter().find(|it| *it.id.lock() == id).cloned();
        if let Some(other) = other {
            current.wait(Wait::End(other));
        }
    }

    static REAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
    // SAFETY: that is the type of the function, and the arguments are the caller's.
    unsafe {
        std::mem::transmute::<*mut c_void, Join>(original(&REAL, c"pthread_join"))(id, result)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::*;

    fn in_a_run<T: Send + 'static>(work: fn() -> T) -> T {
        let run = move || {
            entropy::enter(1);
            begin(1);
            let result = work();
            end();
            entropy::leave();
            result
        };
        thread::spawn(run).join().unwrap()
    }

    #[test]
    fn a_thread_keeps_its_turn_until_it_blocks() {
        let order = in_a_run(|| {
            let (sender, received) = mpsc::channel();
            thread::scope(|scope| {
                for n in 0..3 {
                    let sender = sender.clone();
                    scope.spawn(move || (0..1_000).for_each(|_| sender.send(n).unwrap()));
                }
                sender.send(9).unwrap();
            });
            let mut order: Vec<u8> = received.try_iter().collect();
            order.dedup();
            order
        });
        assert_eq!(order, [9, 0, 1, 2]);
    }

    #[test]
    fn a_wait_times_out_by_the_simulated_clock() {
        in_a_run(|| {
            let (_sender, received) = mpsc::channel::<()>();
            let waiting = thread::spawn(move || received.recv_timeout(Duration::from_secs(3600)));
            let_others_run();
            set_time(3599 * SECOND);
            let_others_run();
            assert!(!waiting.is_finished());

            set_time(3600 * SECOND);
            assert!(waiting.join().unwrap().is_err());
        });
    }
}
