//! One example for each watch behaviour of etcd.

use std::time::Duration;

use state::{KeyValue, Revision};

use super::store::{Response, Store, assert_quiet, created, events_of, next, on, recv};
use crate::watch::{Create, Options};

fn put(key: &str, value: &str) -> (String, Option<String>) {
    (key.into(), Some(value.into()))
}

fn deleted(key: &str) -> (String, Option<String>) {
    (key.into(), None)
}

#[tokio::test(start_paused = true)]
async fn only_watched_writes_need_the_dispatch_loop() {
    let mut store = Store::start(Options::default());
    let unwatched = store.put("a", "0");
    let mut stream = store.hub.stream();
    stream.create(on("a", ""));
    store.put("a", "1");
    assert_eq!(store.hub.seen(), unwatched);
}

#[tokio::test(start_paused = true)]
async fn new_watcher_receives_only_later_events() {
    let mut store = Store::start(Options::default());
    store.put("a", "0");
    let mut stream = store.hub.stream();
    stream.create(on("a", ""));
    let first = recv(&mut stream).await;
    let expected = Response { created: true, revision: Revision(2), ..Response::default() };
    assert_eq!(first, expected);
    store.put("b", "other");
    let revision = store.put("a", "1");
    let response = recv(&mut stream).await;
    assert_eq!((response.revision, events_of(&response)), (revision, vec![put("a", "1")]));
    let revision = store.delete("a");
    let response = recv(&mut stream).await;
    assert_eq!(events_of(&response), [deleted("a")]);
    let kv = &response.events[0].kv;
    let bare = KeyValue { key: "a".into(), mod_revision: revision, ..KeyValue::default() };
    assert_eq!(*kv, bare);
    assert_quiet(&mut stream).await;
}

#[tokio::test(start_paused = true)]
async fn new_watcher_skips_a_published_but_undispatched_write() {
    let mut store = Store::start(Options::default());
    // The hub does not run between this write and the create.
    store.put("a", "0");
    let mut stream = store.hub.stream();
    stream.create(on("a", ""));
    assert_eq!(recv(&mut stream).await.revision, Revision(2));
    assert_quiet(&mut stream).await;
}

#[tokio::test(start_paused = true)]
async fn one_revision_is_one_response() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    created(&mut stream, on("a", "c")).await;
    store.write(&[(b"a", Some(b"1")), (b"b", Some(b"2")), (b"c", Some(b"3"))]);
    store.write(&[(b"a", None)]);
    store.publish();
    let response = recv(&mut stream).await;
    assert_eq!(
        (response.revision, events_of(&response)),
        (Revision(2), vec![put("a", "1"), put("b", "2")])
    );
    let response = recv(&mut stream).await;
    assert_eq!((response.revision, events_of(&response)), (Revision(3), vec![deleted("a")]));
}

#[tokio::test(start_paused = true)]
async fn ids_start_at_zero_and_skip_those_in_use() {
    let store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    assert_eq!(created(&mut stream, on("a", "")).await, 0);
    assert_eq!(created(&mut stream, Create { watch_id: 1, ..on("a", "") }).await, 1);
    assert_eq!(created(&mut stream, Create { watch_id: -7, ..on("a", "") }).await, -7);
    assert_eq!(created(&mut stream, on("a", "")).await, 2);
    stream.create(Create { watch_id: 1, ..on("b", "") });
    let refused = recv(&mut stream).await;
    assert!(refused.created && refused.canceled);
    assert_eq!(refused.watch_id, -1);
    assert_eq!(refused.cancel_reason, "mvcc: duplicate watch ID provided on the WatchStream");
    stream.cancel(1);
    assert!(recv(&mut stream).await.canceled);
    assert_eq!(created(&mut stream, Create { watch_id: 1, ..on("b", "") }).await, 1);
}

