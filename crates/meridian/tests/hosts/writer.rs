//! A client that writes throughout a test, and fails it if a request fails or a write is lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::JoinHandle;
use wire::etcdserverpb as pb;

use super::isolation::watch_everything;
use crate::support::{Client, soon};

pub(super) struct Writer {
    is_done: Arc<AtomicBool>,
    task: JoinHandle<i64>,
}

impl Writer {
    /// It must be the store's only writer.
    pub(super) async fn start(mut client: Client) -> Self {
        let (requests, mut events) = watch_everything(&mut client).await;
        let is_done = Arc::new(AtomicBool::new(false));
        let is_to_end = Arc::clone(&is_done);
        let task = tokio::spawn(async move {
            let _open = requests;
            let mut last = None;
            loop {
                let is_last = is_to_end.load(Ordering::Relaxed);
                let revision = client.put("writer", "value").await.header.unwrap().revision;
                assert_eq!(revision, last.map_or(revision, |last| last + 1));
                let seen: pb::WatchResponse = soon(events.message()).await.unwrap().unwrap();
                assert_eq!(seen.events[0].kv.as_ref().unwrap().mod_revision, revision);

                last = Some(revision);
                if is_last {
                    return revision;
                }
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
        });
        Self { is_done, task }
    }

    /// Writes once more, and returns that revision.
    pub(super) async fn finish(self) -> i64 {
        self.is_done.store(true, Ordering::Relaxed);
        self.task.await.unwrap()
    }
}
