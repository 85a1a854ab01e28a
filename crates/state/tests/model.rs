//! Random histories: compares the state machine with a simple model, and members with each other.

use proptest::collection::vec;
use proptest::prelude::*;
use state::{
    CheckpointLoader, Command, Entry, Epoch, LeaseId, Level, Member, MemberId, Outcome, RangeQuery,
    Reply, Revision, Slot, State, Timestamp, View, check,
};

use crate::files::Files;
use crate::naive::Naive;
use crate::random;
use crate::responses::{Responded, respond};

/// An action on the state.
#[derive(Clone, Debug)]
enum Step {
    /// An entry of the current epoch, or else of a stale one.
    Apply { commands: Vec<Command>, clock: u64, stale: bool },
    /// Remove some compacted versions.
    Maintain(usize),
    /// Continue with the state restored from a checkpoint.
    Reload,
    /// The same with an incremental checkpoint.
    ReloadIncremental,
    /// Begin or finish a move to a value file.
    Move { back: usize, count: usize },
    /// Read a range.
    Read(RangeQuery),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let commands = prop_oneof![
        8 => vec(random::command(), 1..4),
        1 => vec(random::members(), 4..12),
    ];
    let commands = commands.prop_map(|mut commands| {
        commands.retain(|command| check(command, 128).is_ok());
        commands
    });
    let stale = prop::bool::weighted(0.05);
    let apply = (commands, 0u64..1000, stale).prop_map(|(commands, clock, stale)| Step::Apply {
        commands,
        clock,
        stale,
    });
    let step = prop_oneof![
        12 => apply,
        2 => (1usize..20).prop_map(Step::Maintain),
        1 => Just(Step::Reload),
        1 => Just(Step::ReloadIncremental),
        6 => (0usize..3, 1usize..4).prop_map(|(back, count)| Step::Move { back, count }),
        6 => random::range().prop_map(Step::Read),
    ];
    vec(step, 1..80)
}

fn reload(state: &State) -> State {
    let mut loader = CheckpointLoader::new();
    for chunk in state.checkpoint().chunks() {
        loader.push(&chunk).expect("a complete checkpoint");
    }
    loader.finish().expect("a complete checkpoint")
}

fn entry(epoch: Epoch, step: (&[Command], u64, bool)) -> Entry {
    let (commands, clock, stale) = step;
    let epoch = if stale { Epoch(epoch.0 + 1) } else { epoch };
    Entry { epoch, clock: Timestamp(clock), commands: commands.to_vec(), origins: Vec::new() }
}

fn next(state: &State) -> Slot {
    state.slot().next()
}

/// Leases, alarms, members, epoch, clock and the newest keys are the same.
fn agree(state: &State, naive: &Naive) {
    assert_eq!(state.revision().0, naive.revision());
    assert_eq!(state.view().compact_revision().0, naive.compacted);
    assert_eq!((state.epoch(), state.clock()), (naive.epoch, naive.clock));
    assert!(state.alarms().eq(naive.alarms.iter().copied()));
    assert!(state.leases().iter().eq(naive.leases.iter().map(|(id, ttl)| (*id, *ttl))));
    for (id, ttl) in &naive.leases {
        let lease = state.leases().get(*id).expect("a lease");
        assert_eq!((lease.ttl, lease.keys), (*ttl, naive.attached(*id)));
    }
    assert!(state.leases().get(LeaseId(99)).is_none());
    assert_eq!(state.cluster().downgrade(), naive.downgrade);
    members_agree(state, naive);
}

fn members_agree(state: &State, naive: &Naive) {
    let cluster = state.cluster();
    for id in (0..6).map(MemberId) {
        let listed = naive.member(id);
        assert_eq!(cluster.members().get(&id), listed);
        let urls = listed.map(|member| &member.peer_urls).or_else(|| naive.peer_urls.get(&id));
        assert_eq!(cluster.peer_urls(id), urls.map(Vec::as_slice));
        assert_eq!(cluster.is_removed(id), naive.removed.contains(&id));
    }
    assert_eq!(cluster.members().len(), naive.members.len());
    assert_eq!(cluster.removed().len(), naive.removed.len());
    let leader = naive.leader.filter(|leader| naive.member(*leader).is_some());
    assert_eq!(cluster.leader(), leader);
    assert_eq!(cluster.version(), naive.version);
    assert_eq!(cluster.level(), if naive.raised { Level(2) } else { Level(1) });
}

