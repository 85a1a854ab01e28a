//! The journal below a member's engine, encryption and archive: one backend at a time, and the next
//! as soon as that is found sealed. Nothing above it notices a move.
//!
//! A member must never take the end of a sealed journal for the end of the store. So every request
//! for the tail also asks for the seal, and an append that meets it is made again, with the same
//! nonce, in the successor. If it had landed before the seal, its copy is found there.

use std::fmt;
use std::fs::File;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use config::Config;
use engine::{Database, Incarnation, incarnation};
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use journal::{
    Append, Body, Continuation, Evidence, Journal, JournalError, Nonce, Object, Objects, Pieces,
    Record, Slot, Successor, stored,
};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tracing::{Instrument, Span};

use super::backend::{Backend, Opener};
use super::mirror;
use crate::member::{DirectoryLock, MovableLock};
use crate::start::StartError;
use crate::start::journal::{Context, Opened};

const OPEN: Slot = Slot(u64::MAX);
/// A seal that got no answer can still land, and the target must then be completed from entries
/// that are still there. This is about as long as Linux goes on sending a request.
const LATE_SEAL: Duration = Duration::from_secs(20 * 60);

/// A journal that can move. It also stands for the objects and the database of the present backend.
pub(in crate::start) struct Switch {
    me: Weak<Self>,
    pub(super) opener: Opener,
    /// Journals are opened here, because callers may have no runtime.
    runtime: Handle,
    /// The member's span, by which the log of a host names the account.
    span: Span,
    /// `None` once the member has stopped.
    current: watch::Sender<Option<Arc<Backend>>>,
    /// A target that is open already, so that following the seal is quick.
    prepared: Mutex<Option<Arc<Backend>>>,
    /// The present backend is not trimmed before this time, because a seal may be on its way.
    seal_expected_until: Mutex<Option<Instant>>,
    /// Held while a seal is followed.
    following: tokio::sync::Mutex<()>,
    /// The newest entry that the member has, for the next backend to compare.
    newest: Mutex<Option<(Slot, Option<Nonce>)>>,
    /// The last slot to which this member may append at present.
    gate: watch::Sender<Slot>,
    /// Tells a mirror of an append.
    pub(super) appended: Notify,
    /// The end of the previous journal. A trim up to there may rely on a checkpoint that this one
    /// does not have.
    moved_at: AtomicU64,
    /// The lock of the data directory, for a shared journal. A file journal has its own.
    directory_lock: Mutex<Option<File>>,
}

impl Switch {
    /// Puts a switch in the place of the journal, objects and database of `opened`.
    pub(in crate::start) fn wrap(
        opened: &mut Opened,
        config: &Config,
        context: Context,
        directory_lock: Option<File>,
    ) -> Arc<Self> {
        let backend = Backend::new(config.journal.clone(), opened.clone());
        let switch = Arc::new_cyclic(|me| Self {
            me: me.clone(),
            opener: Opener { config: config.clone(), context },
            runtime: Handle::current(),
            span: Span::current(),
            current: watch::Sender::new(Some(Arc::new(backend))),
            prepared: Mutex::default(),
            seal_expected_until: Mutex::default(),
            following: tokio::sync::Mutex::default(),
            newest: Mutex::default(),
            gate: watch::Sender::new(OPEN),
            appended: Notify::new(),
            moved_at: AtomicU64::new(0),
            directory_lock: Mutex::new(directory_lock),
        });

        opened.journal = Arc::<Self>::clone(&switch);
        opened.database = Some(Arc::<Self>::clone(&switch));
        if opened.objects.is_some() {
            opened.objects = Some(Arc::<Self>::clone(&switch));
        }
        switch
    }

    /// The member's hold on its data directory.
    pub(in crate::start) fn lock(self: &Arc<Self>) -> DirectoryLock {
        DirectoryLock(Box::new(Closer(Arc::clone(self))))
    }

