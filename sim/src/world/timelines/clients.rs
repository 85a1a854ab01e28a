//! The clients. They tell the ledger all that they learn.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use engine::watch::{Create, EventKind, Response};
use state::{Command, DeleteRange, KeyRange, Put, Reply, Revision};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::context::Context;
use super::ledger::{self, Change, Content, KEYS, text};
use super::network::Endpoint;

const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Values are padded to this length, so that some go to value files.
const VALUE_BYTES: usize = 100;

/// Starts the clients, which run until the end of the run.
pub(super) fn spawn(context: &Arc<Context>) {
    for _ in 0..2 {
        spawn_local(call_for_ever(Arc::clone(context)));
        spawn_local(Informer { context: Arc::clone(context), cache: None }.run());
    }
}

/// Calls every member that serves, whatever its site: a drill's, and one that should have been
/// stopped.
async fn call_for_ever(context: Arc<Context>) {
    loop {
        sleep(context.millis(20, 400)).await;
        let Some(endpoint) = context.pick(&context.network.all()) else { continue };
        if context.chance(700) {
            write(&context, &endpoint).await;
        } else {
            read(&context, &endpoint).await;
        }
    }
}

/// Puts or deletes a key. Returns the revision of the response, if there is one.
pub(super) async fn write(context: &Context, endpoint: &Endpoint) -> Option<Revision> {
    let key = KEYS[context.below(KEYS.len())];
    let value = context.chance(850).then(|| format!("v{}", context.unique()));
    let command = match &value {
        Some(value) => {
            let value = format!("{value:VALUE_BYTES$}").into();
            Command::Put(Put { key: key.into(), value, ..Put::default() })
        }
        None => {
            let range = KeyRange::point(Bytes::from(key));
            Command::DeleteRange(DeleteRange { range, prev_kv: false })
        }
    };

    let outcome = call(context, endpoint.engine.commit(command)).await?;
    if !matches!(outcome.result.ok()?, Reply::DeleteRange { deleted: 0, .. }) {
        let source = format!("a write on {}", endpoint.label);
        context.ledger.note_change(outcome.revision, &Change { key: key.into(), value }, &source);
    }
    Some(outcome.revision)
}

async fn read(context: &Context, endpoint: &Endpoint) {
    let view = if context.chance(500) {
        call(context, endpoint.engine.linearizable_view()).await
    } else {
        call(context, async { endpoint.engine.serializable_view() }).await
    };
    let Some(view) = view else { return };
    if ledger::lacks_values(&endpoint.engine, &view) {
        return;
    }
    context.ledger.note_view(&view, &format!("a read on {}", endpoint.label));

    if context.chance(20) {
        let revision = Revision((view.revision().0 - 5).max(1));
        call(context, endpoint.engine.commit(Command::Compact { revision })).await;
    }
}

async fn call<T, E>(context: &Context, request: impl Future<Output = Result<T, E>>) -> Option<T> {
    context.traffic.calls.fetch_add(1, Relaxed);
    let response = timeout(CALL_TIMEOUT, request).await.ok()?.ok()?;
    context.traffic.answered.fetch_add(1, Relaxed);
    Some(response)
}

/// A client like kube-apiserver. It lists once, and then keeps its cache current with watches that
/// resume where the last one ended, until one is refused as compacted. It never learns that the
/// store was restored.
struct Informer {
    context: Arc<Context>,
    cache: Option<Cache>,
}

struct Cache {
    revision: Revision,
    content: Content,
}

impl Informer {
    async fn run(mut self) {
        let context = Arc::clone(&self.context);
        loop {
            sleep(context.millis(50, 1_000)).await;
            let endpoints = context.network.of_site(context.production.load(Relaxed));
            let Some(endpoint) = context.pick(&endpoints) else { continue };
            tokio::select! {
                biased;
                () = endpoint.closed() => {}
                () = endpoint.engine.cluster().leader_gone() => {}
                () = sleep(context.millis(500, 5_000)) => {}
                _ = self.follow(&endpoint) => {}
            }
        }
    }

    /// Returns when the connection fails.
    async fn follow(&mut self, endpoint: &Endpoint) -> Option<()> {
        let source = format!("an informer on {}", endpoint.label);
        let cache = match &mut self.cache {
            Some(cache) => cache,
            None => {
                let view = call(&self.context, endpoint.engine.linearizable_view()).await?;
                if ledger::lacks_values(&endpoint.engine, &view) {
                    return None;
                }
                self.context.ledger.note_view(&view, &source);
                self.cache
                    .insert(Cache { revision: view.revision(), content: ledger::content(&view) })
            }
        };

        let mut stream = endpoint.engine.watch();
        let range = KeyRange::everything();
        let start_revision = cache.revision.next();
        stream.create(Create { range, start_revision, ..Create::default() });
        loop {
            let Response { compact_revision, canceled, events, .. } =
                stream.next().await?.copied().ok()?;
            if compact_revision > Revision(0) {
                self.context.counts().relists += 1;
                self.cache = None;
                return None;
            }
            if canceled {
                return None;
            }

            for event in events {
                let value = (event.kind == EventKind::Put).then(|| text(&event.kv.value));
                let change = Change { key: text(&event.kv.key), value };
                self.context.traffic.watched.fetch_add(1, Relaxed);
                self.context.ledger.note_change(event.kv.mod_revision, &change, &source);
                cache.apply(event.kv.mod_revision, change);
                self.context.informed.fetch_max(cache.revision.0, Relaxed);
                self.context.ledger.note_content(cache.revision, &cache.content, &source);
            }
        }
    }
}

impl Cache {
    fn apply(&mut self, revision: Revision, Change { key, value }: Change) {
        self.revision = revision;
        match value {
            Some(value) => self.content.insert(key, value),
            None => self.content.remove(&key),
        };
    }
}