/// The events have all changes above the compacted revision, in order.
fn events_are_complete(state: &State, naive: &Naive) {
    let from = naive.compacted.max(1);
    let view = state.view();
    let events = view.events(Revision(from)).expect("events from the compacted revision on");
    let got: Vec<_> = events
        .filter(|event| event.mod_revision.0 > naive.compacted || event.tombstone)
        .map(|event| (event.sub, event.tombstone, event.to_owned()))
        .collect();
    let changes = (from..=naive.revision()).flat_map(|revision| {
        let changes = &naive.changes[(revision - 1) as usize];
        changes.iter().filter(move |change| revision > naive.compacted || change.tombstone)
    });
    let want: Vec<_> = changes.map(|c| (c.sub, c.tombstone, c.kv.clone())).collect();
    assert_eq!(got, want);
}

fn ranges_agree(state: &State, naive: &Naive, query: &RangeQuery) {
    let got = state.view().range(query).map(|page| {
        let kvs: Vec<_> = page.iter().map(|kv| kv.to_owned()).collect();
        (kvs, page.more, page.count)
    });
    assert_eq!(got, naive.range(query), "{query:?}");
}

/// An entry whose responses are still to be made.
struct Applied {
    /// The compacted revision before it.
    compacted: Revision,
    outcomes: Vec<Outcome>,
    view: View,
    expected: Vec<Responded>,
}

impl Applied {
    fn is_answered_from(&self, views: &[&View]) {
        let responses: Vec<_> =
            self.outcomes.iter().map(|outcome| respond(outcome, views)).collect();
        assert_eq!(responses, self.expected);
    }

