//! Decides which account a client opens, and ends its connection when that no longer holds.
//!
//! A host that is cut off, or was frozen, may have missed a revocation. So a connection is served
//! only while the host's `standing` allows that.

mod notes;

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use account::place::DEFAULT;
use account::trust::{Index, Refusal, Search};
use account::{AccountId, Contents};
use boxed::boxed;
use grpc::Peer;
use parking_lot::{Mutex, RwLock};
use rustls::pki_types::CertificateDer;
use tls::Seconds;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::catch_up::CatchUp;
use super::standing;
use crate::detector::Thaw;
use crate::detector::times::LONGEST_WAIT;
use crate::host::Host;
use crate::links::link::Stream;
use crate::links::shares::{Place, Shares};
use crate::tables::call_log::Waiting;
use crate::tables::freshness::Standing;
use crate::tables::refusals::RefusalReason;

type Chain = Vec<CertificateDer<'static>>;

/// What the accounts trust, and which of them have connections through this host's door.
pub struct Roster {
    host: Host,
    known: RwLock<Known>,
    /// Tells the connections of an account that its trust has changed. Each holds one receiver.
    connected: Mutex<HashMap<AccountId, watch::Sender<()>>>,
    /// No [`Search::Wide`] begins before this time. The lock is held during one.
    next_wide_search: Mutex<Instant>,
    /// The clients that are to be noted in the catalogue. An account's first one is being written.
    unnoted: Mutex<HashMap<AccountId, VecDeque<(Chain, Seconds)>>>,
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
    chain: Chain,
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
    /// The roster of a listener that has at most this many `connections`.
    #[must_use]
    pub fn new(host: Host, connections: usize) -> Self {
        Self {
            host,
            known: RwLock::default(),
            connected: Mutex::default(),
            next_wide_search: Mutex::new(Instant::now()),
            unnoted: Mutex::default(),
            shares: Shares::new(connections),
            catch_up: CatchUp::new(),
            runtime: Handle::current(),
        }
    }

    /// Follows the catalogue for ever.
    #[boxed]
    pub async fn follow(&self) -> ! {
        tokio::select! {
            biased;
            never = self.keep_enforcing() => never,
            never = standing::keep_judging(self.host.context(), || self.update()) => never,
        }
    }

    async fn keep_enforcing(&self) -> ! {
        let mut changes = self.host.catalogue().subscribe();
        loop {
            self.update();
            self.host.context().enforced.send_replace(self.known.read().contents.revision);
            drop(changes.changed().await);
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
        chain: Chain,
        now: Seconds,
    ) -> Result<Verdict, Refusal> {
        let look_up = || {
            self.update();
            let known = self.known.read();
            let account = self.search(|search| match name {
                Some(name) => known.index.open(name, &chain, now, search),
                None => known.index.find(&chain, now, search),
            });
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

    /// Anybody can cause a wide search. So those that find nothing get a tenth of one thread.
    fn search(
        &self,
        look: impl Fn(Search) -> Result<AccountId, Refusal>,
    ) -> Result<AccountId, Refusal> {
        let narrow = look(Search::Narrow);
        if narrow != Err(Refusal::TooManyCandidates) {
            return narrow;
        }

        let mut next = self.next_wide_search.lock();
        let began = Instant::now();
        if began < *next {
            return narrow;
        }
        look(Search::Wide).inspect_err(|_| *next = began + 10 * began.elapsed())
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

    /// Serves a connection to the account `name` as if its client had shown no certificate. The
    /// simulator enters here, because it has no TLS.
    #[boxed]
    pub async fn serve_stranger(self: &Arc<Self>, name: &str, stream: Stream, peer: Peer) {
        if let Some(Ok((pass, place))) = self.judge_stranger(name).map(|it| self.enter(it)) {
            self.serve(pass, place, stream, peer).await;
        }
    }

    /// Serves the connection of `pass`, while that is known to be trusted.
    pub(super) async fn serve(
        self: &Arc<Self>,
        pass: Pass,
        place: Place,
        stream: Stream,
        peer: Peer,
    ) {
        let context = self.host.context();
        let freezes = &context.health.freezes;
        let account = pass.account();
        let mut standing = context.standing.subscribe();
        let mut serve = pin!(self.host.serve_client(account, stream, peer));
        let mut ended = pin!(async {
            tokio::select! {
                biased;
                () = place.evicted() => {}
                () = self.withdrawn(pass) => {}
            }
        });

        while let Some(thaw) = Box::pin(self.await_current(account, &mut standing)).await {
            // A freeze needs no waker, because a task that is not polled serves nobody.
            let thawed = poll_fn(|_| match freezes.last_thaw() > thaw {
                true => Poll::Ready(()),
                false => Poll::Pending,
            });
            tokio::select! {
                biased;
                () = &mut ended => return,
                () = thawed => {}
                _ = standing.changed() => {}
                () = &mut serve => return,
            }
        }
    }

    /// Waits until this host has missed nothing that concerns `account`, and returns the last thaw
    /// that it knew of. `None` if that takes so long that the client should try another host.
    async fn await_current(
        &self,
        account: AccountId,
        standing: &mut watch::Receiver<Standing>,
    ) -> Option<Thaw> {
        let context = self.host.context();
        let thaw = context.health.freezes.last_thaw();
        let contents = context.catalogue.contents();
        let backend = contents.account_by_id(account).map_or(DEFAULT, |it| &it.place.backend);
        let is_current = |it: &Standing| {
            let is_in_doubt = it.in_doubt.contains(DEFAULT) || it.in_doubt.contains(backend);
            let is_in_doubt = is_in_doubt && !basics::planted("cut-off-host-serves");
            !context.is_shared() || (it.thaw >= thaw && !is_in_doubt)
        };

        let _waiting = Waiting::new(&context.call_log, account);
        timeout(LONGEST_WAIT, standing.wait_for(is_current)).await.ok()?.ok().map(|_| thaw)
    }

    /// Completes when the account no longer trusts the certificate of `pass`, or is not active.
    ///
    /// As on a single server, a connection outlasts the expiry of its certificate. So the check is
    /// made for the time of the handshake.
    async fn withdrawn(self: &Arc<Self>, mut pass: Pass) {
        let Verdict { account, chain, at, .. } = &pass.verdict;
        self.note_client(&pass.verdict);
        while pass.changes.changed().await.is_ok() {
            let verified = self.known.read().index.verify(*account, chain, *at);
            if let Err(reason) = verified {
                let account = self.name_of(*account);
                tracing::info!(account, %reason, "closing a connection that is no longer trusted");
                return;
            }

            // Clients that displace one another's notes would do so for ever.
            let contents = Arc::clone(&self.known.read().contents);
            if contents.account_by_id(*account).is_some_and(|it| !it.knows_most_clients()) {
                self.note_client(&pass.verdict);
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
