//! Maintains the reserve beside the commit loop.

use std::sync::Arc;
use std::time::Duration;

use journal::file::{Needs, Reserve, Shortage};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::plan;
use super::removal::Retired;
use crate::spawner::Spawner;

/// How often the free space is looked at, and how soon the end of a shortage is noticed.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// Resizes the reserve as the store changes, ends a shortage once it is over, and removes the value
/// files whose last reader has left. One job runs at a time. The commit loop owns it.
pub(crate) struct Keeper {
    reserve: Reserve,
    retired: Retired,
    spawner: Arc<dyn Spawner>,
    job: Option<oneshot::Receiver<()>>,
    /// What the last job was asked to hold.
    asked: Needs,
    next_look: Duration,
    /// The shortage that the log has last told of.
    logged: Option<Shortage>,
}

impl Keeper {
    pub(crate) fn new(reserve: Reserve, spawner: Arc<dyn Spawner>) -> Self {
        Self {
            retired: Retired::new(reserve.clone()),
            reserve,
            spawner,
            job: None,
            asked: Needs::default(),
            next_look: Duration::ZERO,
            logged: None,
        }
    }

    pub(crate) const fn reserve(&self) -> &Reserve {
        &self.reserve
    }

    pub(crate) const fn retired(&self) -> &Retired {
        &self.retired
    }

    /// True while something may happen that only [`Keeper::consider`] notices: the end of a job, of
    /// a shortage, or of a file's last reader.
    pub(crate) fn is_busy(&self) -> bool {
        self.job.is_some() || self.reserve.shortage().is_some() || !self.retired.is_empty()
    }

    /// Starts a job if one is due. Cheap enough for every entry.
    pub(crate) fn consider(&mut self, needs: Needs, now: Duration) {
        if self.job.as_mut().is_some_and(|job| job.try_recv() == Err(TryRecvError::Empty)) {
            return;
        }

        self.job = None;

        let shortage = self.reserve.shortage();
        self.log_change(shortage);

        let mut is_due = self.reserve.is_enabled() && plan::should_resize(self.asked, needs);
        // A change of size is followed at once. The other reasons last for a while or take a system
        // call to find, so they are looked at only now and then.
        if now >= self.next_look {
            self.next_look = now + LOOK_INTERVAL;
            is_due |= shortage.is_some()
                || self.reserve.looks_full()
                || self.reserve.has_lost_pieces()
                || self.retired.has_unread();
        }
        if is_due {
            self.begin(plan::with_slack(needs));
        }
    }

    fn begin(&mut self, needs: Needs) {
        // The job has no result. Dropping the sender tells that it has ended, even by a panic.
        let (done, job) = oneshot::channel::<()>();
        self.asked = needs;
        self.job = Some(job);

        let reserve = self.reserve.clone();
        let retired = self.retired.clone();
        let work = move || {
            // First, because these files may complete the reserve.
            retired.remove_unread();
            if let Err(error) = reserve.keep(needs) {
                tracing::warn!(%error, "cannot maintain the reserve of disk space");
            }
            drop(done);
        };
        if let Err(error) = self.spawner.run("reserve", Box::new(work)) {
            tracing::error!(%error, "cannot start the thread that maintains the reserve");
        }
    }

    fn log_change(&mut self, shortage: Option<Shortage>) {
        if std::mem::replace(&mut self.logged, shortage) == shortage {
            return;
        }
        match shortage {
            Some(Shortage::Space) => tracing::warn!(
                reserve = self.reserve.held_bytes(),
                remedy = "free disk space, or delete keys and compact",
                "the disk is full; writes that add data are refused"
            ),
            Some(Shortage::Descriptors) => tracing::warn!(
                remedy = "raise the limit of open files",
                "no file descriptor is left; writes that add data are refused"
            ),
            None => tracing::info!("files can be written again; writes are accepted"),
        }
    }

    /// Waits for the running job, so that no thread writes to the data directory after shutdown.
    pub(crate) async fn close(&mut self) {
        if let Some(job) = self.job.take() {
            drop(job.await);
        }
    }
}
