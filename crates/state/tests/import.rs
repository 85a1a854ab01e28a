//! A live import: its steps, their encoding, and the store that they build.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use state::{
    AuthChange, AuthRevision, Base, CheckpointLoader, Command, Entry, Handover, ImportCommand,
    ImportPhase, ImportStep, ImportedAuth, ImportedRecord, ImportedUser, ImportedVersion, KeyRange,
    KvRef, LeaseId, Level, Misfit, ModRevision, PasswordHash, Permission, PermissionType, Put,
    REVISION_LIMIT, Refusal, Reply, Revision, State, Timeline, Timestamp, check,
};

use crate::files::Files;
use crate::random;

const SOURCE: &str = "etcd cluster 1";

fn entry(state: &State, command: Command) -> Entry {
    let commands = vec![command];
    Entry { epoch: state.epoch(), clock: state.clock(), commands, origins: Vec::new() }
}

fn apply(state: &mut State, command: Command) -> Result<Reply, Refusal> {
    let entry = entry(state, command);
    state.apply(state.slot().next(), &entry).remove(0).result
}

fn import(session: u64, step: ImportStep) -> Command {
    Command::Import(Box::new(ImportCommand { session, step }))
}

/// Takes a step in the present session.
#[track_caller]
fn step(state: &mut State, step: ImportStep) {
    let session = state.intake().expect("an import").session;
    assert_eq!(apply(state, import(session, step)), Ok(Reply::Import));
}

/// Asserts that a step is refused and changes nothing.
#[track_caller]
fn refuse(state: &mut State, session: u64, step: ImportStep, why: Misfit) {
    let content = |state: &State| (state.revision(), state.digest().keys, state.intake().cloned());
    let before = content(state);
    assert_eq!(apply(state, import(session, step)), Err(Refusal::ImportStep(why)));
    assert_eq!(content(state), before);
}

fn begin(source: &str) -> ImportStep {
    ImportStep::Begin { source: source.to_owned(), id: 7 }
}

fn importing() -> State {
    let mut state = State::new();
    assert_eq!(apply(&mut state, import(1, begin(SOURCE))), Ok(Reply::Import));
    state
}

fn records(records: &[ImportedRecord], upto: i64) -> ImportStep {
    ImportStep::Records { records: records.to_vec(), upto: Revision(upto) }
}

fn deletion(main: i64, sub: u32, key: &'static str) -> ImportedRecord {
    let at = ModRevision { main: Revision(main), sub };
    ImportedRecord { at, key: key.into(), version: None }
}

fn creation(main: i64, sub: u32, key: &'static str) -> ImportedRecord {
    let version = ImportedVersion {
        value: "value".into(),
        create_revision: Revision(main),
        number: 1,
        lease: LeaseId::NONE,
    };
    ImportedRecord { version: Some(version), ..deletion(main, sub, key) }
}

fn changed(
    mut record: ImportedRecord,
    change: impl FnOnce(&mut ImportedVersion),
) -> ImportedRecord {
    change(record.version.as_mut().expect("no deletion"));
    record
}

fn verified(leases: &[(i64, i64)]) -> ImportStep {
    ImportStep::Enter(ImportPhase::Verified(Handover {
        at: Timestamp(1_800_000_000_000),
        addresses: vec!["http://a:2379".to_owned()],
        leases: leases.iter().map(|(id, ttl)| (LeaseId(*id), *ttl)).collect(),
    }))
}

fn users() -> ImportedAuth {
    let range = KeyRange { key: "app/".into(), range_end: "app0".into() };
    let root = ImportedUser {
        name: "root".to_owned(),
        password: PasswordHash("$2a$10$hash".into()),
        no_password: false,
        roles: vec!["root".to_owned(), "app".to_owned()],
    };
    ImportedAuth {
        enabled: true,
        revision: AuthRevision(9),
        roles: vec![("app".to_owned(), vec![Permission { kind: PermissionType::Read, range }])],
        users: vec![root],
    }
}

