//! Tests of all services through a real gRPC client and socket, with the server in this process.
//! Error messages are compared exactly.

mod caller;
#[path = "../../../basics/tests/capture/mod.rs"]
mod capture;
mod clients;
mod cluster;
mod collector;
mod disconnect;
mod election;
mod findings;
mod kv;
mod leader;
mod lease;
mod lock;
mod maintenance;
mod members;
mod metrics;
mod pacing;
mod pages;
#[path = "../../../engine/tests/promises/replication/pausable_journal.rs"]
mod pausable_journal;
mod peer_port;
mod pings;
mod pitfalls;
#[path = "../../../basics/tests/ports/mod.rs"]
mod ports;
mod profiles;
mod raw_client;
mod regions;
mod slow;
mod snapshot;
mod spans;
mod stream;
#[allow(dead_code, reason = "shared with other tests")]
mod support;
mod test_cluster;
mod transport;
mod watch;
