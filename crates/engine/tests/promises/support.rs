//! Test fixtures: an engine with a manual clock, and an instrumented journal.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use engine::{Clock, Committed, Engine, EngineError, Options, Parts};
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{
    Append, Body, FileJournal, FileOptions, Journal, JournalError, MemoryJournal, Nonce, Record,
    Slot, Successor,
};
use state::{
    Allowance, Command, DeleteRange, Digest, Entry, KeyRange, KeyValue, LeaseId, MemberId, Outcome,
    Pause, Put, Records, Reply, State, Timestamp, Turn, Values,
};
use storage::{OpenError, Spawner, Threads};
use tokio::task::JoinHandle;

/// A clock that only the test advances.
#[derive(Default)]
pub(crate) struct ManualClock {
    now: AtomicU64,
}

impl ManualClock {
    pub(crate) fn advance(&self, by: Duration) {
        self.now.fetch_add(by.as_millis() as u64, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn wall(&self) -> Timestamp {
        Timestamp(self.now.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.now.load(Ordering::SeqCst))
    }
}

/// Starts threads, and remembers their names.
#[derive(Default)]
pub(crate) struct CountedThreads(parking_lot::Mutex<Vec<&'static str>>);

impl CountedThreads {
    pub(crate) fn started(&self, name: &str) -> usize {
        self.0.lock().iter().filter(|started| **started == name).count()
    }
}

impl Spawner for CountedThreads {
    fn run(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> std::io::Result<()> {
        self.0.lock().push(name);
        Threads.run(name, work)
    }
}

/// An engine with its clock and tasks.
pub(crate) struct Node {
    pub(crate) engine: Engine,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) threads: Arc<CountedThreads>,
    tasks: JoinHandle<()>,
}

impl Node {
    pub(crate) async fn try_start(
        journal: Arc<dyn Journal>,
        checkpoints: Option<PathBuf>,
        options: Options,
    ) -> Result<Self, OpenError> {
        let clock = Arc::new(ManualClock::default());
        let threads = Arc::new(CountedThreads::default());
        let parts = Parts {
            journal,
            checkpoints,
            clock: Arc::<ManualClock>::clone(&clock),
            spawner: Arc::<CountedThreads>::clone(&threads),
            member: MemberId(1),
            cluster: None,
            observer: Arc::new(()),
            options,
        };
        let (engine, tasks) = Engine::open(parts).await?;
        let tasks = tokio::spawn(engine::run(tasks));
        Ok(Self { engine, clock, threads, tasks })
    }

    pub(crate) async fn start(journal: Arc<dyn Journal>, options: Options) -> Self {
        Self::try_start(journal, None, options).await.expect("opens")
    }

    /// Stops like a killed process, without finishing any request.
    pub(crate) async fn kill(self) {
        self.tasks.abort();
        drop(self.tasks.await);
    }

    /// Stops gracefully.
    pub(crate) async fn stop(self) {
        self.engine.stop();
        self.tasks.await.expect("the tasks end by themselves");
    }

    pub(crate) fn put(
        &self,
        key: &str,
        value: &str,
    ) -> impl Future<Output = Result<Outcome, EngineError>> + Send + use<'_> {
        self.engine.commit(put(key, value))
    }

    pub(crate) fn get(&self, key: &str) -> Option<KeyValue> {
        get(&self.engine, key)
    }

    pub(crate) async fn grant(&self, id: i64, ttl: i64) {
        let granted = self.engine.commit(Command::LeaseGrant { id: LeaseId(id), ttl }).await;
        assert_eq!(granted.unwrap().result, Ok(Reply::LeaseGrant { id: LeaseId(id), ttl }));
    }

    /// Returns the applied slot and the state's digest.
    pub(crate) async fn digest(&self) -> (Slot, Digest) {
        self.engine.inspect(|state| (state.slot(), state.digest())).await.unwrap()
    }
}

pub(crate) fn put(key: &str, value: &str) -> Command {
    let key = key.to_owned().into();
    let value = value.to_owned().into();
    Command::Put(Put { key, value, prev_kv: true, ..Put::default() })
}

/// The version that a committed [`put`] has replaced; 0 if it has created its key.
pub(crate) fn replaced_version(committed: &Committed) -> i64 {
    let Ok(Reply::Put { prev_kv }) = &committed.outcome.result else { panic!("refused") };
    let (Some(replaced), Some(view)) = (prev_kv, &committed.view) else { return 0 };
    let mut version = 0;
    let mut records = Records::new(replaced.clone(), Allowance::unlimited());
    let visited = records.visit(&**view, Values::Skipped, &mut Turn::endless(), |kv, _| {
        version = kv.version;
        Ok::<_, Pause>(())
    });
    visited.map(|()| version).unwrap()
}

pub(crate) fn put_on(key: &str, lease: i64) -> Command {
    let key = key.to_owned().into();
    Command::Put(Put { key, lease: LeaseId(lease), ..Put::default() })
}

pub(crate) fn delete(key: &str) -> Command {
    let range = KeyRange::point(key.to_owned().into());
    Command::DeleteRange(DeleteRange { range, prev_kv: false })
}

pub(crate) fn get(engine: &Engine, key: &str) -> Option<KeyValue> {
    let view = engine.view();
    let kv = view.get(key.as_bytes())?;
    Some(KeyValue {
        key: kv.key.to_vec().into(),
        value: kv.value.read().to_vec().into(),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: kv.lease,
    })
}

/// Small files, so that tests do not spend their time on zeroes.
pub(crate) fn file_options() -> FileOptions {
    FileOptions { segment_bytes: 256 << 10, ..FileOptions::default() }
}

/// Opens the journal, waiting for its previous owner to release the lock.
pub(crate) fn reopen(dir: &std::path::Path) -> Arc<FileJournal> {
    for _ in 0..1_000 {
        match FileJournal::open(dir, file_options()) {
            Ok((journal, _)) => return Arc::new(journal),
            Err(JournalError::Occupied(_)) => std::thread::sleep(Duration::from_millis(5)),
            Err(error) => panic!("{error}"),
        }
    }
    panic!("the journal stays locked");
}

/// Replays the journal up to `end` on a new state.
pub(crate) async fn replay(journal: &dyn Journal, end: Slot) -> State {
    let mut state = State::new();
    while state.slot() < end {
        for record in journal.read(state.slot().next(), 1).await.unwrap() {
            let entry = Entry::decode(&record.body).unwrap();
            state.apply(record.slot, &entry);
        }
    }
    state
}

/// A journal that can be made slow, full or stuck, and that counts its appends.
pub(crate) struct TestJournal {
    pub(crate) inner: Arc<dyn Journal>,
    pub(crate) delay: Duration,
    pub(crate) full: AtomicBool,
    /// While set, reads find the journal unavailable.
    pub(crate) unreadable: AtomicBool,
    /// If set, a stuck append is not written until it is released.
    pub(crate) unwritten: AtomicBool,
    /// While set, appends do not complete.
    pub(crate) stuck: Arc<tokio::sync::watch::Sender<bool>>,
    pub(crate) in_flight: Arc<AtomicU64>,
    pub(crate) max_in_flight: AtomicU64,
    /// The greatest slot known to be durable.
    pub(crate) committed: Arc<AtomicU64>,
    /// Puts in the slots known to be durable.
    pub(crate) puts: Arc<AtomicU64>,
    pub(crate) on_trim: Box<dyn Fn(Slot) + Send + Sync>,
    /// Called at the start of each `tail`.
    pub(crate) on_tail: Box<dyn Fn() + Send + Sync>,
}

impl TestJournal {
    pub(crate) fn over(inner: Arc<dyn Journal>) -> Self {
        Self {
            inner,
            delay: Duration::ZERO,
            full: AtomicBool::new(false),
            unreadable: AtomicBool::new(false),
            unwritten: AtomicBool::new(false),
            stuck: Arc::new(tokio::sync::watch::Sender::new(false)),
            in_flight: Arc::default(),
            max_in_flight: AtomicU64::new(0),
            committed: Arc::default(),
            puts: Arc::default(),
            on_trim: Box::new(|_| {}),
            on_tail: Box::new(|| {}),
        }
    }

    pub(crate) fn memory() -> Self {
        Self::over(Arc::new(MemoryJournal::default()))
    }
}

impl Journal for TestJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        if self.full.load(Ordering::SeqCst) {
            return futures::future::ready(Append::Refused(JournalError::Full("test".into())))
                .boxed();
        }
        let now = self.in_flight.fetch_add(1, Ordering::SeqCst) + 1;
        self.max_in_flight.fetch_max(now, Ordering::SeqCst);
        let entry = Entry::decode(&body).expect("a valid entry");
        let puts = entry.commands.iter().filter(|command| matches!(command, Command::Put(_)));
        let puts = puts.count() as u64;
        let mut stuck = self.stuck.subscribe();
        let append = || self.inner.append(slot, nonce, body.clone());
        let started = (!self.unwritten.load(Ordering::SeqCst)).then(append);
        async move {
            if !self.delay.is_zero() {
                tokio::time::sleep(self.delay).await;
            }
            stuck.wait_for(|stuck| !stuck).await.expect("the sender is alive");
            let outcome = match started {
                Some(started) => started.await,
                None => self.inner.append(slot, nonce, body).await,
            };
            if matches!(outcome, Append::Committed) {
                self.puts.fetch_add(puts, Ordering::SeqCst);
                self.committed.fetch_max(slot.0, Ordering::SeqCst);
            }
            self.in_flight.fetch_sub(1, Ordering::SeqCst);
            outcome
        }
        .boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        if self.unreadable.load(Ordering::SeqCst) {
            return futures::future::ready(Err(JournalError::Unavailable("test".into()))).boxed();
        }
        self.inner.read(from, limit)
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.inner.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        (self.on_tail)();
        self.inner.tail()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        (self.on_trim)(before);
        self.inner.trim(before)
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.inner.successor()
    }
}

/// Polls a condition in real or virtual time, and panics after a minute.
pub(crate) async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    for _ in 0..12_000 {
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("did not happen: {what}");
}

/// Lets the node's time pass until the condition holds.
pub(crate) async fn eventually(node: &Node, what: &str, mut condition: impl FnMut() -> bool) {
    let advanced = || {
        node.clock.advance(Duration::from_secs(1));
        condition()
    };
    until(what, advanced).await;
}

/// Lets tokio's timers run for `time`, in a test on the real clock. A paused clock moves only when
/// no task can run, so every task has then done what was due, however slow the machine is.
pub(crate) async fn run_timers(time: Duration) {
    tokio::time::pause();
    tokio::time::sleep(time).await;
    tokio::time::resume();
}

pub(crate) fn memory() -> Arc<MemoryJournal> {
    Arc::new(MemoryJournal::default())
}
