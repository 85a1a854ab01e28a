//! The deadlines of leases. The state machine has the leases and their keys, but no time.
//!
//! Most renewals are not journalled, and only move a deadline in the leader's memory. But a leader
//! does that only for a lease that was granted or renewed by an entry of its own epoch. When an
//! epoch ends, every member therefore knows which leases may have been renewed unseen. Those get
//! their full time, and the others keep their deadlines. So a lease that nobody renews is prolonged
//! by one change of leader at most.
//!
//! A member that starts gives every lease its full time, as in etcd, until a leader
//! [tells it better](LeaseClock::adopt). The time of an outage is [given
//! back](LeaseClock::make_up_for). Every doubt is thus resolved by letting a lease live longer,
//! because its holder may be using it as a lock, and relies on the time that it was promised.
//!
//! A lease ends in two steps. [`LeaseClock::take_due`] marks it as expired, and the commit loop
//! appends its revocation; [`LeaseClock::remove`] forgets it when that is applied. In between, a
//! renewal can be neither granted, because the revocation may be committed, nor answered with "no
//! such lease", because it may not be. It has to wait ([`Renewal::Expiring`]).

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::time::Duration;

use parking_lot::Mutex;
use state::{LeaseId, Level, Slot};
use storage::Duty;
use tokio::sync::Notify;

/// Revocations of expired leases in flight at a time, so that a mass expiry shares the journal with
/// other traffic (etcd: 500 every 500 ms).
const MAX_REVOCATIONS: usize = 500;

/// A revocation that had no effect is proposed again after this long.
const RETRY: Duration = Duration::from_secs(3);

/// After an outage, a client gets as long as the outage and this margin to renew, but no more than
/// the maximum. It may be backing off, or its member may still be reconnecting to the journal.
const GRACE_MARGIN: Duration = Duration::from_secs(1);
const MAX_GRACE: Duration = Duration::from_secs(10);

/// Whether an entry of the present epoch has granted or renewed a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InEpoch {
    /// One has, so the leader may renew it unseen.
    Recorded,
    /// None has, so every member's deadline covers all of its renewals.
    Untouched,
    /// This member has not seen the whole epoch, or the leader may be of an earlier release.
    Unknown,
}

/// The time of one lease.
#[derive(Clone, Copy, Debug)]
struct Deadline {
    at: Duration,
    ttl: Duration,
    in_epoch: InEpoch,
    /// The grace that outages have added since the last renewal. It is limited, or frequent outages
    /// would keep a lease alive that nobody renews.
    grace_used: Duration,
    /// The lease can no longer be renewed.
    expired: bool,
    /// Its revocation is in flight. A second one could revoke a new lease with the same id.
    proposed: bool,
}

impl Deadline {
    fn reset(&mut self, now: Duration) {
        self.at = now.saturating_add(self.ttl);
        self.grace_used = Duration::ZERO;
        self.expired = false;
    }

    fn make_up_for(&mut self, outage: Duration, now: Duration) {
        // A lease that was renewed during the outage has lost only a part of it.
        let full = now.saturating_add(self.ttl);
        self.at = self.at.saturating_add(outage).min(full);

        // A lease that is about to end also gets a grace, in which its client can come back.
        let max_grace = self.ttl.min(MAX_GRACE);
        let wanted = now.saturating_add((outage + GRACE_MARGIN).min(max_grace));
        let grace = wanted.saturating_sub(self.at).min(max_grace - self.grace_used);
        self.at += grace;
        self.grace_used += grace;
    }
}

/// A moment at which to look whether a lease has expired. Ordered by that moment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Reminder {
    at: Duration,
    id: LeaseId,
}

#[derive(Default)]
struct Deadlines {
    leases: HashMap<LeaseId, Deadline>,
    /// The earliest reminder is on top. A renewal does not touch the queue: a reminder that comes
    /// up before its lease's deadline is put back then.
    queue: BinaryHeap<Reverse<Reminder>>,
    /// This clock knows of the grants and renewals in all later slots.
    complete_after: Slot,
    /// The number of revocations in flight.
    proposed: usize,
    /// The member shuts down, and no lease is due any more.
    stopped: bool,
}

impl Deadlines {
    fn cover_unseen_renewals(&mut self, now: Duration) {
        for due in self.leases.values_mut() {
            if due.in_epoch != InEpoch::Untouched && !due.proposed {
                due.reset(now);
            }
        }
    }

