//! Property tests of etcd's watch guarantees (ordered, unique, atomic, reliable, resumable,
//! bookmarkable) against a plain log of all writes.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use futures::FutureExt;
use proptest::prelude::*;
use state::{KeyRange, Revision};

use super::store::{Response, Store, Written, next, range};
use crate::watch::{Create, Event, EventKind, Options, Stream};

#[derive(Clone, Debug)]
enum Step {
    /// One revision; keys by number, values by length.
    Write(Vec<(u8, Option<u8>)>),
    Publish,
    HubRuns,
    Create {
        stream: usize,
        keys: (u8, u8),
        back: i64,
        flags: u8,
    },
    Cancel {
        stream: usize,
        nth: usize,
    },
    /// Cancels a watcher and creates one that starts after its last delivered revision.
    Resume {
        stream: usize,
        nth: usize,
    },
    Progress {
        stream: usize,
    },
    Read {
        stream: usize,
        times: usize,
    },
    Compact {
        back: i64,
        announced: bool,
    },
    Drop {
        stream: usize,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let stream = 0..STREAMS;
    let change = (0..8_u8, prop::option::weighted(0.8, 0..120_u8));
    let back = prop_oneof![3 => -3..30_i64, 1 => Just(i64::MAX)];
    let create = (stream.clone(), (0..8_u8, 0..12_u8), back, any::<u8>());
    prop_oneof![
        8 => prop::collection::vec(change, 1..4).prop_map(Step::Write),
        6 => Just(Step::Publish),
        4 => Just(Step::HubRuns),
        3 => create.prop_map(|(stream, keys, back, flags)| {
            Step::Create { stream, keys, back, flags }
        }),
        1 => (stream.clone(), 0..8_usize).prop_map(|(stream, nth)| Step::Cancel { stream, nth }),
        1 => (stream.clone(), 0..8_usize).prop_map(|(stream, nth)| Step::Resume { stream, nth }),
        2 => stream.clone().prop_map(|stream| Step::Progress { stream }),
        6 => (stream.clone(), 1..12_usize).prop_map(|(stream, times)| Step::Read { stream, times }),
        1 => (0..20_i64, any::<bool>())
            .prop_map(|(back, announced)| Step::Compact { back, announced }),
        1 => stream.prop_map(|stream| Step::Drop { stream }),
    ]
}

const STREAMS: usize = 3;

/// The model of one watcher and the events that it has received.
#[derive(Debug)]
struct ModelWatcher {
    create: Create,
    /// The first revision that it must receive.
    start: Revision,
    delivered: usize,
    /// The revision of the newest event or progress notification.
    newest: Revision,
    /// Cancelled by compaction; the response to the client's own cancel is outstanding.
    ended: bool,
}

impl ModelWatcher {
    fn new(create: Create) -> Self {
        let start = create.start_revision;
        Self { create, start, delivered: 0, newest: Revision(0), ended: false }
    }

    fn expected_events<'a>(&'a self, log: &'a [Written]) -> impl Iterator<Item = &'a Written> {
        log.iter().filter(|written| {
            let filtered =
                if written.value.is_some() { self.create.no_put } else { self.create.no_delete };
            written.revision >= self.start && self.create.range.contains(&written.key) && !filtered
        })
    }

    fn receive(&mut self, response: &Response, store: &Store) {
        let ModelWatcher { delivered, .. } = *self;
        let mut expected_events = self.expected_events(&store.log).skip(delivered);
        for event in &response.events {
            let written = expected_events.next().expect("unique: nothing beyond what was written");
            assert_eq!(event.kv.key, written.key, "ordered and reliable: the next of its events");
            assert_eq!(event.kv.mod_revision, written.revision, "ordered and reliable");
            let value = (event.kind == EventKind::Put).then(|| event.kv.value.to_vec());
            assert_eq!(value, written.value, "reliable: what was written");
            self.check_previous(event, written, store);
        }
        let last = response.events.last().expect("events").kv.mod_revision;
        assert!(response.revision >= last, "the header covers the events");
        let next = expected_events.next().map(|written| written.revision);
        assert_ne!(next, Some(last), "atomic: a revision is not split");
        drop(expected_events);
        self.delivered += response.events.len();
        self.newest = last;
    }

    fn check_previous(&self, event: &Event, written: &Written, store: &Store) {
        let previous = event.prev_kv.as_ref().map(|kv| kv.value.to_vec());
        if !self.create.prev_kv {
            assert_eq!(previous, None, "prev_kv was not requested");
        } else if previous.is_none() {
            let compacted = Revision(written.revision.0 - 1) < store.compact_revision();
            assert!(compacted || written.previous.is_none(), "a previous value is missing");
        } else {
            assert_eq!(previous, written.previous);
        }
    }

