//! Follows changes of the key file and of the account.
//!
//! A change of the key, the regions or the write region creates a new SDK client for the following
//! requests. While the account's settings are unsafe, all requests fail.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, join};
use journal::remote;
use tokio::time::{Instant, interval, sleep};

use super::credentials::Credentials;
use super::sdk_client::{self, SdkClient};
use super::{ServiceContainer, State, control};
use crate::failure::{Failure, FailureKind};
use crate::guarantee::Guarantee;

/// The intervals at which the account and the key file are read again.
const ACCOUNT_RELOAD_INTERVAL: Duration = Duration::from_secs(60);
const KEY_RELOAD_INTERVAL: Duration = Duration::from_secs(5);
/// The minimum interval between reloads triggered by failures.
const PAUSE: Duration = Duration::from_secs(1);

/// What a reload reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reload {
    /// The key file, and the account only if the key has changed.
    Key,
    /// The key file and the account.
    Account,
}

impl ServiceContainer {
    /// Reloads the account and the key periodically, and looks out for a failover, until `self` is
    /// dropped.
    pub(crate) fn reload_periodically(
        self: &Arc<Self>,
    ) -> impl Future<Output = ()> + Send + 'static {
        let wire = Arc::downgrade(self);
        let reload_now = Arc::clone(&self.reload_now);
        let suspicion = Arc::clone(&self.suspicion);
        let checked = Arc::downgrade(self);
        let check = move || {
            let wire = checked.upgrade();
            async move {
                let Some(wire) = wire else { return };
                if let (Err(why), ()) = join(wire.follow_write_region(), wire.probe_regions()).await
                {
                    tracing::debug!(error = %why, "cannot look for a new write region");
                }
            }
        };

        let reloads = async move {
            let mut accounts = interval(ACCOUNT_RELOAD_INTERVAL);
            let mut keys = interval(KEY_RELOAD_INTERVAL);
            accounts.reset();
            let mut reloaded = Instant::now();
            loop {
                let what = tokio::select! {
                    _ = accounts.tick() => Reload::Account,
                    _ = keys.tick() => Reload::Key,
                    () = reload_now.notified() => {
                        sleep(PAUSE.saturating_sub(reloaded.elapsed())).await;
                        Reload::Account
                    }
                };
                let Some(wire) = wire.upgrade() else { return };
                if let Err(why) = wire.reload(what).await {
                    tracing::warn!(error = %why, "cannot read the account's settings");
                }
                reloaded = Instant::now();
                if !wire.silent.names().is_empty() {
                    wire.probe_regions().await;
                }
            }
        };
        async move {
            tokio::select! {
                () = reloads => {}
                () = suspicion.look_out(check) => {}
            }
        }
    }

    /// Finds out which regions answer, if reads have a choice.
    async fn probe_regions(&self) {
        let (sdk_client, account) = {
            let state = self.state.read();
            (Arc::clone(&state.sdk_client), state.account.clone())
        };
        if !account.may_lose() {
            let left = || self.suspicion.route_changed();
            self.silent.probe(&sdk_client, &account.regions, left).await;
        }
    }

    /// Reads the account, and turns to its write region if that is a new one.
    async fn follow_write_region(&self) -> Result<(), Failure> {
        let (credentials, before, changes) = {
            let state = self.state.read();
            (state.credentials.clone(), state.account.write_region.clone(), state.changes)
        };
        let answered = self.accounts.read(&credentials, &self.stats).await?;
        if answered.account.write_region == before {
            return Ok(());
        }

        // Checks overlap, and one new client is enough.
        let Some(_alone) = self.suspicion.begin_switch() else { return Ok(()) };
        if self.state.read().changes != changes {
            return Ok(());
        }

        // The old runtime has cached the account with its former write region.
        let runtime = sdk_client::runtime(&self.address).await?;
        let opened =
            SdkClient::open(&self.address, &runtime, &credentials, &answered, self.deadline);
        let sdk_client = Arc::new(opened.await?);

        let mut state = self.state.write();
        if state.changes == changes && state.credentials.is_same(&credentials) {
            let now = &answered.account.write_region;
            tracing::warn!(before, now, "the account has a new write region");
            state.account = answered.account;
            state.runtime = runtime;
            state.sdk_client = sdk_client;
            state.changes += 1;
            self.suspicion.route_changed();
        }
        Ok(())
    }

    /// Awaits a request, and converts its error to the shared client's classification. If the write
    /// region changes meanwhile, the outcome is unknown.
    pub(super) fn known<'a, T: Send + 'a>(
        &'a self,
        answer: impl Future<Output = Result<T, Failure>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, remote::Failure>> {
        async move {
            if self.state.read().account.regions.len() == 1 {
                return Ok(answer.await?);
            }
            Ok(self.suspicion.unless_failed_over(answer).await?)
        }
        .boxed()
    }

    /// Reads the key and the account again, and replaces the SDK client if either has changed.
    pub(super) async fn reload(&self, what: Reload) -> Result<(), Failure> {
        let credentials = Credentials::open(&self.address)?;
        let (same, before, changes) = {
            let state = self.state.read();
            (state.credentials.is_same(&credentials), state.account.clone(), state.changes)
        };
        if same && what == Reload::Key {
            return Ok(());
        }

        // An account that cannot be read keeps its last settings. One that is known to be unsafe
        // stops all requests, because their responses would no longer prove anything.
        let answered = match self.accounts.read(&credentials, &self.stats).await {
            Ok(answered) => answered,
            Err(why) => {
                if why.kind == FailureKind::Unsafe {
                    self.close(&why);
                }
                return Err(why);
            }
        };

        let account = answered.account.clone();
        let has_moved = account.write_region != before.write_region;
        let runtime = if same && !has_moved {
            self.state.read().runtime.clone()
        } else {
            sdk_client::runtime(&self.address).await?
        };
        let sdk_client = if same && account == before && self.state.read().closed.is_none() {
            Arc::clone(&self.state.read().sdk_client)
        } else {
            if !same {
                tracing::info!("the account's key has changed");
            }
            if account != before {
                tracing::warn!(before = %Guarantee::of(&before), now = %Guarantee::of(&account),
                    "the account has changed");
            }
            let address = &self.address;
            Arc::new(
                SdkClient::open(address, &runtime, &credentials, &answered, self.deadline).await?,
            )
        };
        let throughput = control::throughput(&sdk_client, &credentials).await;

        // What was read here may be older than a change that was noted meanwhile.
        let mut state = self.state.write();
        if state.changes != changes {
            return Ok(());
        }
        let changes = changes + u64::from(account != before);
        *state =
            State { credentials, account, runtime, sdk_client, throughput, changes, closed: None };
        if has_moved {
            self.suspicion.route_changed();
        }
        Ok(())
    }

    /// Makes all requests fail until a reload succeeds.
    fn close(&self, why: &Failure) {
        let mut state = self.state.write();
        if state.closed.as_ref() != Some(why) {
            tracing::error!(
                error = %why,
                "refusing all requests until the account's settings are corrected"
            );
        }
        state.closed = Some(why.clone());
    }
}