    pub(super) fn current(&self) -> Result<Arc<Backend>, JournalError> {
        self.current.borrow().clone().ok_or_else(closed)
    }

    pub(super) fn changes(&self) -> watch::Receiver<Option<Arc<Backend>>> {
        self.current.subscribe()
    }

    pub(super) fn prepare(&self, target: Option<Arc<Backend>>) {
        if target.is_some() {
            *self.seal_expected_until.lock() = Some(Instant::now() + LATE_SEAL);
        }
        *self.prepared.lock() = target;
    }

    /// Lets this member append only up to a slot that the result sets, at first none. Trims are put
    /// off meanwhile.
    pub(super) fn gate(&self) -> Gate<'_> {
        self.gate.send_replace(Slot(0));
        Gate(self)
    }

    /// Follows the seal if the present journal has one, and says whether it had.
    pub(super) async fn follow_if_sealed(&self) -> Result<bool, JournalError> {
        let backend = self.current()?;
        match backend.opened.journal.successor().await {
            Ok(None) => Ok(false),
            Ok(successor) => self.follow(backend, successor).await,
            Err(loss) if is_loss(&loss) && backend.place.is_shared() => {
                if self.follow(backend, None).await? { Ok(true) } else { Err(loss) }
            }
            Err(error) => Err(error),
        }
    }

    /// Leaves `old` for its successor. Without one, `old` has reported lost entries, which it also
    /// does when the leader has sent an entry of the successor. The result is then false if it has
    /// no seal, so that the loss is real.
    pub(super) async fn follow(
        &self,
        old: Arc<Backend>,
        successor: Option<Successor>,
    ) -> Result<bool, JournalError> {
        let switch = self.me.upgrade().ok_or_else(closed)?;
        let following = async move { switch.follow_here(old, successor).await };
        let following = following.instrument(self.span.clone());
        self.runtime.spawn(following).await.unwrap_or_else(|_| Err(closed()))
    }

    async fn follow_here(
        &self,
        old: Arc<Backend>,
        successor: Option<Successor>,
    ) -> Result<bool, JournalError> {
        let is_loss_reported = successor.is_none();
        if !is_loss_reported {
            old.is_sealed.store(true, Ordering::Relaxed);
        }
        let _alone = self.following.lock().await;
        if !Arc::ptr_eq(&self.current()?, &old) {
            return Ok(true);
        }
        // A search for the seal can outlast the request that began it. If each request searched
        // again, none would live to report the loss.
        if is_loss_reported && old.has_lost_entries.load(Ordering::Relaxed) {
            return Ok(false);
        }

        let is_expected = old.is_sealed.load(Ordering::Relaxed) || self.prepared.lock().is_some();
        let (source, successor) = match self.find_seal(&old, successor).await {
            Ok(Some(sealed)) => sealed,
            Err(error) if is_expected => return Err(cannot_follow(error)),
            Ok(None) | Err(_) => {
                old.has_lost_entries.store(is_loss_reported, Ordering::Relaxed);
                return Ok(false);
            }
        };
        old.is_sealed.store(true, Ordering::Relaxed);

        // Whatever fails from here on is tried again with the next request, and is no loss.
        self.take_over(&source, &successor).await.map_err(cannot_follow)?;
        Ok(true)
    }

    /// A client of `old` that works, and the successor if there is one. A client that has found a
    /// loss answers nothing any more, so a new one is opened then.
    async fn find_seal(
        &self,
        old: &Arc<Backend>,
        known: Option<Successor>,
    ) -> Result<Option<(Arc<Backend>, Successor)>, StartError> {
        if let Some(successor) = known
            && !old.opened.journal.tail().await.is_err_and(|error| is_loss(&error))
        {
            return Ok(Some((Arc::clone(old), successor)));
        }
        let source = Arc::new(self.opener.open_place(old.place.clone()).await?);
        let successor = source.opened.journal.successor().await?;
        Ok(successor.map(|successor| (source, successor)))
    }

    /// Completes the successor's copy of the sealed `source`, and makes it the present backend.
    async fn take_over(&self, source: &Backend, successor: &Successor) -> Result<(), StartError> {
        let prepared = self.prepared.lock().take();
        let next = match prepared.filter(|it| self.opener.successor(&it.address) == *successor) {
            Some(next) => next,
            None => {
                let next = self.opener.open_successor(successor).await?;
                mirror::check_target(&*source.opened.journal, &next).await?;
                Arc::new(next)
            }
        };
        let completing = mirror::complete(&*source.opened.journal, &next);
        let (end, ()) = futures::future::try_join(completing, note_incarnation(&next)).await?;

        if next.place.is_shared() && self.directory_lock.lock().is_none() {
            let lock = self.opener.data_dir().lock()?;
            *self.directory_lock.lock() = Some(lock);
        }
        tracing::info!(
            from = %source.place,
            to = %next.place,
            slot = %end,
            "the journal has moved"
        );
        self.moved_at.store(end.0, Ordering::Release);
        *self.seal_expected_until.lock() = None;

        // The lock keeps `note` from coming in between.
        let newest = self.newest.lock();
        if let Some((slot, nonce)) = *newest {
            next.opened.journal.remember(slot, nonce);
        }
        self.current.send_modify(|current| *current = current.take().and(Some(next)));
        Ok(())
    }

    /// Notes an entry that the member is about to get.
    fn note(&self, slot: Slot, nonce: Option<Nonce>) {
        let mut newest = self.newest.lock();
        if newest.is_none_or(|(newest, _)| newest <= slot) {
            *newest = Some((slot, nonce));
        }
    }

    /// Makes a request of the present backend, and again of the next if that takes over meanwhile.
    async fn request<T>(
        &self,
        request: impl for<'a> Fn(&'a dyn Journal) -> BoxFuture<'a, Result<T, JournalError>>,
    ) -> Result<T, JournalError> {
        let mut changes = self.changes();
        loop {
            let backend = changes.borrow_and_update().clone().ok_or_else(closed)?;
            let result = tokio::select! {
                biased;
                result = request(&*backend.opened.journal) => result,
                _ = changes.changed() => continue,
            };
            match result {
                Err(JournalError::Sealed(successor)) => {
                    if !self.follow(backend, Some(successor)).await? {
                        return Err(cannot_follow("its seal is gone"));
                    }
                }
                Err(loss) if is_loss(&loss) && backend.place.is_shared() => {
                    if !self.follow(backend, None).await? {
                        return Err(loss);
                    }
                }
                result => return result,
            }
        }
    }

    fn with_objects<T: Send + 'static>(
        &self,
        request: impl for<'a> FnOnce(&'a dyn Objects) -> BoxFuture<'a, Result<T, JournalError>>
        + Send
        + 'static,
    ) -> BoxFuture<'_, Result<T, JournalError>> {
        async move {
            let backend = self.current()?;
            let none = || JournalError::Unavailable("a file journal has no objects".to_owned());
            request(&**backend.objects().ok_or_else(none)?).await
        }
        .boxed()
    }

    fn database(&self) -> Option<Arc<dyn Database>> {
        self.current.borrow().as_ref()?.opened.database.clone()
    }
}

