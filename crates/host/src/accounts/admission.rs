//! Decides whether an account may be loaded on this host, and when.
//!
//! A failover must not carry the cause of a failure to the next host. So a load needs:
//!
//! * **Room.** The memory that the account took last time must be free. A host that lacks it
//!   declines the account, which the placement then gives to the next. A load that turns out larger
//!   than expected ends in the same way.
//! * **A turn.** Only a few accounts load at a time, and on a host that is filling up, the small
//!   ones go first.
//! * **A trial**, after a crash. The catalogue notes the load before it begins. If this host ends
//!   too, the next one finds the note, and makes that account wait.

use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId, Change, Contents, Footprint, Presence, placement};
use basics::human_size;
use budget::{MEMBER_BYTES, Seat};
use tokio::time::{Instant, sleep_until, timeout};

use super::spare;
use crate::catalogue::CatalogueError;
use crate::context::Context;
use crate::tables::loads::Turn;
use crate::tables::residents::Entry;

/// The time in which the clients of small accounts come back after the hosts have changed.
const SMALL_ONES_FIRST: Duration = Duration::from_secs(5);
/// The least time for which an account that every host has declined waits at one of them.
const ROUND_PAUSE: Duration = Duration::from_secs(5);
/// How long an account waits after its first failed trial. Each further one makes it four times
/// that, up to the longest.
const FIRST_HOLD: Duration = Duration::from_secs(45);
const LONGEST_HOLD: Duration = Duration::from_secs(60 * 60);
/// The time in which a host that has crashed is marked down.
const VERDICT_TIME: Duration = Duration::from_secs(6);
/// When a host is back from a crash, all hosts put their loads on trial for this long. Its accounts
/// may be placed on any of them by then.
const AFTER_CRASH: Duration = Duration::from_secs(2 * 60);
/// A load goes on without its note if the catalogue takes longer, because a host whose database is
/// full must still serve.
const NOTE_TIMEOUT: Duration = Duration::from_secs(2);

/// The attempts of one account to be loaded on this host.
pub(crate) struct Admission<'a> {
    context: &'a Context,
    entry: &'a Entry,
    /// When it first found no room here.
    refused_since: Option<Instant>,
    /// The failed trial for which it waits, and until when.
    hold: Option<(u64, Instant)>,
}

/// The permission to load an account. Its seat is the room for the data.
pub(crate) struct Admitted<'a> {
    pub(crate) seat: Seat,
    pub(crate) turn: Turn<'a>,
}

impl<'a> Admission<'a> {
    pub(crate) const fn new(context: &'a Context, entry: &'a Entry) -> Self {
        Self { context, entry, refused_since: None, hold: None }
    }

    /// Waits until the account may be loaded. Call [`Admission::conclude`] when that has ended. The
    /// error says why it has to wait.
    pub(crate) async fn admit(&mut self, account: &Account) -> Result<Admitted<'a>, String> {
        let context = self.context;
        drop(timeout(VERDICT_TIME, self.end_of_other_trial()).await);
        let footprint = context.catalogue.contents().footprint(account.id);
        let failed_trials = self.check_trials(&footprint)?;
        let needed = footprint.data_memory.max(MEMBER_BYTES);

        if self.would_crowd_out(needed) {
            sleep_until(context.catalogue.hosts_changed_at() + SMALL_ONES_FIRST).await;
        }
        spare::make_room(context, needed).await;
        // A suspect loads alone, so that a further crash tells it from those that were loading
        // beside it at the last one.
        let loads = &context.loads;
        let turn = if failed_trials > 0 { loads.turn_alone().await } else { loads.turn().await };
        let Some(seat) = self.entry.budget.admit(needed) else {
            drop(turn);
            return Err(self.decline(needed).await);
        };
        self.refused_since = None;

