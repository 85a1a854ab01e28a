//! Lets a member fetch a value file while one of its reads waits for it.
//!
//! Such a read blocks its thread. A server has other threads, on which the journal's client goes
//! on, but here all tasks share one. So a fetch gets a runtime and a client of its own. It meets
//! the same faults as any request, but takes none of the run's time.

use std::ops::Range;
use std::sync::Arc;

use futures::future::{BoxFuture, ready};
use futures::{FutureExt, StreamExt, stream};
use journal::{FailureSignal, JournalError, Object, Objects, Pieces};
use tokio::runtime::{Builder, RngSeed};

use super::bucket::Client;
use super::context::Context;
use super::documents::SiteJournal;
use crate::machine::journal::is_fetching;

/// The objects beside a member's journal.
pub(super) struct MemberObjects {
    pub(super) journal: Arc<SiteJournal>,
    pub(super) database: Arc<Client>,
    pub(super) cluster: &'static str,
    pub(super) context: Arc<Context>,
}

impl MemberObjects {
    /// Carries out `request` without the run's runtime.
    fn on_this_thread<T>(
        &self,
        request: impl AsyncFnOnce(SiteJournal) -> Result<T, JournalError>,
    ) -> Result<T, JournalError> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(&self.context.unique().to_le_bytes()))
            .build()
            .expect("a runtime without I/O");
        runtime.block_on(async {
            let client = self.database.another();
            let opened = SiteJournal::open(client, self.cluster, FailureSignal::default());
            request(opened.await?).await
        })
    }
}

impl Objects for MemberObjects {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        if !is_fetching() {
            return self.journal.put(name, pieces);
        }
        ready(self.on_this_thread(async |journal| journal.put(name, pieces).await)).boxed()
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        self.journal.get(name)
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        if !is_fetching() {
            return self.journal.get_range(name, range);
        }

        let response = self.on_this_thread(async |journal| {
            let Some(pieces) = journal.get_range(name, range).await? else { return Ok(None) };
            // The task that sends the pieces ends with the runtime.
            Ok(Some(stream::iter(pieces.collect::<Vec<_>>().await).boxed()))
        });
        self.context.counts().note_fetch(&response);
        ready(response).boxed()
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        self.journal.list()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        self.journal.delete(name)
    }
}