/// Reads which incarnation the leader has found whole.
async fn note_incarnation(next: &Backend) -> Result<(), JournalError> {
    let present = next.opened.database.as_ref().and_then(|database| database.incarnation());
    let is_known = next.moved_to.lock().is_some();
    if let (Some(objects), Some(present), false) = (next.objects(), present, is_known) {
        let recorded = incarnation::recorded(&**objects, present).await?;
        *next.moved_to.lock() = recorded;
    }
    Ok(())
}

const fn is_loss(error: &JournalError) -> bool {
    matches!(error, JournalError::Diverged(_))
}

fn closed() -> JournalError {
    JournalError::Unavailable("the member has stopped".to_owned())
}

fn cannot_follow(why: impl fmt::Display) -> JournalError {
    JournalError::Unavailable(format!("it has moved, and its successor cannot be used: {why}"))
}

impl Journal for Switch {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        async move {
            if *self.gate.borrow() < slot {
                drop(self.gate.subscribe().wait_for(|allowed| *allowed >= slot).await);
            }

            let appended = self.request(|journal| {
                let append = journal.append(slot, nonce, body.clone());
                let outcome = append.map(|outcome| match outcome {
                    Append::Unknown(error) | Append::Refused(error)
                        if matches!(error, JournalError::Sealed(_) | JournalError::Diverged(_)) =>
                    {
                        Err(error)
                    }
                    outcome => Ok(outcome),
                });
                outcome.boxed()
            });
            let outcome = appended.await.unwrap_or_else(Append::Unknown);
            if matches!(outcome, Append::Committed) {
                self.note(slot, Some(nonce));
            }
            self.appended.notify_one();
            outcome
        }
        .boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        async move {
            let records = self.request(move |journal| journal.read(from, limit)).await?;
            if let Some(last) = records.last() {
                self.note(last.slot, Some(last.nonce));
            }
            Ok(records)
        }
        .boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.note(slot, nonce);

