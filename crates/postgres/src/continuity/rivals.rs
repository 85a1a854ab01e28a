//! Chooses between two servers that both take writes. No I/O.
//!
//! One may be the successor of the other. It may also be a standby that was promoted for a drill,
//! or a logical replica whose subscription was disabled. Timelines cannot tell those cases apart,
//! but the registries show which server the other processes use.

use crate::lifetime::Lifetime;

/// The heartbeats that a successor may lack take less than this many seconds.
const LAG: i64 = 15;

/// A writable server, and what its registry shows of the other processes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rival {
    pub(super) lifetime: Lifetime,
    /// One of them is connected now.
    pub(super) is_in_use: bool,
    /// The Unix time of the newest row that was written to these very tables; 0 without any. So
    /// the rows that a logical replica has copied do not count.
    pub(super) last_use: i64,
}

/// The server to take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    First,
    Second,
    /// There are two histories already, and only the operator knows which one counts.
    Neither,
}

/// `own` is the lifetime that the process has used until now. `first` wins if nothing tells the two
/// apart.
pub(super) fn choose(first: Rival, second: Rival, own: Option<Lifetime>) -> Choice {
    if first.is_in_use && second.is_in_use {
        return Choice::Neither;
    }

    let claim = |one: Rival, other: Rival| {
        let is_own = own.is_some_and(|own| own.is_restarted_as(one.lifetime));
        let allowance = if one.lifetime.succeeds(other.lifetime) { LAG + 1 } else { 0 };
        (one.is_in_use, is_own, one.last_use + allowance)
    };
    if claim(second, first) > claim(first, second) { Choice::Second } else { Choice::First }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: Lifetime = Lifetime { tables: 1, timeline: 1, started: 1 };
    const PROMOTED: Lifetime = Lifetime { timeline: 2, ..PRIMARY };
    const LOGICAL: Lifetime = Lifetime { tables: 2, ..PRIMARY };

    #[test]
    fn the_server_that_is_or_was_last_in_use_is_chosen_wherever_it_is_listed() {
        let busy = |lifetime| Rival { lifetime, is_in_use: true, last_use: 1000 };
        let idle = |lifetime, last_use| Rival { lifetime, is_in_use: false, last_use };
        let restarted = Lifetime { started: 2, ..PRIMARY };
        for (what, winner, loser, own) in [
            ("a drill", busy(PRIMARY), idle(PROMOTED, 1000), None),
            ("a drill, and the only host restarts", idle(PRIMARY, 1000), idle(PROMOTED, 900), None),
            ("a drill, and a restart", idle(restarted, 0), idle(PROMOTED, 0), Some(PRIMARY)),
            ("a former primary", busy(PROMOTED), idle(PRIMARY, 900), None),
            ("the others have left", busy(PROMOTED), idle(restarted, 1000), Some(PRIMARY)),
            ("a failover while all were down", idle(PROMOTED, 995), idle(PRIMARY, 1000), None),
            ("a logical replica", idle(PRIMARY, 1000), idle(LOGICAL, 0), None),
            ("a major upgrade", idle(LOGICAL, 1001), idle(PRIMARY, 1000), None),
        ] {
            assert_eq!(choose(winner, loser, own), Choice::First, "{what}");
            assert_eq!(choose(loser, winner, own), Choice::Second, "{what}");
        }
        assert_eq!(choose(busy(PRIMARY), busy(LOGICAL), None), Choice::Neither);
    }
}
