//! Tests of the engine's guarantees, one topic per file.

mod alarms;
mod applied;
mod auth;
mod availability;
mod checkpoints;
mod compaction;
mod contention;
mod crash;
mod damage;
mod full;
mod inbox;
mod leases;
mod power_loss;
mod replication;
mod scale;
mod shutdown;
mod space;
mod support;
mod unknown;
mod values;
mod warnings;

#[path = "../../../journal/tests/contract/crash/disk.rs"]
#[allow(dead_code, reason = "shared with the tests of the journal")]
mod disk;
