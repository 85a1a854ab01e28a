//! Streams a checkpoint as an etcd database.
//!
//! A bbolt file begins with pages that refer to later ones, and a snapshot is sent as a stream, so
//! the layout has to be known before the first byte. A first pass over the records therefore
//! computes sizes, and a second writes them. Memory use is one page per tree level.

use std::io::{self, Write};

use bolt::{PAGE_SIZE, Plan, Planner, Writer};
use state::{Auth, Checkpoint, ClusterVersion, KvRef, ModRevision, Revision};

use super::key::{Message, RevisionKey};
use super::{Member, Pair, STORAGE_VERSION, Surroundings, alarm, auth, bucket, lease, protobuf};

/// The key that is shown as deleted at the first revision of a timeline. No client has it.
const TIMELINE_KEY: &[u8] = b"\0meridian/timeline";

/// A checkpoint and the page layout of its etcd database.
pub struct Export {
    checkpoint: Checkpoint,
    surroundings: Surroundings,
    plan: Plan,
}

impl Export {
    /// Plans the layout in one pass over all records. `member` is exported as the only member if
    /// the checkpoint lists none.
    ///
    /// # Errors
    /// If the data exceeds a size limit of bbolt, or is that of an unfinished import.
    pub fn new(checkpoint: Checkpoint, member: Member) -> io::Result<Self> {
        let surroundings = Surroundings::of(&checkpoint, &member, version(&checkpoint));
        Self::replacing(checkpoint, surroundings)
    }

    /// As [`Export::new`], for a database that replaces the one which has these `surroundings`.
    ///
    /// # Errors
    /// As [`Export::new`].
    pub fn replacing(checkpoint: Checkpoint, surroundings: Surroundings) -> io::Result<Self> {
        // etcd would serve the partial copy.
        if checkpoint.is_importing() {
            return Err(io::Error::other("the state is that of an import before its cut-over"));
        }

        let mut planner = Planner::new(PAGE_SIZE);
        visit(&checkpoint, &surroundings, &mut planner)?;
        let plan = planner.finish()?;
        Ok(Self { checkpoint, surroundings, plan })
    }

    /// The size of the database.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.plan.bytes()
    }

    /// The storage version: the target of a downgrade in progress, otherwise [`STORAGE_VERSION`].
    #[must_use]
    pub fn version(&self) -> ClusterVersion {
        version(&self.checkpoint)
    }

    /// Writes the database page by page and returns `sink`.
    ///
    /// # Errors
    /// If writing to `sink` fails, or with a [`DamagedValue`](state::DamagedValue) as the inner
    /// error.
    pub fn write<W: Write>(&self, sink: W) -> io::Result<W> {
        let mut writer = Writer::new(self.plan, sink)?;
        visit(&self.checkpoint, &self.surroundings, &mut writer)?;
        writer.finish()
    }
}

fn version(checkpoint: &Checkpoint) -> ClusterVersion {
    checkpoint.cluster().downgrade().unwrap_or(STORAGE_VERSION)
}

/// The common interface of the planning pass and the writing pass.
trait Pass {
    fn bucket(&mut self, name: &[u8]) -> io::Result<()>;
    fn entry(&mut self, key: &[u8], value: &[&[u8]]) -> io::Result<()>;

    fn record(&mut self, key: &[u8], message: &Message, kv: &KvRef<'_>) -> io::Result<()> {
        self.entry(key, &message.parts(kv.key, &kv.read_value().map_err(io::Error::other)?))
    }

    fn pair(&mut self, (key, value): &Pair) -> io::Result<()> {
        self.entry(key, &[value])
    }

    fn pairs(&mut self, name: &[u8], pairs: impl IntoIterator<Item = Pair>) -> io::Result<()> {
        self.bucket(name)?;
        pairs.into_iter().try_for_each(|pair| self.pair(&pair))
    }
}

impl Pass for Planner {
    fn bucket(&mut self, name: &[u8]) -> io::Result<()> {
        Self::bucket(self, name)
    }

    fn entry(&mut self, key: &[u8], value: &[&[u8]]) -> io::Result<()> {
        Self::entry(self, key.len(), value.iter().map(|part| part.len()).sum())
    }

    /// Needs only the length of the value, which may be on disk.
    fn record(&mut self, key: &[u8], message: &Message, kv: &KvRef<'_>) -> io::Result<()> {
        let without_value: usize = message.parts(kv.key, &[]).iter().map(|part| part.len()).sum();
        Self::entry(self, key.len(), without_value + kv.value.len())
    }
}

impl<W: Write> Pass for Writer<W> {
    fn bucket(&mut self, name: &[u8]) -> io::Result<()> {
        Self::bucket(self, name)
    }

    fn entry(&mut self, key: &[u8], value: &[&[u8]]) -> io::Result<()> {
        Self::entry(self, key, value)
    }
}

/// Feeds all buckets and entries to `pass` in key order. Both passes go through here, so they
/// cannot disagree about the layout.
fn visit(checkpoint: &Checkpoint, around: &Surroundings, pass: &mut impl Pass) -> io::Result<()> {
    let mut alarms: Vec<Pair> =
        checkpoint.alarms().iter().map(|active| (alarm::encode(active), Vec::new())).collect();
    alarms.sort_unstable();
    pass.pairs(bucket::ALARM, alarms)?;

    let empty = Auth::default();
    visit_auth(checkpoint.auth().unwrap_or(&empty), pass)?;

    pass.pairs(bucket::CLUSTER, around.cluster.clone())?;
    visit_keys(checkpoint, pass)?;
    let leases = lease::in_order(checkpoint.leases());
    pass.pairs(bucket::LEASE, leases.map(|(id, ttl)| lease::encode(id, ttl)))?;

    pass.pairs(bucket::MEMBERS, around.members.clone())?;
    pass.pairs(bucket::MEMBERS_REMOVED, around.removed.clone())?;
    pass.pairs(bucket::META, around.meta_for(checkpoint))
}

fn visit_auth(auth: &Auth, pass: &mut impl Pass) -> io::Result<()> {
    pass.pairs(bucket::AUTH, auth::encode(auth))?;
    let roles = auth.roles().map(|(name, permissions)| auth::encode_role(name, permissions));
    pass.pairs(bucket::AUTH_ROLES, roles)?;
    let users = auth.users().map(|(name, user)| auth::encode_user(name, user));
    pass.pairs(bucket::AUTH_USERS, users)
}

fn visit_keys(checkpoint: &Checkpoint, pass: &mut impl Pass) -> io::Result<()> {
    pass.bucket(bucket::KEY)?;
    let mut message = Message::default();
    let view = checkpoint.view();
    let mut newest = Revision::FIRST;
    for kv in view.records() {
        message.set(&kv);
        let key = RevisionKey::of(kv.at(), kv.tombstone);
        pass.record(key.as_slice(), &message, &kv)?;
        newest = kv.mod_revision;
    }

    // No record has the first revision of a timeline, and `etcdutl snapshot restore
    // --bump-revision` counts from the last record. A deletion at the compacted revision gives it
    // the right one, and changes neither the keys nor HashKV.
    if newest < view.revision() && view.compact_revision() == view.revision() {
        let key = RevisionKey::of(ModRevision { main: view.revision(), sub: 0 }, true);
        let mut deletion = Vec::new();
        protobuf::put_bytes(&mut deletion, 1, TIMELINE_KEY);
        pass.entry(key.as_slice(), &[&deletion])?;
    }
    Ok(())
}
