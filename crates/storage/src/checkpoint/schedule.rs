//! Decides which checkpoints of a store with value files the leader shares. No I/O.
//!
//! Sharing often keeps the journal short, which a new member has to replay. Sharing seldom saves
//! work, because each shared checkpoint goes through all keys and adds a pack. So there are two
//! rules:
//!
//! * Once a sixteenth of the store has changed, a checkpoint is shared if it can be packed, and so
//!   costs about what has changed.
//! * Once as much has changed as the store holds, it is shared whatever it costs. This count is
//!   kept in the checkpoint, so that restarts cannot put the trim of the journal off for ever.
//!
//! Where each entry is an object, a replay takes its time by the entry. [`EntryLimit`] then adds
//! checkpoints for any store whose entries are small.

use journal::Slot;

/// The part of the store that has to change before a checkpoint is worth sharing.
const CHANGED_PART: u64 = 16;

/// About so many bytes of a local checkpoint load in the time that the replay of an entry takes.
const LOCAL_BYTES_PER_ENTRY: u64 = 128 << 10;
/// Sharing a checkpoint downloads the packs of the last one. That may cost this much for each entry
/// in between, which is of the order of what its append has cost.
const SHARED_BYTES_PER_ENTRY: u64 = 4 << 10;

/// The least number of entries that makes a checkpoint due. A larger store waits for more.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryLimit(pub(super) u64);

impl EntryLimit {
    /// True if a checkpoint at `next` is due after one of `bytes` at `last`.
    #[inline]
    pub(super) fn is_reached(self, last: Slot, bytes: u64, next: Slot) -> bool {
        next.0.saturating_sub(last.0) >= self.0.max(bytes / LOCAL_BYTES_PER_ENTRY)
    }

    /// True if that checkpoint of a store of `size` bytes is to be shared. It is the first after a
    /// round slot, so that neither a restart nor a new leader puts it off.
    pub(super) fn shares(self, last: Slot, size: u64, next: Slot) -> bool {
        let stride = self.0.max(size / SHARED_BYTES_PER_ENTRY).next_power_of_two();
        next.0 / stride > last.0 / stride
    }
}

/// Whether the checkpoint that begins now is to be shared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sharing {
    NotYet,
    /// If it can be packed.
    Worthwhile,
    Due,
}

/// Counts the journal's growth since the last shared checkpoint.
#[derive(Debug)]
pub(super) struct Schedule {
    /// The least journal bytes between two checkpoints.
    after: u64,
    /// Journal bytes until a checkpoint is shared whatever it costs.
    due_in: u64,
    /// Journal bytes that no shared checkpoint is known to cover.
    unshared: u64,
    /// The value of `unshared` when the last checkpoint began.
    before_job: u64,
    /// The last checkpoint was [`Sharing::Due`].
    was_due: bool,
}

impl Schedule {
    pub(super) const fn new(after: u64, due_in: u64) -> Self {
        Self { after, due_in, unshared: 0, before_job: 0, was_due: false }
    }

    pub(super) const fn due_in(&self) -> u64 {
        self.due_in
    }

    #[inline]
    pub(super) const fn appended(&mut self, bytes: u64) {
        self.due_in = self.due_in.saturating_sub(bytes);
        self.unshared = self.unshared.saturating_add(bytes);
    }

    /// Decides for a checkpoint of a store of `size` bytes. `is_needed` overrules the counts.
    pub(super) fn begin(&mut self, size: u64, is_needed: bool) -> Sharing {
        self.before_job = self.unshared;
        self.was_due = is_needed || self.due_in == 0;
        if self.was_due {
            self.due_in = self.after.max(size);
            return Sharing::Due;
        }
        if self.unshared < self.after.max(size / CHANGED_PART) {
            return Sharing::NotYet;
        }
        Sharing::Worthwhile
    }

    /// Notes that the last checkpoint, of a store of `size` bytes, has been shared.
    pub(super) fn shared(&mut self, size: u64) {
        self.leave_to_leader();
        self.due_in = self.after.max(size).saturating_sub(self.unshared);
    }

    /// Notes that the last checkpoint could not be written, so that the next takes its place.
    pub(super) const fn failed(&mut self) {
        if self.was_due {
            self.due_in = 0;
        }
    }

    /// Notes that a follower has written a checkpoint. It does not know what the leader shares, and
    /// assumes that it is everything.
    pub(super) fn leave_to_leader(&mut self) {
        self.unshared = self.unshared.saturating_sub(std::mem::take(&mut self.before_job));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sharing_becomes_worthwhile_and_then_due() {
        let mut schedule = Schedule::new(10, 1600);
        let mut after = |bytes| {
            schedule.appended(bytes);
            schedule.begin(1600, false)
        };
        assert_eq!(after(99), Sharing::NotYet);
        assert_eq!(after(1), Sharing::Worthwhile);
        assert_eq!(after(700), Sharing::Worthwhile);
        assert_eq!(after(800), Sharing::Due);
    }

    #[test]
    fn a_large_store_shares_only_some_of_the_checkpoints_that_its_entries_make_due() {
        let limit = EntryLimit(512);
        let checkpoints = |size| {
            let mut last = Slot(0);
            let mut shared = Vec::new();
            for next in (1..=65_536).map(Slot) {
                if limit.is_reached(last, size, next) {
                    shared.push(limit.shares(last, size, next));
                    last = next;
                }
            }
            (shared.len(), shared.iter().filter(|is_shared| **is_shared).count())
        };
        assert_eq!(checkpoints(1 << 20), (128, 128));
        assert_eq!(checkpoints(128 << 20), (64, 2));
    }

    #[test]
    fn what_is_appended_during_an_upload_counts_for_the_next() {
        let mut schedule = Schedule::new(10, 1600);
        schedule.appended(500);
        schedule.begin(1600, false);
        schedule.appended(150);
        schedule.shared(1600);
        assert_eq!((schedule.begin(1600, false), schedule.due_in()), (Sharing::Worthwhile, 1450));
    }
}