        // A sealed journal would take an entry of its successor for one that it has lost.
        if let Ok(backend) = self.current()
            && !backend.is_sealed.load(Ordering::Relaxed)
        {
            backend.opened.journal.remember(slot, nonce);
        }
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        let tail_unless_sealed = |end| match end {
            Ok((_, Some(successor))) => Err(JournalError::Sealed(successor)),
            Ok((tail, None)) => Ok(tail),
            Err(error) => Err(error),
        };
        self.request(move |journal| journal.end().map(tail_unless_sealed).boxed()).boxed()
    }

    fn ping(&self) -> BoxFuture<'_, Result<Duration, JournalError>> {
        self.request(|journal| journal.ping()).boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        async move {
            // The backend is read first: a later one must not pass with an earlier `moved_at`.
            let backend = self.current()?;
            let expects_seal =
                self.seal_expected_until.lock().is_some_and(|it| Instant::now() < it);
            let is_moving = expects_seal || *self.gate.borrow() != OPEN;
            if is_moving || before.0 <= self.moved_at.load(Ordering::Acquire) {
                return Ok(());
            }
            backend.opened.journal.trim(before).await
        }
        .boxed()
    }

    fn serve(&self, writers: journal::Writers) {
        if let Ok(backend) = self.current() {
            backend.opened.journal.serve(writers);
            // A move waits for a checkpoint in the journal that it leaves.
            backend.opened.journal.hurry(*self.gate.borrow() != OPEN);
        }
    }

    fn gathers_for(&self) -> Option<Duration> {
        self.current().ok()?.opened.journal.gathers_for()
    }

    fn start_segment(&self) {
        if let Ok(backend) = self.current() {
            backend.opened.journal.start_segment();
        }
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        async move { self.current()?.opened.journal.seal(successor).await }.boxed()
    }

    /// A switch goes on behind every seal.
    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        ready(Ok(None)).boxed()
    }
}

