//! Decides which account a client opens, and ends its connection when that no longer holds.
//!
//! A host that was frozen may have missed a revocation, and its clients' requests wait in its
//! sockets. So no connection is served after a thaw until the catalogue has been read again.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use account::trust::{Index, Refusal};
use account::{AccountId, Contents};
use parking_lot::{Mutex, RwLock};
use rustls::pki_types::CertificateDer;
use tls::Seconds;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::catch_up::CatchUp;
use crate::detector::Thaw;
use crate::detector::times::{BEAT, LONGEST_WAIT};
use crate::host::Host;
use crate::links::shares::{Place, Shares};
use crate::tables::refusals::RefusalReason;

/// What the accounts trust, and which of them have connections through this host's door.
pub(super) struct Roster {
    host: Host,
    known: RwLock<Known>,
    /// Tells the connections of an account that its trust has changed. Each holds one receiver.
    connected: Mutex<HashMap<AccountId, watch::Sender<()>>>,
    /// The last thaw after which the connections have been told of all changes.
    current_since: watch::Sender<Thaw>,
    shares: Shares,
    catch_up: CatchUp,
    /// The host's main runtime. Handshakes have another.
    runtime: Handle,
}

#[derive(Default)]
struct Known {
    contents: Arc<Contents>,
    index: Index,
}

/// The finding that an account trusts a certificate. It says nothing yet about the client, which
/// proves later in the handshake that it has the certificate's key.
#[derive(Debug)]
pub(super) struct Verdict {
    account: AccountId,
    chain: Vec<CertificateDer<'static>>,
    at: Seconds,
    /// The revision of the catalogue that it rests on.
    revision: i64,
}

/// An open connection's right to its account.
pub(super) struct Pass {
    verdict: Verdict,
    changes: watch::Receiver<()>,
}

impl Roster {
    pub(super) fn new(host: Host, shares: Shares) -> Self {
        Self {
            host,
            known: RwLock::default(),
            connected: Mutex::default(),
            current_since: watch::Sender::default(),
            shares,
            catch_up: CatchUp::new(),
            runtime: Handle::current(),
        }
    }

    /// Follows the catalogue for ever.
    pub(super) async fn follow(&self) {
        let catalogue = self.host.catalogue();
        let freezes = &self.host.context().health.freezes;
        let mut changes = catalogue.subscribe();
        let mut was_current = true;
        loop {
            let thaw = freezes.last_thaw();
            let has_missed_nothing = thaw == *self.current_since.borrow() || !self.host.is_shared();
            let is_current = has_missed_nothing || catalogue.fresh().await.is_ok();
            self.update();
            if is_current {
                self.current_since.send_replace(thaw);
            }

            match (was_current, is_current) {
                (true, false) => tracing::warn!(
                    "this host was frozen, and serves no client until it can read the catalogue"
                ),
                (false, true) => tracing::info!("this host serves its clients again"),
                _ => {}
            }
            was_current = is_current;

            tokio::select! {
                biased;
                changed = changes.changed() => if changed.is_err() { return },
                () = freezes.thawed() => {}
                () = sleep(BEAT), if !is_current => {}
            }
        }
    }

    fn update(&self) {
        let catalogue = self.host.catalogue();
        if Arc::ptr_eq(&self.known.read().contents, &catalogue.contents()) {
            return;
        }

        // The contents are read under the lock, so that a slow caller cannot put older ones back.
        // It is held to the end, so that no other caller returns before the connections are told.
        let mut known = self.known.write();
        let contents = catalogue.contents();
        let is_same = contents.has_same_accounts(&known.contents);
        let changed = if is_same { Vec::new() } else { known.index.update(&contents) };
        known.contents = contents;

        let mut connected = self.connected.lock();
        connected.retain(|_, connections| !connections.is_closed());
        for connections in changed.iter().filter_map(|id| connected.get(id)) {
            connections.send_replace(());
        }
    }