    fn check_bookmark(&mut self, revision: Revision, log: &[Written]) {
        let due = self.expected_events(log).filter(|written| written.revision <= revision).count();
        assert_eq!(self.delivered, due, "bookmarkable: all up to {revision} was delivered before");
        assert!(revision.next() >= self.start, "no progress before the start");
        assert!(revision >= self.newest, "progress does not go back");
        self.newest = revision;
    }
}

/// A stream with its watchers and unanswered create requests.
struct Client {
    stream: Stream,
    watchers: HashMap<i64, ModelWatcher>,
    pending_creates: VecDeque<ModelWatcher>,
}

impl Client {
    fn new(store: &Store) -> Self {
        let stream = store.hub.stream();
        Self { stream, watchers: HashMap::new(), pending_creates: VecDeque::new() }
    }

    fn create(&mut self, create: Create) {
        self.stream.create(create.clone());
        self.pending_creates.push_back(ModelWatcher::new(create));
    }

    /// The id of one of its watchers, if it has any.
    fn some_id(&self, nth: usize) -> Option<i64> {
        let mut ids: Vec<i64> = self.watchers.keys().copied().collect();
        ids.sort_unstable();
        ids.get(nth % ids.len().max(1)).copied()
    }

    fn receive(&mut self, response: &Response, store: &Store) {
        if response.created {
            let mut watcher =
                self.pending_creates.pop_front().expect("created once for each create");
            if !response.canceled {
                if watcher.start == Revision(0) {
                    watcher.start = response.revision.next();
                }
                watcher.newest = Revision(watcher.start.0 - 1);
                let before = self.watchers.insert(response.watch_id, watcher);
                assert!(before.is_none(), "an id in use was given again");
            }
        } else if response.canceled {
            let mut watcher =
                self.watchers.remove(&response.watch_id).expect("a watcher ends once");
            if response.compact_revision != Revision(0) {
                assert_eq!(response.revision, Revision(0));
                assert!(watcher.start < response.compact_revision);
                assert!(response.compact_revision <= store.compact_revision());
                assert!(!watcher.ended);
                watcher.ended = true;
                self.stream.cancel(response.watch_id);
                self.watchers.insert(response.watch_id, watcher);
            }
        } else if !response.events.is_empty() {
            let watcher = self.watchers.get_mut(&response.watch_id);
            let watcher = watcher.expect("events come between created and cancelled");
            assert!(!watcher.ended, "nothing comes after the end");
            watcher.receive(response, store);
        } else {
            assert_eq!(response.watch_id, -1, "periodic progress was not requested");
            let mut live = self.watchers.values_mut().filter(|watcher| !watcher.ended).peekable();
            assert!(live.peek().is_some(), "progress on a stream without watchers");
            for watcher in live {
                watcher.check_bookmark(response.revision, &store.log);
            }
        }
    }
}

struct Harness {
    store: Store,
    clients: Vec<Client>,
}

impl Harness {
    fn start() -> Self {
        let store = Store::start(Options {
            max_response_bytes: 300,
            max_queued_responses: 4,
            max_queued_bytes: 2000,
            ..Options::default()
        });
        let clients = (0..STREAMS).map(|_| Client::new(&store)).collect();
        Self { store, clients }
    }

    async fn run(&mut self, step: Step) {
        match step {
            Step::Write(changes) => self.write(&changes),
            Step::Publish => self.store.publish(),
            Step::HubRuns => self.store.wait_for_dispatch().await,
            Step::Create { stream, keys, back, flags } => self.create(stream, keys, back, flags),
            Step::Cancel { stream, nth } => {
                let client = &mut self.clients[stream];
                client.some_id(nth).into_iter().for_each(|id| client.stream.cancel(id));
            }
            Step::Resume { stream, nth } => self.resume(stream, nth),
            Step::Progress { stream } => self.clients[stream].stream.progress(),
            Step::Read { stream, times } => {
                for _ in 0..times {
                    let client = &mut self.clients[stream];
                    if let Some(response) = next(&mut client.stream).now_or_never() {
                        client.receive(&response.expect("a running engine"), &self.store);
                    }
                }
            }
            Step::Compact { back, announced } => self.compact(back, announced),
            Step::Drop { stream } => self.clients[stream] = Client::new(&self.store),
        }
    }

    fn write(&mut self, changes: &[(u8, Option<u8>)]) {
        let mut changes = changes.to_vec();
        changes.sort_by_key(|(key, _)| *key);
        changes.dedup_by_key(|(key, _)| *key);
        let changes: Vec<([u8; 1], Option<Vec<u8>>)> = changes
            .into_iter()
            .map(|(key, length)| ([b'a' + key], length.map(|l| vec![l; usize::from(l)])))
            .collect();
        let changes: Vec<(&[u8], Option<&[u8]>)> =
            changes.iter().map(|(key, value)| (&key[..], value.as_deref())).collect();
        self.store.write(&changes);
    }

    fn create(&mut self, stream: usize, keys: (u8, u8), back: i64, flags: u8) {
        let key = char::from(b'a' + keys.0).to_string();
        let end = match keys.1 {
            0..4 => String::new(),
            4..6 => "\0".to_owned(),
            other => char::from(b'a' + keys.0 + other - 5).to_string(),
        };
        let start = if back == i64::MAX { 0 } else { (self.store.revision().0 - back).max(0) };
        self.clients[stream].create(Create {
            range: range(&key, &end),
            start_revision: Revision(start),
            prev_kv: flags & 1 != 0,
            fragment: flags & 2 != 0,
            no_put: flags & 0b1100 == 0b0100,
            no_delete: flags & 0b1100 == 0b1000,
            ..Create::default()
        });
    }

