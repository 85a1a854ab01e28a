//! An archive that fails on request, and a member that copies to it.

use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::time::Duration;

use bytes::Bytes;
use encryption::Encryption;
use engine::{Clock, Engine, Parts, StartCheck, StoreId};
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{
    Append, Body, Journal, JournalError, MemoryJournal, MemoryObjects, Nonce, Object, Objects,
    Pieces, Record, Slot, Successor,
};
use parking_lot::Mutex;
use state::{Command, MemberId, Put, Revision, State, Timestamp, View};
use storage::{OpenError, Threads};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::Instant;

use crate::name::Name;
use crate::owner::{self, Owner};
use crate::{
    Archiver, Binding, Catalog, Clearance, Ends, Error, HeldJournal, Heritage, Options, Refusal,
    Restored, Selection, Store, Target, TimelineId, store,
};

/// Runs a test in simulated time.
pub(super) fn simulate(test: impl AsyncFnOnce(World)) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async { test(World::new()).await });
}

pub(super) async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// The revision and the HashKV of a state.
pub(super) fn contents(state: &State) -> (Revision, u32) {
    (state.revision(), state.digest().keys)
}

struct SimulatedClock {
    began: Instant,
    /// The seconds by which the wall clock is ahead.
    error: AtomicI64,
}

impl SimulatedClock {
    fn true_time(&self) -> Timestamp {
        Timestamp(1_800_000_000_000 + self.began.elapsed().as_millis() as u64)
    }
}

impl Clock for SimulatedClock {
    fn wall(&self) -> Timestamp {
        Timestamp(self.true_time().0.saturating_add_signed(self.error.load(Relaxed) * 1000))
    }

    fn monotonic(&self) -> Duration {
        self.began.elapsed()
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Fault {
    #[default]
    None,
    Outage,
    /// Objects are written, but the request fails.
    LostResponses,
    /// An outage begins after so many downloads.
    OutageAfter(usize),
    /// An outage begins after so many uploads.
    OutageAfterUploads(usize),
    /// The next download of this object fails.
    OneFailureOf(Name),
    RefusedDeletes,
    /// No object is written until one has been deleted.
    AtQuota,
    /// Downloads share a link of so many bytes a second.
    SlowLink(u64),
    /// The objects that were not written since the fault began cannot be read.
    ColdStorage,
}

#[derive(Default)]
pub(super) struct FaultyObjects {
    /// The volume that is mounted.
    inner: Mutex<Arc<MemoryObjects>>,
    /// The volume that takes its place just before the next segment is written.
    mounted_at_segment: Mutex<Option<Arc<MemoryObjects>>>,
    fault: Mutex<Fault>,
    /// The objects that were written since the fault began.
    fresh: Mutex<Vec<String>>,
    /// Each download holds a clone.
    downloads: Arc<()>,
    /// The requests that have reached a volume.
    pub(super) requests: AtomicU64,
}

type Request<'a, T> = BoxFuture<'a, Result<T, JournalError>>;

fn failure<'a, T>() -> Request<'a, T> {
    async { Err(JournalError::Unavailable("503".to_owned())) }.boxed()
}

impl FaultyObjects {
    fn volume(&self) -> Arc<MemoryObjects> {
        self.requests.fetch_add(1, Relaxed);
        self.inner.lock().clone()
    }

    /// Puts another volume in place, and returns the one that it hides.
    pub(super) fn mount(&self, volume: Arc<MemoryObjects>) -> Arc<MemoryObjects> {
        std::mem::replace(&mut self.inner.lock(), volume)
    }

    /// As `mount`, at the worst moment: after the archiver's last check, and before its write.
    pub(super) fn mount_at_next_segment(&self, volume: Arc<MemoryObjects>) {
        *self.mounted_at_segment.lock() = Some(volume);
    }

    async fn download(&self, name: &str, rate: u64) -> Result<Option<Pieces>, JournalError> {
        let volume = self.volume();
        let _running = self.downloads.clone();
        let listed = volume.list().await?.into_iter().find(|object| object.name == name);
        let mut left = listed.map_or(0, |object| object.size);
        while left > 0 {
            pass(1).await;
            left = left.saturating_sub(rate / (Arc::strong_count(&self.downloads) as u64 - 1));
        }
        volume.get(name).await
    }
}

impl Objects for FaultyObjects {
    fn put(&self, name: &str, pieces: Pieces) -> Request<'_, ()> {
        if let Some(volume) = self.mounted_at_segment.lock().take_if(|_| name.contains("segment")) {
            self.mount(volume);
        }
        self.fresh.lock().push(name.to_owned());

        let volume = self.volume();
        let name = name.to_owned();
        let put = async move { volume.put(&name, pieces).await };
        match &mut *self.fault.lock() {
            Fault::Outage | Fault::OutageAfterUploads(0) => failure(),
            Fault::OutageAfterUploads(left) => {
                *left -= 1;
                put.boxed()
            }
            Fault::AtQuota => async { Err(JournalError::Full("quota".to_owned())) }.boxed(),
            Fault::LostResponses => put.then(|_| failure()).boxed(),
            _ => put.boxed(),
        }
    }

    fn get(&self, name: &str) -> Request<'_, Option<Pieces>> {
        let volume = self.volume();
        let name = name.to_owned();
        match &mut *self.fault.lock() {
            Fault::Outage | Fault::OutageAfter(0) => return failure(),
            Fault::OutageAfter(left) => *left -= 1,
            fault if Name::parse(&name).map(Fault::OneFailureOf) == Some(*fault) => {
                *fault = Fault::None;
                return failure();
            }
            Fault::ColdStorage if !self.fresh.lock().contains(&name) => return failure(),
            &mut Fault::SlowLink(rate) => {
                return async move { self.download(&name, rate).await }.boxed();
            }
            _ => {}
        }
        async move { volume.get(&name).await }.boxed()
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let whole = self.get(name);
        Box::pin(async move { Ok(whole.await?.map(|pieces| journal::cut_to(range, 0, pieces))) })
    }

