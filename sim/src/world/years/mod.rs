//! A world in which a service is left alone for years.
//!
//! Its hosts are those of the program, with their schedule, their archivers and all their threads,
//! on simulated buckets. Only sockets, TLS and the admin API are left out. The threads take
//! [`turns`], and time skips whenever all of them wait.
//!
//! A year cannot be run timer by timer. So after each round of clients, operator and mishaps, all
//! clocks leap by hours or months, as they do for a machine that was suspended. Whatever has come
//! due must then be done with nobody asking, which `checks` waits for. The last rounds all have the
//! same routine, and `levels` compares what the service has piled up in them.

mod buckets;
mod checks;
mod fleet;
mod journals;
mod levels;
mod mishaps;
mod network;
mod operator;
mod process;
mod service;
mod tenant;

use std::time::Duration;

use tokio::runtime::Builder;

use self::service::{Finding, Service};
use super::report::Report;
use crate::plan::Plan;
use crate::runtime::folder::temporary_folder;
use crate::runtime::trace::Trace;
use crate::runtime::{capture, entropy, turns};

/// The seconds of a plan's length that stand for one round with mishaps.
const SECONDS_PER_ROUND: u64 = 3;

/// Runs one seed on this thread, in a process that runs no other.
pub(super) fn run(plan: Plan, trace: &Trace) -> Report {
    let folder = temporary_folder();
    trace.ignore_folder(folder.path().file_name().unwrap_or_default().as_encoded_bytes());
    turns::stay_on_one_core();
    turns::begin(plan.seed);
    turns::skip_waits(trace);

    let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
    let mut service = Service::new(plan.seed, trace, folder.path());
    let found = runtime.block_on(live(&mut service, plan)).err();

    // A panic usually explains what was found after it.
    let findings = capture::take_failures().into_iter().chain(found).take(1).collect();
    let report = Report {
        seed: plan.seed,
        digest: trace.digest(),
        counts: service.counts,
        findings,
        simulated: Duration::from_nanos(turns::now()),
        calls: (service.writes, service.writes),
        watched: 0,
        trace: trace.lines(),
    };
    service.fleet.kill_all();
    turns::end();
    entropy::leave();
    report
}

async fn live(service: &mut Service, plan: Plan) -> Result<(), Finding> {
    operator::found(service).await?;
    for _ in 0..plan.length.as_secs() / SECONDS_PER_ROUND {
        mishaps::round(service, plan.faults).await?;
    }
    levels::check(service).await
}
