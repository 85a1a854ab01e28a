//! Tests on a store in memory. With `MERIDIAN_TEST_BUCKET=URL` the contract suites run on that
//! bucket instead, which is how `conformance/judge bucket` runs them on real servers.

mod answers;
#[path = "../../../basics/tests/capture/mod.rs"]
mod capture;
mod contract;
mod credentials;
mod fake;
mod formats;
mod memory;
mod opening;
mod prefixes;
mod round_trips;
mod settings;
mod simulation;
mod slow_link;