#[tokio::test(start_paused = true)]
async fn invalid_create_is_refused_without_closing_the_stream() {
    let store = Store::start(Options { max_watchers_per_stream: 1, ..Options::default() });
    let mut stream = store.hub.stream();
    for (create, reason) in [
        (on("b", "b"), "mvcc: watcher range is empty"),
        (on("b", "a"), "mvcc: watcher range is empty"),
        (on("", "\0\0\0").start(-1), "etcdserver: mvcc: required revision has been compacted"),
        (on("b", "a").start(-1), "etcdserver: mvcc: required revision has been compacted"),
    ] {
        stream.create(create);
        let expected = Response {
            watch_id: -1,
            revision: Revision(1),
            created: true,
            canceled: true,
            cancel_reason: reason.into(),
            ..Response::default()
        };
        assert_eq!(recv(&mut stream).await, expected);
    }
    assert_eq!(created(&mut stream, on("a", "")).await, 0);
    stream.create(on("a", ""));
    assert_eq!(recv(&mut stream).await.cancel_reason, "meridian: too many watchers on this stream");
}

#[tokio::test(start_paused = true)]
async fn open_ranges_and_the_empty_key_match() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    let all = created(&mut stream, on("", "\0")).await;
    let from_b = created(&mut stream, on("b", "\0")).await;
    let smallest = created(&mut stream, on("", "")).await;
    store.put("a", "1");
    assert_eq!(recv(&mut stream).await.watch_id, all);
    store.put("\0", "1");
    let mut ids = [recv(&mut stream).await.watch_id, recv(&mut stream).await.watch_id];
    ids.sort_unstable();
    assert_eq!(ids, [all, smallest]);
    store.put("zz", "1");
    let mut ids = [recv(&mut stream).await.watch_id, recv(&mut stream).await.watch_id];
    ids.sort_unstable();
    assert_eq!(ids, [all, from_b]);
}

#[tokio::test(start_paused = true)]
async fn history_arrives_in_one_response_before_live_events() {
    let mut store = Store::start(Options::default());
    for value in ["1", "2", "3"] {
        store.put("a", value);
    }
    let mut stream = store.hub.stream();
    created(&mut stream, on("a", "").start(3)).await;
    let response = recv(&mut stream).await;
    assert_eq!(
        (response.revision, events_of(&response)),
        (Revision(4), vec![put("a", "2"), put("a", "3")])
    );
    store.put("a", "4");
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "4")]);
    assert_eq!(store.hub.counts().slow_watchers, 0);
}

/// The hub advances while the stream reads history, so the first attempt to sync must fail.
#[tokio::test(start_paused = true)]
async fn a_watcher_overtaken_while_it_catches_up_misses_nothing() {
    let mut store = Store::start(Options::default());
    store.put("a", "1");
    let mut stream = store.hub.stream();
    stream.create(on("a", "").start(2));
    let earlier = store.view();
    store.put("a", "2");
    store.wait_for_dispatch().await;
    stream.read_history(&earlier);
    assert_eq!(store.hub.counts().slow_watchers, 1);
    assert!(recv(&mut stream).await.created);
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "1")]);
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "2")]);
    assert_eq!(store.hub.counts().slow_watchers, 0);
    store.put("a", "3");
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "3")]);
}

/// A scan that pauses can end on a view that is newer than the one that its stream has just taken.
#[tokio::test(start_paused = true)]
async fn a_watcher_that_has_read_ahead_of_the_hub_gets_no_event_twice() {
    let mut store = Store::start(Options::default());
    for _ in 0..3000 {
        store.put("other", "");
    }
    store.wait_for_dispatch().await;
    let mut stream = store.hub.stream();
    stream.create(on("a", "").start(2));
    let published = store.view();
    store.write(&[(b"a", Some(b"1"))]);

    stream.read_history(&store.view());
    stream.read_history(&published);
    store.put("a", "2");
    assert!(recv(&mut stream).await.created);
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "1")]);
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "2")]);
}