    /// A slow client gets the same responses, if they are made partly from a view that is not
    /// compacted further.
    fn is_answered_later(&self, later: &View) {
        if later.compact_revision() == self.compacted {
            self.is_answered_from(&[&self.view, later]);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn the_state_machine_behaves_like_its_model(steps in steps()) {
        let mut state = State::new();
        let mut naive = Naive::default();
        let mut files = Files::default();
        let mut waiting = None;
        for step in &steps {
            match step {
                Step::Apply { commands, clock, stale } => {
                    let entry = entry(naive.epoch, (commands, *clock, *stale));
                    let bytes = entry.encode();
                    let decoded = Entry::decode(&bytes).expect("an entry just written");
                    prop_assert_eq!(&decoded, &entry);
                    let compacted = state.compact_revision();
                    let outcomes = state.apply(next(&state), &decoded);
                    let applied = Applied {
                        compacted,
                        outcomes,
                        view: state.view(),
                        expected: naive.apply(&entry),
                    };
                    applied.is_answered_from(&[&applied.view]);
                    if applied.outcomes.iter().any(Outcome::selects_records) {
                        waiting = Some(applied);
                    }
                }
                Step::Maintain(budget) => {
                    state.maintain(*budget);
                }
                Step::Reload => (state, files.moving) = (reload(&state), None),
                Step::ReloadIncremental => state = files.reload(&state),
                Step::Move { back, count } => files.step(&mut state, *back, *count),
                Step::Read(query) => ranges_agree(&state, &naive, query),
            }
            agree(&state, &naive);
            if let Some(applied) = &waiting {
                applied.is_answered_later(&state.view());
            }
        }
        events_are_complete(&state, &naive);
        for revision in naive.compacted.max(1)..=naive.revision() {
            let range = state::KeyRange { key: "\0".into(), range_end: "\0".into() };
            let query = RangeQuery { range, revision: Revision(revision), ..Default::default() };
            ranges_agree(&state, &naive, &query);
        }
    }

    /// Invariant 1: the revision grows by exactly one for each command that changes a key, and not
    /// otherwise. The events show whether a key was changed.
    #[test]
    fn revision_grows_by_one_per_changing_command(steps in steps()) {
        let mut state = State::new();
        for step in &steps {
            let Step::Apply { commands, clock, stale } = step else { continue };
            let before = state.revision();
            let entry = entry(state.epoch(), (commands, *clock, *stale));
            let outcomes = state.apply(next(&state), &entry);
            let mut last = before;
            for outcome in &outcomes {
                prop_assert!(outcome.revision == last || outcome.revision == last.next());
                let grew = outcome.revision != last;
                let void = matches!(outcome.result, Ok(Reply::Void));
                prop_assert!(!(grew && (void || outcome.result.is_err())));
                last = outcome.revision;
            }
            prop_assert_eq!(last, state.revision());
            let view = state.view();
            if before.next() < view.compact_revision() {
                continue;
            }
            let events = view.events(before.next()).expect("not compacted");
            let mut revisions: Vec<i64> = events.map(|event| event.mod_revision.0).collect();
            revisions.dedup();
            let grown: Vec<i64> = (before.0 + 1..=last.0).collect();
            prop_assert!(revisions.iter().all(|revision| grown.contains(revision)));
            let readable = grown.iter().filter(|revision| **revision > view.compact_revision().0);
            prop_assert!(readable.clone().all(|revision| revisions.contains(revision)));
        }
    }

    /// If the version decreases, a downgrade has started and has it as its target.
    #[test]
    fn the_version_never_falls_without_a_downgrade(commands in vec(random::members(), 1..100)) {
        let mut state = State::new();
        for command in &commands {
            let before = state.cluster().version();
            let alone = std::slice::from_ref(command);
            state.apply(next(&state), &entry(state.epoch(), (alone, 0, false)));
            let cluster = state.cluster();
            let after = state.cluster().version();
            let begun = matches!(command, Command::Downgrade { to: Some(_) });
            prop_assert!(after >= before || (begun && after == cluster.downgrade()));
            let started = |member: &&Member| member.version.is_some();
            let mut started = cluster.members().values().filter(started);
            let understood = after.is_none() || started.all(|member| member.version >= after);
            prop_assert!(understood, "{cluster:?}");
        }
    }

    /// Every started member supports the level of the journal.
    #[test]
    fn the_level_never_falls_and_all_can_apply_it(commands in vec(random::members(), 1..100)) {
        let mut state = State::new();
        for command in &commands {
            let before = state.cluster().level();
            let alone = std::slice::from_ref(command);
            state.apply(next(&state), &entry(state.epoch(), (alone, 0, false)));
            let cluster = state.cluster();
            prop_assert!(cluster.level() >= before);
            let mut started = cluster.members().values().filter(|one| one.version.is_some());
            prop_assert!(started.all(|member| member.level >= cluster.level()), "{cluster:?}");
        }
    }

    /// Invariant 4: members with the same journal have the same digest, whatever their progress of
    /// compaction, and whether they were restored from a checkpoint or not.
    #[test]
    fn same_bytes_same_digest(steps in steps(), others in steps()) {
        let mut one = State::new();
        let mut two = State::new();
        let mut idle = others.into_iter();
        for step in &steps {
            if let Step::Apply { commands, clock, stale } = step {
                let bytes = entry(one.epoch(), (commands, *clock, *stale)).encode();
                let decode = || Entry::decode(&bytes).expect("an entry just written");
                let first = one.apply(next(&one), &decode());
                prop_assert_eq!(first, two.apply(next(&two), &decode()));
            }
            match idle.next() {
                Some(Step::Maintain(budget)) => {
                    two.maintain(budget);
                }
                Some(Step::Reload) => two = reload(&two),
                _ => {}
            }
            prop_assert_eq!(one.digest(), two.digest());
        }
    }

    /// The digest depends on each byte of a value and on the time to live of a lease.
    #[test]
    fn another_history_has_another_digest(steps in steps(), key in "[a-z]{1,8}") {
        let lease = |ttl| Command::LeaseGrant { id: LeaseId(50), ttl };
        let put = |value: &'static str| {
            let key = key.clone().into();
            let value = value.into();
            Command::Put(state::Put { key, value, ..Default::default() })
        };
        for (one, other) in [(lease(1), lease(2)), (put("1"), put("2"))] {
            let digests = [one, other].map(|last| {
                let mut state = State::new();
                for step in &steps {
                    if let Step::Apply { commands, clock, .. } = step {
                        let calm = commands.iter().filter(|c| !matches!(c, Command::Alarm { .. }));
                        let calm: Vec<_> = calm.cloned().collect();
                        state.apply(next(&state), &entry(state.epoch(), (&calm, *clock, false)));
                    }
                }
                let outcomes =
                    state.apply(next(&state), &entry(state.epoch(), (&[last], 0, false)));
                assert!(outcomes[0].result.is_ok(), "{outcomes:?}");
                state.digest()
            });
            prop_assert_ne!(digests[0], digests[1]);
        }
    }
}

#[test]
#[should_panic(expected = "entries are applied in order")]
fn skipping_an_entry_is_a_bug() {
    State::new().apply(Slot(2), &entry(Epoch(0), (&[], 0, false)));
}

/// `count` keys of `length` bytes, written by transactions of `together` puts.
fn filled(count: usize, length: usize, together: usize) -> State {
    let put = |number: usize| {
        let key = format!("{number:0length$}").into();
        let value = vec![number as u8; 576].into();
        state::Op::Put(state::Put { key, value, ..Default::default() })
    };
    let transaction = |first| {
        let success = (first..first + together).map(put).collect();
        Command::Txn(state::Txn { success, ..Default::default() })
    };
    let mut state = State::new();
    let commands = (0..count).step_by(together).map(transaction).collect();
    state.apply(
        Slot(1),
        &Entry { epoch: state.epoch(), clock: state.clock(), commands, origins: Vec::new() },
    );
    assert_eq!(state.view().len(), count);
    state
}

/// Moves all values to one file. Returns the memory of a key, apart from its own bytes.
fn overhead_on_disk(count: usize, length: usize, together: usize) -> usize {
    let mut state = filled(count, length, together);
    let mut files = Files::default();
    let digest = state.digest();
    (0..2).for_each(|_| files.step(&mut state, 0, usize::MAX));
    assert_eq!((files.reload(&state).digest(), state.sizes().movable), (digest, 0));
    (state.sizes().keys as usize).div_ceil(count) - length
}

#[test]
fn a_key_of_73_bytes_takes_110_unless_its_segment_needs_a_wide_table() {
    assert_eq!(overhead_on_disk(512, 73, 256), 110 - 73);
    assert_eq!(overhead_on_disk(514, 73, 257), 41, "a sub revision above 255");
    assert_eq!(overhead_on_disk(280, 60_000, 1), 43, "more than 16 MiB of keys");
}

/// Every member applies an entry, and again at each start, so a response that one of them cannot
/// make would end all.
#[test]
fn apply_reads_no_value_for_a_response() {
    let mut state = filled(100, 8, 1);
    let mut files = Files::default();
    (0..2).for_each(|_| files.step(&mut state, 0, usize::MAX));

    let all = state::KeyRange::everything();
    let sort = state::Sort { order: state::SortOrder::Descend, target: state::SortTarget::Value };
    let differs = state::Compare {
        range: all.clone(),
        result: state::CompareResult::NotEqual,
        target: state::CompareTarget::Value("of another length".into()),
    };
    let success = vec![
        state::Op::Range(RangeQuery { range: all.clone(), sort, ..RangeQuery::default() }),
        state::Op::Put(state::Put { key: "00000001".into(), prev_kv: true, ..Default::default() }),
        state::Op::DeleteRange(state::DeleteRange { range: all, prev_kv: true }),
    ];
    let txn = [Command::Txn(state::Txn { compare: vec![differs], success, failure: Vec::new() })];
    let outcomes = state.apply(next(&state), &entry(state.epoch(), (&txn, 0, false)));
    assert_eq!((state.view().len(), files.reads()), (0, 0));

    respond(&outcomes[0], &[&state.view()]);
    assert!(files.reads() >= 200, "the values are in the file");
}

#[test]
fn the_memory_of_keys_includes_their_leases() {
    let mut state = State::new();
    let apply = |state: &mut State, command| {
        state.apply(next(state), &entry(state.epoch(), (&[command], 0, false)));
        state.sizes().keys - state.view().sizes().keys
    };
    let put = |lease| {
        Command::Put(state::Put { key: vec![b'k'; 1000].into(), lease, ..Default::default() })
    };

    let lease = apply(&mut state, Command::LeaseGrant { id: LeaseId(1), ttl: 5 });
    assert!(lease > 0);
    assert!(apply(&mut state, put(LeaseId(1))) > lease + 1000);
    assert_eq!(apply(&mut state, put(LeaseId::NONE)), lease);
    apply(&mut state, put(LeaseId(1)));
    assert_eq!(apply(&mut state, Command::LeaseRevoke { id: LeaseId(1) }), 0);
}