    fn list(&self) -> Request<'_, Vec<Object>> {
        match *self.fault.lock() {
            Fault::Outage => failure(),
            _ => async { self.volume().list().await }.boxed(),
        }
    }

    fn scan<'a>(&'a self, visit: journal::Visitor<'a>) -> Request<'a, ()> {
        match *self.fault.lock() {
            Fault::Outage => failure(),
            _ => async move { self.volume().scan(visit).await }.boxed(),
        }
    }

    fn delete(&self, name: &str) -> Request<'_, ()> {
        let name = name.to_owned();
        match &mut *self.fault.lock() {
            Fault::Outage | Fault::RefusedDeletes => return failure(),
            fault @ Fault::AtQuota => *fault = Fault::None,
            _ => {}
        }
        async move { self.volume().delete(&name).await }.boxed()
    }
}

/// A member's client of the journal, whose reads fail while `is_unreadable` is set.
struct JournalClient {
    inner: MemoryJournal,
    is_unreadable: Arc<AtomicBool>,
}

impl Journal for JournalClient {
    fn read(&self, from: Slot, limit: usize) -> Request<'_, Vec<Record>> {
        if self.is_unreadable.load(Relaxed) { failure() } else { self.inner.read(from, limit) }
    }

    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        self.inner.append(slot, nonce, body)
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.inner.remember(slot, nonce);
    }

    fn tail(&self) -> Request<'_, Slot> {
        self.inner.tail()
    }

    fn trim(&self, before: Slot) -> Request<'_, ()> {
        self.inner.trim(before)
    }

    fn seal(&self, successor: Successor) -> Request<'_, Slot> {
        self.inner.seal(successor)
    }

    fn successor(&self) -> Request<'_, Option<Successor>> {
        self.inner.successor()
    }
}

/// Everything that survives a member's restart.
pub(super) struct World {
    pub(super) journal: MemoryJournal,
    pub(super) archive: Arc<FaultyObjects>,
    pub(super) store: Store,
    pub(super) options: Options,
    pub(super) local: MemoryObjects,
    /// The store's id.
    pub(super) id: StoreId,
    /// For an account, the archive of its service's catalogue.
    pub(super) service: Option<Binding>,
    /// The member's keys.
    pub(super) encryption: Encryption,
    /// The folder for the member's own checkpoints; most tests need none.
    pub(super) checkpoints: Option<PathBuf>,
    clock: Arc<SimulatedClock>,
    is_journal_unreadable: Arc<AtomicBool>,
}

impl World {
    pub(super) fn new() -> Self {
        let archive = Arc::new(FaultyObjects::default());
        let store = Store::new(archive.clone(), Encryption::default());
        let clock = Arc::new(SimulatedClock { began: Instant::now(), error: AtomicI64::new(0) });
        let options = Options {
            object_bytes: 4000,
            checkpoint_after: u64::MAX,
            clock: clock.clone(),
            ..Options::default()
        };
        Self {
            journal: MemoryJournal::default(),
            archive,
            store,
            options,
            local: MemoryObjects::default(),
            id: StoreId(1),
            service: None,
            encryption: Encryption::default(),
            checkpoints: None,
            clock,
            is_journal_unreadable: Arc::default(),
        }
    }

    pub(super) async fn start(&self) -> Member {
        self.start_with(engine::Options::default()).await
    }

    pub(super) async fn start_with(&self, options: engine::Options) -> Member {
        self.try_start_with(options).await.expect("the store is not behind its archive")
    }

