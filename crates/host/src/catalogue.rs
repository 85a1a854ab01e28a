//! Reads and changes the catalogue through this host's member of it.
//!
//! Readers get [`Contents`], which are decoded once for each change. A writer plans on the newest
//! contents, and commits a transaction that holds only if what it planned on is unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use account::{Change, Contents, Exclusions, Host};
use bytes::Bytes;
use engine::watch::Create;
use engine::{Engine, EngineError};
use parking_lot::Mutex;
use server::hosted::Door;
use state::{
    Command, Compare, CompareResult, CompareTarget, DeleteRange, KeyRange, KvRef, Level, Op, Put,
    RangeQuery, Reply, Revision, Txn, View,
};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// How often a change is planned before it gives way to the others.
const ATTEMPTS: usize = 64;
/// The pause between two looks at whether another host is in touch.
const CONTACT_POLL: Duration = Duration::from_millis(20);

/// The hosts of a service by name.
pub(crate) type Hosts = BTreeMap<String, Arc<Host>>;

/// This host's view of the catalogue. It outlives restarts of the catalogue's member.
#[derive(Default)]
pub struct Catalogue {
    /// The lock is also held while contents are published, so that they never go back.
    member: Mutex<Option<Door>>,
    contents: watch::Sender<Arc<Contents>>,
    /// Changes only with the hosts. Every forwarded connection waits on it, and must not be woken
    /// for each new account.
    hosts: watch::Sender<Hosts>,
    host_names: watch::Sender<BTreeSet<String>>,
    hosts_changed_at: Mutex<Option<Instant>>,
    crash_ended_at: Mutex<Option<Instant>>,
    /// The level of the service, which is the highest that the catalogue was seen to have. Every
    /// host is a member of the catalogue, so none below this level can serve.
    level: watch::Sender<Level>,
}

/// Why the catalogue was not read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogueError {
    /// Its member does not run, or cannot use the journal. A change may still take effect.
    #[error("the catalogue is unavailable: {0}; `meridian doctor --admin URL` shows the cause")]
    Unavailable(String),
    /// Other changes have come first again and again. Nothing was changed.
    #[error("the catalogue is being changed by others; try again")]
    Contended,
    /// The record with this key cannot be read, and so is not replaced. Nothing was changed.
    #[error(
        "the catalogue's record {0} cannot be read; if a newer release has written it, \
         use a host of that release"
    )]
    Unreadable(String),
}

impl Catalogue {
    /// The contents as far as this host has applied them.
    #[must_use]
    pub fn contents(&self) -> Arc<Contents> {
        Arc::clone(&self.contents.borrow())
    }