fn put(key: &'static str) -> Command {
    Command::Put(Put { key: key.into(), ..Put::default() })
}

fn timeline(first: i64, base: Option<Base>) -> Command {
    Command::Timeline(Timeline { first: Revision(first), base })
}

fn reloaded(state: &State) -> State {
    let mut loader = CheckpointLoader::new();
    state.checkpoint().chunks().for_each(|chunk| loader.push(&chunk).unwrap());
    loader.finish().unwrap()
}

fn record_of(kv: KvRef<'_>) -> ImportedRecord {
    let version = (!kv.tombstone).then(|| ImportedVersion {
        value: Bytes::copy_from_slice(&kv.value.read()),
        create_revision: kv.create_revision,
        number: kv.version,
        lease: kv.lease,
    });
    ImportedRecord { at: kv.at(), key: Bytes::copy_from_slice(kv.key), version }
}

fn history(state: &State) -> Vec<ImportedRecord> {
    state.view().records().map(record_of).collect()
}

#[test]
fn every_step_is_decoded_as_it_was_encoded() {
    let leased = changed(creation(3, 1, "b"), |version| version.lease = LeaseId(-5));
    let steps = [
        begin(SOURCE),
        records(&[creation(2, 0, "a"), deletion(3, 0, "a"), leased], 2),
        records(&[], 9),
        ImportStep::Compact(Revision(3)),
        ImportStep::Users(users()),
        ImportStep::Enter(ImportPhase::Copying),
        ImportStep::Enter(ImportPhase::Following),
        ImportStep::Enter(ImportPhase::Fencing),
        verified(&[(-5, 60), (8, 1)]),
        ImportStep::Finish,
    ];
    for step in steps {
        let entry = entry(&State::new(), import(300, step));
        let bytes = entry.encode();
        assert_eq!(entry.level(), Level(4));
        assert_eq!(Entry::decode(&bytes), Ok(entry));
        for length in 0..bytes.len() {
            assert!(Entry::decode(&bytes.slice(..length)).is_err(), "{length} of {bytes:?}");
        }
    }
}

#[test]
fn a_step_has_the_documented_bytes() {
    let step = records(&[creation(2, 0, "a"), deletion(3, 1, "b")], 3);
    let bytes = b"\xe5\x01\x00\x00\x2f\x05\x01\x02\
                  \x04\x00\x01a\x01\x05value\x04\x02\x00\
                  \x06\x01\x01b\x00\
                  \x06\x00\x01";
    assert_eq!(entry(&State::new(), import(5, step)).encode(), &bytes[..]);
}

#[test]
fn checkpoints_of_both_kinds_keep_an_unfinished_import() {
    let format = |state: &State| state.checkpoint().chunks().next().unwrap()[17];
    let mut state = importing();
    let leased = changed(creation(2, 0, "a"), |version| version.lease = LeaseId(5));
    step(&mut state, ImportStep::Users(users()));
    step(&mut state, records(&[leased, creation(3, 0, "b")], 2));
    assert_eq!(format(&state), 6);

    for mut loaded in [reloaded(&state), Files::default().reload(&state)] {
        assert_eq!(loaded.intake(), state.intake());
        step(&mut loaded, records(&[creation(3, 1, "c")], 3));
        step(&mut loaded, verified(&[(5, 60)]));

        let mut loaded = reloaded(&loaded);
        step(&mut loaded, ImportStep::Finish);
        assert_eq!(loaded.view().len(), 3);
        assert_eq!(loaded.leases().get(LeaseId(5)).unwrap().keys, ["a"]);
        assert!(format(&loaded) < 6, "an older program can read it again");
    }
}

#[test]
fn an_import_needs_an_empty_store() {
    let contents = [
        put("key"),
        Command::LeaseGrant { id: LeaseId(1), ttl: 5 },
        Command::Auth(AuthChange::RoleAdd { name: "reader".into() }),
    ];
    for command in contents {
        let mut state = State::new();
        apply(&mut state, command).unwrap();
        refuse(&mut state, 1, begin(SOURCE), Misfit::NotEmpty);
    }
}

