//! Detects a member whose state differs from the leader's, through a bug or bad memory.
//!
//! States can only be compared at the same slot, so the comparison goes through the journal, in two
//! entries:
//!
//! 1. The leader appends [`Command::DigestDue`]. Every member that applies it pins its state at
//!    that slot and computes a digest in the background.
//! 2. The leader appends its own result as [`Command::DigestIs`]. Every member compares that with
//!    its own.
//!
//! There is no vote: a member that differs from the leader raises the CORRUPT alarm and stops, even
//! if the leader is the one that is wrong. The alarm makes all members refuse writes until an
//! operator has looked.

use std::collections::BTreeMap;
use std::time::Duration;

use state::{Command, Digest, Slot};

use super::event::{Action, Step};
use crate::status::Role;

/// The digests kept of each side.
const MAX_DIGESTS: usize = 8;
/// The entries that one comparison appends.
const OWN_ENTRIES: u64 = 2;
/// A digest reads every value. Comparisons are so far apart that they take this much of the disk on
/// average.
const DISK_BYTES_PER_SECOND: u64 = 4 << 20;

/// The newest digests of this member and of the leader, by slot. Either may arrive first.
pub(super) struct Digests {
    local: BTreeMap<Slot, Digest>,
    leader: BTreeMap<Slot, Digest>,
    /// When this member last proposed a comparison, and the slot that it had applied then.
    proposed_at: Duration,
    proposed_after: Slot,
}

impl Digests {
    pub(super) fn new(now: Duration, applied: Slot) -> Self {
        Self {
            local: BTreeMap::new(),
            leader: BTreeMap::new(),
            proposed_at: now,
            proposed_after: applied,
        }
    }

    /// Starts a comparison if the interval has passed and the state has changed.
    pub(super) fn propose_if_due(&mut self, step: &mut Step<'_>) {
        // The entries of the last comparison are no change, or an idle store would compare for
        // ever.
        let changed = step.applied().0 > self.proposed_after.0 + OWN_ENTRIES;
        let for_disk =
            Duration::from_secs(step.local.state.sizes().on_disk / DISK_BYTES_PER_SECOND);
        if changed && step.since(self.proposed_at) >= step.config.digest_interval.max(for_disk) {
            self.proposed_at = step.now;
            self.proposed_after = step.applied();
            step.push(Action::Propose(Command::DigestDue));
        }
    }

    /// Lets a whole interval pass before the next comparison.
    pub(super) fn put_off(&mut self, now: Duration) {
        self.proposed_at = now;
    }

    /// Acts on the commands of a comparison in an applied entry.
    pub(super) fn applied(&mut self, step: &mut Step<'_>, commands: &[Command]) {
        for command in commands {
            match command.bare() {
                Command::DigestDue => step.push(Action::ComputeDigest),
                Command::DigestIs { slot, digest } => {
                    self.leader.insert(*slot, *digest);
                    step.actions.extend(self.compare(*slot));
                }
                _ => {}
            }
        }
    }

    /// Takes this member's own digest of the state at `slot`.
    pub(super) fn computed(&mut self, step: &mut Step<'_>, slot: Slot, digest: Digest, role: Role) {
        if role == Role::Leader {
            step.push(Action::Propose(Command::DigestIs { slot, digest }));
        }
        self.local.insert(slot, digest);
        step.actions.extend(self.compare(slot));
    }

    /// The action to take if both digests of `slot` are known and differ.
    fn compare(&mut self, slot: Slot) -> Option<Action> {
        let pair = self.local.get(&slot).copied().zip(self.leader.get(&slot).copied());
        for digests in [&mut self.local, &mut self.leader] {
            if digests.len() > MAX_DIGESTS {
                digests.pop_first();
            }
        }

        let (local, leader) = pair.filter(|(local, leader)| local != leader)?;
        let why = format!(
            "this member's state differs from the leader's at slot {slot}: its digest is {local}, \
             the leader's {leader}. The CORRUPT alarm is on and all members refuse writes. If only \
             this member differs, empty its --data-dir and start it again, so that it loads a \
             shared checkpoint; then run `etcdctl alarm disarm`"
        );
        tracing::error!(%why, "CORRUPT");
        Some(Action::StopCorrupt(why))
    }
}

#[cfg(test)]
mod tests {
    use state::{MemberId, State};

    use super::*;
    use crate::replication::protocol::event::Local;
    use crate::replication::protocol::tests::config;

    #[test]
    fn a_difference_is_found_whichever_digest_comes_first() {
        let state = State::new();
        let now = Duration::ZERO;
        let local = Local {
            verdicts: &Default::default(),
            state: &state,
            last_nonce: None,
            has_backlog: false,
            appending: false,
            append_bytes: 0,
            at_tail: true,
        };
        let mut digests = Digests::new(now, Slot(0));
        for number in 0..100 {
            let mut step = Step { now, config: config(MemberId(1)), local, actions: Vec::new() };
            let slot = Slot(number);
            let local_first = number % 2 == 0;
            let differs = number % 3 == 0;
            let of_leader = Digest { keys: differs.into(), rest: 0 };
            for is_local in [local_first, !local_first] {
                assert!(step.actions.is_empty());
                if is_local {
                    digests.computed(&mut step, slot, Digest { keys: 0, rest: 0 }, Role::Follower);
                } else {
                    digests.applied(&mut step, &[Command::DigestIs { slot, digest: of_leader }]);
                }
            }
            assert_eq!(
                matches!(step.actions[..], [Action::StopCorrupt(_)]),
                differs,
                "slot {slot}"
            );
        }
        assert_eq!((digests.local.len(), digests.leader.len()), (MAX_DIGESTS, MAX_DIGESTS));
    }
}
