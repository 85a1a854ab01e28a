//! Finds out whether this host can serve: whether it reaches the database, and its disk works.
//!
//! A host cannot tell its own trouble from everybody's, so it only says what it has found, in its
//! answers to probes. It is marked down by a *witness*, a host whose own checks have been quick for
//! a while (`probes`). If the database is gone for all, or all disks are full, there is no
//! witness, and nothing moves.
//!
//! A host without the database cannot read that verdict. So the answers to its own probes carry it.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use account::{Ailment, Host, Presence};
use engine::replication::Role;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::context::Context;
use crate::steward;

/// The pause between two checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time after which a read of the catalogue has failed, and the usual round trips on top of it.
/// A backend that is slow also varies more.
const READ_LIMIT: Duration = Duration::from_secs(1);
const READ_ROUND_TRIPS: u32 = 20;
const LONGEST_READ_LIMIT: Duration = Duration::from_secs(5);
/// The same for a write to the disk.
const DISK_LIMIT: Duration = Duration::from_secs(3);
/// A witness has passed every check within half its limit for this long. After an outage of the
/// database, the other hosts have connected again by then.
const WITNESS_TIME: Duration = Duration::from_secs(10);
/// A host that has given up its accounts for its disk takes them back when that has worked for this
/// long. Stopping them frees a little space, which they would fill again.
const CONVALESCENCE: Duration = Duration::from_secs(10);

/// What this host knows of its own state.
#[derive(Default)]
pub(crate) struct Health {
    checks: watch::Sender<Checks>,
    /// It is ailing and was marked down, so its accounts belong to the others.
    has_given_up: watch::Sender<bool>,
}

#[derive(Clone, Copy, Default)]
struct Checks {
    database: Check,
    disk: Check,
    /// Another host has said that this process is marked down.
    is_told_down: bool,
}

#[derive(Clone, Copy, Default)]
struct Check {
    state: State,
    /// When it was last slow or failing, and when last failing.
    last_doubt: Option<Instant>,
    last_failure: Option<Instant>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Passing,
    Slow,
    Failing,
}

impl Check {
    fn set(&mut self, state: State) {
        let now = Some(Instant::now());
        match std::mem::replace(&mut self.state, state) {
            State::Passing => {}
            State::Slow => self.last_doubt = now,
            State::Failing => {
                self.last_doubt = now;
                self.last_failure = now;
            }
        }
    }

    fn is_beyond_doubt(&self) -> bool {
        self.state == State::Passing
            && self.last_doubt.is_none_or(|at| at.elapsed() >= WITNESS_TIME)
    }
}

impl Checks {
    const fn of(&mut self, ailment: Ailment) -> &mut Check {
        match ailment {
            Ailment::Database => &mut self.database,
            Ailment::Disk => &mut self.disk,
        }
    }
}

impl Health {
    /// What keeps this host from serving now.
    pub(crate) fn ailment(&self) -> Option<Ailment> {
        let mut checks = *self.checks.borrow();
        let all = [Ailment::Database, Ailment::Disk];
        all.into_iter().find(|ailment| checks.of(*ailment).state == State::Failing)
    }

    /// True if this host can say that it does not share another's `ailment`, and could serve in its
    /// place.
    pub(crate) fn is_witness_of(&self, ailment: Ailment) -> bool {
        let mut checks = *self.checks.borrow();
        checks.of(ailment).is_beyond_doubt() && checks.database.state == State::Passing
    }

    /// True while the disk fails, and for a while afterwards.
    fn has_weak_disk(&self) -> bool {
        let disk = self.checks.borrow().disk;
        disk.state == State::Failing
            || disk.last_failure.is_some_and(|at| at.elapsed() < CONVALESCENCE)
    }

    /// Notes what another host says of this one.
    pub(crate) fn hear(&self, is_down: bool) {
        self.checks
            .send_if_modified(|it| std::mem::replace(&mut it.is_told_down, is_down) != is_down);
    }

    /// True while this host must serve no account that another can.
    pub(crate) fn has_given_up(&self) -> bool {
        *self.has_given_up.borrow()
    }

    /// Waits until [`Health::has_given_up`].
    pub(crate) async fn giving_up(&self) {
        drop(self.has_given_up.subscribe().wait_for(|has_given_up| *has_given_up).await);
    }
}

