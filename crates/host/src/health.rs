//! Whether this host can serve: whether it reaches the database, and its disk works (`checks`).
//!
//! A host cannot tell its own trouble from everybody's, so it only says what it has found, in its
//! answers to probes. It is marked down by a *witness*, a host whose own checks have been quick for
//! a while (`probes`). If the database is gone for all, or all disks are full, there is no
//! witness, and nothing moves.
//!
//! A host without the database cannot read that verdict. So the answers to its own probes carry it.

use std::time::Duration;

use account::Ailment;
use tokio::sync::watch;
use tokio::time::Instant;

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
pub(crate) enum State {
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
    pub(crate) fn state(&self, ailment: Ailment) -> State {
        { *self.checks.borrow() }.of(ailment).state
    }

    pub(crate) fn set(&self, ailment: Ailment, state: State) {
        self.checks.send_modify(|checks| checks.of(ailment).set(state));
    }

    /// Follows the checks, and what others say of this host. Its value is of no use elsewhere.
    pub(crate) fn subscribe(&self) -> watch::Receiver<impl Sized + use<>> {
        self.checks.subscribe()
    }

    /// Gives the accounts up while this host is ailing and marked down, as it has heard or as its
    /// catalogue shows. Returns true if that has changed.
    pub(crate) fn review(&self, is_listed_down: bool) -> bool {
        let is_down = self.checks.borrow().is_told_down || is_listed_down;
        let gives_up = is_down && self.ailment().is_some();
        self.has_given_up.send_if_modified(|it| std::mem::replace(it, gives_up) != gives_up)
    }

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

    /// True while a check fails, and for a while after that of the disk has.
    pub(crate) fn is_unfit(&self) -> bool {
        let disk = self.checks.borrow().disk;
        self.ailment().is_some() || disk.last_failure.is_some_and(|at| at.elapsed() < CONVALESCENCE)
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
