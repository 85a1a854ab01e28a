//! Each test lays out a cluster, whose first member leads, and names the findings of one member.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::{Place, Role, Standing};
use state::{ClusterVersion, Command, Entry, Level, MemberId, State, Timestamp};

use super::{findings, found};
use crate::facts::{Backend, Facts, Runtime};
use crate::peers::{Answer, ArchiveProgress, Position, Survey};

const SECOND: Duration = Duration::from_secs(1);

/// A member that is this many milliseconds from the journal.
fn at(region: &str, milliseconds: u64) -> Standing {
    Standing {
        place: Place { region: region.to_owned(), is_observer: false },
        is_connected: true,
        journal_distance: Some(Duration::from_millis(milliseconds)),
        ..Standing::default()
    }
}

fn observer(mut standing: Standing) -> Standing {
    standing.place.is_observer = true;
    standing
}

/// Lists the members m1, m2 and so on, in a line that begins at the journal.
fn lay_out<'a>(facts: &'a mut Facts, asked: u64, members: &[Standing]) -> &'a mut Runtime {
    facts.settings.backend = Backend::Bucket;
    let runtime = facts.runtime.as_mut().unwrap();
    let of_leader = members[0].journal_distance.unwrap();

    let mut commands = Vec::new();
    for (member, standing) in (1..).map(MemberId).zip(members) {
        let leader_distance = standing.journal_distance.map(|own| own.abs_diff(of_leader));
        runtime.standings.push(Standing { member, leader_distance, ..standing.clone() });

        let peer_urls = vec![format!("http://m{member}")];
        commands.push(Command::MemberAdd { member, peer_urls, learner: false });
        commands.push(Command::MemberPublish {
            member,
            name: format!("m{member}"),
            client_urls: Vec::new(),
            version: ClusterVersion { major: 3, minor: 7 },
            level: Level::NEWEST,
        });
    }
    commands.push(Command::LevelRaise { level: Level::NEWEST });
    let mut state = State::new();
    let entry =
        Entry { epoch: state.epoch(), clock: Timestamp::default(), commands, origins: Vec::new() };
    state.apply(state.slot().next(), &entry);

    runtime.status.cluster = state.cluster().clone();
    runtime.status.member = MemberId(asked);
    runtime.status.role = if asked == 1 { Role::Leader } else { Role::Follower };
    runtime.position.place = members[asked as usize - 1].place.clone();
    runtime
}

fn seen_by(asked: u64, members: &[Standing]) -> String {
    found(|facts| _ = lay_out(facts, asked, members))
}

fn silence(runtime: &mut Runtime, member: u64) {
    let mut survey = Survey::default();
    survey.answers.insert(MemberId(member), Answer::Unreachable("refused".to_owned()));
    runtime.survey = Arc::new(survey);
}

#[test]
fn distance_alone_is_no_finding() {
    let far = Standing { lag: Some(SECOND / 5), ..at("east", 400) };
    let members = [at("west", 1), at("west", 2), far.clone(), observer(far)];
    for asked in 1..=4 {
        assert_eq!(seen_by(asked, &members), "");
    }
}

#[test]
fn a_far_leader_is_explained_by_what_keeps_the_nearer_member_from_leading() {
    let remedy = |members: &[Standing]| {
        let [only] = findings(|facts| _ = lay_out(facts, 1, members)).try_into().unwrap();
        assert_eq!(only.check, "far-leader");
        only.remedy
    };
    let leader = || at("east", 70);
    assert!(remedy(&[leader(), observer(at("west", 1))]).contains("m2 without --observer"));
    assert!(remedy(&[leader(), at("east", 1)]).contains("Both have --region east"));
    assert!(remedy(&[leader(), observer(at("west", 1)), at("", 9)]).contains("m3 has caught up"));

    let gone = Standing { is_connected: false, ..at("west", 1) };
    assert_eq!(seen_by(1, &[leader(), gone]), "");
    assert_eq!(seen_by(1, &[at("", 15), at("", 1)]), "");
    assert_eq!(seen_by(1, &[at("", 200), at("", 160)]), "");
}

