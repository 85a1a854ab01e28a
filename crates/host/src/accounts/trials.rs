//! Keeps an account whose load ends its host from ending one host after the other.
//!
//! After a crash, every load is a *trial*, which the catalogue notes before it begins. If that host
//! ends too, the next one finds the note, and makes the account wait. An account has one trial at a
//! time, whether for a placed member or for a warm follower.

use std::sync::Arc;
use std::time::Duration;

use account::{AccountId, Contents, placement};
use tokio::time::timeout;

use super::footprints;
use crate::context::Context;

/// How long an account waits after its first failed trial. Each further one makes it four times
/// that, up to the longest.
const FIRST_HOLD: Duration = Duration::from_secs(45);
const LONGEST_HOLD: Duration = Duration::from_secs(60 * 60);
/// The time in which a host that has crashed is marked down.
const VERDICT_TIME: Duration = Duration::from_secs(6);
/// When a host is back from a crash, all hosts put their loads on trial for this long. Its accounts
/// may be placed on any of them by then.
const AFTER_CRASH: Duration = Duration::from_secs(2 * 60);

/// What the catalogue has of an account's trials, at a moment when it need not wait for them.
pub(super) struct Trials {
    id: AccountId,
    /// The process whose note the next trial replaces.
    noted: Option<u64>,
    failed: u32,
}

/// Whether a load may go on.
#[derive(PartialEq, Eq)]
pub(super) enum Trial {
    Begun,
    /// Another host has noted its trial first, and must be waited for.
    Overtaken,
}

impl Trials {
    /// Waits for the end of another host's trial. The error says why the account has to wait
    /// longer.
    pub(super) async fn await_turn(context: &Context, id: AccountId) -> Result<Self, String> {
        let of_other = |contents: &Contents| {
            contents.footprint(id).trial.filter(|it| *it != context.parts.identity.process)
        };

        // That host may have crashed a moment ago.
        let is_over = |it: &Arc<Contents>| of_other(it).is_none_or(|other| has_crashed(it, other));
        drop(timeout(VERDICT_TIME, context.catalogue.subscribe().wait_for(is_over)).await);

        let contents = context.catalogue.contents();
        let footprint = contents.footprint(id);
        let crashed = of_other(&contents).filter(|other| has_crashed(&contents, *other));
        let Some(crashed) = crashed.filter(|_| !basics::planted("trials-ignored")) else {
            return Ok(Self { id, noted: footprint.trial, failed: 0 });
        };

        let hold = FIRST_HOLD.saturating_mul(4_u32.saturating_pow(footprint.failed_trials));
        let hold = hold.min(LONGEST_HOLD);
        if context.loads.since_failed_trial(id, crashed) >= hold {
            return Ok(Self { id, noted: footprint.trial, failed: footprint.failed_trials + 1 });
        }
        Err(format!(
            "a host has crashed, and so has the next while it was loading this account, so it \
             waits {} s and is then tried again by itself. The logs of those hosts show whether it \
             was the cause; if the kernel has ended them, lower their --memory-limit to four \
             fifths of their memory",
            hold.as_secs()
        ))
    }

    /// True if the account has to load alone, so that a further crash tells it from those that were
    /// loading beside it at the last one.
    pub(super) const fn is_suspect(&self) -> bool {
        self.failed > 0
    }

    /// Notes the load that is about to begin, if it is a trial. Call [`conclude`] when it has
    /// ended.
    pub(super) async fn begin(self, context: &Context) -> Trial {
        if !self.is_suspect() && !follows_crash(context) {
            return Trial::Begun;
        }

        let own = Some(context.parts.identity.process);
        let is_free = |trial| [None, self.noted, own].contains(&trial);
        footprints::edit(context, self.id, |footprint| {
            if is_free(footprint.trial) {
                footprint.trial = own;
                footprint.failed_trials = self.failed;
            }
        })
        .await;

        match is_free(context.catalogue.contents().footprint(self.id).trial) {
            true => Trial::Begun,
            false => Trial::Overtaken,
        }
    }
}

/// Takes back the note of a trial, if there is one: the load has ended, and this host has not.
pub(super) async fn conclude(context: &Context, id: AccountId) {
    let own = Some(context.parts.identity.process);
    if context.catalogue.contents().footprint(id).trial != own {
        return;
    }

    context.loads.forget_failed_trial(id);
    footprints::edit(context, id, |footprint| {
        if footprint.trial == own {
            *footprint = footprint.acquitted();
        }
    })
    .await;
}

/// True if a host has crashed lately. It may have had a follower of any account.
fn follows_crash(context: &Context) -> bool {
    let Context { catalogue, parts, .. } = context;
    let contents = catalogue.contents();
    // A host serves even if it could not register, and then still finds its predecessor's load.
    let own_load = contents.loads.get(context.name());

    contents.hosts.values().any(|host| placement::has_crashed(&contents, host))
        || own_load.is_some_and(|load| load.process != parts.identity.process)
        || catalogue.crash_ended_at().is_some_and(|at| at.elapsed() < AFTER_CRASH)
}

/// True if a process that was loading an account has been marked down or replaced since.
fn has_crashed(contents: &Contents, process: u64) -> bool {
    let host = contents.hosts.values().find(|host| host.process == process);
    host.is_none_or(|host| placement::has_crashed(contents, host))
}
