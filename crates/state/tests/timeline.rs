//! The entry that begins a timeline, with and without a base.

use bytes::Bytes;
use state::{
    AlarmAction, AlarmType, AuthChange, Base, Command, Entry, Epoch, LeaseId, Level, MemberId,
    Outcome, Put, REVISION_LIMIT, Refusal, Reply, Revision, Slot, State, Superseded, Timeline,
    Timestamp,
};

const FIRST: Revision = Revision(1_800_000_000_000_000);

fn entry(epoch: Epoch, commands: Vec<Command>) -> Entry {
    Entry { epoch, clock: Timestamp(1), commands, origins: Vec::new() }
}

fn apply(state: &mut State, command: Command) -> Outcome {
    let entry = entry(state.epoch(), vec![command]);
    state.apply(state.slot().next(), &entry).remove(0)
}

fn put(key: &'static str, value: &'static str) -> Command {
    Command::Put(Put { key: key.into(), value: value.into(), ..Put::default() })
}

fn timeline(first: Revision, base: Option<Base>) -> Command {
    Command::Timeline(Timeline { first, base })
}

fn value(state: &State, key: &str) -> Option<Vec<u8>> {
    state.view().get(key.as_bytes()).map(|kv| kv.value.read().to_vec())
}

#[test]
fn the_entry_has_the_documented_bytes_and_level() {
    for (base, byte) in [(None, 0), (Some(Base::Keys), 1), (Some(Base::Everything), 2)] {
        let entry = entry(Epoch(3), vec![timeline(Revision(64), base)]);
        let bytes = Bytes::from(vec![0xe5, 1, 3, 1, 43, 0x80, 1, byte, 0, 1]);
        assert_eq!((entry.encode(), entry.level()), (bytes.clone(), Level(3)));
        assert_eq!(Entry::decode(&bytes), Ok(entry));
    }
    assert!(Entry::decode(&Bytes::from_static(&[0xe5, 1, 3, 1, 43, 2, 3, 0, 1])).is_err());
}

#[test]
fn without_a_base_the_keys_stay_and_their_history_is_compacted() {
    let mut state = State::new();
    apply(&mut state, put("k", "old"));
    apply(&mut state, put("k", "new"));

    let outcome = apply(&mut state, timeline(FIRST, None));
    let result = Ok(Reply::Timeline { last: Revision(3) });
    assert_eq!(outcome, Outcome { revision: FIRST, result });
    assert_eq!(state.view().events(Revision(4)).err(), Some(Refusal::Compacted));
    assert_eq!(value(&state, "k"), Some(b"new".to_vec()));

    assert_eq!(apply(&mut state, put("k", "next")).revision, FIRST.next());
    while state.maintain(1) {}
    let view = state.view();
    let previous = view.previous_of(&view.get(b"k").unwrap()).unwrap();
    assert_eq!(previous.mod_revision, Revision(3));
}

#[test]
fn a_first_revision_that_is_reached_or_too_large_is_refused() {
    let mut state = State::new();
    apply(&mut state, timeline(FIRST, None));
    for base in [None, Some(Base::Keys)] {
        assert_eq!(apply(&mut state, timeline(FIRST, base)).result, Err(Refusal::Compacted));
        let too_large = apply(&mut state, timeline(REVISION_LIMIT, base));
        assert_eq!(too_large.result, Err(Refusal::FutureRevision));
    }
    assert_eq!((state.revision(), state.superseded()), (FIRST, None));
}

#[test]
fn a_base_replaces_keys_and_leases_and_voids_the_entries_in_flight() {
    for (taken, keeps_users) in [(Base::Keys, true), (Base::Everything, false)] {
        let mut base = State::new();
        apply(&mut base, Command::LeaseGrant { id: LeaseId(1), ttl: 5 });
        apply(&mut base, put("kept", "base"));

        let mut state = State::new();
        let member = MemberId(7);
        let peer_urls = vec!["http://a:2380".to_owned()];
        apply(&mut state, Command::MemberAdd { member, peer_urls, learner: false });
        apply(&mut state, Command::LeaseGrant { id: LeaseId(2), ttl: 5 });
        apply(&mut state, put("later", ""));
        apply(&mut state, Command::Auth(AuthChange::RoleAdd { name: "reader".into() }));
        let alarm = AlarmType::Corrupt;
        apply(&mut state, Command::Alarm { action: AlarmAction::Activate, member, alarm });
        let users = state.auth().clone();
        let epoch = state.epoch();

        assert!(apply(&mut state, timeline(FIRST, Some(taken))).result.is_ok());
        let mut state = Superseded::of(state).unwrap().continue_with(base);
        assert_eq!((state.slot(), state.revision()), (Slot(6), FIRST));
        assert_eq!((value(&state, "kept"), value(&state, "later")), (Some(b"base".to_vec()), None));
        assert_eq!(state.leases().iter().collect::<Vec<_>>(), [(LeaseId(1), 5)]);
        assert!(state.cluster().members().contains_key(&member));
        assert_eq!(*state.auth() == users, keeps_users);
        assert_eq!(state.alarms().count(), usize::from(keeps_users));

        let in_flight = state.apply(Slot(7), &entry(epoch, vec![put("stale", "")]));
        assert_eq!(in_flight[0].result, Ok(Reply::Void));
    }
}