/// True if this host must not register as up, although it may be able to write that.
pub(crate) fn stays_down(context: &Context) -> bool {
    let contents = context.catalogue.contents();
    let is_down =
        contents.hosts.get(context.name()).is_some_and(|it| it.presence == Presence::Down);

    // A full disk still serves reads and deletes, which is better than nothing.
    let mut others = contents.hosts.values().filter(|host| host.is_running() && !host.is_observer);
    is_down && context.health.has_weak_disk() && others.any(|it| !context.neighbours.is_ailing(it))
}

/// Runs the checks, for as long as another host could take over.
pub(crate) async fn keep_checking(context: &Context) -> Infallible {
    let read =
        async || context.catalogue.fresh().await.map(drop).map_err(|error| error.to_string());
    let read_limit = || {
        let round_trip = context.journal_distance().unwrap_or_default();
        (READ_LIMIT + READ_ROUND_TRIPS * round_trip).min(LONGEST_READ_LIMIT)
    };
    let write = async || context.parts.members.check_disk().await;

    tokio::select! {
        biased;
        never = repeat(context, Ailment::Database, read, read_limit) => never,
        never = repeat(context, Ailment::Disk, write, || DISK_LIMIT) => never,
        never = follow_verdict(context) => never,
    }
}

async fn repeat<F: Future<Output = Result<(), String>>>(
    context: &Context,
    ailment: Ailment,
    check: impl Fn() -> F,
    limit: impl Fn() -> Duration,
) -> Infallible {
    let checks = &context.health.checks;
    let state = || { *checks.borrow() }.of(ailment).state;
    let set = |state| checks.send_modify(|checks| checks.of(ailment).set(state));
    let fail = |error: &str| {
        if state() != State::Failing {
            tracing::warn!(error, "this host cannot serve, and another will take over if it can");
        }
        set(State::Failing);
    };

    let mut hosts = context.catalogue.subscribe_to_hosts();
    'checks: loop {
        if state() == State::Passing {
            let could_take_over = |host: &Host| host.name != context.name() && host.is_running();
            drop(hosts.wait_for(|all| all.values().any(|host| could_take_over(host))).await);
        }

        // A check that hangs is waited for, so that no second one piles up behind it.
        let half = limit() / 2;
        let mut check = pin!(check());
        let mut result = timeout(half, &mut check).await.ok();
        if result.is_none() && state() == State::Passing {
            set(State::Slow);
        }
        while result.is_none() {
            let before = appended(context);
            result = timeout(half, &mut check).await.ok();
            // A host whose accounts go on appending is busy. If it gave them up, the next one would
            // be more so.
            let is_busy = ailment == Ailment::Database && appended(context) != before;
            if !is_busy {
                break;
            }
            set(State::Slow);
            if matches!(result, Some(Err(_))) {
                continue 'checks;
            }
        }
        if result.is_none() {
            fail(match ailment {
                Ailment::Database => "the database does not answer",
                Ailment::Disk => "its disk does not answer",
            });
            result = Some(check.await);
        }

        match result {
            Some(Err(error)) => fail(&error),
            _ if state() == State::Passing => {}
            _ => set(State::Passing),
        }
        sleep(INTERVAL).await;
    }
}

/// The number of entries that the journal has taken from the accounts on this host.
fn appended(context: &Context) -> u64 {
    let doors = context.residents.all().into_iter().filter_map(|entry| entry.open_door());
    let statuses = doors.map(|door| door.services().engine.status());
    statuses.filter(|status| status.role == Role::Leader).map(|status| status.batches).sum()
}

/// Has the accounts leave while this host is ailing and marked down.
async fn follow_verdict(context: &Context) -> Infallible {
    let health = &context.health;
    let mut checks = health.checks.subscribe();
    let mut hosts = context.catalogue.subscribe_to_hosts();
    loop {
        let is_listed_down = hosts.borrow_and_update().get(context.name()).is_some_and(|own| {
            own.presence == Presence::Down && own.process == context.parts.identity.process
        });
        let is_down = checks.borrow_and_update().is_told_down || is_listed_down;

        let gives_up = is_down && health.ailment().is_some();
        if gives_up != health.has_given_up() {
            health.has_given_up.send_replace(gives_up);
            steward::nudge_all(context);
            if gives_up {
                tracing::warn!("the other hosts have taken over; this one only forwards clients");
            }
        }

        tokio::select! {
            biased;
            _ = checks.changed() => {}
            _ = hosts.changed() => {}
        }
    }
}