#[test]
fn only_the_newest_session_of_the_same_source_takes_steps() {
    let mut empty = State::new();
    refuse(&mut empty, 2, begin(SOURCE), Misfit::Session);
    refuse(&mut empty, 1, records(&[], 5), Misfit::Session);

    let mut state = importing();
    refuse(&mut state, 2, begin("kine"), Misfit::OtherSource);
    refuse(&mut state, 1, begin(SOURCE), Misfit::Session);
    refuse(&mut state, 3, begin(SOURCE), Misfit::Session);

    step(&mut state, verified(&[]));
    let second = ImportStep::Begin { source: SOURCE.to_owned(), id: 8 };
    apply(&mut state, import(2, second)).unwrap();
    assert_eq!(state.intake().unwrap().id, 7, "the fence keeps its id");
    refuse(&mut state, 1, ImportStep::Finish, Misfit::Session);
}

#[test]
fn what_was_verified_is_what_is_served() {
    let mut state = importing();
    step(&mut state, records(&[creation(2, 0, "a")], 2));
    step(&mut state, ImportStep::Users(users()));
    refuse(&mut state, 1, ImportStep::Finish, Misfit::Phase);

    step(&mut state, verified(&[(5, 60)]));
    refuse(&mut state, 1, records(&[creation(3, 0, "b")], 3), Misfit::Phase);
    refuse(&mut state, 1, ImportStep::Compact(Revision(2)), Misfit::Phase);
    refuse(&mut state, 1, ImportStep::Users(ImportedAuth::default()), Misfit::Phase);
    assert_eq!(state.leases().count(), 0);
    assert!(!state.auth().is_enabled());

    step(&mut state, ImportStep::Finish);
    assert_eq!(state.leases().ttl(LeaseId(5)), Some(60));
    assert_eq!(state.auth().revision(), AuthRevision(9));
    assert!(state.auth().user("root").unwrap().has_role("app"));
    assert_eq!(apply(&mut state, put("b")), Err(Refusal::UserEmpty));
}

#[test]
fn invalid_content_is_refused() {
    let mut state = importing();
    step(&mut state, records(&[creation(5, 0, "a")], 5));
    let next = || creation(6, 0, "b");
    let invalid = [
        records(&[creation(5, 1, "b")], 6),
        records(&[creation(7, 0, "b"), creation(6, 0, "c")], 7),
        records(&[next(), next()], 6),
        records(&[next(), creation(7, 0, "c")], 5),
        records(&[], 4),
        records(&[], REVISION_LIMIT.0),
        records(&[creation(6, 0, "")], 6),
        records(&[creation(6, u32::MAX, "b")], 6),
        records(&[changed(next(), |version| version.create_revision = Revision(7))], 6),
        records(&[changed(next(), |version| version.number = -1)], 6),
        records(&[changed(next(), |version| version.number = i64::MAX)], 6),
        ImportStep::Users(ImportedAuth { revision: AuthRevision(u64::MAX), ..users() }),
        verified(&[(0, 60)]),
        verified(&[(1, 0)]),
        verified(&[(1, i64::MAX)]),
        verified(&[(1, 60), (1, 60)]),
    ];
    for step in invalid {
        refuse(&mut state, 1, step, Misfit::Content);
    }
}

#[test]
fn the_store_takes_no_other_change_before_the_last_step() {
    let mut state = importing();
    step(&mut state, records(&[creation(2, 0, "a")], 2));
    let changes = [
        put("key"),
        Command::Compact { revision: Revision(2) },
        Command::LeaseGrant { id: LeaseId(1), ttl: 5 },
        Command::Auth(AuthChange::RoleAdd { name: "reader".into() }),
        timeline(100, Some(Base::Keys)),
    ];
    for command in changes {
        assert_eq!(apply(&mut state, command), Err(Refusal::Importing));
    }

    step(&mut state, verified(&[]));
    step(&mut state, ImportStep::Finish);
    apply(&mut state, put("key")).unwrap();
    assert_eq!(state.revision(), Revision(3));
}