impl Objects for Switch {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        // Every object of a member passes here, so each test of the program checks the table.
        debug_assert!(stored::find(stored::IN_BACKEND, name).is_some(), "{name} is not declared");
        let name = name.to_owned();
        self.with_objects(move |objects| objects.put(&name, pieces))
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let name = name.to_owned();
        self.with_objects(move |objects| objects.get(&name))
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        let name = name.to_owned();
        self.with_objects(move |objects| objects.get_range(&name, range))
    }

    fn holds(&self, name: &str) -> BoxFuture<'_, Result<bool, JournalError>> {
        let name = name.to_owned();
        self.with_objects(move |objects| objects.holds(&name))
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        self.with_objects(|objects| objects.list())
    }

    fn names(&self) -> BoxFuture<'_, Result<Vec<String>, JournalError>> {
        self.with_objects(|objects| objects.names())
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        let name = name.to_owned();
        self.with_objects(move |objects| objects.delete(&name))
    }

    /// True for a closed switch too: a checkpoint that thinks itself alone trims the journal.
    fn is_shared(&self) -> bool {
        self.current.borrow().as_ref().is_none_or(|backend| backend.place.is_shared())
    }
}

impl Database for Switch {
    fn incarnation(&self) -> Option<Incarnation> {
        self.database()?.incarnation()
    }

    fn append_only_to(&self, incarnation: Incarnation) {
        if let Some(database) = self.database() {
            database.append_only_to(incarnation);
        }
    }

    fn continuation(
        &self,
        earlier: Incarnation,
        present: Incarnation,
        evidence: Evidence,
    ) -> Continuation {
        self.database()
            .map_or(Continuation::Unproven, |it| it.continuation(earlier, present, evidence))
    }

    fn moved_to(&self) -> Option<Incarnation> {
        *self.current.borrow().as_ref()?.moved_to.lock()
    }
}

impl fmt::Debug for Switch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Switch").finish_non_exhaustive()
    }
}

/// Holds a member's appends back until it is dropped.
pub(super) struct Gate<'a>(&'a Switch);

impl Gate<'_> {
    pub(super) fn allow_up_to(&self, slot: Slot) {
        self.0.gate.send_replace(slot);
    }
}

impl Drop for Gate<'_> {
    fn drop(&mut self) {
        self.0.gate.send_replace(OPEN);
    }
}

/// Closes the switch, which clones of the engine may keep alive for longer than the member runs.
struct Closer(Arc<Switch>);

impl MovableLock for Closer {
    fn close(&self) -> Option<Arc<dyn Journal>> {
        self.0.prepare(None);
        let backend = self.0.current.send_replace(None);
        *self.0.directory_lock.lock() = None;
        backend.filter(|it| !it.place.is_shared()).map(|it| Arc::clone(&it.opened.journal))
    }
}

impl Drop for Closer {
    fn drop(&mut self) {
        drop(self.close());
    }
}

#[cfg(test)]
mod tests {
    use futures::future::pending;
    use journal::{FailureSignal, MemoryJournal, MemoryObjects};
    use tokio::time::timeout;

    use super::*;
    use crate::start::moves::marks;
    use crate::start::{Clients, Supplied, Supplier};

    /// A database that takes no new connection.
    struct Silent;

