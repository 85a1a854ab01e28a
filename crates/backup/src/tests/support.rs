//! An archive that fails on request, and a member that copies to it.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use encryption::Encryption;
use engine::{Clock, Engine, Parts, Threads};
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{JournalError, MemoryJournal, MemoryObjects, Object, Objects, Pieces};
use parking_lot::Mutex;
use state::{Command, MemberId, Put, Revision, State, Timestamp};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::Instant;

use crate::{
    Archiver, Catalog, Error, HeldJournal, Options, Restored, Selection, Store, Target, owner,
    store,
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

struct SimulatedClock(Instant);

impl Clock for SimulatedClock {
    fn wall(&self) -> Timestamp {
        Timestamp(1_700_000_000_000 + self.0.elapsed().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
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
}

#[derive(Default)]
pub(super) struct FaultyObjects {
    inner: MemoryObjects,
    fault: Mutex<Fault>,
}

type Request<'a, T> = BoxFuture<'a, Result<T, JournalError>>;

fn failure<'a, T>() -> Request<'a, T> {
    async { Err(JournalError::Unavailable("503".to_owned())) }.boxed()
}

impl Objects for FaultyObjects {
    fn put(&self, name: &str, pieces: Pieces) -> Request<'_, ()> {
        match *self.fault.lock() {
            Fault::Outage => failure(),
            Fault::LostResponses => self.inner.put(name, pieces).then(|_| failure()).boxed(),
            _ => self.inner.put(name, pieces),
        }
    }

    fn get(&self, name: &str) -> Request<'_, Option<Pieces>> {
        match &mut *self.fault.lock() {
            Fault::Outage | Fault::OutageAfter(0) => return failure(),
            Fault::OutageAfter(left) => *left -= 1,
            _ => {}
        }
        self.inner.get(name)
    }

    fn list(&self) -> Request<'_, Vec<Object>> {
        if *self.fault.lock() == Fault::Outage { failure() } else { self.inner.list() }
    }

    fn delete(&self, name: &str) -> Request<'_, ()> {
        if *self.fault.lock() == Fault::Outage { failure() } else { self.inner.delete(name) }
    }
}

/// Everything that survives a member's restart.
pub(super) struct World {
    pub(super) journal: MemoryJournal,
    pub(super) archive: Arc<FaultyObjects>,
    pub(super) store: Store,
    pub(super) options: Options,
    local: MemoryObjects,
}

impl World {
    fn new() -> Self {
        let archive = Arc::new(FaultyObjects::default());
        let store = Store::new(archive.clone(), Encryption::default());
        let clock = Arc::new(SimulatedClock(Instant::now()));
        let options =
            Options { object_bytes: 4000, checkpoint_after: u64::MAX, clock, ..Options::default() };
        Self {
            journal: MemoryJournal::default(),
            archive,
            store,
            options,
            local: MemoryObjects::default(),
        }
    }

    pub(super) async fn start(&self) -> Member {
        let owner = owner::bind(&self.store, &self.local, "url").await.unwrap();
        let journal = Arc::new(HeldJournal::new(Arc::new(self.journal.clone())));
        let parts = Parts {
            journal: journal.clone(),
            checkpoints: None,
            clock: self.options.clock.clone(),
            spawner: Arc::new(Threads),
            member: MemberId(1),
            cluster: None,
            observer: Arc::new(()),
            options: engine::Options::default(),
        };
        let (engine, engine_tasks) = Engine::open(parts).await.unwrap();
        let (store, options) = (self.store.clone(), self.options.clone());
        let archiver =
            Rc::new(Archiver::new(engine.clone(), journal.clone(), store, owner, options));
        let (mut tasks, running) = (JoinSet::new(), archiver.clone());
        tasks.spawn_local(engine::run(engine_tasks));
        tasks.spawn_local(async move { running.run().await });
        pass(2).await;
        Member { engine, journal, archiver, tasks }
    }

    pub(super) fn fail(&self, fault: Fault) {
        *self.archive.fault.lock() = fault;
    }

    pub(super) fn now(&self) -> Timestamp {
        self.options.clock.wall()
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

    /// The findings of `verify`, one per line.
    pub(super) async fn problems(&self) -> String {
        let report = crate::verify(&self.store, &mut |_, _| {}).await.unwrap();
        Vec::from_iter(report.problems).join("\n")
    }
}

/// A running member. Dropping it is a crash.
pub(super) struct Member {
    pub(super) engine: Engine,
    pub(super) journal: Arc<HeldJournal>,
    pub(super) archiver: Rc<Archiver>,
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

    pub(super) async fn contents(&self) -> (Revision, u32) {
        self.engine.inspect(contents).await.unwrap()
    }
}
