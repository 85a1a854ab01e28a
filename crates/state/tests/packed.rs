//! Packed checkpoints: a state is restored from packs of any age, and costs what has changed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use state::{
    CheckpointLoader, Command, Entry, KeyTable, Pack, PackPlace, PackReader, PackedCheckpoint,
    Packer, Put, State, ValueFile, ValuePlace, ValueReadError, check, for_each_record,
    packs_worth_keeping,
};

use crate::random;

fn apply(state: &mut State, commands: Vec<Command>) {
    let entry = Entry { epoch: state.epoch(), clock: state.clock(), commands, origins: Vec::new() };
    state.apply(state.slot().next(), &entry);
}

fn write(state: &mut State, keys: impl Iterator<Item = usize>, fill: u8) {
    for key in keys {
        let put = Put {
            key: format!("{key:05}").into(),
            value: vec![fill; 1000].into(),
            ..Put::default()
        };
        apply(state, vec![Command::Put(put)]);
    }
    let revision = state.revision();
    apply(state, vec![Command::Compact { revision }]);
}

struct File(u64, Vec<u8>);

impl ValueFile for File {
    fn id(&self) -> u64 {
        self.0
    }

    fn read(&self, offset: u32, len: u32) -> Result<Vec<u8>, ValueReadError> {
        Ok(self.1[offset as usize..][..len as usize].to_vec())
    }

    fn prefetch(&self, _: Range<u32>) {}

    fn repair(&self, _: u32, _: &[u8]) -> std::io::Result<()> {
        unreachable!("the state machine repairs nothing")
    }
}

/// The records and the keys of all packs so far, by name, and the packs of the last checkpoint.
#[derive(Default)]
struct Shelf {
    objects: BTreeMap<String, [Bytes; 2]>,
    packs: Vec<Pack>,
    uploaded: usize,
}

impl Shelf {
    fn publish(&mut self, state: &State, pack_bytes: u64) -> PackedCheckpoint {
        let checkpoint = state.checkpoint();
        let kept = packs_worth_keeping(&self.packs, checkpoint.view(), pack_bytes);
        let mut packer = Packer::new(&checkpoint, kept, pack_bytes);
        while let Some(mut pack) = packer.next_pack() {
            let records: Bytes = pack.by_ref().flat_map(Result::unwrap).collect();
            let name = self.objects.len().to_string();
            let bytes = records.len() as u64;
            self.uploaded += records.len();
            self.objects.insert(name.clone(), [records, pack.keys().to_vec().into()]);
            pack.finish(PackPlace { name, bytes, keys_at: bytes });
        }

        let manifest = packer.finish(None).encode();
        self.uploaded += manifest.len();
        let packed = PackedCheckpoint::decode(&manifest.into()).unwrap();
        self.packs = packed.packs.clone();
        packed
    }

    /// Loads the keys, and gives them value files with the packs' records.
    fn load(&self, packed: &PackedCheckpoint) -> State {
        let mut loader = CheckpointLoader::new();
        loader.push(&packed.head).unwrap();
        let mut tables = Vec::new();
        for (id, pack) in (0..).zip(&packed.packs) {
            let [records, keys] = &self.objects[&pack.place.name];
            let mut end = 0;
            let allocate = |length| {
                end += length;
                end - length
            };
            let table = loader.push_keys(pack, keys, id, allocate).unwrap();

            let mut file = vec![0; end as usize];
            let mut places = ValuePlace::all_in(&table).unwrap().into_iter().peekable();
            let read = for_each_record(records, |kv| {
                if let Some(ValuePlace { offset, len, .. }) = places.next_if(|it| it.at == kv.at())
                {
                    file[offset as usize..][..len as usize].copy_from_slice(&kv.value.read());
                }
            });
            read.unwrap();
            tables.push(KeyTable::decode(&table, Arc::new(File(id, file))).unwrap());
        }
        loader.push(&packed.trailer).unwrap();

        let incremental = loader.finish_keys_only().unwrap();
        let mut loader = CheckpointLoader::new();
        incremental.chunks().for_each(|chunk| loader.push(&chunk).unwrap());
        loader.finish_incremental(tables).unwrap()
    }

