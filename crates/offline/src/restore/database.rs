//! Checks an etcd database and reads it into a state, bucket by bucket. One page of the file is in
//! memory at a time.

mod transcribe;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use bolt::{Cursor, Reader};
use bytes::BytesMut;
use etcd_db::meta::{self, Meta};
use etcd_db::{Malformed, Pair, Surroundings, alarm, auth, bucket, key, lease, member};
use state::{
    ClusterVersion, Import, ImportError, ImportedAuth, KvRef, ModRevision, Revision, State,
};
use storage::checkpoint::unforeseeable_hash;
use storage::values::ValueFolder;
pub use transcribe::Transcribed;

use super::{Destination, Progress, StoreError};

/// The newest schema that is understood. It is that of 3.7 under another number.
const NEWEST_VERSION: ClusterVersion = ClusterVersion { major: 3, minor: 8 };
/// The limits of a batch of records.
const BATCH_RECORDS: usize = 256;
const BATCH_BYTES: usize = 1 << 20;

/// An etcd database, locked against writers.
#[derive(Debug)]
pub struct Database {
    path: PathBuf,
    reader: Reader,
    /// Held, so that no etcd starts on the file meanwhile.
    _lock: File,
    meta: Meta,
    /// The members that vote, with their entries of the bucket `members`.
    voters: BTreeMap<u64, Vec<u8>>,
}

/// A state that was read from another store.
#[derive(Debug)]
pub struct Loaded {
    /// The state.
    pub state: State,
    /// The differences from the source, for the operator.
    pub notes: Vec<String>,
}

