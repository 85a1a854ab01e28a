//! The whole server in one process, asked by a real gRPC client over a real socket: what each
//! service answers, and every refusal to the byte.

mod caller;
mod clients;
mod cluster;
mod collector;
mod election;
mod gone;
mod kv;
mod leader;
mod lease;
mod lock;
mod maintenance;
mod members;
mod metrics;
mod pages;
#[path = "../../../engine/tests/promises/replication/pausable_journal.rs"]
mod pausable_journal;
mod pings;
mod pitfalls;
mod profiles;
mod replicas;
mod slow;
mod snapshot;
mod spans;
mod stream;
#[allow(dead_code, reason = "shared with other tests")]
mod support;
mod transport;
mod watch;
mod wire;
