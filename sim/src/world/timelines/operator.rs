//! The operator, who goes through one incident after another, and after each does what the members'
//! messages say.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tokio::time::{Instant, sleep};

use super::bucket::Bucket;
use super::context::Context;
use super::machine::Site;
use super::routines::{check_agreement, check_archive, settle};
use super::{disasters, mishaps, rollbacks};
use crate::plan::Plan;
use crate::runtime::rng::Rng;

#[derive(Clone, Copy, Debug)]
enum Incident {
    Restart,
    Isolation,
    Twin,
    WrongToken,
    WrongClock,
    NewKey,
    RefusingArchive,
    DatabaseRestart,
    Failover,
    SplitSite,
    NeedlessRepair,
    Rollback,
    Replacement,
    Restore,
    Drill,
}

const INCIDENTS: [(Incident, u64); 15] = [
    (Incident::Restart, 3),
    (Incident::Isolation, 1),
    (Incident::Twin, 1),
    (Incident::WrongToken, 1),
    (Incident::WrongClock, 1),
    (Incident::NewKey, 2),
    (Incident::RefusingArchive, 2),
    (Incident::DatabaseRestart, 1),
    (Incident::Failover, 5),
    (Incident::SplitSite, 2),
    (Incident::NeedlessRepair, 3),
    (Incident::Rollback, 4),
    (Incident::Replacement, 2),
    (Incident::Restore, 3),
    (Incident::Drill, 1),
];

/// Runs production through the incidents of a run.
pub(super) struct Operator {
    context: Arc<Context>,
    production: Site,
}

impl Operator {
    pub(super) fn new(context: &Arc<Context>) -> Self {
        let archive = context.chance(800).then(Bucket::default);
        let production = Site::new(context, Bucket::default(), archive);
        context.production.store(production.id, Relaxed);
        Self { context: Arc::clone(context), production }
    }

    pub(super) async fn work(mut self, plan: Plan) {
        let context = Arc::clone(&self.context);
        // Incidents follow each other closely, so a shorter run finds as much for its cost.
        let end = Instant::now() + plan.length / 2;
        // With a generator of their own, a seed keeps its incidents when the store sends one
        // request more or less.
        let mut incidents = Rng::new(plan.seed, 8);
        settle(&context, &mut self.production).await;

        while Instant::now() < end {
            sleep(context.millis(100, 1_500)).await;
            if plan.faults {
                self.go_through(incidents.weighted(&INCIDENTS)).await;
                settle(&context, &mut self.production).await;
            }
            if context.chance(300) {
                self.production.back_up();
            }
            if context.chance(300) {
                check_archive(&context, &self.production).await;
            }
        }

        check_agreement(&context, &mut self.production).await;
        check_archive(&context, &self.production).await;
    }

    async fn go_through(&mut self, incident: Incident) {
        let context = &self.context;
        let site = &mut self.production;
        context.say(format_args!("--- {incident:?}"));
        match incident {
            Incident::Restart => mishaps::restart(context, site).await,
            Incident::Isolation => mishaps::isolate_leader(context, site).await,
            Incident::Twin => mishaps::start_twin(context, site).await,
            Incident::WrongToken => mishaps::join_with_wrong_token(context, site).await,
            Incident::WrongClock => mishaps::set_clock(context, site),
            Incident::NewKey => mishaps::rotate_key(context),
            Incident::RefusingArchive => mishaps::refuse_archive(context, site).await,
            Incident::DatabaseRestart => disasters::restart_database(context, site).await,
            Incident::Failover => disasters::fail_over(context, site).await,
            Incident::SplitSite => disasters::fail_over_to_leader(context, site).await,
            Incident::NeedlessRepair => disasters::repair_needlessly(context, site).await,
            Incident::Rollback => rollbacks::roll_back(context, site).await,
            Incident::Replacement => disasters::replace(context, site).await,
            Incident::Restore => disasters::restore(context, site).await,
            Incident::Drill => disasters::drill(context, site).await,
        }
    }
}