    fn stored(&self) -> u64 {
        self.packs.iter().map(|pack| pack.place.bytes).sum()
    }
}

fn full(state: &State) -> Vec<u8> {
    state.checkpoint().chunks().flatten().collect()
}

/// Lengthens values, so that most of them go into a file.
fn padded(command: Command) -> Command {
    match command {
        Command::Put(put) => Command::Put(Put { value: put.value.repeat(9).into(), ..put }),
        other => other,
    }
}

proptest! {
    #[test]
    fn each_checkpoint_of_a_history_gives_its_state(
        rounds in vec(vec(random::command(), 0..25), 1..8),
        pack_bytes in 1..600_u64,
    ) {
        let (mut state, mut shelf) = (State::new(), Shelf::default());
        let mut loaded = State::new();
        for commands in rounds {
            for command in commands.into_iter().map(padded).filter(|it| check(it, 128).is_ok()) {
                apply(&mut state, vec![command.clone()]);
                apply(&mut loaded, vec![command]);
            }
            while loaded.maintain(100) {}
            prop_assert_eq!(full(&loaded), full(&state), "it goes on like the original");

            let packed = shelf.publish(&state, pack_bytes);
            loaded = shelf.load(&packed);
            while state.maintain(100) {}
            prop_assert_eq!(full(&loaded), full(&state));
            prop_assert_eq!(loaded.sizes().live, state.sizes().live);
        }
    }
}

#[test]
fn a_change_of_one_percent_costs_at_most_five_and_the_packs_stay_few() {
    const KEYS: usize = 3_000;
    let (mut state, mut shelf) = (State::new(), Shelf::default());
    write(&mut state, 0..KEYS, 0);
    shelf.publish(&state, 256 << 10);
    let size = shelf.uploaded;

    let mut random = 1_usize;
    for round in 1..=100 {
        let changed = (0..KEYS / 100).map(|_| {
            random = random * 48_271 % 2_147_483_647;
            random % KEYS
        });
        write(&mut state, changed, round);
        shelf.uploaded = 0;
        shelf.publish(&state, 256 << 10);
        assert!(shelf.uploaded <= size / 20, "round {round}: {} of {size} bytes", shelf.uploaded);
        assert!(shelf.stored() <= 5 * size as u64 / 2, "round {round}: {}", shelf.stored());
        assert!(shelf.packs.len() <= 150, "round {round}: {} packs", shelf.packs.len());
    }
    let packed = shelf.publish(&state, 256 << 10);
    assert_eq!(shelf.load(&packed).digest(), state.digest());
}

#[test]
fn history_that_comes_and_goes_does_not_take_earlier_changes_along() {
    const KEYS: usize = 3_000;
    const FILLER: usize = 1 << 20;
    let (mut state, mut shelf) = (State::new(), Shelf::default());
    write(&mut state, 0..KEYS, 0);
    shelf.publish(&state, 4 << 20);
    let size = shelf.uploaded;

    for round in 1..=15 {
        let key = Bytes::from("filler");
        apply(&mut state, vec![Command::Put(Put { key: key.clone(), ..Put::default() })]);
        write(&mut state, (round..KEYS).step_by(100), 1);
        let value = vec![0; FILLER].into();
        apply(&mut state, vec![Command::Put(Put { key, value, ..Put::default() })]);

        shelf.uploaded = 0;
        shelf.publish(&state, 4 << 20);
        assert!(shelf.uploaded - FILLER <= size / 20, "round {round}: {}", shelf.uploaded);
    }
}

#[test]
fn a_pack_of_another_history_with_the_same_revisions_does_not_match() {
    let [mut one, mut other] = [State::new(), State::new()];
    write(&mut one, 0..10, 1);
    write(&mut other, 0..10, 2);
    let mut shelf = Shelf::default();
    let pack = &shelf.publish(&one, 1 << 20).packs[0];

    let [records, _] = &shelf.objects[&pack.place.name];
    assert!(PackReader::new(pack).matches(records, &one.view()));
    assert!(!PackReader::new(pack).matches(records, &other.view()));
}