    /// Finds the account that `chain` opens. `name` is the account that the client has asked for.
    /// Before a refusal this may block for a moment: see [`CatchUp::block_on`].
    pub(super) fn judge(
        &self,
        name: Option<&str>,
        chain: Vec<CertificateDer<'static>>,
        now: Seconds,
    ) -> Result<Verdict, Refusal> {
        let look_up = || {
            self.update();
            let known = self.known.read();
            let account = match name {
                Some(name) => known.index.open(name, &chain, now),
                None => known.index.find(&chain, now),
            };
            (account, known.contents.revision)
        };

        let (mut account, mut revision) = look_up();
        // Another host may have created the account a moment ago. Every kind of refusal waits, so
        // that the wait does not show whether an account exists.
        let client = (name, chain.first().map(|leaf| &leaf[..]));
        if account.is_err()
            && self.host.is_shared()
            && self.catch_up.is_worth_it(client, Instant::now())
        {
            let read = async { drop(self.host.catalogue().fresh().await) };
            self.catch_up.block_on(&self.runtime, read);
            if self.host.catalogue().contents().revision != revision {
                (account, revision) = look_up();
            }
            if account.is_err() {
                self.catch_up.was_in_vain(client, Instant::now());
            }
        }
        if account.is_err()
            && let Some((owner, lapse)) = self.known.read().index.lapsed(&chain, now)
        {
            self.host.counters().refusals.note(owner, lapse.into());
        }
        Ok(Verdict { account: account?, chain, at: now, revision })
    }

    /// The verdict on a client without a certificate, if the account `name` admits such clients.
    pub(super) fn judge_stranger(&self, name: &str) -> Option<Verdict> {
        self.update();
        let known = self.known.read();
        let account = known.index.open_for_password(name)?;
        Some(Verdict { account, chain: Vec::new(), at: 0, revision: known.contents.revision })
    }

    /// Counts a connection whose handshake has succeeded. The error is for the log.
    pub(super) fn enter(&self, verdict: Verdict) -> Result<(Pass, Place), String> {
        let account = verdict.account;
        let place = self.shares.take(account).inspect_err(|_| {
            self.host.counters().refusals.note(account, RefusalReason::Connections);
        });
        let place = place.map_err(|why| format!("the account {} {why}", self.name_of(account)))?;
        let mut changes = self.connected.lock().entry(account).or_default().subscribe();

        // A change between the verdict and the subscription has notified nobody.
        if self.known.read().contents.revision != verdict.revision {
            changes.mark_changed();
        }
        Ok((Pass { verdict, changes }, place))
    }

    /// Runs `serve`, which has the connection of `pass`, while that is known to be trusted.
    pub(super) async fn while_trusted(&self, pass: Pass, serve: impl Future<Output = ()>) {
        let freezes = &self.host.context().health.freezes;
        let mut withdrawn = pin!(self.withdrawn(pass));
        let mut serve = pin!(serve);

        while let Some(thaw) = self.await_current(freezes.last_thaw()).await {
            // A freeze needs no waker, because a task that is not polled serves nobody.
            let thawed = poll_fn(|_| match freezes.last_thaw() > thaw {
                true => Poll::Ready(()),
                false => Poll::Pending,
            });
            tokio::select! {
                biased;
                () = &mut withdrawn => return,
                () = thawed => {}
                () = &mut serve => return,
            }
        }
    }

    /// Waits until the roster has caught up with `thaw`, and returns the newest thaw that it has
    /// caught up with. `None` if that takes so long that the client should try another host.
    async fn await_current(&self, thaw: Thaw) -> Option<Thaw> {
        let mut current_since = self.current_since.subscribe();
        let current = Box::pin(timeout(LONGEST_WAIT, current_since.wait_for(|it| *it >= thaw)));
        Some(*current.await.ok()?.ok()?)
    }

    /// Completes when the account no longer trusts the certificate of `pass`, or is not active.
    ///
    /// As on a single server, a connection outlasts the expiry of its certificate. So the check is
    /// made for the time of the handshake.
    async fn withdrawn(&self, mut pass: Pass) {
        let Verdict { account, chain, at, .. } = &pass.verdict;
        while pass.changes.changed().await.is_ok() {
            let verified = self.known.read().index.verify(*account, chain, *at);
            if let Err(reason) = verified {
                let account = self.name_of(*account);
                tracing::info!(account, %reason, "closing a connection that is no longer trusted");
                return;
            }
        }
    }

    fn name_of(&self, id: AccountId) -> String {
        let known = self.known.read();
        known.contents.account_by_id(id).map_or(id.to_string(), |it| it.name().to_string())
    }
}

impl Pass {
    pub(super) fn account(&self) -> AccountId {
        self.verdict.account
    }
}