    impl Supplier for Silent {
        fn open<'a>(
            &'a self,
            _place: &'a config::JournalPlace,
            _failure: FailureSignal,
        ) -> BoxFuture<'a, Result<Supplied, JournalError>> {
            pending().boxed()
        }
    }

    /// The target of a move.
    #[derive(Default)]
    struct Target {
        journal: MemoryJournal,
        objects: Arc<MemoryObjects>,
    }

    impl Supplier for Target {
        fn open<'a>(
            &'a self,
            _place: &'a config::JournalPlace,
            _failure: FailureSignal,
        ) -> BoxFuture<'a, Result<Supplied, JournalError>> {
            let journal = Arc::new(self.journal.clone());
            ready(Ok(Supplied { journal, objects: self.objects.clone(), database: None })).boxed()
        }
    }

    fn switch_over(journal: MemoryJournal, supplier: Arc<dyn Supplier>) -> Arc<Switch> {
        let flags = ["meridian", "--journal=s3://bucket/store"].map(Into::into);
        let config::Parsed::Serve(config, _) =
            config::from_process(flags, [], |_| Ok(String::new()))
        else {
            panic!("the flags are refused");
        };
        let store = Arc::new(observe::store::StoreMetrics::new(Duration::MAX));
        let clients = Clients { supplier: Some(supplier), ..Clients::default() };
        let context = Context { clients, ..Context::of_command(store) };
        let mut opened = Opened {
            journal: Arc::new(journal),
            shared: None,
            objects: Some(Arc::new(MemoryObjects::default())),
            database: None,
            log: None,
        };
        Switch::wrap(&mut opened, &config, context, Some(tempfile::tempfile().unwrap()))
    }

    /// Appends entries from slot 1 on.
    async fn fill(journal: &dyn Journal, nonces: Range<u128>) {
        for (slot, nonce) in (1..).zip(nonces) {
            let outcome = journal.append(Slot(slot), Nonce(nonce), Body::new()).await;
            assert!(matches!(outcome, Append::Committed), "{outcome:?}");
        }
    }

    async fn seal(journal: &MemoryJournal) {
        journal.seal(Successor("s3://bucket/next".to_owned())).await.unwrap();
    }

    #[tokio::test]
    async fn entries_are_copied_only_to_a_target_that_waits_for_them() {
        // Without the mark, a store has been restored there since the move.
        for (is_marked, nonces, tail) in [(true, 10..12, Slot(6)), (false, 20..22, Slot(3))] {
            let old = MemoryJournal::default();
            let target = Arc::new(Target::default());
            fill(&old, 10..15).await;
            seal(&old).await;
            fill(&target.journal, nonces).await;
            if is_marked {
                marks::write(&*target.objects, marks::PREVIOUS, "old".into()).await.unwrap();
            }

            assert_eq!(switch_over(old, target.clone()).tail().await, Ok(tail));
            assert_eq!(target.journal.tail().await, Ok(tail));
        }
    }

    #[tokio::test]
    async fn a_seal_does_not_lead_into_the_target_of_a_later_move() {
        // The store has been restored since the seal, or has gone on from it.
        for first in [2, 5, 9] {
            let old = MemoryJournal::default();
            let target = Arc::new(Target::default());
            fill(&old, 10..15).await;
            seal(&old).await;
            fill(&target.journal, 20..20 + u128::from(first)).await;
            target.journal.trim(Slot(first)).await.unwrap();
            marks::write(&*target.objects, marks::PREVIOUS, "other".into()).await.unwrap();

            let refusal = switch_over(old, target.clone()).tail().await.unwrap_err();
            assert!(refusal.to_string().contains("target of a later move"), "{refusal}");
            assert_eq!(target.journal.tail().await, Ok(Slot(first + 1)));
        }
    }

    #[tokio::test]
    async fn a_member_that_has_missed_a_move_and_a_restore_takes_no_entry_of_the_restored_store() {
        for has_appended in [true, false] {
            let old = MemoryJournal::default();
            let target = Arc::new(Target::default());
            let switch = switch_over(old.clone(), target.clone());
            if has_appended {
                fill(&*switch, 10..13).await;
            } else {
                fill(&old, 10..13).await;
                switch.read(Slot(1), usize::MAX).await.unwrap();
            }
            seal(&old).await;
            fill(&target.journal, 20..30).await;

            let tail = switch.tail().await;
            assert!(tail.as_ref().is_err_and(is_loss), "{tail:?}");
            let entries = switch.read(Slot(4), 1).await;
            assert!(entries.as_ref().is_err_and(is_loss), "{entries:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_loss_is_reported_although_each_request_gives_up_before_the_search_for_a_seal() {
        let switch = switch_over(MemoryJournal::default(), Arc::new(Silent));
        switch.remember(Slot(5), None);

        for _ in 0..10 {
            if let Ok(answer) = timeout(Duration::from_secs(3), switch.tail()).await {
                return assert!(answer.as_ref().is_err_and(is_loss), "{answer:?}");
            }
        }
        panic!("no request has got an answer");
    }
}