#[tokio::test(start_paused = true)]
async fn fully_filtered_responses_are_not_sent() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    let puts = created(&mut stream, Create { no_delete: true, ..on("a", "b") }).await;
    let deletes = created(&mut stream, Create { no_put: true, ..on("a", "b") }).await;
    created(&mut stream, Create { no_put: true, no_delete: true, ..on("a", "b") }).await;
    store.put("a", "1");
    let response = recv(&mut stream).await;
    assert_eq!((response.watch_id, events_of(&response)), (puts, vec![put("a", "1")]));
    store.delete("a");
    let response = recv(&mut stream).await;
    assert_eq!((response.watch_id, events_of(&response)), (deletes, vec![deleted("a")]));
    assert_quiet(&mut stream).await;
    let mut late = store.hub.stream();
    created(&mut late, Create { no_put: true, ..on("a", "b").start(1) }).await;
    assert_eq!(events_of(&recv(&mut late).await), [deleted("a")]);
    assert_quiet(&mut late).await;
}

#[tokio::test(start_paused = true)]
async fn prev_kv_is_sent_only_on_request() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    created(&mut stream, Create { watch_id: 1, prev_kv: true, ..on("a", "") }).await;
    created(&mut stream, Create { watch_id: 2, ..on("a", "") }).await;
    store.put("a", "1");
    store.put("a", "2");
    store.delete("a");
    let mut previous = Vec::new();
    for _ in 0..6 {
        let response = recv(&mut stream).await;
        let kv = response.events[0].prev_kv.clone();
        if response.watch_id == 1 {
            previous.push(kv.map(|kv| (kv.value, kv.mod_revision.0, kv.version)));
        } else {
            assert_eq!(kv, None);
        }
    }
    assert_eq!(previous, [None, Some(("1".into(), 2, 1)), Some(("2".into(), 3, 2))]);
}

#[tokio::test(start_paused = true)]
async fn a_start_before_the_compaction_is_created_then_cancelled() {
    let mut store = Store::start(Options::default());
    for value in ["1", "2", "3"] {
        store.put("a", value);
    }
    store.compact(Revision(3));
    let mut stream = store.hub.stream();
    let id = created(&mut stream, on("a", "").start(2)).await;
    let compacted = Response {
        watch_id: id,
        canceled: true,
        compact_revision: Revision(3),
        ..Response::default()
    };
    assert_eq!(recv(&mut stream).await, compacted);
    assert_eq!(store.hub.counts().watchers, 0);
    // Its id stays taken until the client cancels it.
    stream.create(Create { watch_id: 9, ..on("a", "").start(1) });
    assert!(recv(&mut stream).await.created);
    assert_eq!(recv(&mut stream).await.compact_revision, Revision(3));
    stream.create(Create { watch_id: 9, ..on("a", "") });
    assert_eq!(recv(&mut stream).await.watch_id, -1);
    stream.cancel(9);
    assert!(recv(&mut stream).await.canceled);
    assert_eq!(created(&mut stream, Create { watch_id: 9, ..on("a", "") }).await, 9);
}

#[tokio::test(start_paused = true)]
async fn a_tombstone_at_the_compacted_revision_is_seen() {
    let mut store = Store::start(Options::default());
    store.put("a", "1");
    let tombstone = store.delete("a");
    store.put("b", "1");
    store.compact(tombstone);
    let mut stream = store.hub.stream();
    created(&mut stream, on("", "\0").start(tombstone.0)).await;
    assert_eq!(events_of(&recv(&mut stream).await), [deleted("a"), put("b", "1")]);
}

#[tokio::test(start_paused = true)]
async fn a_future_start_gets_neither_older_events_nor_progress() {
    let interval = Duration::from_millis(100);
    let mut store = Store::start(Options { progress_interval: interval, ..Options::default() });
    let mut stream = store.hub.stream();
    let create = Create { progress_notify: true, ..on("a", "").start(4) };
    stream.create(create);
    assert_eq!(recv(&mut stream).await.revision, Revision(1));
    store.put("a", "2");
    store.put("a", "3");
    stream.progress();
    let waited = tokio::time::timeout(interval * 5, stream.next()).await;
    assert!(waited.is_err(), "{waited:?}");
    store.put("a", "4");
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "4")]);
    stream.progress();
    let progress = Response { watch_id: -1, revision: Revision(4), ..Response::default() };
    assert_eq!(recv(&mut stream).await, progress);
    let progress = Response { watch_id: 0, revision: Revision(4), ..Response::default() };
    assert_eq!(recv(&mut stream).await, progress);
}

