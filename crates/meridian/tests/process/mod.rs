//! Tests of the `meridian` binary: startup, shutdown, flags and memory use.

mod backend_certificates;
mod backup;
mod checking;
mod damage;
mod dashboard;
mod doctor;
mod draining;
mod economy;
mod encryption;
mod ending;
mod failover;
mod files;
mod findings;
mod flags;
mod frames;
mod going_back;
mod identity;
mod json;
mod kms;
mod kms_plugin;
mod kubeadm;
mod layout;
mod limits;
mod logged;
mod memory;
mod memory_limit;
mod misbehaving;
mod moves;
mod nesting;
mod preflight;
mod recover;
mod recover_shared;
pub(crate) mod rollback;
pub(crate) mod running;
mod site;
mod starting;
mod status;
mod supervised;
pub(crate) mod terminal;
mod test_backend;
mod tunnel;
mod upgrade;
mod values;
mod waiting;

#[path = "../../../postgres/tests/standby/mod.rs"]
pub(crate) mod standby;

#[path = "../rpc/collector.rs"]
mod collector;
