//! A second, smaller world, in which a store has more than one history.
//!
//! The main world replays one journal as its truth. Here an operator restores, repairs and rolls
//! back, and databases forget, so no journal is the truth. Instead, a [`Ledger`](ledger::Ledger)
//! collects what any client has learned about any revision, and what each command has promised, and
//! finds the first contradiction.
//!
//! Members are engines with an archiver and a key rotation, on the real client of a bucket or of a
//! document store. All share one runtime whose clock skips to the next timer, and their threads
//! take [`turns`].

mod bucket;
mod clients;
mod clock;
mod commands;
mod context;
mod dialer;
mod disasters;
mod documents;
mod fetches;
mod ledger;
mod machine;
mod member;
mod mishaps;
mod network;
mod operator;
mod rollbacks;
mod routines;

use std::sync::Arc;

use encryption::{Encryption, Provider};
use tokio::runtime::{Builder, RngSeed};
use tokio::task::LocalSet;
use tokio::time::Instant;

use self::context::Context;
use self::operator::Operator;
use super::report::Report;
use crate::plan::Plan;
use crate::runtime::folder::temporary_folder;
use crate::runtime::time::Nanos;
use crate::runtime::trace::Trace;
use crate::runtime::{capture, entropy, turns};

/// The library draws random bytes once in a process. If a run did that, it would differ from its
/// own repetition. Call it on another thread than the run's, whose random generator must not have
/// been used yet.
pub(super) fn initialize_cryptography() {
    drop(Encryption::new(vec![Provider::file("aesgcm", "unused", &[0; 32])]));
}

/// Runs one seed on this thread.
pub(super) fn run(plan: Plan, trace: &Trace) -> Report {
    let folder = temporary_folder();
    trace.ignore_folder(folder.path().file_name().unwrap_or_default().as_encoded_bytes());
    // Syncs would only cost time: no machine of this world loses power.
    entropy::on_sync(Some(Box::new(|_| Ok(()))));
    turns::begin(plan.seed);

    // Time passes only when every task and every thread waits.
    let began = Instant::now();
    let clock = trace.clone();
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&plan.seed.to_le_bytes()))
        .on_thread_park(turns::let_others_run)
        .on_thread_unpark(move || {
            let now = began.elapsed().as_nanos() as Nanos;
            turns::set_time(now);
            clock.at(now);
        })
        .build()
        .expect("a runtime without I/O");

    let context = Arc::new(Context::new(&plan, trace, folder.path()));
    let simulated = LocalSet::new().block_on(&runtime, async {
        clients::spawn(&context);
        let operator = Operator::new(&context);
        tokio::select! {
            () = operator.work(plan) => {}
            () = context.first_finding() => {}
        }
        began.elapsed()
    });

    // What the members still do while they are torn down is no part of the run.
    let report = context.report(plan.seed, simulated);
    drop(runtime);
    drop(context);
    turns::end();
    capture::take_failures();
    report
}