    pub(super) async fn try_start(&self) -> Result<Member, Refusal> {
        self.try_start_with(engine::Options::default()).await
    }

    /// An account of the service that has this member of its `catalogue`.
    pub(super) fn account_of(catalogue: &Member) -> Self {
        Self { service: Some(catalogue.binding.clone()), ..Self::new() }
    }

    /// The world of another store with the same archive and clock, and an empty journal.
    fn beside(&self) -> Self {
        Self {
            archive: Arc::clone(&self.archive),
            store: self.store.clone(),
            options: self.options.clone(),
            clock: Arc::clone(&self.clock),
            ..Self::new()
        }
    }

    /// A copy of the store's directory.
    pub(super) async fn copy(&self) -> Self {
        let copy = Self { id: self.id, service: self.service.clone(), ..self.beside() };
        for record in self.journal.read(Slot(1), usize::MAX).await.unwrap() {
            let appended = copy.journal.append(record.slot, record.nonce, record.body).await;
            assert!(matches!(appended, Append::Committed));
        }
        for name in self.local.names().await.unwrap() {
            let bytes = store::get(&self.local, &name).await.unwrap().unwrap();
            store::put(&copy.local, &name, bytes).await.unwrap();
        }
        copy
    }

    /// A store with this `id` that a restore has filled. Its keys do not matter, so it has none.
    pub(super) async fn restored(&self, id: u128) -> Self {
        self.successor(id, Ends::of(&self.catalog().await)).await
    }

    /// An empty store with this `id`, which may go on in the archive after `ends`.
    pub(super) async fn successor(&self, id: u128, ends: Ends) -> Self {
        let successor = Self { id: StoreId(id), ..self.beside() };
        let owner = Owner::of(&self.store).await.unwrap();
        Heritage { owner, ends }.give_to(&successor.local).await.unwrap();
        successor
    }

    pub(super) async fn abandon(&self, timeline: u32) -> Result<(), Error> {
        let abandoning = [TimelineId(timeline)];
        crate::abandon(&self.store, &abandoning, self.options.interval).await.map(drop)
    }

    /// The numbers of the current timelines.
    pub(super) async fn current(&self) -> Vec<u32> {
        self.catalog().await.succession().current().map(|timeline| timeline.0).collect()
    }

    pub(super) async fn bind(&self) -> Result<Binding, Error> {
        let store = Store::new(self.archive.clone(), self.encryption.clone());
        let owner = Owner::of_cluster(&self.local).await?;
        if !owner::is_bound(&self.local, "url").await? {
            owner.bind(&store, &self.local, "url").await?;
        }
        store.set_writer(self.id);
        let binding =
            Binding::new(store, owner, Ends::read(&self.local).await?, Clearance::default());
        Ok(match &self.service {
            Some(catalogue) => binding.of_service(catalogue),
            None => binding,
        })
    }

    /// Starts a process, and waits for its first upload.
    async fn try_start_with(&self, options: engine::Options) -> Result<Member, Refusal> {
        let binding = self.bind().await.unwrap();
        let is_unreadable = Arc::clone(&self.is_journal_unreadable);
        let client = JournalClient { inner: self.journal.clone(), is_unreadable };
        let journal = Arc::new(HeldJournal::new(Arc::new(client)));
        let journal_alone = self.journal.clone();
        let check =
            Arc::new(Check { binding: binding.clone(), journal_alone, found: Mutex::default() });
        let options = engine::Options { start_check: Some(check.clone()), ..options };
        let parts = Parts {
            journal: journal.clone(),
            checkpoints: self.checkpoints.clone(),
            clock: self.options.clock.clone(),
            spawner: Arc::new(Threads),
            member: MemberId(1),
            cluster: None,
            observer: Arc::new(()),
            options,
        };
        let opened = Engine::open(parts).await;
        if let Some(refusal) = check.found.lock().take() {
            return Err(refusal);
        }
        let (engine, engine_tasks) = opened.unwrap();
        let options = self.options.clone();
        let archiver =
            Rc::new(Archiver::new(engine.clone(), journal.clone(), binding.clone(), options));
        let mut tasks = JoinSet::new();
        let running = archiver.clone();
        tasks.spawn_local(engine::run(engine_tasks));
        tasks.spawn_local(async move { running.run().await });
        if let Some(prover) = archiver.prover(std::env::temp_dir()) {
            tasks.spawn_local(prover.run());
        }
        drop(tokio::time::timeout(Duration::from_secs(3), binding.clearance().decided()).await);
        pass(2).await;
        archiver.refusal().map_or(Ok(Member { engine, journal, archiver, binding, tasks }), Err)
    }

    pub(super) fn fail(&self, fault: Fault) {
        *self.archive.fault.lock() = fault;
        self.archive.fresh.lock().clear();
    }