#[tokio::test(start_paused = true)]
async fn requested_progress_follows_the_events_it_covers() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    stream.progress();
    assert_quiet(&mut stream).await;
    created(&mut stream, on("a", "")).await;
    created(&mut stream, on("b", "")).await;
    // The hub has not dispatched this write yet, so the progress response must wait.
    let revision = store.put("a", "1");
    stream.progress();
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "1")]);
    let progress = Response { watch_id: -1, revision, ..Response::default() };
    assert_eq!(recv(&mut stream).await, progress);
    stream.progress();
    stream.progress();
    assert_eq!(recv(&mut stream).await, progress);
    assert_eq!(recv(&mut stream).await, progress);
    assert_quiet(&mut stream).await;
}

#[tokio::test(start_paused = true)]
async fn no_progress_covers_the_events_that_a_watcher_has_lost() {
    for is_revoked in [false, true] {
        let mut store = Store::start(Options::default());
        let mut stream = store.hub.stream();
        created(&mut stream, on("a", "")).await;
        created(&mut stream, on("b", "")).await;
        let revision = store.put("a", "1");
        store.wait_for_dispatch().await;
        stream.progress();

        if is_revoked {
            stream.revoke(0, "why");
        } else {
            assert_eq!(events_of(&recv(&mut stream).await), [put("a", "1")]);
            stream.abandon(0, "why");
        }
        let next = recv(&mut stream).await;
        assert!(next.canceled && next.watch_id == 0, "{next:?}");

        stream.progress();
        let progress = Response { watch_id: -1, revision, ..Response::default() };
        assert_eq!(recv(&mut stream).await, progress);
    }
}

#[tokio::test(start_paused = true)]
async fn no_progress_while_a_watcher_is_unsynced() {
    let mut store = Store::start(Options::default());
    store.put("a", "1");
    let mut stream = store.hub.stream();
    created(&mut stream, on("b", "")).await;
    stream.create(on("a", "").start(1));
    store.wait_for_dispatch().await;
    stream.progress();
    assert!(recv(&mut stream).await.created);
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "1")]);
    assert_quiet(&mut stream).await;
    stream.progress();
    assert_eq!(recv(&mut stream).await.watch_id, -1);
}

#[tokio::test(start_paused = true)]
async fn idle_watchers_receive_periodic_progress() {
    let interval = Duration::from_secs(1);
    let mut store = Store::start(Options { progress_interval: interval, ..Options::default() });
    let mut stream = store.hub.stream();
    let busy = created(&mut stream, Create { progress_notify: true, ..on("a", "") }).await;
    let quiet = created(&mut stream, Create { progress_notify: true, ..on("b", "") }).await;
    created(&mut stream, on("c", "")).await;
    let started = tokio::time::Instant::now();
    let revision = store.put("a", "1");
    assert_eq!(recv(&mut stream).await.watch_id, busy);
    let progress = Response { watch_id: quiet, revision, ..Response::default() };
    assert_eq!(recv(&mut stream).await, progress);
    let first = started.elapsed();
    assert!(first >= interval && first <= interval * 11 / 10 + Duration::from_millis(2));
    let mut notified = [recv(&mut stream).await.watch_id, recv(&mut stream).await.watch_id];
    notified.sort_unstable();
    assert_eq!(notified, [busy, quiet]);
}

