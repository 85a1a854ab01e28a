//! Trimming. Rows can be deleted immediately: a slot is only created after its predecessor, so a
//! delayed append cannot recreate a deleted one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::timeout;

use crate::connection::Connection;
use crate::failure::{Failure, Kind};
use crate::guarantee::Dialect;
use crate::query::{Answer, nonce_of, slot_of};
use crate::statements as sql;

/// Slots that one statement removes.
const REMOVED_AT_ONCE: u64 = 1000;

/// Removed slots after which the table is vacuumed.
const VACUUM_AFTER: u64 = 5000;

/// How long a vacuum may take.
const VACUUM_DEADLINE: Duration = Duration::from_secs(600);

impl Connection {
    /// Marks the slots before `first` as trimmed.
    pub(crate) async fn trim(&self, first: u64) -> Answer<()> {
        self.change(sql::TRIM, [self.database.text(), first.into()]).await?;
        self.database.removal.first.fetch_max(first, Ordering::Relaxed);
        Ok(())
    }

    /// Deletes some trimmed rows. Returns true if there may be more.
    pub(crate) async fn remove(&self) -> Answer<bool> {
        let removal = &self.database.removal;
        let first = removal.first.load(Ordering::Relaxed);
        // Keep the row before the first readable slot as its predecessor.
        if self.remove_slots(first.saturating_sub(1)).await? || self.remove_parts(first).await? {
            return Ok(true);
        }
        let removed = removal.removed.load(Ordering::Relaxed);
        if removed >= VACUUM_AFTER {
            match self.vacuum().await {
                Ok(()) => drop(removal.removed.fetch_sub(removed, Ordering::Relaxed)),
                Err(why) => {
                    tracing::warn!(%why, "cannot vacuum the journal's tables, the next trim tries again");
                }
            }
        }
        Ok(false)
    }

    async fn remove_slots(&self, before: u64) -> Answer<bool> {
        let removal = &self.database.removal;
        let cleared = removal.cleared.load(Ordering::Relaxed);
        if cleared >= before {
            return Ok(false);
        }
        let rows = self.query(sql::LOWEST, [self.database.text(), cleared.into()]).await?;
        let lowest = rows.first().map(|row| slot_of(row, 0)).transpose()?;
        let Some(from) = lowest.filter(|from| *from < before) else { return Ok(false) };
        let end = before.min(from + REMOVED_AT_ONCE);
        let values = [self.database.text(), from.into(), end.into()];
        let removed = self.change(sql::REMOVE, values).await?;
        removal.removed.fetch_add(removed, Ordering::Relaxed);
        removal.cleared.fetch_max(end, Ordering::Relaxed);
        Ok(true)
    }

    async fn remove_parts(&self, before: u64) -> Answer<bool> {
        let rows = self.query(sql::LOWEST_PART, [self.database.text(), before.into()]).await?;
        let Some(row) = rows.first() else { return Ok(false) };
        let (slot, nonce) = (slot_of(row, 0)?, nonce_of(row, 1)?);
        let values = [self.database.text(), slot.into(), nonce.into()];
        self.change(sql::REMOVE_PARTS, values).await?;
        Ok(true)
    }

    /// Reclaims the space of deleted rows, if the role may vacuum.
    async fn vacuum(&self) -> Answer<()> {
        if self.link.dialect == Dialect::Portable {
            return Ok(());
        }
        let client = self.link.client();
        let vacuum = async {
            let allowed = client.query_typed(sql::MAY_VACUUM, &[]).await?;
            if !allowed.iter().all(|row| row.get(0)) {
                tracing::debug!(
                    "the role may not vacuum the journal's tables; autovacuum has to do it"
                );
                return Ok(());
            }
            client.batch_execute("SET vacuum_cost_delay = 1").await?;
            client.batch_execute("VACUUM meridian_journal").await?;
            client.batch_execute("VACUUM meridian_part").await
        };
        if let Ok(done) = timeout(VACUUM_DEADLINE, vacuum).await {
            return Ok(done?);
        }
        // The vacuum may still be running and would block the next statement.
        self.mark_broken();
        Err(Failure::new(Kind::Ambiguous, format!("not done within {VACUUM_DEADLINE:?}")))
    }
}
