//! A packed checkpoint on its way through a backend, encrypted.

use encryption::Provider;
use journal::{MemoryJournal, MemoryObjects, Nonce};
use state::{Command, Entry, Put, State};

use super::*;
use crate::DiskPath;
use crate::checkpoint::{fetch, load, newest};
use crate::values::{ValueFolder, ValueOptions, fetch_awaited};

const SECRET: &[u8] = b"a secret that repeats";

struct Backend {
    journal: MemoryJournal,
    objects: Arc<MemoryObjects>,
    encryption: Encryption,
}

impl Backend {
    fn new() -> Self {
        let encryption = Encryption::new(vec![Provider::file("aesgcm", "key", &[7; 32])]).unwrap();
        Self { journal: MemoryJournal::default(), objects: Arc::default(), encryption }
    }

    fn write(&self, state: &mut State, keys: std::ops::Range<u32>, value: &[u8]) {
        let put = |key: u32| Put {
            key: key.to_string().into(),
            value: value.repeat(50).into(),
            ..Put::default()
        };
        let commands = keys.map(|key| Command::Put(put(key))).collect();
        let entry =
            Entry { epoch: state.epoch(), clock: state.clock(), commands, origins: Vec::new() };
        let slot = state.slot().next();
        block_on(self.journal.append(slot, Nonce(slot.0.into()), Bytes::new()));
        state.apply(slot, &entry);
    }

    /// Shares `state` as a process that has just started. Returns the bytes of its new packs.
    fn share(&self, state: &State, digest: Option<Digest>) -> u64 {
        self.share_as(&Publisher::default(), state, digest)
    }

    fn share_as(&self, publisher: &Publisher, state: &State, digest: Option<Digest>) -> u64 {
        let slot = state.slot();
        let mut packing = Packing {
            slot,
            objects: self.objects.clone(),
            publisher: publisher.clone(),
            pack_bytes: 200 << 10,
            compression: Compression::Zstd,
            sealer: self.encryption.seal_checkpoint(slot),
            encryption: self.encryption.for_other_store(),
            stopping: Arc::default(),
        };
        packing.share(&state.checkpoint(), digest, &self.journal).unwrap();
        let objects = block_on(self.objects.list()).unwrap().into_iter();
        objects.filter(|it| packs::owner(&it.name) == Some(slot)).map(|it| it.size).sum()
    }

    /// The digest of the state that a new member gets.
    fn fetched(&self) -> Digest {
        let dir = tempfile::tempdir().unwrap();
        let folder = DiskPath::real(dir.path());
        let encryption = &self.encryption.for_other_store();
        let mut values = ValueFolder::of_member(Some(&folder), ValueOptions::default(), encryption);
        assert!(block_on(fetch(&*self.objects, &folder, .., encryption, &values)).unwrap());
        block_on(fetch_awaited(&*self.objects, &folder, encryption)).unwrap();

        for path in folder.list().unwrap() {
            assert!(!path.read().unwrap().windows(SECRET.len()).any(|bytes| bytes == SECRET));
        }
        let path = newest(&folder).unwrap().unwrap();
        load(&path, encryption, &mut values, &mut |_| {}).unwrap().state.digest()
    }
}

#[test]
fn a_new_leader_uploads_only_what_has_changed_and_a_new_member_gets_all() {
    for has_value_files in [false, true] {
        let backend = Backend::new();
        let mut state = State::new();
        let share =
            |state: &State| backend.share(state, (!has_value_files).then(|| state.digest()));

        backend.write(&mut state, 0..2000, SECRET);
        let first = share(&state);
        assert!(first < state.sizes().in_use / 10, "it is compressed before it is encrypted");
        assert_eq!(backend.fetched(), state.digest());

        backend.write(&mut state, 0..20, b"another value");
        assert!(share(&state) < first / 20);
        assert_eq!(backend.fetched(), state.digest());
    }
}

#[test]
fn the_packs_of_another_history_are_not_named() {
    let backend = Backend::new();
    let [mut lost, mut present] = [State::new(), State::new()];
    backend.write(&mut lost, 0..2000, b"lost values");
    backend.share(&lost, None);

    backend.write(&mut present, 0..2000, b"same length");
    backend.write(&mut present, 0..1, b"later");
    backend.share(&present, None);
    assert_eq!(backend.fetched(), present.digest());
}

#[test]
fn a_leader_finds_damage_in_its_own_packs_and_replaces_them() {
    let (backend, publisher) = (Backend::new(), Publisher::default());
    let mut state = State::new();
    backend.write(&mut state, 0..1000, SECRET);
    backend.share_as(&publisher, &state, None);

    let mut names = block_on(backend.objects.names()).unwrap();
    names.retain(|name| name.ends_with(".pack"));
    block_on(backend.objects.delete(&names[0])).unwrap();
    let zeros = stream::iter([Ok(vec![0; 1000].into())]).boxed();
    block_on(backend.objects.put(&names[0], zeros)).unwrap();

    for _ in &names {
        backend.write(&mut state, 0..1, b"later");
        backend.share_as(&publisher, &state, None);
    }
    assert_eq!(backend.fetched(), state.digest());
}