        if failed_trials > 0 || self.follows_crash(account) {
            let trial = Some(context.parts.identity.process);
            note(context, account.id, |it| *it = Footprint { trial, failed_trials, ..it.clone() })
                .await;
        }
        Ok(Admitted { seat, turn })
    }

    /// Takes back the note of a trial: the load has ended, and this host has not.
    pub(crate) async fn conclude(&self) {
        let own = Some(self.context.parts.identity.process);
        let acquit = |footprint: &mut Footprint| {
            if footprint.trial == own {
                *footprint = footprint.acquitted();
            }
        };
        if self.context.catalogue.contents().footprint(self.entry.id).trial == own {
            note(self.context, self.entry.id, acquit).await;
        }
    }

    /// Waits while another host has the account on trial. That one may have crashed a moment ago.
    async fn end_of_other_trial(&self) {
        let is_over = |contents: &Arc<Contents>| {
            let trial = contents.footprint(self.entry.id).trial;
            let trial = trial.filter(|process| *process != self.context.parts.identity.process);
            trial.is_none_or(|process| has_crashed(contents, process))
        };
        drop(self.context.catalogue.subscribe().wait_for(is_over).await);
    }

    /// Returns the number of trials that have failed, once the account has waited for the last.
    fn check_trials(&mut self, footprint: &Footprint) -> Result<u32, String> {
        let contents = self.context.catalogue.contents();
        let trial =
            footprint.trial.filter(|process| *process != self.context.parts.identity.process);
        let Some(process) = trial.filter(|it| has_crashed(&contents, *it)) else { return Ok(0) };
        if basics::planted("trials-ignored") {
            return Ok(0);
        }

        let time = FIRST_HOLD.saturating_mul(4_u32.saturating_pow(footprint.failed_trials));
        let time = time.min(LONGEST_HOLD);
        self.hold.take_if(|(known, _)| *known != process);
        let (_, until) = *self.hold.get_or_insert((process, Instant::now() + time));
        if Instant::now() >= until {
            return Ok(footprint.failed_trials + 1);
        }
        Err(format!(
            "its host has crashed, and so has the next while it was loading it, so it waits {} s \
             before it is tried again. The logs of those hosts show whether it was the cause; if \
             the kernel has ended them, lower their --memory-limit to four fifths of their memory",
            time.as_secs()
        ))
    }

    fn follows_crash(&self, account: &Account) -> bool {
        let Context { catalogue, parts, .. } = self.context;
        let contents = catalogue.contents();
        let former = placement::hosts_before_crashes(&contents, account);
        // A host serves even if it could not register, and then still finds its predecessor's load.
        let own_load = contents.loads.get(self.context.name());

        former.iter().any(|host| placement::has_crashed(&contents, host))
            || own_load.is_some_and(|load| load.process != parts.identity.process)
            || catalogue.crash_ended_at().is_some_and(|at| at.elapsed() < AFTER_CRASH)
    }

    /// True if an account of this size is a large one, and would leave no room for the smaller ones
    /// that may be about to come.
    fn would_crowd_out(&self, needed: u64) -> bool {
        let context = self.context;
        let pool = &context.pool;
        if !context.is_shared() || needed <= pool.room() / 32 {
            return false;
        }

        let contents = context.catalogue.contents();
        let is_coming = |id| {
            context.residents.get(id).is_none_or(|entry| entry.is_loading() || entry.is_spare())
                && context.orders(&contents, id).is_some_and(|it| context.is_placed_here(&it))
        };
        let smaller = contents.footprints.iter().filter(|(_, it)| it.data_memory < needed);
        let coming: u64 =
            smaller.filter(|(id, _)| is_coming(**id)).map(|(_, it)| it.data_memory).sum();

        // Most of those may be unused. No more are in use than the failed hosts had loaded.
        let down = contents.hosts.values().filter(|host| host.presence == Presence::Down);
        let loaded = down.filter_map(|host| Some(contents.load_of(host)?.claimed));
        let coming = coming.min(loaded.reduce(u64::saturating_add).unwrap_or(u64::MAX));
        let owed = pool.claimed().saturating_sub(spare::in_use(context));
        (coming > 0 && owed + needed + coming > pool.room()) || basics::planted("large-ones-wait")
    }

    /// Has the placement give the account to the next host, because this one lacks the `needed`
    /// bytes. Returns the reason for which it waits meanwhile.
    pub(crate) async fn decline(&mut self, needed: u64) -> String {
        let context = self.context;
        let contents = context.catalogue.contents();
        let orders = context.orders(&contents, self.entry.id);
        let is_placed_here = orders.is_some_and(|orders| context.is_placed_here(&orders));

        let since = *self.refused_since.get_or_insert_with(Instant::now);
        let declined_by = contents.footprint(self.entry.id).declined_by;
        let is_due =
            since.elapsed() >= ROUND_PAUSE || !declined_by.iter().any(|it| it == context.name());
        let edit = |footprint: &mut Footprint| {
            footprint.data_memory = footprint.data_memory.max(needed);
            if is_placed_here {
                footprint.decline(context.name());
            }
        };
        if is_due {
            note(context, self.entry.id, edit).await;
        }

        format!(
            "it needs {} of memory, which host {} does not have free. It waits for a host that \
             does: add one, or raise --memory-limit",
            human_size(needed),
            context.name()
        )
    }
}

/// True if a process that was loading an account has been marked down or replaced since.
fn has_crashed(contents: &Contents, process: u64) -> bool {
    let host = contents.hosts.values().find(|host| host.process == process);
    host.is_none_or(|host| placement::has_crashed(contents, host))
}

/// Changes the footprint of an account, if the catalogue answers in time.
async fn note(context: &Context, id: AccountId, edit: impl Fn(&mut Footprint)) {
    let plan = |contents: &Contents| {
        let before = contents.footprint(id);
        let mut footprint = before.clone();
        edit(&mut footprint);
        let change = (footprint != before).then_some(Change::Footprint(id, Some(footprint)));
        Ok::<_, CatalogueError>((change.into_iter().collect(), ()))
    };
    drop(timeout(NOTE_TIMEOUT, context.catalogue.change(plan)).await);
}
