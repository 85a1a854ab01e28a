//! The worlds, each of which assembles members, clients and faults, and judges the outcome. All
//! randomness comes from the seed and all time is simulated, so a seed reproduces its run exactly.

mod deadlines;
mod hosts;
mod report;
mod servers;
mod timelines;

use std::time::Duration;

pub use self::report::Report;
pub use crate::plan::{Deployment, Plan};
pub use crate::runtime::counts::Counts;
use crate::runtime::trace::Trace;
use crate::runtime::{capture, entropy};

/// Runs a seed on a new thread, so that no thread-local state carries over.
///
/// # Panics
/// If the thread cannot be started.
#[must_use]
pub fn run(plan: Plan) -> Report {
    capture::install_panic_hook();
    timelines::initialize_cryptography();
    let thread = std::thread::Builder::new().name(format!("seed {}", plan.seed));
    let running = thread.spawn(move || {
        entropy::enter(plan.seed);
        let trace = Trace::new(plan.readable);
        let report = capture::with_trace(&trace, || match Deployment::of(&plan) {
            Deployment::Timelines => timelines::run(plan, &trace),
            Deployment::Hosts => hosts::run(plan, &trace),
            _ => servers::run(plan, &trace),
        });
        entropy::on_sync(None);
        entropy::on_write(None);
        entropy::leave();
        report
    });
    let ended = running.expect("a thread").join();
    ended.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map_or("?", String::as_str);
        let text = panic.downcast_ref::<&str>().copied().unwrap_or(text);
        Report {
            seed: plan.seed,
            digest: (0, 0),
            counts: Counts::default(),
            findings: vec![format!("the simulator panicked: {text}")],
            simulated: Duration::ZERO,
            calls: (0, 0),
            watched: 0,
            trace: Vec::new(),
        }
    })
}
