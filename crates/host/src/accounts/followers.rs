//! Warm followers: the members of an account on hosts where its clients enter, and where it is not
//! placed.
//!
//! A host that only copies a client's bytes can do nothing but close the connection when the
//! account's host fails. A member holds the calls, takes the lead within a fraction of a second,
//! and sends them again. It gives the lead back once the account's first host is fit for it.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use account::{AccountId, Host, Phase, placement};
use basics::Backoff;
use budget::MEMBER_BYTES;
use engine::Engine;
use engine::replication::Role;
use state::MemberId;
use tokio::time::{Instant, sleep, timeout};

use super::admission::Admitted;
use super::copies;
use super::seats::Seat;
use super::trials::{Trial, Trials};
use crate::context::{Context, Stage};
use crate::detector::times::{BEAT, PROBATION, RECOVERY, SLOW_BEAT};
use crate::tables::residents::{Entry, Orders, Tenure};

/// How long a follower outlasts its last client, unless `--unload-after` is shorter.
const LINGER: Duration = Duration::from_secs(15);
/// A follower is loaded only if the disk has this many times its size free.
const DISK_FACTOR: u64 = 8;

/// True if this host may have a follower of the account, as far as the catalogue says.
pub(crate) fn is_allowed(context: &Context, orders: &Orders) -> bool {
    let contents = context.catalogue.contents();
    context.parts.runs_followers
        && context.stage() == Stage::Serving
        && context.catalogue.has_failover_level()
        && orders.account.phase == Phase::Active
        && placement::followers(&contents, &orders.account)
            .iter()
            .any(|it| it.name == context.name())
}

/// True if it is worth asking for a seat now.
pub(crate) fn may_start(context: &Context, orders: &Orders) -> bool {
    let account = &orders.account;
    let retry_at = context.follower_retries.lock().get(&account.id).copied();
    let is_unfit = context.health.verdicts().has_failed_for(&account.place.backend);
    retry_at.is_none_or(|at| at <= Instant::now())
        && !is_unfit
        && !context.health.is_lost(&orders.hosts[0])
        && fits(context, context.catalogue.contents().footprint(account.id).data_memory)
}

fn fits(context: &Context, memory: u64) -> bool {
    memory.max(MEMBER_BYTES) <= context.pool.spare().largest_follower()
}

/// Has the account's clients forwarded for a while.
pub(super) fn put_off(context: &Context, id: AccountId) {
    let now = Instant::now();
    let mut retries = context.follower_retries.lock();
    retries.retain(|_, at| *at > now);
    retries.insert(id, now + PROBATION);
}

/// The part of an account's task that makes its member a follower.
pub(super) struct Follower<'a> {
    context: &'a Context,
    entry: &'a Entry,
    seat: Option<Seat>,
}

impl<'a> Follower<'a> {
    pub(super) const fn new(context: &'a Context, entry: &'a Entry) -> Self {
        Self { context, entry, seat: None }
    }

    /// Returns true if it had one.
    pub(super) fn give_up_seat(&mut self) -> bool {
        self.seat.take().is_some()
    }

