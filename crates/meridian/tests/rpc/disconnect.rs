//! Pitfall ab: disconnected clients leak nothing.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, future};
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use tokio::sync::watch;
use wire::etcdserverpb as pb;

use super::support::{Client, Server, eventually, everything};
use super::watch::create;

const CLIENTS: usize = 40;

/// A journal whose appends block while `stuck` is set.
#[derive(Default)]
struct BlockingJournal {
    inner: MemoryJournal,
    stuck: watch::Sender<bool>,
}

impl Journal for BlockingJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        let mut stuck = self.stuck.subscribe();
        let result = self.inner.append(slot, nonce, body);
        async move {
            stuck.wait_for(|stuck| !stuck).await.expect("the journal lives");
            result.await
        }
        .boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        self.inner.read(from, limit)
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.inner.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.tail()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.inner.trim(before)
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.inner.successor()
    }
}

/// A client with two watchers and a keep-alive stream.
async fn streaming_client(server: &Server) -> (Client, impl Sized) {
    let mut client = server.client().await;
    let (requests, mut responses) = client.talk("/etcdserverpb.Watch/Watch").await;
    for _ in 0..2 {
        requests.send(create(pb::WatchCreateRequest::default())).await.unwrap();
        let created: pb::WatchResponse = responses.message().await.unwrap().unwrap();
        assert!(created.created);
    }
    let (renew, mut renewed) = client.talk("/etcdserverpb.Lease/LeaseKeepAlive").await;
    renew.send(pb::LeaseKeepAliveRequest { id: 7 }).await.unwrap();
    let result: pb::LeaseKeepAliveResponse = renewed.message().await.unwrap().unwrap();
    assert_eq!(result.ttl, 60);
    (client, (requests, responses, renew, renewed))
}

#[tokio::test]
async fn disconnected_clients_leak_nothing() {
    let journal = Arc::new(BlockingJournal::default());
    let shared: Arc<dyn Journal> = Arc::<BlockingJournal>::clone(&journal);
    let request_timeout = Duration::from_secs(600);
    let options = engine::Options { request_timeout, ..engine::Options::default() };
    let server = Server::over(shared, options).await;
    let mut remaining = server.client().await;
    let grant = pb::LeaseGrantRequest { ttl: 60, id: 7 };
    let path = "/etcdserverpb.Lease/LeaseGrant";
    remaining.call::<_, pb::LeaseGrantResponse>(path, grant).await.unwrap();
    journal.stuck.send_replace(true);
    let mut held = remaining.clone();
    let held = tokio::spawn(async move { held.put("held", "v").await });
    let engine = server.engine.clone();
    eventually("one put is on its way", || engine.status().pending == 1).await;
    let tasks = tokio::runtime::Handle::current().metrics();
    let before = tasks.num_alive_tasks();

    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        clients.push(streaming_client(&server).await);
    }
    let puts: Vec<_> = clients
        .iter()
        .map(|(client, _)| {
            let mut client = client.clone();
            tokio::spawn(async move { client.put("gone", "v").await })
        })
        .collect();
    eventually("their puts wait", || engine.status().pending == 1 + CLIENTS).await;
    let counts = engine.hub().counts();
    assert_eq!((counts.streams, counts.watchers), (CLIENTS, 2 * CLIENTS));
    assert!(tasks.num_alive_tasks() > before + CLIENTS);

    for put in &puts {
        put.abort();
    }
    drop(future::join_all(puts).await);
    drop(clients);
    eventually("no stream, no watcher, no task is left", || {
        let counts = engine.hub().counts();
        (counts.streams, counts.watchers) == (0, 0) && tasks.num_alive_tasks() <= before
    })
    .await;
    journal.stuck.send_replace(false);
    assert_eq!(held.await.unwrap().header.unwrap().revision, 2);
    eventually("no request is left", || engine.status().pending == 0).await;
    let listed = remaining.range(everything()).await.unwrap();
    assert_eq!((listed.header.unwrap().revision, listed.count), (2, 1), "canceled puts ran");
}
