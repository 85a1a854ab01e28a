//! Tests of whole servers. They share one program, so that those that wait for a time-out overlap
//! with the others.

mod auth;
#[path = "../../basics/tests/capture/mod.rs"]
mod capture;
mod flags;
mod gateway;
mod hosts;
mod migration;
mod neighbours;
#[path = "../../basics/tests/ports/mod.rs"]
mod ports;
mod process;
#[path = "rpc/support.rs"]
#[allow(dead_code, reason = "shared with the tests of the services")]
mod support;
mod tls;
