//! The tasks around the failure `detector`. They sample and they act, and decide nothing.
//!
//! `probes` samples the other hosts, and `checks` the backends and the disk. `verdicts` carries out
//! what the detector concludes. `presence` keeps this host's own record in the catalogue, and
//! `distance` the part of it that says how far the journal is. `memory` measures the process.

pub(crate) mod checks;
pub(crate) mod distance;
pub(crate) mod memory;
pub(crate) mod presence;
pub(crate) mod probes;
pub(crate) mod verdicts;