    /// The expired lease with the earliest deadline. Drops or requeues outdated reminders until it
    /// heads the queue.
    fn first_due(&mut self, now: Duration) -> Option<LeaseId> {
        while let Some(&Reverse(Reminder { at, id })) = self.queue.peek() {
            if at > now || self.stopped {
                return None;
            }

            let lease = self.leases.get(&id).filter(|lease| !lease.proposed);
            if lease.is_some_and(|lease| lease.at <= now) {
                return Some(id);
            }

            let again = lease.map(|lease| lease.at);
            self.queue.pop();
            if let Some(again) = again {
                self.queue.push(Reverse(Reminder { at: again, id }));
            }
        }
        None
    }

    /// The earliest moment at which a lease can be due. Drops or requeues outdated reminders until
    /// that lease heads the queue.
    fn next_due(&mut self) -> Option<Duration> {
        while let Some(&Reverse(Reminder { at, id })) = self.queue.peek() {
            let lease = self.leases.get(&id).filter(|lease| !lease.proposed);
            let deadline = lease.map(|lease| lease.at);
            if deadline.is_some_and(|deadline| deadline <= at) {
                return Some(at);
            }

            self.queue.pop();
            self.queue.extend(deadline.map(|at| Reverse(Reminder { at, id })));
        }
        None
    }

    /// A lease that is revoked long before it is due leaves its reminder in the queue. Drops these
    /// when they outnumber the leases.
    fn shrink_queue(&mut self) {
        if self.queue.len() > 2 * self.leases.len() + 1024 {
            let waiting = self.leases.iter().filter(|(_, due)| !due.proposed);
            self.queue =
                waiting.map(|(id, due)| Reverse(Reminder { at: due.at, id: *id })).collect();
        }
    }
}

/// The deadline of each lease, shared by request handlers and the commit loop. Only the leader's is
/// accurate. It reports expired leases and never revokes one itself.
#[derive(Default)]
pub(crate) struct LeaseClock {
    deadlines: Mutex<Deadlines>,
    removed: Notify,
}

/// The result of a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renewal {
    /// Renewed; the granted time in seconds.
    Renewed(i64),
    /// There is no such lease.
    Absent,
    /// The lease has expired and is not revoked yet. Try again after [`LeaseClock::removed`].
    Expiring,
}

impl LeaseClock {
    /// Starts the TTL of a lease that was granted or recovered.
    pub(crate) fn start(&self, id: LeaseId, ttl_seconds: i64, now: Duration) {
        let ttl = Duration::from_secs(u64::try_from(ttl_seconds).unwrap_or(0));
        let at = now.saturating_add(ttl);
        let mut deadlines = self.deadlines.lock();
        let due = Deadline {
            at,
            ttl,
            in_epoch: InEpoch::Recorded,
            grace_used: Duration::ZERO,
            expired: false,
            proposed: false,
        };
        deadlines.leases.insert(id, due);
        deadlines.queue.push(Reverse(Reminder { at, id }));
        deadlines.shrink_queue();
    }

    /// Resets all leases to their full TTL, for a member that does not know what was renewed up to
    /// the slot `applied`. Those whose revocation is in flight stay expired.
    pub(crate) fn restart(&self, applied: Slot, now: Duration) {
        let mut deadlines = self.deadlines.lock();
        deadlines.complete_after = applied;
        deadlines.leases.values_mut().for_each(|due| due.in_epoch = InEpoch::Unknown);
        deadlines.cover_unseen_renewals(now);
    }

    /// Gives their full TTL to the leases that the leader may have renewed unseen until now.
    pub(crate) fn cover_unseen_renewals(&self, now: Duration) {
        self.deadlines.lock().cover_unseen_renewals(now);
    }

    /// Every member calls this when it has applied a claim, in a cluster that has this `level`.
    pub(crate) fn begin_epoch(&self, level: Level, now: Duration) {
        let mut deadlines = self.deadlines.lock();
        if !basics::planted("keepalive-lost") {
            deadlines.cover_unseen_renewals(now);
        }

        let is_recording = level >= Level::FAILOVER && !basics::planted("leases-restart");
        for due in deadlines.leases.values_mut() {
            due.in_epoch = if is_recording { InEpoch::Untouched } else { InEpoch::Unknown };
            // A renewal may have been waiting for the election.
            if !due.expired {
                due.make_up_for(Duration::ZERO, now);
            }
        }
    }

