//! Notes in the catalogue which clients an account has admitted, so that they stay with it.

use std::sync::Arc;
use std::time::Duration;

use account::{AccountId, Change, Contents};
use tokio::time::sleep;

use super::{Roster, Verdict};
use crate::catalogue::CatalogueError;

/// A tenant with a CA must not keep the catalogue busy with ever new clients. So only this many
/// wait to be noted, and once they displace others, there is a pause after each.
const MAX_UNNOTED: usize = 32;
const NOTING_PAUSE: Duration = Duration::from_secs(5);

impl Roster {
    /// Has the catalogue note a client as one of its account's, unless it has that. If this fails,
    /// the next connection tries again.
    pub(super) fn note_client(self: &Arc<Self>, Verdict { account, chain, at, .. }: &Verdict) {
        let id = *account;
        let Some(noted) = self.known.read().index.with_client(id, chain, *at) else { return };
        {
            let mut waiting = self.unnoted.lock();
            let waiting = waiting.entry(id).or_default();
            if waiting.len() == MAX_UNNOTED || waiting.iter().any(|(it, _)| it == chain) {
                return;
            }
            waiting.push_back((chain.clone(), *at));
            if waiting.len() > 1 {
                return;
            }
        }

        let pause = if noted.knows_most_clients() { NOTING_PAUSE } else { Duration::ZERO };
        self.runtime.spawn(Arc::clone(self).note_clients(id, pause));
    }

    /// Notes the clients of an account that wait for it, one after the other.
    async fn note_clients(self: Arc<Self>, id: AccountId, pause: Duration) {
        let mut next = self.unnoted.lock()[&id].front().cloned();
        while let Some((chain, at)) = next {
            let plan = |_: &Contents| {
                self.update();
                let noted = self.known.read().index.with_client(id, &chain, at);
                let is_new = noted.is_some();
                Ok::<_, CatalogueError>((Vec::from_iter(noted.map(Change::account)), is_new))
            };
            if self.host.catalogue().change(plan).await == Ok(true) {
                tracing::info!(account = self.name_of(id), "noted a client of an account");
            }
            sleep(pause).await;

            let mut unnoted = self.unnoted.lock();
            let waiting = unnoted.entry(id).or_default();
            waiting.pop_front();
            next = waiting.front().cloned();
            if next.is_none() {
                unnoted.remove(&id);
            }
        }
    }
}