impl Database {
    /// Opens the database in `path`.
    ///
    /// # Errors
    /// [`StoreError`] if an etcd runs on it, or it is no database of an etcd up to 3.8.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let io = |error| StoreError::io(path, &error);
        let file = File::open(path).map_err(io)?;
        match file.try_lock_shared() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(StoreError(format!(
                    "{} is in use: an etcd runs on it. Stop it first, or restore what `etcdctl \
                     snapshot save` takes from it",
                    path.display()
                )));
            }
            Err(TryLockError::Error(error)) => return Err(io(error)),
        }

        let lock = file.try_clone().map_err(io)?;
        let reader = Reader::new(file).map_err(|error| refused(path, &error))?;
        let mut database = Self {
            path: path.to_path_buf(),
            reader,
            _lock: lock,
            meta: Meta::default(),
            voters: BTreeMap::new(),
        };
        database.read_meta()?;
        database.read_members()?;
        Ok(database)
    }

    /// The newest raft entry it holds; 0 if it does not say.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.meta.slot.0
    }

    /// That entry's term; 0 if it does not say, as before etcd 3.5.
    #[must_use]
    pub const fn term(&self) -> u64 {
        self.meta.epoch.0
    }

    /// The members that vote.
    #[must_use]
    pub fn voters(&self) -> BTreeSet<u64> {
        self.voters.keys().copied().collect()
    }

    /// The JSON by which etcd describes a voter.
    pub(super) fn description_of(&self, voter: u64) -> Option<&[u8]> {
        self.voters.get(&voter).map(Vec::as_slice)
    }

    /// The revision of the newest compaction, finished or not.
    #[must_use]
    pub fn compact_revision(&self) -> Revision {
        self.meta.compacted.max(self.meta.scheduled)
    }

    /// Shows every record to `each`, in the order of their revisions. Returns the store's revision.
    ///
    /// # Errors
    /// A page or a record is damaged, or `each` fails.
    pub fn records<E: From<StoreError>>(
        &self,
        progress: Progress<'_>,
        mut each: impl FnMut(&KvRef<'_>) -> Result<(), E>,
    ) -> Result<Revision, E> {
        let mut last = Revision::FIRST;
        let mut done = 0;
        self.each_until(bucket::KEY, |key, value, page| {
            let malformed = |why| self.malformed(page, "a record", why);
            let key::RecordKey { at, tombstone } = key::decode_revision(key).map_err(malformed)?;
            last = at.main;
            done += (key.len() + value.len()) as u64;
            progress(done, self.reader.bytes());

            // As in `load_records`.
            if value.is_empty() {
                return Ok(());
            }
            each(&key::decode(at, tombstone, value).map_err(malformed)?)
        })?;
        Ok(last.max(self.compact_revision()))
    }

    /// What this database says about its etcd and that one's cluster, as of entry `index`.
    pub(super) fn surroundings(&self, index: u64) -> Result<Surroundings, StoreError> {
        Ok(Surroundings {
            index,
            meta: self.pairs(bucket::META)?,
            cluster: self.pairs(bucket::CLUSTER)?,
            members: self.pairs(bucket::MEMBERS)?,
            removed: self.pairs(bucket::MEMBERS_REMOVED)?,
        })
    }

    fn pairs(&self, bucket: &[u8]) -> Result<Vec<Pair>, StoreError> {
        let mut pairs = Vec::new();
        self.each(bucket, |key, value, _| {
            pairs.push((key.to_vec(), value.to_vec()));
            Ok(())
        })?;
        Ok(pairs)
    }

    fn read_meta(&mut self) -> Result<(), StoreError> {
        let path = &self.path;
        if self.cursor(bucket::KEY)?.is_none() {
            return Err(StoreError(format!(
                "{} is a bolt database, but not an etcd's: it has no bucket 'key'",
                path.display()
            )));
        }

        let refused = |error| refused(path, &error);
        let bucket = self.reader.bucket(bucket::META).map_err(refused)?;
        // The version comes first, because a newer schema may encode everything else differently.
        if let Some(bucket) = bucket
            && let Some(version) = bucket.get(meta::VERSION).map_err(refused)?
        {
            check_version(path, &version)?;
        }

        let mut meta = Meta::default();
        self.each(bucket::META, |key, value, page| {
            meta.decode(key, value).map_err(|Malformed(what)| self.damaged(page, what))
        })?;
        self.meta = meta;
        Ok(())
    }

    fn read_members(&mut self) -> Result<(), StoreError> {
        let mut voters = BTreeMap::new();
        self.each(bucket::MEMBERS, |key, value, _| {
            voters.extend(member::decode_voter(key, value).map(|id| (id, value.to_vec())));
            Ok(())
        })?;
        self.voters = voters;
        Ok(())
    }

    /// Calls `each` with every key and value of a bucket and its page number. A missing bucket is
    /// empty.
    fn each(
        &self,
        bucket: &[u8],
        each: impl FnMut(&[u8], &[u8], u64) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.each_until(bucket, each)
    }

    /// As [`Database::each`], with another error type.
    fn each_until<E: From<StoreError>>(
        &self,
        bucket: &[u8],
        mut each: impl FnMut(&[u8], &[u8], u64) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(mut cursor) = self.cursor(bucket)? else { return Ok(()) };
        loop {
            let page = cursor.page();
            let entry = cursor.next().map_err(|error| refused(&self.path, &error))?;
            let Some(entry) = entry else { return Ok(()) };
            each(entry.key, entry.value, page)?;
        }
    }

    fn cursor(&self, bucket: &[u8]) -> Result<Option<Cursor<'_>>, StoreError> {
        let bucket = self.reader.bucket(bucket).map_err(|error| refused(&self.path, &error))?;
        Ok(bucket.map(|bucket| bucket.cursor()))
    }

    fn damaged(&self, page: u64, what: &str) -> StoreError {
        let what = what.to_owned();
        refused(&self.path, &bolt::Error::Damaged { page, what })
    }

    fn malformed(&self, page: u64, entry: &str, why: Malformed) -> StoreError {
        self.damaged(page, &format!("{entry} cannot be read: {why}"))
    }

    fn invalid(&self, page: u64, error: ImportError) -> StoreError {
        self.damaged(page, &error.to_string())
    }

    /// Reads the whole database. The state is at slot 0, ready for a new journal.
    ///
    /// # Errors
    /// A page or a record is damaged.
    pub fn load(&self, progress: Progress<'_>) -> Result<Loaded, StoreError> {
        let (mut import, mut notes) = self.load_all_but_records()?;
        let last = self.load_records(&mut import, &mut notes, progress)?;
        let loaded = import.finish(last, self.meta.scheduled, self.meta.restored_epoch());
        let (state, missing_leases) = loaded.map_err(|error| self.invalid(0, error))?;
        note_missing_leases(missing_leases, &mut notes);
        progress(self.reader.bytes(), self.reader.bytes());
        Ok(Loaded { state, notes })
    }

    /// Writes the checkpoint of a new data directory. Returns `None` if that needs
    /// [`Database::load`], as it does when etcd had not finished a compaction.
    /// Its epoch is that of a timeline that begins `now`.
    ///
    /// # Errors
    /// [`StoreError`] as from loading, or if it cannot be written.
    pub fn transcribe(
        &self,
        destination: &Destination,
        now: state::Timestamp,
        progress: Progress<'_>,
    ) -> Result<Option<Transcribed>, StoreError> {
        transcribe::transcribe(self, destination, now, progress)
    }

    fn load_all_but_records(&self) -> Result<(Import, Vec<String>), StoreError> {
        let mut import = Import::new(self.meta.compacted, unforeseeable_hash());
        let mut notes = Vec::new();
        if let Some(what) = self.reader.other_meta() {
            notes.push(format!(
                "one of the two meta pages is not sound ({what}); the other one was taken"
            ));
        }
        self.load_leases(&mut import)?;
        self.load_alarms(&mut import, &mut notes)?;
        import.auth(self.load_auth()?);
        Ok((import, notes))
    }

    fn load_leases(&self, import: &mut Import) -> Result<(), StoreError> {
        self.each(bucket::LEASE, |key, value, page| {
            let lease = lease::decode(key, value);
            let (id, ttl) = lease.map_err(|why| self.malformed(page, "a lease", why))?;
            import.lease(id, ttl.max(1)).map_err(|error| self.invalid(page, error))
        })
    }

    fn load_alarms(&self, import: &mut Import, notes: &mut Vec<String>) -> Result<(), StoreError> {
        self.each(bucket::ALARM, |key, _, page| {
            let alarm = alarm::decode(key);
            match alarm.map_err(|why| self.malformed(page, "an alarm", why))? {
                Some(alarm) => import.alarm(alarm),
                None => notes.push("an alarm of a kind that is not known was left out".to_owned()),
            }
            Ok(())
        })
    }

    /// Reads the users and roles.
    ///
    /// # Errors
    /// A page or an entry is damaged.
    pub fn load_auth(&self) -> Result<ImportedAuth, StoreError> {
        let mut rights = ImportedAuth::default();
        self.each(bucket::AUTH, |key, value, page| {
            let read = auth::decode(key, value, &mut rights);
            read.map_err(|Malformed(what)| self.damaged(page, what))
        })?;
        self.each(bucket::AUTH_USERS, |key, value, page| {
            let user = auth::decode_user(key, value);
            rights.users.push(user.map_err(|why| self.malformed(page, "a user", why))?);
            Ok(())
        })?;
        self.each(bucket::AUTH_ROLES, |key, value, page| {
            let role = auth::decode_role(key, value);
            rights.roles.push(role.map_err(|why| self.malformed(page, "a role", why))?);
            Ok(())
        })?;
        Ok(rights)
    }

    /// Returns the newest revision that any record has.
    fn load_records(
        &self,
        import: &mut Import,
        notes: &mut Vec<String>,
        progress: Progress<'_>,
    ) -> Result<Revision, StoreError> {
        let mut last = Revision(0);
        let mut keyless = 0;
        let mut done = 0;
        let mut batch = Records::default();
        let mut values = ValueFolder::temporary();

        self.each(bucket::KEY, |key, value, page| {
            let at = key::decode_revision(key);
            let key::RecordKey { at, tombstone } =
                at.map_err(|why| self.malformed(page, "a record", why))?;
            last = at.main;
            done += (key.len() + value.len()) as u64;
            // `etcdutl snapshot restore --bump-revision` leaves such a record. Only its revision
            // counts.
            if value.is_empty() {
                keyless += 1;
                return Ok(());
            }
            batch.add(at, tombstone, value, page);
            if batch.is_full() {
                self.load_batch(import, &mut batch)?;
                values.make_room_in_import(import)?;
                progress(done, self.reader.bytes());
            }
            Ok(())
        })?;

        self.load_batch(import, &mut batch)?;
        note_keyless(keyless, notes);
        Ok(last)
    }

    fn load_batch(&self, import: &mut Import, batch: &mut Records) -> Result<(), StoreError> {
        let page = batch.page;
        let records = batch.read().map_err(|(at, why)| {
            self.malformed(page, &format!("record {}_{}", at.main, at.sub), why)
        })?;
        import.records(&records).map_err(|error| self.invalid(page, error))?;
        drop(records);
        batch.clear();
        Ok(())
    }
}