    /// Follows the contents. They are empty until the catalogue's store is loaded.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<Arc<Contents>> {
        self.contents.subscribe()
    }

    /// Completes when more than measurements have changed since `known`. Those change all the time
    /// in a large service, so a task that goes over all accounts waits for this.
    pub async fn records_changed(&self, known: &Contents) {
        drop(self.subscribe().wait_for(|contents| !contents.has_same_records(known)).await);
    }

    /// The contents with every change that any host has acknowledged before this call.
    ///
    /// # Errors
    /// If the journal does not answer in time.
    pub async fn fresh(&self) -> Result<Arc<Contents>, CatalogueError> {
        self.engine()?.linearizable_view().await?;
        Ok(self.refresh())
    }

    /// Checks that this host reaches the catalogue's journal without the help of another.
    pub(crate) async fn check_journal(&self) -> Result<(), CatalogueError> {
        self.engine()?.check_journal().await?;
        self.refresh();
        Ok(())
    }

    /// Makes the changes that `plan` returns, all or none, and returns its other result. `plan` is
    /// called again if a record that it writes has changed meanwhile.
    ///
    /// # Errors
    /// That of `plan`, or a [`CatalogueError`].
    pub async fn change<T, E: From<CatalogueError>>(
        &self,
        mut plan: impl FnMut(&Contents) -> Result<(Vec<Change>, T), E>,
    ) -> Result<T, E> {
        for _ in 0..ATTEMPTS {
            let contents = self.fresh().await?;
            let (changes, result) = plan(&contents)?;
            if changes.is_empty() || self.commit(transaction(&contents, &changes)?).await? {
                return Ok(result);
            }
        }
        Err(CatalogueError::Contended.into())
    }

    /// Returns false if a comparison has failed.
    async fn commit(&self, txn: Txn) -> Result<bool, CatalogueError> {
        let outcome = self.engine()?.commit(Command::Txn(txn)).await?;
        self.refresh();
        match outcome.result {
            Ok(reply) => Ok(matches!(reply, Reply::Txn(txn) if txn.succeeded)),
            Err(refusal) => {
                Err(CatalogueError::Unavailable(format!("it refuses writes ({refusal:?})")))
            }
        }
    }

    /// The values by key, from `prefix` + `first` to the end of `prefix`. They are no older than
    /// the contents.
    pub(crate) fn read_from(&self, prefix: &str, first: &str) -> BTreeMap<String, Vec<u8>> {
        let Ok(engine) = self.engine() else { return BTreeMap::new() };
        let range = KeyRange { key: format!("{prefix}{first}").into(), ..with_prefix(prefix) };
        let page = engine.view().range(&RangeQuery { range, ..RangeQuery::default() });
        let entry = |record: KvRef<'_>| {
            let value = record.read_value().unwrap_or_default();
            (String::from_utf8_lossy(record.key).into_owned(), value.to_vec())
        };
        page.map(|page| page.iter().map(entry).collect()).unwrap_or_default()
    }

    /// True if a host that does not name its process runs on a copy.
    pub(crate) fn requires_introductions(&self) -> bool {
        if let Ok(engine) = self.engine() {
            self.note_level(&engine);
        }
        *self.level.borrow() >= Level::INTRODUCTIONS
    }

    /// True if every host knows of warm followers and of exclusions.
    pub(crate) fn has_failover_level(&self) -> bool {
        *self.level.borrow() >= Level::FAILOVER
    }

    /// Follows the level of the service.
    pub(crate) fn subscribe_to_level(&self) -> watch::Receiver<Level> {
        self.level.subscribe()
    }

    /// The highest level that `host` can apply; `None` unless it is a member of the catalogue.
    #[must_use]
    pub fn level_of(&self, host: &str) -> Option<Level> {
        let cluster = self.engine().ok()?.status().cluster;
        let members = cluster.members().values().filter(|member| member.name == host);
        members.map(|member| member.level).min()
    }

    fn note_level(&self, engine: &Engine) {
        let level = engine.cluster().level_in_force();
        self.level.send_if_modified(|known| {
            let has_risen = level > *known;
            *known = level.max(*known);
            has_risen
        });
    }

    /// Returns once a link to this host cannot lead into another service's journal.
    pub(crate) async fn until_safe_to_call(&self, host: &str) {
        while !self.requires_introductions() {
            if self.engine().is_ok_and(|engine| engine.cluster().is_safe_to_call(host)) {
                return;
            }
            sleep(CONTACT_POLL).await;
        }
    }

    pub(crate) fn subscribe_to_hosts(&self) -> watch::Receiver<Hosts> {
        self.hosts.subscribe()
    }

    pub(crate) fn subscribe_to_host_names(&self) -> watch::Receiver<BTreeSet<String>> {
        self.host_names.subscribe()
    }

    /// When a host last came, went or changed.
    pub(crate) fn hosts_changed_at(&self) -> Instant {
        self.hosts_changed_at.lock().unwrap_or_else(Instant::now)
    }

    /// When this or another host was last seen to come back from a crash.
    pub(crate) fn crash_ended_at(&self) -> Option<Instant> {
        *self.crash_ended_at.lock()
    }

    pub(crate) fn door(&self) -> Option<Door> {
        self.member.lock().clone()
    }

    fn engine(&self) -> Result<Engine, CatalogueError> {
        let not_running = || CatalogueError::Unavailable("its member is not running".to_owned());
        Ok(self.door().ok_or_else(not_running)?.services().engine.clone())
    }

    /// Goes on with a member that has just started, and reads all of its keys: it may be in
    /// another timeline than the last one.
    pub(crate) fn attach(&self, door: Door) {
        let mut member = self.member.lock();
        self.note_level(&door.services().engine);
        self.publish(read_all(&door.services().engine.view()));
        *member = Some(door);
    }

    /// Lets go of a member that has stopped. The contents stay as they are.
    pub(crate) fn detach(&self) {
        *self.member.lock() = None;
    }

    /// Publishes the changes that other hosts make, until the member stops.
    pub(crate) async fn follow(&self) {
        let Ok(engine) = self.engine() else { return };
        tokio::select! {
            biased;
            () = self.follow_level(&engine) => {}
            () = self.follow_keys(&engine) => {}
        }
    }

    async fn follow_level(&self, engine: &Engine) {
        let mut changes = engine.cluster().level_changes();
        changes.mark_changed();
        while changes.changed().await.is_ok() {
            self.note_level(engine);
        }
    }

    /// The watch only says when to look; what has changed is read from the view.
    async fn follow_keys(&self, engine: &Engine) {
        let everything = || Create { range: KeyRange::everything(), ..Create::default() };
        let mut stream = engine.watch();
        stream.create(everything());

        while let Some(response) = stream.next().await {
            if response.canceled {
                stream.create(everything());
            }
            self.refresh();
        }
    }

    /// Brings the contents up to the member's newest view.
    fn refresh(&self) -> Arc<Contents> {
        let member = self.member.lock();
        if let Some(door) = &*member {
            let view = door.services().engine.view();
            let known = self.contents();
            if view.revision().0 != known.revision {
                self.publish(read_changes(&view, &known).unwrap_or_else(|| read_all(&view)));
            }
        }
        self.contents()
    }

    /// Has the placement leave these hosts out, and wakes whoever waits for a change of the hosts.
    pub(crate) fn exclude(&self, exclusions: Exclusions) {
        let _publishing = self.member.lock();
        if self.contents().exclusions != exclusions {
            self.contents.send_modify(|contents| Arc::make_mut(contents).exclusions = exclusions);
            *self.hosts_changed_at.lock() = Some(Instant::now());
            self.hosts.send_modify(|_| {});
        }
    }

    fn publish(&self, mut contents: Contents) {
        contents.exclusions.clone_from(&self.contents().exclusions);
        if is_back_from_crash(&self.contents(), &contents) {
            *self.crash_ended_at.lock() = Some(Instant::now());
        }

        let hosts = contents.hosts.clone();
        // The contents go first, because whoever is woken for the hosts reads them.
        self.contents.send_replace(Arc::new(contents));
        if *self.hosts.borrow() != hosts {
            *self.hosts_changed_at.lock() = Some(Instant::now());
            self.host_names.send_replace(hosts.keys().cloned().collect());
            self.hosts.send_replace(hosts);
        }
    }
}