#[test]
fn a_revision_in_several_steps_appears_at_once() {
    let pieces = [creation(3, 0, "b"), creation(3, 1, "c"), deletion(3, 2, "a")];
    let mut state = importing();
    step(&mut state, records(&[creation(2, 0, "a"), pieces[0].clone()], 2));
    step(&mut state, records(&pieces[1..2], 2));
    assert_eq!(state.revision(), Revision(2));
    assert_eq!(history(&state), [creation(2, 0, "a")]);

    refuse(&mut state, 1, records(&pieces[1..2], 3), Misfit::Content);
    refuse(&mut state, 1, records(&[creation(4, 0, "d")], 2), Misfit::Content);
    step(&mut state, records(&pieces[2..], 3));
    assert_eq!(state.revision(), Revision(3));
    assert_eq!(history(&state)[1..], pieces);
}

#[test]
fn a_new_session_drops_the_pieces_of_a_revision() {
    let mut state = importing();
    step(&mut state, records(&[creation(2, 0, "dropped")], 1));
    apply(&mut state, import(2, begin(SOURCE))).unwrap();
    step(&mut state, records(&[creation(2, 0, "a")], 2));
    assert_eq!(history(&state), [creation(2, 0, "a")]);
}

#[test]
fn versions_are_counted_for_a_source_that_has_none() {
    let uncounted = |main, created| {
        changed(creation(main, 0, "a"), |version| {
            version.create_revision = Revision(created);
            version.number = 0;
        })
    };
    let mut state = importing();
    let changes = [uncounted(4, 2), uncounted(6, 2), deletion(7, 0, "a"), uncounted(9, 9)];
    step(&mut state, records(&changes, 9));
    let versions: Vec<i64> = state.view().records().map(|kv| kv.version).collect();
    assert_eq!(versions, [1, 2, 0, 1]);
}

#[test]
fn a_watch_from_the_compacted_revision_sees_its_deletion() {
    let mut state = importing();
    step(&mut state, records(&[deletion(4, 0, "gone")], 4));
    step(&mut state, ImportStep::Compact(Revision(4)));
    while state.maintain(1) {}

    let view = state.view();
    let events: Vec<_> = view.events(Revision(4)).unwrap().map(record_of).collect();
    assert_eq!(events, [deletion(4, 0, "gone")]);
    assert_eq!(view.len(), 0);
}

#[test]
fn a_timeline_raises_the_revision_only_during_a_cut_over() {
    let mut state = importing();
    step(&mut state, records(&[creation(2, 0, "a"), creation(3, 0, "b")], 2));
    apply(&mut state, timeline(100, None)).unwrap();
    assert_eq!(state.revision(), Revision(2));

    step(&mut state, ImportStep::Enter(ImportPhase::Fencing));
    apply(&mut state, timeline(100, None)).unwrap();
    assert_eq!(state.revision(), Revision(100));

    // The piece of revision 3 can no longer be added.
    refuse(&mut state, 1, records(&[], 101), Misfit::Session);
}

/// What happens after a batch of records.
#[derive(Clone, Copy, Debug)]
enum Incident {
    Nothing,
    NewSession,
    Restart,
    ValuesMove,
}

fn incident() -> impl Strategy<Value = Incident> {
    use Incident::{NewSession, Nothing, Restart, ValuesMove};
    prop::sample::select(vec![Nothing, Nothing, NewSession, Restart, ValuesMove])
}

