//! Deterministic simulation of whole servers: members, network, clocks and journal run on one
//! thread from one seed, and an oracle checks what the clients observed.
//!
//! The folders are layers. Each uses only those that stand before it in this list.
//!
//! * `runtime/` makes a run repeatable, and records it: time, randomness, threads and the trace.
//! * `machine/` is what a member finds around it: the network, the journal's database, and disks.
//! * `plan/` says what a run will do, from the caller's parameters and the seed.
//! * `oracle/` checks a recorded history, as a pure function.
//! * `truth/` replays a journal, which gives the oracle the state that members should have.
//! * `member/` runs a real server on a simulated machine.
//! * `clients/` calls the members, and records the history.
//! * `world/` assembles these parts, injects faults and judges the outcome. `servers/` is the main
//!   world, with a cluster or a single server; `hosts/` has several accounts; and in `timelines/`
//!   an operator restores, repairs and rolls back.
// The futures of a host are nested more deeply than the compiler follows by default.
#![recursion_limit = "256"]

mod clients;
mod machine;
mod member;
pub mod oracle;
mod plan;
pub mod planted;
mod runtime;
mod truth;
pub mod world;
