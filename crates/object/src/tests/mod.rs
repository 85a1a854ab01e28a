//! Tests on a store in memory. With `MERIDIAN_TEST_BUCKET=URL` the contract suites run on that bucket instead, which is
//! how `conformance/judge bucket` runs them on real servers.

mod contract;
mod formats;
mod memory;
mod opening;
mod simulation;
