//! What the roster of m1 reports, in a cluster of m1, m2 and m3.

use std::time::Duration;

use state::{ClusterVersion, Command, Entry, Epoch, MemberId, Presence, State, Timestamp};

use super::{Change, Event, Role, Roster, Situation};

const M1: MemberId = MemberId(1);
const M2: MemberId = MemberId(2);
const M3: MemberId = MemberId(3);
const NOTHING: [&str; 0] = [];

/// The member m1, with an election time-out of one second.
struct Scene {
    roster: Roster,
    state: State,
    now: Duration,
    role: Role,
    has_leader_connection: bool,
    is_cut_off: bool,
}

impl Scene {
    /// All connections are open, and have been reported.
    fn led_by(leader: MemberId) -> Self {
        let mut state = State::new();
        apply(&mut state, [M1, M2, M3].into_iter().flat_map(|id| [add(id), publish(id)]).collect());
        apply(&mut state, vec![Command::Claim { epoch: Epoch(1), member: leader }]);
        let mut scene = Self {
            roster: Roster::new(M1, state.cluster(), Duration::from_secs(1)),
            state,
            now: Duration::ZERO,
            role: if leader == M1 { Role::Leader } else { Role::Follower },
            has_leader_connection: leader != M1,
            is_cut_off: false,
        };

        let mut lines = scene.event(&Event::Tick);
        if leader == M1 {
            lines.extend(scene.connect(2, M2));
            lines.extend(scene.connect(3, M3));
            assert_eq!(lines, ["m1 leads", "m2 Connected", "m3 Connected"]);
        } else {
            assert_eq!(lines, [format!("m{leader} leads"), format!("m{leader} Connected")]);
        }
        scene
    }

    fn event(&mut self, event: &Event<'_>) -> Vec<String> {
        if !self.roster.observe(event, &self.state) {
            return Vec::new();
        }
        let situation = Situation {
            now: self.now,
            cluster: self.state.cluster(),
            epoch: self.state.epoch(),
            role: self.role,
            has_leader_connection: self.has_leader_connection,
            is_cut_off: self.is_cut_off,
        };
        self.roster.review(&situation).iter().map(describe).collect()
    }

    fn wait(&mut self, millis: u64) -> Vec<String> {
        let mut lines = Vec::new();
        for _ in 0..millis / 100 {
            self.now += Duration::from_millis(100);
            lines.extend(self.event(&Event::Tick));
        }
        lines
    }

    fn connect(&mut self, connection: u64, member: MemberId) -> Vec<String> {
        self.event(&Event::FollowerConnected { connection, member })
    }

    fn disconnect(&mut self, connection: u64) -> Vec<String> {
        self.event(&Event::FollowerDisconnected { connection })
    }

    fn commit(&mut self, command: Command) -> Vec<String> {
        let entry = apply(&mut self.state, vec![command]);
        self.event(&Event::Applied { entry: &entry, outcomes: &[], append: None })
    }

    fn elect(&mut self, member: MemberId) -> Vec<String> {
        self.role = if member == M1 { Role::Leader } else { Role::Follower };
        self.has_leader_connection = false;
        self.commit(Command::Claim { epoch: Epoch(self.state.epoch().0 + 1), member })
    }
}

fn apply(state: &mut State, commands: Vec<Command>) -> Entry {
    let epoch = state.epoch();
    let entry = Entry { epoch, clock: Timestamp::default(), commands, origins: Vec::new() };
    let outcomes = state.apply(state.slot().next(), &entry);
    assert!(outcomes.iter().all(|outcome| outcome.result.is_ok()), "{outcomes:?}");
    entry
}

fn urls(member: MemberId) -> Vec<String> {
    vec![format!("http://m{member}")]
}

fn add(member: MemberId) -> Command {
    Command::MemberAdd { member, peer_urls: urls(member), learner: false }
}

fn publish(member: MemberId) -> Command {
    Command::MemberPublish {
        member,
        name: format!("m{member}"),
        client_urls: Vec::new(),
        version: ClusterVersion { major: 3, minor: 7 },
        level: Presence::LEVEL,
    }
}

fn describe(change: &Change) -> String {
    match change {
        Change::Listed(id, _, listing) => format!("m{id} {listing:?}"),
        Change::Linked(peer, linking) => {
            let text = format!("{} {linking:?}", peer.name);
            text.replace(" { absence: None }", "").replace(" { error: None }", "")
        }
        Change::Leads { leader, previous: None, .. } => format!("{} leads", leader.name),
        Change::Leads { leader, previous: Some(previous), .. } => {
            format!("{} leads after {}", leader.name, previous.name)
        }
    }
}

