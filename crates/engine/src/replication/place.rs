//! Where the members are, as far as operators have said and members have measured.
//!
//! None of this is part of the state. It travels over the peer connections, and decides only who
//! should lead and which way entries and reads take, never what they contain.

use std::time::Duration;

use state::MemberId;

/// What the operator has said about a member's place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// Its `--region`; empty if it has none.
    pub region: String,
    /// It never leads, and appends nothing by itself once it runs.
    pub is_observer: bool,
}

/// One member's place and distances. A distance is the time of a round trip.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// The member.
    pub member: MemberId,
    /// Its flags.
    pub place: Place,
    /// It leads, or has a connection to the leader.
    pub is_connected: bool,
    /// `None` until it has been measured. The only member of a cluster does not measure.
    pub journal_distance: Option<Duration>,
    /// `None` for the leader, and until it has been measured.
    pub leader_distance: Option<Duration>,
    /// How much later than the leader it has an entry. It grows while the member is cut off.
    pub lag: Option<Duration>,
    /// The member of its region from which it takes the entries, unless the leader sends them.
    pub relay: Option<MemberId>,
}
