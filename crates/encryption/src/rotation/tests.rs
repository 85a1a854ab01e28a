//! Rotations of two members on one journal. The test takes the place of their engines.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use futures::executor::block_on;
use futures::future::{BoxFuture, FutureExt, ready};
use journal::{MemoryJournal, MemoryObjects, Nonce, Slot};
use parking_lot::Mutex;

use super::*;
use crate::{IDENTITY, Kms, KmsError, Wrapped};

/// The names of the keys that one place needs.
#[derive(Clone, Default)]
struct Keys(Arc<Mutex<BTreeSet<String>>>);

impl ArchiveKeys for Keys {
    fn keys(&self) -> BoxFuture<'_, Result<KeyExpiries, StorageError>> {
        ready(Ok(self.0.lock().iter().map(|key| (key.clone(), None)).collect())).boxed()
    }
}

#[derive(Default)]
struct Cluster {
    journal: Arc<MemoryJournal>,
    objects: MemoryObjects,
    local: [Keys; 2],
    shared: Keys,
    archive: Keys,
}

struct Member {
    id: u64,
    journal: Arc<dyn Journal>,
    cluster: Arc<Cluster>,
}

impl Store for Member {
    fn membership(&self) -> Membership {
        let started = [(0, "a".to_owned()), (1, "b".to_owned())].into();
        Membership { local: self.id, started, is_leader: self.id == 0, ..Membership::default() }
    }
    fn local_keys(&self) -> Result<BTreeSet<String>, StorageError> {
        Ok(self.cluster.local[self.id as usize].0.lock().clone())
    }
    fn preserved_keys(&self) -> Result<BTreeSet<String>, StorageError> {
        Ok(BTreeSet::new())
    }
    fn shared_keys(&mut self) -> BoxFuture<'_, Result<BTreeSet<String>, StorageError>> {
        ready(Ok(self.cluster.shared.0.lock().clone())).boxed()
    }
    fn append_empty(&self) -> BoxFuture<'_, Result<(), StorageError>> {
        async {
            let tail = self.journal.tail().await.expect("in memory");
            self.journal.append(tail, Nonce(rand::random()), "entry".into()).await;
            Ok(())
        }
        .boxed()
    }
}

/// Recovers, appends one entry and announces the member.
fn start(cluster: &Arc<Cluster>, id: u64, providers: &[Provider]) -> Rotation {
    let encryption = Encryption::new(providers.to_vec()).expect("keys");
    encryption.adopt_stored_key();
    let journal = encryption.journal(cluster.journal.clone());
    block_on(journal.read(Slot(1), usize::MAX)).expect("readable");
    let member = Member { id, journal, cluster: Arc::clone(cluster) };
    block_on(member.append_empty()).expect("appended");
    let storage = Storage {
        store: Box::new(member),
        journal: cluster.journal.clone(),
        objects: Some(Arc::new(cluster.objects.clone())),
        archive: Some(Arc::new(cluster.archive.clone())),
    };
    let mut rotation = Rotation::new(encryption, storage);
    block_on(rotation.announce());
    rotation
}

/// Steps until the reports have travelled both ways. Returns the status of `a`.
fn settle(a: &mut Rotation, b: &mut Rotation) -> Status {
    for _ in 0..3 {
        block_on(a.step());
        block_on(b.step());
    }
    block_on(a.step())
}

fn key(number: u8) -> Provider {
    Provider::file("aesgcm", &number.to_string(), &[number; 32])
}

#[test]
fn encryption_begins_when_every_member_has_the_key() {
    let cluster = Arc::<Cluster>::default();
    block_on(cluster.journal.append(Slot(1), Nonce(1), "clear".into()));
    let providers = [key(1), Provider::Identity];
    let mut a = start(&cluster, 0, &providers);
    let status = block_on(a.step());
    assert_eq!(status.phase, Phase::Waiting("member b runs without --encryption-config".into()));
    assert_eq!((status.write_key.as_str(), status.keys().count()), (IDENTITY, 0));
    assert!(a.encryption.is_starting());

    let mistyped = Provider::file("aesgcm", "1", &[9; 32]);
    let mut b = start(&cluster, 1, &[mistyped, Provider::Identity]);
    assert_eq!(settle(&mut a, &mut b).write_key, IDENTITY);
    b.set_providers(providers.to_vec());
    assert_eq!(settle(&mut a, &mut b).write_key, key(1).name());
    assert!(a.encryption.wants_checkpoint() && !a.encryption.is_starting());
}

