//! The limits on a follower's retries and queues.

use std::time::Duration;

use basics::EngineError;
use state::{Command, Epoch, MemberId, Put, Slot, State};

use super::cluster::{add, entry};
use super::config;
use crate::replication::protocol::{Action, Event, Local, Numbered, Protocol};
use crate::replication::{LeaseRequest, LeaseResponse};

/// A follower that has taken no step yet, as a function from seconds and an event to actions.
fn starting_follower() -> impl FnMut(u64, Event<'_>) -> Vec<Action> {
    let leader = MemberId(1);
    let member = MemberId(2);
    let mut state = State::new();
    let claim = Command::Claim { epoch: Epoch(1), member: leader };
    state.apply(Slot(1), &entry(Epoch(0), vec![add(leader), add(member), claim]));
    let mut protocol = Protocol::new(config(member), String::new(), &state, Duration::ZERO);
    move |seconds, event: Event<'_>| {
        let local = Local {
            verdicts: &Default::default(),
            state: &state,
            last_nonce: None,
            has_backlog: false,
            appending: false,
            append_bytes: 0,
            at_tail: true,
        };
        protocol.step(Duration::from_secs(seconds), event, local)
    }
}

/// The same, connected to its leader.
fn follower() -> impl FnMut(u64, Event<'_>) -> Vec<Action> {
    let mut step = starting_follower();
    step(0, Event::Connected);
    step
}

fn messages(actions: &[Action]) -> usize {
    actions.iter().filter(|action| matches!(action, Action::SendToLeader(_))).count()
}

#[test]
fn lease_requests_do_not_fill_the_connection() {
    let mut step = follower();
    let request =
        |id| messages(&step(0, Event::LeaseRequest { id, request: LeaseRequest::Leases }));
    assert_eq!((0..2_000).map(request).sum::<usize>(), 512);
    assert_eq!(messages(&step(0, Event::Tick)), 0);
    let response = LeaseResponse::Leases(Vec::new());
    assert_eq!(messages(&step(0, Event::LeaseResponse { id: 0, response })), 1);
}

#[test]
fn a_refused_claim_waits_for_the_next_tick() {
    let mut step = follower();
    step(1, Event::Tick);
    for _ in 0..2 {
        step(2, Event::Tick);
        assert!(matches!(step(2, Event::Ready)[..], [Action::Append(_)]));
        step(2, Event::AppendRefused(&entry(Epoch(1), Vec::new()), &EngineError::NoSpace));
        assert!(step(2, Event::Ready).is_empty());
    }
}

#[test]
fn a_command_that_has_timed_out_is_forgotten_when_the_journal_advances() {
    let mut step = follower();
    let command = Command::Put(Put { key: "key".into(), ..Put::default() });
    step(0, Event::Forward(vec![Numbered { number: 1, command, since: Duration::ZERO }]));
    for (seconds, resent) in [(6, 1), (8, 0)] {
        step(
            seconds,
            Event::Applied { entry: &entry(Epoch(1), Vec::new()), outcomes: &[], append: None },
        );
        step(seconds, Event::Disconnected);
        assert_eq!(messages(&step(seconds, Event::Connected)), resent);
    }
}

#[test]
fn a_slow_start_is_not_taken_for_a_silent_leader() {
    let mut step = starting_follower();
    let mut claims_at = |seconds| {
        step(seconds, Event::Tick);
        step(seconds, Event::Ready).iter().any(|action| matches!(action, Action::Append(_)))
    };
    assert!(!claims_at(8));
    assert!(!claims_at(9));
    assert!(claims_at(10));
}
