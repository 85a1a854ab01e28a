//! The rule by which warm followers get spare memory, and give it back.
//!
//! A follower leaves before the pool would refuse any other claim, and the larger it is, the
//! sooner. It is admitted only well above that line, so that it does not come and go.

/// The memory of a host at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Spare {
    pub(crate) room: u64,
    pub(crate) unclaimed: u64,
    /// The part of the room that is neither claimed nor measured to be in use.
    pub(crate) unused: u64,
}

impl Spare {
    /// The most that the data of one more follower may take. A load needs several times that.
    #[must_use]
    pub fn largest_follower(self) -> u64 {
        (self.unclaimed.saturating_sub(self.room / 3) / 2).min(self.unused / 3)
    }

    /// True if a follower that has claimed `bytes` may stay. Ask for the largest first.
    #[must_use]
    pub const fn keeps_follower(self, bytes: u64) -> bool {
        // A process is past its limit because of busy accounts, which small ones cannot make up
        // for.
        let adds_to_overrun = self.unused == 0 && bytes > self.room / 32;
        self.unclaimed >= self.room / 5 + bytes && !adds_to_overrun
    }

    /// The memory once a follower that has claimed `bytes` has left.
    #[must_use]
    pub const fn without(self, bytes: u64) -> Self {
        Self { unclaimed: self.unclaimed + bytes, unused: self.unused + bytes, ..self }
    }
}

#[cfg(test)]
mod tests {
    use crate::{MIB, MemoryPool};

    #[test]
    fn a_follower_has_to_leave_before_it_keeps_an_account_from_growing() {
        let pool = MemoryPool::new(Some(1024 * MIB));
        let bytes = pool.spare().largest_follower();
        assert!(bytes >= pool.default_limit());
        let _follower = pool.budget().admit(bytes).unwrap();

        let growing = pool.budget();
        growing.set_limit(pool.room());
        let _seat = growing.admit(0).unwrap();
        let mut used = 0;
        while pool.spare().keeps_follower(bytes) {
            used += MIB;
            growing.record(used, 0);
        }
        assert!(used > 64 * MIB && growing.may_grow(64 * MIB), "{} MiB", used / MIB);
        assert!(pool.spare().without(bytes).largest_follower() < bytes);
    }
}
