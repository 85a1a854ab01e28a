//! Tests against real servers, which `.ci/postgres` runs. Those of `failover` and `witnesses` start
//! their own, and all others share one.

mod failover;
mod journal_contract;
#[path = "../../journal/tests/contract/objects.rs"]
mod object_suite;
mod objects;
mod opening;
mod operated;
mod pool;
#[path = "../../basics/tests/ports/mod.rs"]
mod ports;
mod proxy;
mod refusals;
mod server;
mod standby;
mod stored;
#[path = "../../journal/tests/contract/suite.rs"]
mod suite;
mod traps;
mod witnesses;
