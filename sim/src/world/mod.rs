//! The worlds, each of which assembles members, clients and faults, and judges the outcome. All
//! randomness comes from the seed and all time is simulated, so a seed reproduces its run exactly.

mod deadlines;
mod hosts;
mod report;
mod servers;
mod timelines;
mod years;

use std::time::Duration;

pub use self::hosts::large::Size;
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
    let ran = on_own_thread(plan.seed, plan.readable, |trace| match Deployment::of(&plan) {
        Deployment::Timelines => timelines::run(plan, trace),
        Deployment::Hosts => hosts::run(plan, trace),
        Deployment::Years => years::run(plan, trace),
        _ => servers::run(plan, trace),
    });
    ran.unwrap_or_else(|finding| Report {
        seed: plan.seed,
        digest: (0, 0),
        counts: Counts::default(),
        findings: vec![finding],
        simulated: Duration::ZERO,
        calls: (0, 0),
        watched: 0,
        trace: Vec::new(),
    })
}

/// Runs a large service, and returns its findings. `figures` gets the name and the value of each
/// figure as soon as it is known.
///
/// # Panics
/// If the thread cannot be started.
pub fn run_large(seed: u64, size: Size, mut figures: impl FnMut(&str, f64) + Send) -> Vec<String> {
    let ran =
        on_own_thread(seed, false, |trace| hosts::large::run(seed, size, trace, &mut figures));
    ran.unwrap_or_else(|finding| vec![finding])
}

/// The error is the finding for a panic of the simulator itself.
fn on_own_thread<T: Send>(
    seed: u64,
    is_readable: bool,
    world: impl FnOnce(&Trace) -> T + Send,
) -> Result<T, String> {
    capture::install_panic_hook();
    timelines::initialize_cryptography();
    let run = || {
        entropy::enter(seed);
        let trace = Trace::new(is_readable);
        let result = capture::with_trace(&trace, || world(&trace));
        entropy::on_sync(None);
        entropy::on_write(None);
        entropy::leave();
        result
    };

    let thread = std::thread::Builder::new().name(format!("seed {seed}"));
    let ended =
        std::thread::scope(|scope| thread.spawn_scoped(scope, run).expect("a thread").join());
    ended.map_err(|panic| {
        let text = panic.downcast_ref::<String>().map_or("?", String::as_str);
        let text = panic.downcast_ref::<&str>().copied().unwrap_or(text);
        format!("the simulator panicked: {text}")
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn in_a_larger_service_a_lost_host_holds_up_only_its_own_accounts() {
        let mut figures = BTreeMap::new();
        let findings = run_large(1, Size { hosts: 6, accounts: 60 }, |figure, value| {
            figures.insert(figure.to_owned(), value);
        });

        assert_eq!(findings, [""; 0]);
        assert_eq!(figures["idle: requests for accounts in the busiest database a second"], 0.0);
        assert!(
            figures["lost host: longest put of its accounts, in seconds"] < 10.0,
            "{figures:?}"
        );
        assert!(figures["lost host: longest put of the others"] < 0.5, "{figures:?}");
    }
}