#[test]
fn slow_appends_are_excused_by_the_distance_of_a_follower_only() {
    let appends_take = |seconds: f64, asked, members: &[Standing]| {
        found(|facts| lay_out(facts, asked, members).recent.append_seconds = seconds * 1000.0)
    };
    let members = [at("west", 1), at("east", 200)];
    assert_eq!(appends_take(0.6, 2, &members), "");
    assert_eq!(appends_take(0.8, 2, &members), "Warning latency");
    assert_eq!(appends_take(0.6, 1, &[at("east", 200)]), "Warning latency");
    assert_eq!(appends_take(0.6, 1, &[at("east", 200), at("west", 1)]), "Warning far-leader");
}

#[test]
fn the_trouble_of_an_observer_is_a_notice_to_the_others() {
    let slow = Standing { lag: Some(9 * SECOND), ..at("east", 70) };
    let cut_off = Standing { is_connected: false, ..slow.clone() };
    let home = || at("west", 1);

    assert_eq!(seen_by(1, &[home(), slow.clone()]), "Warning lag");
    assert_eq!(seen_by(1, &[home(), observer(slow.clone())]), "Notice lag");
    assert_eq!(seen_by(2, &[home(), observer(slow)]), "Warning lag");

    assert_eq!(seen_by(1, &[home(), cut_off.clone()]), "Warning leader");
    assert_eq!(seen_by(1, &[home(), observer(cut_off.clone())]), "Notice leader");
    assert_eq!(seen_by(2, &[home(), observer(cut_off.clone())]), "Critical leader");

    let dead = |member| found(|facts| silence(lay_out(facts, 1, &[home(), member]), 2));
    assert_eq!(dead(cut_off.clone()), "Critical unreachable");
    assert_eq!(dead(observer(cut_off)), "Notice unreachable");
}

#[test]
fn observers_that_are_left_alone_say_so_and_not_what_follows_from_it() {
    let alone = Standing { is_connected: false, ..observer(at("east", 70)) };
    let found = found(|facts| {
        let runtime = lay_out(facts, 2, &[at("west", 1), alone.clone(), alone]);
        silence(runtime, 1);
        runtime.write_wait = 9 * SECOND;
        runtime.read = Err(engine::EngineError::Timeout);
    });
    assert_eq!(found, "Critical unreachable, Critical only-observers");
}

#[test]
fn far_members_at_one_distance_need_a_region_of_their_own() {
    let with = |one, other| seen_by(1, &[at("west", 1), one, other]);
    assert_eq!(with(at("", 70), at("", 73)), "Notice unnamed-region");
    assert_eq!(with(at("west", 70), at("west", 70)), "Notice unnamed-region");
    assert_eq!(with(at("east", 70), at("east", 70)), "");
    assert_eq!(with(at("east", 70), at("south", 70)), "");
    assert_eq!(with(at("", 70), at("", 200)), "");
    assert_eq!(with(at("", 2), at("", 2)), "");
}

#[test]
fn a_follower_tells_how_the_backup_of_the_leader_is() {
    let seen_by_follower = |version: &str, archive| {
        found(|facts| {
            let runtime = lay_out(facts, 2, &[at("", 1), at("", 1)]);
            let leader = Position {
                member: MemberId(1),
                role: "leader".to_owned(),
                version: version.to_owned(),
                archive,
                ..Position::default()
            };
            let mut survey = Survey::default();
            survey.answers.insert(MemberId(1), Answer::Position(leader));
            runtime.survey = Arc::new(survey);
        })
    };
    let lagging = |lag| Some(ArchiveProgress { lag, ..ArchiveProgress::default() });

    assert_eq!(seen_by_follower("0.1.0", lagging(SECOND)), "");
    assert_eq!(seen_by_follower("0.1.0", lagging(90 * SECOND)), "Warning archive-lag");
    assert_eq!(seen_by_follower("0.1.0", None), "Warning archive-lag");
    assert_eq!(seen_by_follower("", None), "");
}