/// A batch of records, copied because their pages do not stay in memory.
#[derive(Default)]
struct Records {
    bytes: BytesMut,
    parts: Vec<Part>,
    /// The page of the first record.
    page: u64,
}

/// One record of a batch.
struct Part {
    at: ModRevision,
    tombstone: bool,
    /// The offset after it in [`Records::bytes`].
    end: usize,
}

impl Records {
    fn add(&mut self, at: ModRevision, tombstone: bool, value: &[u8], page: u64) {
        if self.parts.is_empty() {
            self.page = page;
        }
        self.bytes.extend_from_slice(value);
        self.parts.push(Part { at, tombstone, end: self.bytes.len() });
    }

    fn is_full(&self) -> bool {
        self.parts.len() >= BATCH_RECORDS || self.bytes.len() >= BATCH_BYTES
    }

    /// Decodes the batch. An error has the revision of the malformed record.
    fn read(&self) -> Result<Vec<KvRef<'_>>, (ModRevision, Malformed)> {
        let mut begin = 0;
        let mut records = Vec::with_capacity(self.parts.len());
        for Part { at, tombstone, end } in &self.parts {
            let record = key::decode(*at, *tombstone, &self.bytes[begin..*end]);
            records.push(record.map_err(|why| (*at, why))?);
            begin = *end;
        }
        Ok(records)
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.parts.clear();
    }
}