#[tokio::test(start_paused = true)]
async fn cancel_stops_events() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    created(&mut stream, on("a", "")).await;
    created(&mut stream, on("a", "")).await;
    stream.cancel(77);
    assert_quiet(&mut stream).await;
    stream.cancel(0);
    let response = Response { revision: Revision(1), canceled: true, ..Response::default() };
    assert_eq!(recv(&mut stream).await, response);
    store.put("a", "1");
    assert_eq!(recv(&mut stream).await.watch_id, 1);
    assert_quiet(&mut stream).await;
    // Cancel an unsynced watcher.
    stream.create(on("a", "").start(1));
    stream.cancel(2);
    assert!(recv(&mut stream).await.created);
    assert!(recv(&mut stream).await.canceled);
    assert_quiet(&mut stream).await;
    assert_eq!(store.hub.counts().watchers, 1);
}

#[tokio::test(start_paused = true)]
async fn a_revision_of_many_turns_is_one_response_and_a_late_watcher_gets_all_of_it() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    created(&mut stream, on("0", "9")).await;
    let keys: Vec<String> = (0..20_000).map(|key| format!("{key:05}")).collect();
    store.write(&keys.iter().map(|key| (key.as_bytes(), Some(&b""[..]))).collect::<Vec<_>>());
    store.publish();

    // The hub has begun the revision, and each of these comes while the one before reads it from
    // history.
    tokio::task::yield_now().await;
    assert!(store.hub.seen() < store.revision());
    let mut responses = Vec::new();
    for end in ["8", "7", "6"] {
        stream.create(on("0", end).start(2));
        for _ in 0..3 {
            responses.extend(futures::FutureExt::now_or_never(next(&mut stream)).flatten());
        }
    }
    while responses.len() < 7 {
        responses.push(recv(&mut stream).await);
    }

    responses.retain(|response| !response.created);
    responses.sort_by_key(|response| response.watch_id);
    let sizes: Vec<_> = responses.iter().map(|one| (one.watch_id, one.events.len())).collect();
    assert_eq!(sizes, [(0, 20_000), (1, 20_000), (2, 20_000), (3, 20_000)]);
    assert_quiet(&mut stream).await;
}

#[tokio::test(start_paused = true)]
async fn watchers_beyond_their_memory_are_refused_until_others_end() {
    let store = Store::start(Options { max_watcher_bytes: Some(3000), ..Options::default() });
    let mut stream = store.hub.stream();
    let long = "k".repeat(2000);
    let first = created(&mut stream, on(&long, "")).await;

    stream.create(on(&long, ""));
    assert!(recv(&mut stream).await.cancel_reason.contains("--memory-limit"));
    stream.cancel(first);
    assert!(recv(&mut stream).await.canceled);
    created(&mut stream, on(&long, "")).await;
}

#[tokio::test(start_paused = true)]
async fn streams_end_when_the_engine_stops() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    created(&mut stream, on("a", "")).await;
    store.put("a", "1");
    let hub = store.hub.clone();
    drop(store);
    assert_eq!(events_of(&recv(&mut stream).await), [put("a", "1")]);
    assert_eq!(next(&mut stream).await, None);
    assert_eq!(next(&mut hub.stream()).await, None);
}

#[tokio::test(start_paused = true)]
async fn synced_watcher_receives_events_compacted_before_dispatch() {
    let mut store = Store::start(Options::default());
    let mut stream = store.hub.stream();
    created(&mut stream, Create { prev_kv: true, ..on("a", "") }).await;
    // The hub does not run until all of this is applied.
    for value in ["1", "2", "3"] {
        store.put("a", value);
    }
    store.compact(Revision(4));
    store.put("a", "4");
    for value in ["1", "2", "3", "4"] {
        assert_eq!(events_of(&recv(&mut stream).await), [put("a", value)]);
    }
    // Without `before_compaction` the watcher is cancelled; it never sees a gap.
    store.put("a", "5");
    store.put("a", "6");
    let revision = store.revision();
    store.compact_unannounced(revision);
    assert_eq!(recv(&mut stream).await.compact_revision, revision);
}

trait Start {
    fn start(self, revision: i64) -> Self;
}

impl Start for Create {
    fn start(self, revision: i64) -> Self {
        Self { start_revision: Revision(revision), ..self }
    }
}