/// True if a host has replaced the load of its former process. One that stops in order leaves none.
fn is_back_from_crash(before: &Contents, after: &Contents) -> bool {
    before.loads.iter().any(|(name, former)| {
        after.loads.get(name).is_some_and(|load| load.process != former.process)
    })
}

/// True if `view` is of a service's catalogue, which has the keys of its CAs.
#[must_use]
pub fn is_catalogue(view: &View) -> bool {
    let mut contents = Contents::default();
    if let Some(record) = view.get(Contents::SERVICE.as_bytes()) {
        take_in(&mut contents, &record);
    }
    contents.service.is_some()
}

/// The contents of a catalogue that has the keys of `view`.
#[must_use]
pub fn read_all(view: &View) -> Contents {
    let mut contents = Contents::default();
    contents.revision = view.revision().0;
    for record in (0..view.len()).filter_map(|nth| view.nth(nth)) {
        take_in(&mut contents, &record);
    }
    contents
}

/// Returns `None` if the changes since `known` have been compacted.
fn read_changes(view: &View, known: &Contents) -> Option<Contents> {
    let mut contents = known.clone();
    contents.revision = view.revision().0;
    for record in view.events(Revision(known.revision + 1)).ok()? {
        take_in(&mut contents, &record);
    }
    Some(contents)
}