    /// Waits until a follower may be loaded; `None` if it may not.
    pub(super) async fn admit(&mut self, orders: &Orders) -> Option<Admitted<'a>> {
        let Self { context, entry, .. } = *self;
        let seat = Seat::ask(context, entry.id, &orders.hosts[0]).await.ok()??;
        loop {
            let trials = Trials::await_turn(context, entry.id).await.ok()?;
            let turn = match trials.is_suspect() {
                true => context.loads.turn_alone().await,
                false => context.loads.spare_turn().await,
            };

            let free_disk = context.parts.members.free_disk().unwrap_or(u64::MAX);
            if !fits(context, seat.offer.memory) || seat.offer.disk > free_disk / DISK_FACTOR {
                return None;
            }
            let memory = entry.budget.admit(seat.offer.memory)?;

            if trials.begin(context).await == Trial::Begun {
                self.seat = Some(seat);
                context.has_new_follower.notify_one();
                return Some(Admitted { seat: memory, turn });
            }
        }
    }

    /// Keeps a member that is not placed here for as long as it may stay as a follower.
    pub(super) async fn follow(&mut self, orders: &Orders, engine: &Engine) {
        let Self { context, entry, .. } = *self;
        let has_reason = entry.is_spare() || *entry.direct_clients.borrow() > 0;
        let mut tenure = entry.tenure.subscribe();
        tokio::select! {
            biased;
            () = async {}, if !has_reason => {}
            () = until_forbidden(context, entry, orders) => {}
            _ = tenure.wait_for(|tenure| *tenure == Tenure::Evicted) => put_off(context, entry.id),
            () = until_unused(context, entry) => {}
            () = self.keep_seat(orders, engine) => put_off(context, entry.id),
            never = copies::keep(context, entry, orders) => match never {},
        }
    }

    /// Returns when the first host has no seat free. While that does not serve, this member does.
    async fn keep_seat(&mut self, orders: &Orders, engine: &Engine) {
        let Self { context, entry, .. } = *self;
        let first = &orders.hosts[0];
        self.seat.take_if(|seat| seat.host.process != first.process);
        loop {
            if self.seat.is_none() {
                match Seat::ask(context, entry.id, first).await {
                    Ok(None) => return,
                    asked => self.seat = asked.ok().flatten(),
                }
            }
            if let Some(seat) = &mut self.seat {
                tokio::select! {
                    biased;
                    () = seat.hold(context) => {}
                    never = leave_lead_to(first, context, entry, orders, engine) => match never {},
                }
            }
            self.seat = None;
            // All followers lose their seats together, and no client waits for a new one. But one
            // that leads needs its seat to hand the lead back.
            let longest =
                if engine.cluster().role() == Role::Leader { RECOVERY } else { PROBATION };
            sleep(rand::random_range(SLOW_BEAT..longest)).await;
        }
    }
}

/// A host that was taken for dead registers again in a moment, and keeps its followers.
async fn until_forbidden(context: &Context, entry: &Entry, orders: &Orders) {
    let mut nudges = entry.nudge.subscribe();
    loop {
        context.rehabilitated().await;
        if !is_allowed(context, orders) {
            return;
        }
        drop(nudges.changed().await);
    }
}

async fn until_unused(context: &Context, entry: &Entry) {
    let mut clients = entry.direct_clients.subscribe();
    loop {
        drop(clients.wait_for(|count| *count == 0).await);
        if timeout(LINGER.min(context.parts.unload_after), clients.changed()).await.is_err() {
            return;
        }
    }
}

/// Ends a move to the host `first`, if this member was owed until now. From then on, hands the lead
/// back whenever that host has been without fault for a while, so that a flaky one does not get it.
async fn leave_lead_to(
    first: &Arc<Host>,
    context: &Context,
    entry: &Entry,
    orders: &Orders,
    engine: &Engine,
) -> ! {
    if !entry.is_spare() {
        give_lead_to(first, engine).await;
        entry.tenure.send_replace(Tenure::Spare);
        context.has_new_follower.notify_one();
        context.counters.moves.fetch_add(1, Relaxed);
        tracing::info!(
            account = orders.account.name().as_str(),
            to = first.name,
            "moved an account"
        );
    }

    let mut verdicts = entry.verdicts.subscribe();
    loop {
        drop(verdicts.wait_for(|it| !it.peers.contains_key(&first.name)).await);
        let fault = verdicts.wait_for(|it| it.peers.contains_key(&first.name));
        let is_steady = timeout(rand::random_range(RECOVERY..2 * RECOVERY), fault).await.is_err();
        if is_steady {
            give_lead_to(first, engine).await;
        }
    }
}

/// If this member leads, makes the one on `host` the leader. That may still be connecting.
pub(super) async fn give_lead_to(host: &Host, engine: &Engine) {
    let cluster = engine.cluster();
    let transfer = async {
        let mut backoff = Backoff::new(BEAT / 20, BEAT);
        while cluster.role() == Role::Leader
            && cluster.transfer_leadership(member_on(host, engine)).await.is_err()
        {
            sleep(backoff.next_pause()).await;
        }
    };
    drop(timeout(RECOVERY + SLOW_BEAT, transfer).await);
}

fn member_on(host: &Host, engine: &Engine) -> Option<MemberId> {
    let cluster = engine.status().cluster;
    cluster
        .members()
        .iter()
        .find(|(_, it)| it.peer_urls.contains(&host.peer_url))
        .map(|(id, _)| *id)
}
