//! Reads what the archive says of an account.

use std::sync::Arc;
use std::time::Duration;

use account::Account;
use backup::{Catalog, Point, Retention, Store};
use server::hosted::StoreName;
use state::Timestamp;

use crate::accounts::tenant::keys_of;
use crate::life::context::Life;
use crate::life::schedule::Interruption;
use crate::life::store::stopped::StoppedStore;

/// One listing of an account's archive.
pub(super) struct Backups {
    account: Arc<Account>,
    store: Store,
    pub(super) catalog: Catalog,
}

impl Backups {
    /// `None` if the archive cannot be listed.
    pub(super) async fn list(life: &Life, account: Arc<Account>) -> Option<Self> {
        let keys = keys_of(&account);
        let store = StoppedStore::new(&life.site, StoreName::Account(account.id.0), &keys)
            .ok()?
            .archive()
            .ok()?;
        let catalog = store.catalog().await.ok()?;
        Some(Self { account, store, catalog })
    }

    /// The last entries with which a restore could end, as far as the listing shows.
    pub(super) fn ends(&self) -> Vec<Point> {
        let is_reached = |end: &Point| {
            let timeline = self.catalog.timelines().find(|it| it.id() == end.timeline);
            timeline.is_some_and(|timeline| timeline.check_entries(end.link).is_ok())
        };
        self.catalog.last_entries().into_iter().filter(is_reached).collect()
    }

    /// The time left until a member has to let backups expire. `None` if no wait calls for one.
    pub(super) fn until_expiry(&self, life: &Life) -> Option<Duration> {
        let own = self.account.document.retention.backup_seconds.map(Duration::from_secs);
        let retention = own.map_or(life.config.archive.as_ref()?.retention, Retention::Age);
        let running = life.site.running_time(StoreName::Account(self.account.id.0));
        backup::until_expiry(&self.catalog, retention, running.unnoted(&self.catalog))
    }

    /// When a timeline with which a restore could end has last passed its test.
    fn tested_at(&self) -> Option<Timestamp> {
        let proof = self.catalog.proof(now())?;
        let ends = self.catalog.last_entries();
        ends.iter().any(|end| end.timeline == proof.timeline).then_some(proof.time)
    }

    /// The time left until the next restore test. The first is due one interval after the account
    /// was created.
    pub(super) fn until_test(&self, interval: Duration) -> Duration {
        let created = Timestamp(self.account.created.saturating_mul(1000));
        backup::until_test(self.tested_at().unwrap_or(created), interval, now())
    }

    /// The last rollback, if it was one of some keys and has not written all of them.
    pub(super) async fn unfinished_rollback(&self) -> Option<Interruption> {
        let revision = self.catalog.highest_revision()?;
        let name = Some(self.account.name().as_str());
        let last = diagnosis::last_way_back(&self.store, &self.catalog, revision, name).await?;
        let is_unfinished = !last.finish.is_empty();
        is_unfinished.then_some(Interruption::Rollback { finish: last.finish, undo: last.undo })
    }
}

fn now() -> Timestamp {
    Timestamp(diagnosis::now_ms().unsigned_abs())
}