fn take_in(contents: &mut Contents, record: &KvRef<'_>) {
    let key = String::from_utf8_lossy(record.key);
    if key.starts_with(Contents::ACCOUNTS) {
        contents.accounts_revision = contents.accounts_revision.max(record.mod_revision.0);
    }
    if record.tombstone {
        return contents.set(&key, None);
    }
    // An empty value is no JSON, so a damaged one ends up among the unreadable records.
    contents.set(&key, Some(&record.read_value().unwrap_or_default()));
}

/// The transaction that makes `changes` if their records are still as in `contents`.
fn transaction(contents: &Contents, changes: &[Change]) -> Result<Txn, CatalogueError> {
    let not_written_since = |range| Compare {
        range,
        result: CompareResult::Less,
        target: CompareTarget::Mod(Revision(contents.revision + 1)),
    };

    let mut txn = Txn::default();
    for change in changes {
        if contents.unreadable.contains_key(&change.key()) {
            return Err(CatalogueError::Unreadable(change.key()));
        }
        let key = Bytes::from(change.key());
        let range = KeyRange::point(key.clone());

        // A deleted key has the mod revision 0, and would pass as unchanged. Without the second
        // comparison, a late writer could bring back the record of an erased account.
        txn.compare.push(not_written_since(range.clone()));
        if contents.has_record_of(change) {
            let target = CompareTarget::Version(0);
            txn.compare.push(Compare {
                range: range.clone(),
                result: CompareResult::Greater,
                target,
            });
        }

        txn.success.push(match change.value() {
            Some(value) => Op::Put(Put { key, value: value.into(), ..Put::default() }),
            None => Op::DeleteRange(DeleteRange { range, prev_kv: false }),
        });
    }

    // No two accounts may trust the same client, and the plan has checked that against all others.
    if changes.iter().any(|change| contents.is_trust_changed_by(change)) {
        txn.compare.push(not_written_since(with_prefix(Contents::ACCOUNTS)));
    }

    // Where a new account is put depends on whether the service is moving.
    if changes.iter().any(|it| matches!(it, Change::Account(_)) && !contents.has_record_of(it)) {
        txn.compare.push(not_written_since(KeyRange::point(Bytes::from(Contents::SERVICE))));
    }
    Ok(txn)
}

/// The keys that begin with `prefix`, which is ASCII.
fn with_prefix(prefix: &str) -> KeyRange {
    let mut end = prefix.as_bytes().to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    KeyRange { key: prefix.to_owned().into(), range_end: end.into() }
}

impl From<EngineError> for CatalogueError {
    fn from(error: EngineError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use account::HostLoad;

    use super::*;

    fn sees_crash(processes: &[Option<u64>]) -> bool {
        let catalogue = Catalogue::default();
        for process in processes {
            let load = process.map(|process| HostLoad { process, ..HostLoad::default() });
            let mut contents = Contents::default();
            contents.apply(&Change::Load("other".to_owned(), load));
            catalogue.publish(contents);
        }
        catalogue.crash_ended_at().is_some()
    }

    #[test]
    fn the_crash_of_another_host_is_remembered_when_that_is_back() {
        assert!(sees_crash(&[Some(1), Some(2), Some(2)]));
        assert!(!sees_crash(&[Some(1), Some(1), None, Some(2)]));
    }
}
