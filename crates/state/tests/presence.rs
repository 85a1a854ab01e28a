//! The processes of members, their retirement, and the bound on removed ids.

use bytes::Bytes;
use state::{
    CheckpointLoader, Cluster, ClusterVersion, Command, Entry, Epoch, Level, MemberId, Presence,
    Refusal, Reply, Start, State, Timestamp,
};

const FIRST: Start = Start { number: 1, process: 70 };
const SECOND: Start = Start { number: 2, process: 30 };

fn order(state: &mut State, command: Command) -> Result<Reply, Refusal> {
    let epoch = state.epoch();
    let clock = state.clock();
    let entry = Entry { epoch, clock, commands: vec![command], origins: Vec::new() };
    state.apply(state.slot().next(), &entry).remove(0).result
}

fn add(member: u64) -> Command {
    Command::MemberAdd {
        member: MemberId(member),
        peer_urls: vec![member.to_string()],
        learner: false,
    }
}

fn register(member: u64, start: Start) -> Command {
    Command::Presence(Presence::Register {
        member: MemberId(member),
        start,
        permanent: member == 1,
    })
}

fn retire(member: u64, start: Start) -> Command {
    Command::Presence(Presence::Retire { member: MemberId(member), start })
}

/// The members 1 and 2, at `level`.
fn cluster(level: Level) -> State {
    let mut state = State::new();
    for member in [1, 2] {
        let publish = Command::MemberPublish {
            member: MemberId(member),
            name: member.to_string(),
            client_urls: Vec::new(),
            version: ClusterVersion { major: 3, minor: 7 },
            level,
        };
        order(&mut state, add(member)).unwrap();
        order(&mut state, publish).unwrap();
    }
    order(&mut state, Command::LevelRaise { level }).unwrap();
    state
}

fn add_and_remove(state: &mut State, member: u64) {
    order(state, add(member)).unwrap();
    order(state, Command::MemberRemove { member: MemberId(member) }).unwrap();
}

fn reloaded(state: &State) -> State {
    let mut loader = CheckpointLoader::new();
    for chunk in state.checkpoint().chunks() {
        loader.push(&chunk).unwrap();
    }
    loader.finish().unwrap()
}

#[test]
fn presence_commands_have_the_documented_bytes() {
    let call = Command::Presence(Presence::Call { member: MemberId(5) });
    let commands = vec![register(1, FIRST), call, retire(2, SECOND)];
    let entry = Entry { epoch: Epoch(1), clock: Timestamp(2), commands, origins: Vec::new() };

    let bytes =
        Bytes::from_static(b"\xe5\x01\x01\x02\x2c\x01\x01\x46\x01\x2d\x05\x2e\x02\x02\x1e\x00\x03");
    assert_eq!(entry.encode(), bytes);
    assert_eq!(Entry::decode(&bytes), Ok(entry.clone()));
    assert_eq!(entry.level(), Level(3));
}

#[test]
fn a_late_registration_does_not_displace_a_newer_one() {
    let mut state = cluster(Level(3));
    for start in [FIRST, SECOND, FIRST, Start { process: 99, ..SECOND }] {
        order(&mut state, register(2, start)).unwrap();
    }
    assert_eq!(state.cluster().members()[&MemberId(2)].start, SECOND);
}

#[test]
fn a_member_is_retired_only_if_it_has_not_started_again_and_may_then_return() {
    let mut state = cluster(Level(3));
    order(&mut state, register(2, SECOND)).unwrap();

    order(&mut state, retire(2, FIRST)).unwrap();
    assert_eq!(state.cluster().members().len(), 2);

    order(&mut state, retire(2, SECOND)).unwrap();
    assert_eq!(state.cluster().members().len(), 1);
    assert!(state.cluster().removed().is_empty());
    assert_eq!(order(&mut state, retire(1, Start::default())), Err(Refusal::LastVoter));
    assert_eq!(order(&mut state, add(2)), Ok(Reply::MemberAdd));
}

#[test]
fn only_the_newest_removals_are_remembered_also_across_a_checkpoint() {
    let mut state = cluster(Level(3));
    order(&mut state, register(1, FIRST)).unwrap();
    // Descending, so that the oldest removal is not the smallest id.
    let ids = (10..10 + Cluster::MAX_REMOVALS as u64).rev();
    ids.clone().for_each(|member| add_and_remove(&mut state, member));

    let mut loaded = reloaded(&state);
    assert_eq!(loaded.cluster(), state.cluster());
    add_and_remove(&mut loaded, 5);

    let forgotten: Vec<_> = ids.filter(|id| !loaded.cluster().is_removed(MemberId(*id))).collect();
    assert_eq!(forgotten, [9 + Cluster::MAX_REMOVALS as u64]);
    assert_eq!(loaded.cluster().removed().len(), Cluster::MAX_REMOVALS);
}

#[test]
fn below_the_third_level_no_removal_is_forgotten() {
    let mut state = cluster(Level(2));
    (10..=10 + Cluster::MAX_REMOVALS as u64).for_each(|member| add_and_remove(&mut state, member));
    assert_eq!(state.cluster().removed().len(), Cluster::MAX_REMOVALS + 1);
    assert_eq!(order(&mut state, register(1, FIRST)), Err(Refusal::LevelHeldBack));
}