fn note_keyless(records: u64, notes: &mut Vec<String>) {
    if records > 0 {
        notes.push(format!(
            "{records} records without a key were left out; `--bump-revision` has made them in \
             that etcd, whose HashKV counts them"
        ));
    }
}

fn note_missing_leases(keys: u64, notes: &mut Vec<String>) {
    if keys > 0 {
        notes.push(format!("{keys} keys name a lease that is not there, in that etcd as here"));
    }
}

fn check_version(path: &Path, version: &[u8]) -> Result<(), StoreError> {
    if meta::decode_version(version) <= NEWEST_VERSION {
        return Ok(());
    }
    Err(StoreError(format!(
        "{} is of an etcd with storage version {}; up to {}.{} is understood. Have that etcd \
         downgrade its storage first (`etcdutl migrate`), or use a newer Meridian",
        path.display(),
        String::from_utf8_lossy(version),
        NEWEST_VERSION.major,
        NEWEST_VERSION.minor
    )))
}

fn refused(path: &Path, error: &bolt::Error) -> StoreError {
    let is_guard = crate::data_dir::guard::is_guard(path);
    let path = path.display();
    StoreError(match error {
        bolt::Error::Io { .. } => format!("{path}: {error}"),
        bolt::Error::NotBolt(_) if is_guard => format!(
            "{path} holds no data: it is the file that keeps etcd out of a data directory of \
             Meridian. Name the whole data directory, or another backup"
        ),
        bolt::Error::NotBolt(_) => format!(
            "{path}: {error}. What is wanted is a file of `etcdctl snapshot save`, an etcd's \
             member/snap/db, or a checkpoint of Meridian"
        ),
        bolt::Error::CutOff { .. } | bolt::Error::Damaged { .. } => {
            format!("{path}: {error}. Nothing was restored; take another snapshot or backup")
        }
    })
}