#[test]
fn a_key_is_needed_until_it_has_left_every_place() {
    let cluster = Arc::<Cluster>::default();
    let old = key(1).name();
    let [mut a, mut b] = [0, 1].map(|id| start(&cluster, id, &[key(1)]));
    let places = [
        (&cluster.shared, Place::SharedCheckpoint),
        (&cluster.local[1], Place::Checkpoint("b".into())),
        (&cluster.archive, Place::Archive(None)),
    ];
    places.iter().for_each(|(keys, _)| keys.0.lock().extend([old.clone()]));
    [&a, &b].iter().for_each(|member| member.set_providers(vec![key(2), key(1)]));
    let mut first_need = || match settle(&mut a, &mut b).keys().find(|(key, _)| **key == old) {
        Some((_, KeyState::Needed(places))) => places.first().cloned(),
        Some((_, KeyState::Unused(_))) => None,
        None => panic!("the old key is not listed"),
    };
    assert_eq!(first_need(), Some(Place::Journal));
    let tail = block_on(cluster.journal.tail()).expect("in memory");
    block_on(cluster.journal.trim(tail)).expect("in memory");
    for (keys, place) in places {
        assert_eq!(first_need(), Some(place));
        keys.0.lock().clear();
    }
    assert_eq!(first_need(), None);
}

#[derive(Default)]
struct FakeKms {
    down: AtomicBool,
}

impl Kms for FakeKms {
    fn name(&self) -> &'static str {
        "fake"
    }
    fn key_id(&self) -> Result<String, KmsError> {
        if self.down.load(Relaxed) { Err(KmsError("down".to_owned())) } else { Ok("1".to_owned()) }
    }
    fn encrypt(&self, secret: &[u8]) -> Result<Wrapped, KmsError> {
        Ok(Wrapped { key_id: self.key_id()?, bytes: secret.to_vec() })
    }
    fn decrypt(&self, _: &str, wrapped: &[u8]) -> Result<Vec<u8>, KmsError> {
        self.key_id().map(|_| wrapped.to_vec())
    }
}

#[test]
fn a_member_whose_kms_is_down_reads_the_entries_of_a_restarted_one() {
    let cluster = Arc::<Cluster>::default();
    let kms = Arc::<FakeKms>::default();
    let healthy = [Provider::Kms(Arc::<FakeKms>::default())];
    let mut a = start(&cluster, 0, &[Provider::Kms(kms.clone())]);
    let mut b = start(&cluster, 1, &healthy);
    settle(&mut a, &mut b);
    kms.down.store(true, Relaxed);
    block_on(b.storage.store.append_empty()).expect("appended");
    b = start(&cluster, 1, &healthy);
    assert!(settle(&mut a, &mut b).problems[0].contains("kms:fake is not available"));
    block_on(b.storage.store.append_empty()).expect("appended");
    let journal = a.encryption.journal(cluster.journal.clone());
    assert_eq!(block_on(journal.read(Slot(1), usize::MAX)).map(|read| read.len()), Ok(5));
}

#[test]
fn anchors_are_written_only_while_every_member_accepts_them() {
    let cluster = Arc::<Cluster>::default();
    let providers = [crate::tests::annotating_kms()];
    let mut a = start(&cluster, 0, &providers);
    let mut next_format = || {
        block_on(a.step());
        block_on(a.storage.store.append_empty()).expect("appended");
        let entries = block_on(cluster.journal.read(Slot(1), usize::MAX)).expect("in memory");
        entries.last().expect("an entry").body[1]
    };
    assert_eq!(next_format(), 2, "b has no report");

    let earlier_version = r#"{"wants":"kms:annotating:1","proposal":null,"data_keys":[],
        "unwrapped":[],"writing":[],"checkpoints":[],"preserved":[]}"#;
    let report = futures::stream::iter([Ok(earlier_version.into())]);
    block_on(cluster.objects.put("keys.0000000000000001.1", Box::pin(report))).expect("stored");
    assert_eq!(next_format(), 2, "b runs an earlier version");

    let mut b = start(&cluster, 1, &providers);
    assert_eq!(next_format(), 3);

    b.hold_format();
    block_on(b.step());
    assert_eq!(next_format(), 2, "b holds the format");
}
