//! Decides whether an account may be loaded on this host, and when.
//!
//! A failover must not carry the cause of a failure to the next host. So a load needs:
//!
//! * **Room.** The memory that the account took last time must be free. A host that lacks it
//!   declines the account, which the placement then gives to the next. A load that turns out larger
//!   than expected ends in the same way.
//! * **A turn.** Only a few accounts load at a time, and on a host that is filling up, the small
//!   ones go first.
//! * **A trial**, after a crash (`trials`).

use std::time::Duration;

use account::{Footprint, Presence};
use basics::human_size;
use budget::{MEMBER_BYTES, Seat};
use tokio::time::{Instant, sleep_until};

use super::trials::{Trial, Trials};
use super::{footprints, spare};
use crate::context::Context;
use crate::tables::loads::Turn;
use crate::tables::residents::Entry;

/// The time in which the clients of small accounts come back after the hosts have changed.
const SMALL_ONES_FIRST: Duration = Duration::from_secs(5);
/// The least time for which an account that every host has declined waits at one of them.
const ROUND_PAUSE: Duration = Duration::from_secs(5);

/// The attempts of one account to be loaded on this host.
pub(crate) struct Admission<'a> {
    context: &'a Context,
    entry: &'a Entry,
    /// When it first found no room here.
    refused_since: Option<Instant>,
}

/// The permission to load an account. Its seat is the room for the data.
pub(crate) struct Admitted<'a> {
    pub(crate) seat: Seat,
    pub(crate) turn: Turn<'a>,
}

impl<'a> Admission<'a> {
    pub(crate) const fn new(context: &'a Context, entry: &'a Entry) -> Self {
        Self { context, entry, refused_since: None }
    }

    /// Waits until the account may be loaded. The error says why it has to wait.
    pub(crate) async fn admit(&mut self) -> Result<Admitted<'a>, String> {
        let Self { context, entry, .. } = *self;
        loop {
            let trials = Trials::await_turn(context, entry.id).await?;
            let footprint = context.catalogue.contents().footprint(entry.id);
            let needed = footprint.data_memory.max(MEMBER_BYTES);

            if !entry.budget.is_kept() && self.would_crowd_out(needed) {
                sleep_until(context.catalogue.hosts_changed_at() + SMALL_ONES_FIRST).await;
            }
            spare::make_room(context, needed).await;
            let turn = match trials.is_suspect() {
                true => context.loads.turn_alone().await,
                false => context.loads.turn().await,
            };
            let Some(seat) = entry.budget.admit(needed) else {
                drop(turn);
                return Err(self.decline(needed).await);
            };
            self.refused_since = None;

            if trials.begin(context).await == Trial::Begun {
                return Ok(Admitted { seat, turn });
            }
        }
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
            footprints::edit(context, self.entry.id, edit).await;
        }

        format!(
            "it needs {} of memory, which host {} does not have free. It waits for a host that \
             does: add one, or raise --memory-limit, or delete and compact in a loaded account",
            human_size(needed),
            context.name()
        )
    }
}