/// Imports the history of `source` in batches of these sizes, and the rest in one.
fn import_from(source: &State, batches: &[(usize, Incident)]) -> State {
    let all = history(source);
    let mut state = importing();
    let mut files = Files::default();
    let mut sent = 0;
    for (size, incident) in batches {
        let end = all.len().min(sent + size);
        let upto = all.get(end).map_or(source.revision().0, |next| next.at.main.0 - 1);
        step(&mut state, records(&all[sent..end], upto));
        sent = end;

        match incident {
            Incident::Nothing => {}
            Incident::NewSession => {
                let session = state.intake().unwrap().session + 1;
                apply(&mut state, import(session, begin(SOURCE))).unwrap();
                sent = all.partition_point(|record| record.at.main <= state.revision());
            }
            Incident::Restart => state = files.reload(&state),
            Incident::ValuesMove => files.step(&mut state, 0, 2),
        }
    }
    step(&mut state, records(&all[sent..], source.revision().0));

    if source.compact_revision() > Revision::NEVER_COMPACTED {
        step(&mut state, ImportStep::Compact(source.compact_revision()));
    }
    let leases: Vec<_> = source.leases().iter().map(|(id, ttl)| (id.0, ttl.max(1))).collect();
    step(&mut state, verified(&leases));
    step(&mut state, ImportStep::Finish);
    state
}

/// Steps that are often valid and often nearly so, between timelines and other commands.
fn disorder() -> impl Strategy<Value = Command> {
    let number = || prop_oneof![12 => 0i64..12, 1 => any::<i64>()];
    let version = (number(), number(), -1i64..3).prop_map(|(created, number, lease)| {
        let create_revision = Revision(created.min(2));
        ImportedVersion { value: "v".into(), create_revision, number, lease: LeaseId(lease) }
    });
    let key = prop::sample::select(vec!["a", "b", "c"]);
    let record =
        (number(), 0u32..3, key, option::of(version)).prop_map(|(main, sub, key, version)| {
            ImportedRecord { version, ..deletion(main, sub, key) }
        });

    let step = prop_oneof![
        10 => (vec(record, 0..3), number()).prop_map(|(some, upto)| records(&some, upto)),
        2 => number().prop_map(|revision| ImportStep::Compact(Revision(revision))),
        1 => Just(begin(SOURCE)),
        2 => Just(ImportStep::Enter(ImportPhase::Fencing)),
        1 => vec((-1i64..3, number()), 0..3).prop_map(|leases| verified(&leases)),
        2 => Just(ImportStep::Finish),
    ];
    prop_oneof![
        12 => (prop_oneof![5 => Just(1), 1 => 0u64..3], step)
            .prop_map(|(session, step)| import(session, step)),
        1 => number().prop_map(|first| timeline(first, None)),
        2 => random::command(),
    ]
}

proptest! {
    #[test]
    fn a_history_imported_in_any_batches_gives_the_same_store(
        commands in vec(random::command(), 0..80),
        batches in vec((0usize..5, incident()), 0..20),
    ) {
        let mut source = State::new();
        for command in commands.into_iter().filter(|command| check(command, 128).is_ok()) {
            drop(apply(&mut source, command));
        }
        let state = import_from(&source, &batches);

        prop_assert_eq!(history(&state), history(&source));
        prop_assert_eq!(state.sizes().live, source.sizes().live);
        let everything = KeyRange::everything();
        for revision in (0..=source.revision().0 + 1).map(Revision) {
            prop_assert_eq!(state.view().hash(revision), source.view().hash(revision));
            let count = |state: &State| state.view().count(&everything, revision);
            prop_assert_eq!(count(&state), count(&source));
        }

        let leases = |state: &State| -> Vec<_> {
            let all = state.leases().iter().filter_map(|(id, _)| state.leases().get(id));
            all.map(|lease| (lease.id, lease.ttl.max(1), lease.keys)).collect()
        };
        prop_assert_eq!(leases(&state), leases(&source));
    }

    #[test]
    fn any_steps_leave_a_store_that_can_start_again(commands in vec(disorder(), 0..60)) {
        let mut state = importing();
        for command in commands.into_iter().filter(|command| check(command, 128).is_ok()) {
            let before = state.revision();
            drop(apply(&mut state, command));
            prop_assert!(state.revision() >= before);
            state.maintain(2);
        }
        prop_assert_eq!(reloaded(&state).digest(), state.digest());
    }
}