    /// Resumable: a watcher that starts where another stopped receives exactly the remaining
    /// events.
    fn resume(&mut self, stream: usize, nth: usize) {
        let client = &mut self.clients[stream];
        let Some(watcher) = client.some_id(nth).and_then(|id| {
            client.stream.cancel(id);
            client.watchers.get(&id)
        }) else {
            return;
        };
        if watcher.newest.next() > watcher.start {
            let start_revision = watcher.newest.next();
            let create = Create { start_revision, ..watcher.create.clone() };
            let delivered = watcher.delivered;
            let mut resumed = ModelWatcher::new(create.clone());
            resumed.start = start_revision;
            let before = watcher.expected_events(&self.store.log).count();
            let after = resumed.expected_events(&self.store.log).count();
            assert_eq!(before, delivered + after, "resumable");
            client.create(create);
        }
    }

    fn compact(&mut self, back: i64, announced: bool) {
        let revision = Revision(self.store.revision().0 - back);
        if revision <= self.store.compact_revision() || revision < Revision(1) {
            return;
        }
        if announced {
            self.store.compact(revision);
        } else {
            self.store.compact_unannounced(revision);
        }
    }

    /// Drains all streams and checks that each remaining watcher has received all its events.
    async fn finish(mut self) {
        self.store.publish();
        self.store.wait_for_dispatch().await;
        for client in &mut self.clients {
            let pause = Duration::from_millis(1);
            while let Ok(taken) = tokio::time::timeout(pause, next(&mut client.stream)).await {
                client.receive(&taken.expect("a running engine"), &self.store);
            }
            assert!(client.pending_creates.is_empty(), "every create is answered");
            for watcher in client.watchers.values() {
                let expected_events = watcher.expected_events(&self.store.log).count();
                assert_eq!(watcher.delivered, expected_events, "reliable: no gap at the end");
            }
            let revision = self.store.revision();
            let started = client.watchers.values().all(|f| f.create.start_revision <= revision);
            client.stream.progress();
            let progress = next(&mut client.stream).now_or_never().flatten();
            let expected = (started && !client.watchers.is_empty()).then_some(revision);
            assert_eq!(progress.as_ref().map(|p| p.revision), expected, "bookmarkable");
            progress.iter().for_each(|progress| client.receive(progress, &self.store));
        }
        assert_eq!(self.store.hub.counts().slow_watchers, 0);
        self.clients.clear();
        let counts = self.store.hub.counts();
        assert_eq!((counts.streams, counts.watchers, counts.pending), (0, 0, 0));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]
    #[test]
    fn watch_guarantees_hold(
        steps in prop::collection::vec(step(), 1..200)
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = { runtime }.enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let mut harness = Harness::start();
            for step in steps {
                harness.run(step).await;
            }
            harness.finish().await;
        });
    }
}

/// Uses real threads: clients of different speeds, and a writer that never waits for them.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn readers_on_other_threads_miss_nothing() {
    const REVISIONS: i64 = 4000;
    let options =
        Options { max_queued_responses: 64, max_response_bytes: 4096, ..Options::default() };
    let mut store = Store::start(options);
    let mut readers = Vec::new();
    for reader in 0..8_u64 {
        let mut stream = store.hub.stream();
        let ranges: [KeyRange; 3] = [range("a", ""), range("a", "c"), range("", "\0")];
        for range in ranges {
            stream.create(Create { range, ..Create::default() });
        }
        readers.push(tokio::spawn(async move { read_until(stream, reader, REVISIONS).await }));
    }
    // Paced, so that clients fall behind and catch up.
    for revision in 2..=REVISIONS {
        let key = if revision % 2 == 0 { "a" } else { "b" };
        store.put(key, "value");
        if revision % 16 == 0 {
            tokio::task::yield_now().await;
        }
        if revision % 500 == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    store.put("a", "end");
    store.put("b", "end");
    for reader in readers {
        reader.await.expect("a reader that saw every event in order");
    }
}

/// Three watchers of one stream, each checked to see every revision of its keys up to the end.
async fn read_until(mut stream: Stream, reader: u64, revisions: i64) {
    let mut next = [2, 2, 2];
    while next.iter().any(|next| *next <= revisions) {
        let response = super::store::recv(&mut stream).await;
        let watcher = usize::try_from(response.watch_id).expect("a watch id");
        for event in &response.events {
            let revision = event.kv.mod_revision.0;
            if next[watcher] <= revisions {
                assert_eq!(revision, next[watcher], "reader {reader}, watcher {watcher}");
            }
            next[watcher] = revision + if watcher == 0 { 2 } else { 1 };
        }
        if reader % 4 == 3 && response.revision.0 % 64 == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}