    /// Runs `during` while the members cannot read their journal.
    pub(super) async fn without_journal(&self, during: impl Future<Output = ()>) {
        self.is_journal_unreadable.store(true, Relaxed);
        during.await;
        self.is_journal_unreadable.store(false, Relaxed);
    }

    /// The true time, whatever the members' clock shows.
    pub(super) fn now(&self) -> Timestamp {
        self.clock.true_time()
    }

    /// Sets the members' clock ahead of the true time, or behind it.
    pub(super) fn set_clock_error(&self, seconds: i64) {
        self.clock.error.store(seconds, Relaxed);
    }

    pub(super) async fn catalog(&self) -> Catalog {
        self.store.catalog().await.unwrap()
    }

    /// The names that contain `kind`, oldest first.
    pub(super) async fn names(&self, kind: &str) -> Vec<String> {
        let catalog = self.catalog().await;
        catalog.names().map(|name| name.to_string()).filter(|name| name.contains(kind)).collect()
    }

    /// Changes the stored bytes of an object.
    pub(super) async fn edit(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = store::get(&*self.archive, name).await.unwrap().unwrap().to_vec();
        change(&mut bytes);
        self.archive.delete(name).await.unwrap();
        store::put(&*self.archive, name, bytes.into()).await.unwrap();
    }

    pub(super) async fn select(&self, selection: Selection) -> Result<Restored, Error> {
        crate::restore(&self.store, selection, &mut |_, _| {}).await
    }

    pub(super) async fn restore(&self, target: Target) -> Result<(Revision, u32), Error> {
        self.select(Selection { target, timeline: None })
            .await
            .map(|restored| contents(&restored.state))
    }

    /// The contents at a time, and the warnings that come with them.
    pub(super) async fn at(&self, time: Timestamp) -> ((Revision, u32), String) {
        let selection = Selection { target: Target::Time(time), timeline: None };
        let restored = self.select(selection).await.unwrap();
        (contents(&restored.state), restored.warnings(self.now()).join("\n"))
    }

    /// The findings of `verify`, one per line.
    pub(super) async fn problems(&self) -> String {
        let report = crate::verify(&self.store, &mut |_, _| {}).await.unwrap();
        let all = report.damaged.into_iter().chain(report.lacking).chain(report.holes);
        Vec::from_iter(all).join("\n")
    }
}

/// The check of a start, which lets it pass if the archive does not answer.
struct Check {
    binding: Binding,
    journal_alone: MemoryJournal,
    found: Mutex<Option<Refusal>>,
}

impl StartCheck for Check {
    fn check<'a>(&'a self, recovered: &'a View) -> BoxFuture<'a, Result<(), OpenError>> {
        async move {
            let Ok(catalog) = self.binding.catalog().await else { return Ok(()) };
            let found = self.binding.check_start(&catalog, &self.journal_alone, recovered).await;
            *self.found.lock() = found.unwrap();
            self.found.lock().as_ref().map_or(Ok(()), |it| Err(OpenError::Outdated(it.to_string())))
        }
        .boxed()
    }

    fn finds_lost_entries<'a>(&'a self, present: &'a View) -> BoxFuture<'a, bool> {
        async move {
            let Ok(catalog) = self.binding.catalog().await else { return false };
            self.binding.check_loss(&catalog, &self.journal_alone, present).await.unwrap()
        }
        .boxed()
    }
}

impl std::fmt::Debug for Check {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Check")
    }
}

/// A running member. Dropping it is a crash.
pub(super) struct Member {
    pub(super) engine: Engine,
    pub(super) journal: Arc<HeldJournal>,
    pub(super) archiver: Rc<Archiver>,
    pub(super) binding: Binding,
    pub(super) tasks: JoinSet<()>,
}

impl Member {
    pub(super) async fn put(&self, key: &str, size: usize) {
        let put = Put {
            key: key.to_owned().into(),
            value: Bytes::from(vec![b'v'; size]),
            ..Put::default()
        };
        self.engine.commit(Command::Put(put)).await.unwrap().result.unwrap();
    }

    /// Writes a key `count` times, two seconds apart, and returns the contents afterwards.
    pub(super) async fn write(&self, key: &str, count: usize) -> (Revision, u32) {
        for _ in 0..count {
            self.put(key, 100).await;
            pass(2).await;
        }
        self.contents().await
    }

    /// Stops in good order, as a server does.
    pub(super) async fn stop(mut self) -> Result<(), Error> {
        self.archiver.prepare_flush().await;
        self.tasks.shutdown().await;
        self.archiver.flush().await
    }

    pub(super) async fn contents(&self) -> (Revision, u32) {
        self.engine.inspect(contents).await.unwrap()
    }
}