    /// True if the next leader would allow for a renewal that is not in the journal.
    pub(crate) fn is_recorded(&self, id: LeaseId) -> bool {
        self.deadlines.lock().leases.get(&id).is_some_and(|due| due.in_epoch == InEpoch::Recorded)
    }

    /// The time that is left to each lease that nobody has renewed in this epoch, by id.
    pub(crate) fn untouched(&self, now: Duration) -> Vec<(LeaseId, Duration)> {
        let deadlines = self.deadlines.lock();
        let all = deadlines.leases.iter().filter(|(_, due)| due.in_epoch == InEpoch::Untouched);
        let mut all = Vec::from_iter(all.map(|(id, due)| (*id, due.at.saturating_sub(now))));
        all.sort_unstable();
        all
    }

    /// Takes over what the leader had as [untouched](LeaseClock::untouched) at the slot `as_of`.
    pub(crate) fn adopt(&self, as_of: Slot, untouched: &[(LeaseId, Duration)], now: Duration) {
        let deadlines = &mut *self.deadlines.lock();
        // Neither of the two would know of a renewal in the slots between.
        if as_of < deadlines.complete_after {
            return;
        }

        for &(id, left) in untouched {
            if let Some(due) = deadlines.leases.get_mut(&id)
                && due.in_epoch == InEpoch::Unknown
            {
                due.in_epoch = InEpoch::Untouched;
                due.at = now.saturating_add(left);
                deadlines.queue.push(Reverse(Reminder { at: due.at, id }));
            }
        }
    }

    /// Postpones all deadlines after an outage in which no lease could be renewed. A lease that had
    /// expired before stays so.
    ///
    /// A lease that nobody renews therefore ends after its TTL and a grace of at most the same
    /// again, up to [`MAX_GRACE`], not counting the outages themselves.
    pub(crate) fn make_up_for(&self, outage: Duration, now: Duration) {
        for due in self.deadlines.lock().leases.values_mut().filter(|due| !due.expired) {
            due.make_up_for(outage, now);
        }
        // A renewal that came before this call has found its lease overdue, and waits for the
        // revocation.
        self.removed.notify_waiters();
    }

    /// Reports no lease as due from now on.
    pub(crate) fn stop(&self) {
        self.deadlines.lock().stopped = true;
    }

    /// Forgets a revoked lease. Call [`LeaseClock::notify_removed`] once after a batch of these.
    pub(crate) fn remove(&self, id: LeaseId) {
        let mut deadlines = self.deadlines.lock();
        let proposed = deadlines.leases.remove(&id).is_some_and(|due| due.proposed);
        deadlines.proposed -= usize::from(proposed);
    }

    pub(crate) fn notify_removed(&self) {
        self.removed.notify_waiters();
    }

    /// Schedules another revocation after one had no effect.
    pub(crate) fn postpone(&self, id: LeaseId, now: Duration) {
        self.propose_again_at(id, now.saturating_add(RETRY));
    }

    /// Lets a revocation that has only lost its slot be proposed again at once.
    pub(crate) fn withdraw(&self, id: LeaseId) {
        self.propose_again_at(id, Duration::ZERO);
    }

    fn propose_again_at(&self, id: LeaseId, at: Duration) {
        let mut deadlines = self.deadlines.lock();
        let Some(due) = deadlines.leases.get_mut(&id).filter(|due| due.proposed) else { return };
        due.proposed = false;
        deadlines.proposed -= 1;
        deadlines.queue.push(Reverse(Reminder { at, id }));
        deadlines.shrink_queue();
    }

    /// Resets a lease to its full TTL, unless it has expired.
    pub(crate) fn renew(&self, id: LeaseId, now: Duration) -> Renewal {
        let mut deadlines = self.deadlines.lock();
        let Some(due) = deadlines.leases.get_mut(&id) else { return Renewal::Absent };
        if due.expired || due.at <= now {
            return Renewal::Expiring;
        }
        due.reset(now);
        Renewal::Renewed(i64::try_from(due.ttl.as_secs()).unwrap_or(i64::MAX))
    }