#[test]
fn a_follower_is_lost_once_and_back_once() {
    let mut scene = Scene::led_by(M1);
    assert_eq!(scene.disconnect(2), NOTHING);
    assert_eq!(scene.wait(60_000), ["m2 Lost"]);
    assert_eq!(scene.connect(4, M2), ["m2 Connected { absence: Some(60s) }"]);
    assert_eq!(scene.wait(60_000), NOTHING);
}

#[test]
fn a_connection_that_is_replaced_at_once_is_no_news() {
    let mut scene = Scene::led_by(M1);
    assert_eq!(scene.disconnect(2), NOTHING);
    assert_eq!(scene.wait(900), NOTHING);
    assert_eq!(scene.connect(4, M2), NOTHING);

    // The old process says that it stops when the new one is connected already.
    assert_eq!(scene.connect(5, M3), NOTHING);
    assert_eq!(scene.event(&Event::FollowerLeaving(M3)), NOTHING);
    assert_eq!(scene.disconnect(3), NOTHING);
    assert_eq!(scene.wait(60_000), NOTHING);
    scene.disconnect(5);
    assert_eq!(scene.wait(1_000), ["m3 Lost"]);
}

#[test]
fn a_follower_that_announces_its_stop_is_not_lost() {
    let mut scene = Scene::led_by(M1);
    scene.event(&Event::FollowerLeaving(M2));
    assert_eq!(scene.disconnect(2), ["m2 Left"]);
    assert_eq!(scene.wait(60_000), NOTHING);
}

#[test]
fn a_leader_does_not_blame_the_followers_that_it_has_sent_away() {
    let mut scene = Scene::led_by(M1);
    scene.is_cut_off = true;
    scene.disconnect(2);
    scene.disconnect(3);
    assert_eq!(scene.wait(60_000), NOTHING);

    scene.is_cut_off = false;
    assert_eq!(scene.connect(4, M2), NOTHING);
    assert_eq!(scene.wait(1_000), ["m3 Lost"]);
}

#[test]
fn a_follower_that_replaces_its_leader_reports_the_loss_once() {
    let mut scene = Scene::led_by(M2);
    scene.has_leader_connection = false;
    assert_eq!(scene.event(&Event::Disconnected), NOTHING);
    scene.role = Role::Candidate;
    assert_eq!(scene.wait(100), ["m2 Lost"]);

    assert_eq!(scene.elect(M1), ["m1 leads after m2"]);
    assert_eq!(scene.wait(9_900), ["m3 Missing"]);
    assert_eq!(scene.connect(1, M2), ["m2 Connected { absence: Some(10s) }"]);
}

#[test]
fn a_follower_says_why_it_cannot_reach_the_leader() {
    let mut scene = Scene::led_by(M2);
    scene.has_leader_connection = false;
    let mut lines = Vec::new();
    for _ in 0..10 {
        scene.roster.connect_failed("refused".into());
        lines.extend(scene.event(&Event::ConnectFailed { is_refusal: false, is_over: true }));
    }
    assert_eq!(lines, [r#"m2 Lost { error: Some("refused") }"#]);
    assert_eq!(scene.elect(M3), ["m3 leads after m2"]);
}

#[test]
fn a_leader_that_hands_over_and_stops_is_not_missed() {
    let mut scene = Scene::led_by(M2);
    assert_eq!(scene.elect(M1), ["m1 leads after m2"]);
    assert_eq!(scene.connect(1, M3), ["m3 Connected"]);
    assert_eq!(scene.wait(60_000), ["m2 HandedOver"]);
}

#[test]
fn a_leader_that_has_handed_over_is_lost_only_if_it_had_stayed() {
    for (stay, line) in [(100, "m2 HandedOver"), (2_000, "m2 Lost")] {
        let mut scene = Scene::led_by(M2);
        scene.elect(M1);
        scene.connect(1, M2);
        scene.wait(stay);
        scene.disconnect(1);
        assert_eq!(scene.wait(1_000), [line]);
    }
}

#[test]
fn every_change_of_the_list_is_reported() {
    let mut scene = Scene::led_by(M2);
    let member = MemberId(4);
    let learner = Command::MemberAdd { member, peer_urls: urls(member), learner: true };
    assert_eq!(scene.commit(learner), ["m4 Added"]);
    assert_eq!(scene.commit(publish(member)), ["m4 Started"]);
    assert_eq!(scene.commit(Command::MemberPromote { member }), ["m4 Promoted"]);
    let peer_urls = urls(MemberId(5));
    assert_eq!(scene.commit(Command::MemberUpdate { member, peer_urls }), ["m4 Updated"]);
    assert_eq!(scene.commit(Command::MemberRemove { member }), ["m4 Removed"]);

    assert_eq!(scene.commit(Command::LevelRaise { level: Presence::LEVEL }), NOTHING);
    let retire = Presence::Retire { member: M3, start: state::Start::default() };
    assert_eq!(scene.commit(Command::Presence(retire)), ["m3 Retired"]);
}
