//! Checks the database and the disk, and has the accounts leave a host that cannot serve them.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use account::{Ailment, Host, Presence};
use engine::replication::Role;
use tokio::time::{sleep, timeout};

use crate::context::Context;
use crate::health::State;

/// The pause between two checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time after which a read of the catalogue has failed, and the usual round trips on top of it.
/// A backend that is slow also varies more.
const READ_LIMIT: Duration = Duration::from_secs(1);
const READ_ROUND_TRIPS: u32 = 20;
const LONGEST_READ_LIMIT: Duration = Duration::from_secs(5);
/// The same for a write to the disk.
const DISK_LIMIT: Duration = Duration::from_secs(3);

/// True if this host must not register as up, although it may be able to write that. A far host
/// reads and changes the catalogue through its leader, even without the database.
pub(crate) fn stays_down(context: &Context) -> bool {
    let contents = context.catalogue.contents();
    let is_down =
        contents.hosts.get(context.name()).is_some_and(|it| it.presence == Presence::Down);

    // A full disk still serves reads and deletes, which is better than nothing.
    let mut others = contents.hosts.values().filter(|host| host.is_running() && !host.is_observer);
    is_down && context.health.is_unfit() && others.any(|it| !context.neighbours.is_ailing(it))
}

/// The time within which a working database answers this host.
pub(crate) fn read_limit(context: &Context) -> Duration {
    let round_trip = context.journal_distance().unwrap_or_default();
    (READ_LIMIT + READ_ROUND_TRIPS * round_trip).min(LONGEST_READ_LIMIT)
}

/// Runs the checks, for as long as another host could take over.
pub(crate) async fn keep_checking(context: &Context) -> Infallible {
    let read = async || context.catalogue.check_journal().await.map_err(|error| error.to_string());
    let write =
        async || context.parts.members.check_disk().await.map_err(|error| error.to_string());

    tokio::select! {
        biased;
        never = repeat(context, Ailment::Database, read, || read_limit(context)) => never,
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
    let state = || context.health.state(ailment);
    let set = |state| context.health.set(ailment, state);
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
    let mut checks = health.subscribe();
    let mut hosts = context.catalogue.subscribe_to_hosts();
    loop {
        let is_listed_down = hosts.borrow_and_update().get(context.name()).is_some_and(|own| {
            own.presence == Presence::Down && own.process == context.parts.identity.process
        });
        checks.mark_unchanged();

        if health.review(is_listed_down) {
            context.residents.nudge_all();
            if health.has_given_up() {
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
