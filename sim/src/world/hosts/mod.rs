//! A world in which three hosts run the members of several accounts.
//!
//! Each host is the real [`host::Host`] with its catalogue, on the network of the main world. Every
//! store has a simulated journal of its own. The clients of an account are those of the main world,
//! and enter at any host. Their address stands for their certificate, since there is no TLS.
//!
//! The oracle judges each account against that account's journal alone. All accounts use the same
//! keys and no value occurs twice, so whatever crosses from one to another is a finding.

mod addresses;
mod checks;
pub(super) mod large;
mod lasting;
mod machine;
mod memory;
mod nemesis;
mod service;
mod site;
mod tenancy;
mod withdrawal;

use self::service::Service;
use self::tenancy::Tenancy;
use super::report::Report;
use crate::plan::Plan;
use crate::runtime::folder::temporary_folder;
use crate::runtime::time::{MILLISECOND, Nanos};
use crate::runtime::trace::Trace;

/// The interval at which clients may change their activity.
const ROUND: Nanos = 100 * MILLISECOND;

/// Runs one seed on this thread.
pub(super) fn run(plan: Plan, trace: &Trace) -> Report {
    let folder = temporary_folder();
    trace.ignore_folder(folder.path().file_name().unwrap_or_default().as_encoded_bytes());
    let mut service = Service::new(plan, trace, folder.path());

    if plan.is_lasting {
        lasting::run(&mut service, plan.seed);
    }
    if plan.is_lasting && service.findings.is_empty() {
        withdrawal::run(&mut service, plan.seed);
    }
    let until = plan.end_of_random_faults();
    while service.now() < until && service.findings.is_empty() {
        if plan.faults {
            service.nemesis.step(&mut service.machines, &mut service.accounts);
        }
        if service.now().is_multiple_of(ROUND) {
            service.accounts.iter_mut().for_each(Tenancy::vary_activity);
        }
        service.tick();
    }
    if service.findings.is_empty() {
        checks::run(&mut service);
    }
    service.report(plan.seed)
}
