//! Starts members, in a way that the simulation replaces, and runs them.

use std::collections::BTreeMap;
use std::future::pending;

use futures::FutureExt;
use futures::future::BoxFuture;
use server::hosted::{DiskError, Site, StoreName, Tenant};
use server::member::{Member, MemberError, Stopped};
use server::start::StartError;
use tokio::sync::oneshot;

use crate::catalogue::Catalogue;

/// Starts the members of one host, and keeps their folders.
pub trait Members: Send + Sync + 'static {
    /// See [`Site::start`].
    fn start<'a>(&'a self, tenant: &'a Tenant) -> BoxFuture<'a, Result<Member, MemberError>>;

    /// See [`Site::forget`].
    fn forget(&self, store: StoreName) -> BoxFuture<'_, Result<(), MemberError>>;

    /// See [`Site::forget_erased`].
    fn forget_erased(&self, store: StoreName) -> BoxFuture<'_, Result<(), MemberError>> {
        self.forget(store)
    }

    /// The stores that have a folder on this host.
    fn local_stores(&self) -> Vec<StoreName>;

    /// See [`Site::keeps_lost_entries`].
    fn keeps_lost_entries(&self, _store: StoreName) -> bool {
        false
    }

    /// See [`Backends::addresses`](server::hosted::Backends::addresses).
    fn backend_addresses(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// See [`Backends::outage_of`](server::hosted::Backends::outage_of).
    fn outage_of(&self, _store: StoreName) -> BoxFuture<'_, String> {
        pending().boxed()
    }

    /// See [`Backends::check`](server::hosted::Backends::check).
    fn check_backend<'a>(
        &'a self,
        name: &'a str,
        catalogue: &'a Catalogue,
    ) -> BoxFuture<'a, Result<(), StartError>>;

    /// See [`Backends::answer_others`](server::hosted::Backends::answer_others).
    fn answer_others<'a>(&'a self, _backend: &'a str) -> BoxFuture<'a, ()> {
        pending().boxed()
    }

    /// See [`Backends::note_default`](server::hosted::Backends::note_default).
    fn note_default_backend(&self, _error: Option<String>) {}

    /// See [`Site::free_disk`].
    fn free_disk(&self) -> Option<u64> {
        None
    }

    /// See [`Site::check_disk`].
    fn check_disk(&self) -> BoxFuture<'_, Result<(), DiskError>>;
}

impl Members for Site {
    fn start<'a>(&'a self, tenant: &'a Tenant) -> BoxFuture<'a, Result<Member, MemberError>> {
        Site::start(self, tenant).boxed()
    }

    fn forget(&self, store: StoreName) -> BoxFuture<'_, Result<(), MemberError>> {
        Site::forget(self, store).boxed()
    }

    fn forget_erased(&self, store: StoreName) -> BoxFuture<'_, Result<(), MemberError>> {
        Site::forget_erased(self, store).boxed()
    }

    fn local_stores(&self) -> Vec<StoreName> {
        Site::local_stores(self)
    }

    fn keeps_lost_entries(&self, store: StoreName) -> bool {
        Site::keeps_lost_entries(self, store)
    }

    fn backend_addresses(&self) -> BTreeMap<String, String> {
        self.backends().addresses()
    }

    fn outage_of(&self, store: StoreName) -> BoxFuture<'_, String> {
        self.backends().outage_of(store).boxed()
    }

    fn check_disk(&self) -> BoxFuture<'_, Result<(), DiskError>> {
        Site::check_disk(self).boxed()
    }

    fn check_backend<'a>(
        &'a self,
        name: &'a str,
        catalogue: &'a Catalogue,
    ) -> BoxFuture<'a, Result<(), StartError>> {
        Box::pin(async move {
            // The first check notes the database in the service's record.
            drop(catalogue.subscribe().wait_for(|contents| contents.service.is_some()).await);
            self.backends().check(name).await
        })
    }

    fn answer_others<'a>(&'a self, backend: &'a str) -> BoxFuture<'a, ()> {
        self.backends().answer_others(backend).boxed()
    }

    fn note_default_backend(&self, error: Option<String>) {
        self.backends().note_default(error);
    }

    fn free_disk(&self) -> Option<u64> {
        Site::free_disk(self)
    }
}

/// As [`Member::run`], but polls `stop` beside the member and not within it. What `stop` logs is
/// the host's, and would otherwise pass for a line of the member.
pub(crate) async fn run_beside(
    member: Member,
    stop: impl Future<Output = &'static str>,
) -> Result<Stopped, MemberError> {
    let (sender, reason) = oneshot::channel();
    let pass_on = async {
        sender.send(stop.await).ok();
        pending().await
    };
    tokio::select! {
        biased;
        stopped = Box::pin(member.run(async { reason.await.unwrap_or_default() })) => stopped,
        never = pass_on => never,
    }
}