    /// Applies a renewal from the journal. It precedes any revocation in flight, so it also revives
    /// an expired lease.
    pub(crate) fn renewed(&self, id: LeaseId, now: Duration) {
        let mut deadlines = self.deadlines.lock();
        let Some(due) = deadlines.leases.get_mut(&id) else { return };
        due.in_epoch = InEpoch::Recorded;
        due.reset(now);
    }

    /// Resolves at the next revocation, and after an outage. Create it before checking a lease, so
    /// that none is missed.
    pub(crate) fn removed(&self) -> tokio::sync::futures::Notified<'_> {
        self.removed.notified()
    }

    /// The remaining TTL in whole seconds; 0 once the lease has expired.
    pub(crate) fn remaining(&self, id: LeaseId, now: Duration) -> Option<i64> {
        let deadlines = self.deadlines.lock();
        let due = deadlines.leases.get(&id)?;
        let left = if due.expired { 0 } else { due.at.saturating_sub(now).min(due.ttl).as_secs() };
        Some(i64::try_from(left).unwrap_or(i64::MAX))
    }

    /// All leases, ordered by deadline.
    pub(crate) fn by_expiry(&self) -> Vec<LeaseId> {
        let mut all: Vec<(Duration, LeaseId)> =
            self.deadlines.lock().leases.iter().map(|(id, due)| (due.at, *id)).collect();
        all.sort_unstable();
        all.into_iter().map(|(_, id)| id).collect()
    }

    /// True while the revocation of an expired lease is in flight.
    pub(crate) fn is_revoking(&self) -> bool {
        self.deadlines.lock().proposed > 0
    }

    /// When the next lease ends unless it is renewed.
    pub(crate) fn next_duty(&self) -> Duty {
        self.deadlines.lock().next_due().map_or(Duty::None, Duty::At)
    }

    /// True if [`LeaseClock::take_due`] would return a lease.
    pub(crate) fn is_due(&self, now: Duration) -> bool {
        let mut deadlines = self.deadlines.lock();
        deadlines.proposed < MAX_REVOCATIONS && deadlines.first_due(now).is_some()
    }

    /// The leases to revoke now. They can no longer be renewed, and are not returned again unless
    /// [postponed](LeaseClock::postpone).
    pub(crate) fn take_due(&self, now: Duration) -> Vec<LeaseId> {
        let deadlines = &mut *self.deadlines.lock();
        let mut due = Vec::new();
        while deadlines.proposed < MAX_REVOCATIONS {
            let Some(id) = deadlines.first_due(now) else { break };
            deadlines.queue.pop();
            if let Some(lease) = deadlines.leases.get_mut(&id) {
                lease.expired = true;
                lease.proposed = true;
                deadlines.proposed += 1;
                due.push(id);
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_renewal_moves_the_deadline() {
        let clock = LeaseClock::default();
        clock.start(LeaseId(7), 10, Duration::ZERO);
        assert_eq!(clock.renew(LeaseId(7), 9 * SECOND), Renewal::Renewed(10));
        assert!(clock.take_due(11 * SECOND).is_empty());
        assert_eq!(clock.remaining(LeaseId(7), 11 * SECOND), Some(8));
        assert_eq!(clock.take_due(19 * SECOND), vec![LeaseId(7)]);
    }

    #[test]
    fn a_due_lease_cannot_be_renewed_and_is_proposed_again_only_later() {
        let clock = LeaseClock::default();
        clock.start(LeaseId(7), 10, Duration::ZERO);
        assert_eq!(clock.take_due(10 * SECOND), vec![LeaseId(7)]);
        assert_eq!(clock.renew(LeaseId(7), 10 * SECOND), Renewal::Expiring);
        assert!(clock.take_due(60 * SECOND).is_empty(), "the proposal is still on its way");
        clock.postpone(LeaseId(7), 10 * SECOND);
        assert!(clock.take_due(12 * SECOND).is_empty());
        assert_eq!(clock.take_due(13 * SECOND), vec![LeaseId(7)]);
        clock.remove(LeaseId(7));
        assert_eq!(clock.renew(LeaseId(7), 13 * SECOND), Renewal::Absent);
        assert!(clock.take_due(60 * SECOND).is_empty());
        assert!(clock.deadlines.lock().queue.is_empty());
    }

    #[test]
    fn a_renewal_in_the_journal_cancels_a_proposed_revocation() {
        let clock = LeaseClock::default();
        clock.start(LeaseId(7), 10, Duration::ZERO);
        assert_eq!(clock.take_due(10 * SECOND), vec![LeaseId(7)]);
        clock.renewed(LeaseId(7), 10 * SECOND);
        // Its slot was lost to the renewal.
        clock.postpone(LeaseId(7), 10 * SECOND);
        assert_eq!(clock.remaining(LeaseId(7), 13 * SECOND), Some(7));
        assert!(clock.take_due(13 * SECOND).is_empty());
        assert_eq!(clock.renew(LeaseId(7), 19 * SECOND), Renewal::Renewed(10));
        assert_eq!(clock.take_due(29 * SECOND), vec![LeaseId(7)]);
        clock.remove(LeaseId(7));
    }

    #[test]
    fn an_outage_is_given_back_and_adds_a_grace_only_to_leases_about_to_end() {
        let clock = LeaseClock::default();
        for (id, ttl) in [(1, 5), (2, 20), (3, 3600)] {
            clock.start(LeaseId(id), ttl, Duration::ZERO);
        }
        clock.make_up_for(60 * SECOND, 64 * SECOND);
        let remaining = [1, 2, 3].map(|id| clock.remaining(LeaseId(id), 64 * SECOND).unwrap());
        assert_eq!(remaining, [5, 16, 3596]);
    }

    #[test]
    fn the_grace_is_used_up_by_repeated_outages_and_refilled_by_a_renewal() {
        let clock = LeaseClock::default();
        clock.start(LeaseId(7), 5, Duration::ZERO);
        let mut now = Duration::ZERO;
        let mut after_a_second_and_an_outage = || {
            now += 21 * SECOND;
            clock.make_up_for(20 * SECOND, now);
            (clock.remaining(LeaseId(7), now).unwrap(), now)
        };

        let rounds = [(); 9].map(|()| after_a_second_and_an_outage());
        assert_eq!(rounds.map(|(remaining, _)| remaining), [5, 5, 5, 5, 5, 4, 3, 2, 1]);

        assert_eq!(clock.renew(LeaseId(7), rounds[8].1), Renewal::Renewed(5));
        assert_eq!(after_a_second_and_an_outage().0, 5);
    }

    #[test]
    fn only_the_first_change_of_leader_prolongs_a_lease_unless_a_member_is_old() {
        for (level, expected) in [(Level::FAILOVER, 40), (Level::COMPRESSION, 60)] {
            let clock = LeaseClock::default();
            clock.start(LeaseId(7), 60, Duration::ZERO);
            for moment in [10, 20, 30] {
                clock.begin_epoch(level, moment * SECOND);
            }
            assert_eq!(clock.remaining(LeaseId(7), 30 * SECOND), Some(expected));
            assert!(!clock.is_recorded(LeaseId(7)));

            clock.renewed(LeaseId(7), 30 * SECOND);
            clock.begin_epoch(level, 50 * SECOND);
            assert_eq!(clock.remaining(LeaseId(7), 50 * SECOND), Some(60));
        }
    }

    #[test]
    fn a_member_that_starts_adopts_only_deadlines_that_no_renewal_has_overtaken() {
        let clock = LeaseClock::default();
        (1..=3).for_each(|id| clock.start(LeaseId(id), 60, Duration::ZERO));
        clock.restart(Slot(9), Duration::ZERO);
        clock.renewed(LeaseId(2), Duration::ZERO);

        clock.adopt(Slot(8), &[(LeaseId(1), 5 * SECOND)], Duration::ZERO);
        clock.adopt(Slot(9), &[2, 3].map(|id| (LeaseId(id), 5 * SECOND)), Duration::ZERO);
        clock.begin_epoch(Level::FAILOVER, SECOND);
        assert_eq!(clock.take_due(5 * SECOND), [LeaseId(3)]);
    }

    #[test]
    fn a_mass_expiry_is_spread_over_rounds() {
        let clock = LeaseClock::default();
        for id in 1..=1_200 {
            clock.start(LeaseId(id), 1, Duration::ZERO);
        }
        for expected in [500, 500, 200] {
            let due = clock.take_due(2 * SECOND);
            assert_eq!(due.len(), expected);
            assert!(clock.take_due(2 * SECOND).is_empty() || expected < 500);
            due.into_iter().for_each(|id| clock.remove(id));
        }
        assert_eq!(clock.by_expiry(), []);
    }
}
