//! Members in several regions: a far request takes one round trip, the leader is beside the
//! journal, and nothing that is far away delays those at home.
//!
//! The clock is paused, so the times that these tests measure are exact and the same on any
//! machine.

mod atlas;
mod far_journal;
mod far_peers;
mod fixture;
mod latency;
mod lost_entries;
mod observers;
mod placement;
mod relays;
