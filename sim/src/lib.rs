//! Deterministic simulation of whole servers: members, network, clocks and journal run on one
//! thread from one seed, and an oracle checks what the clients observed.
// The futures of a host are nested more deeply than the compiler follows by default.
#![recursion_limit = "256"]

pub mod oracle;
pub mod planted;
pub mod world;
