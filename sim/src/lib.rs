//! Deterministic simulation of whole servers: members, network, clocks and journal run on one
//! thread from one seed, and an oracle checks what the clients observed.

pub mod oracle;
pub mod world;
