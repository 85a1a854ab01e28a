//! Connects a member's moves to its gRPC and peer services.

use std::sync::Arc;

use config::JournalPlace;
use config::backends::JournalAddress;
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Journal, JournalError, Objects, Slot};
use parking_lot::Mutex;
use peers::{Dialer, KnownStore};
use services::{MoveSteps, Mover, Services};
use tokio::sync::{mpsc, watch};
use wire::grpc::{Code, Status};
use wire::moves::Moved;
use wire::moves::move_response::Step;

use super::leading::Move;
use super::member::{Movable, MovingMember};
use crate::member::Member;
use crate::start::{MoveError, StartError, check_request_limit};

/// The notes and progress reports that may wait for the operator.
const QUEUE: usize = 128;

/// The moves of one member.
pub(crate) struct Moves {
    member: Arc<MovingMember>,
    /// Held during a move that this member leads.
    turn: tokio::sync::Mutex<()>,
}

impl Moves {
    /// Adds the task that adapts `member` to each new journal.
    pub(in crate::start) fn start(
        storage: Movable,
        dialer: Dialer,
        services: &Services,
        member: &mut Member,
    ) -> Arc<Self> {
        let shared = storage.switch.current().ok().and_then(|it| it.opened.shared.clone());
        services.metrics.journal.set(shared);

        let known = KnownStore::default();
        let mut listeners = None;
        if !storage.config.journal.is_shared() {
            if storage.tenancy.is_none() {
                let (sender, added) = mpsc::channel(1);
                listeners = Some(sender);
                member.extras.further.added = Some(added);
            }
            member.serving.peers = member.serving.peers.take().map(|it| it.of_store(known.clone()));
        }

        let moving = Arc::new(MovingMember {
            settled: watch::Sender::new(storage.config.journal.clone()),
            storage,
            engine: services.engine.clone(),
            identity: services.identity.clone(),
            metrics: Arc::clone(&services.metrics),
            examiner: Arc::clone(services.examiner()),
            dialer: Mutex::new(dialer),
            known,
            listeners: Mutex::new(listeners),
        });
        let adapting = Arc::clone(&moving);
        member.add_task("the follower of moves", async move { adapting.adapt_to_moves().await });
        Arc::new(Self { member: moving, turn: tokio::sync::Mutex::default() })
    }

    /// The journal that the member uses now. `None` once it has stopped.
    pub(crate) fn journal(&self) -> Option<JournalAddress> {
        let Movable { switch, config, .. } = &self.member.storage;
        match switch.current().ok()?.address.as_str() {
            "" => Some(JournalAddress::of(config)),
            address => JournalAddress::parse("", address).ok(),
        }
    }

    /// The objects beside the journal in which the store is now. `None` if that is a file.
    pub(crate) async fn objects(&self) -> Result<Option<Arc<dyn Objects>>, JournalError> {
        let switch = &self.member.storage.switch;
        switch.follow_if_sealed().await?;
        Ok(switch.current()?.objects().cloned())
    }

    /// The first free slot of the journal in which the store is now.
    pub(crate) async fn tail(&self) -> Result<Slot, JournalError> {
        self.member.storage.switch.tail().await
    }

    /// The last journal to which all of the member and its data directory have been adapted.
    pub(crate) fn settled(&self) -> JournalPlace {
        self.member.settled.borrow().clone()
    }

    /// Marks `target` as this store's ahead of the move, so that nobody creates another store
    /// there.
    pub(crate) async fn reserve(&self, target: &JournalAddress) -> Result<(), StartError> {
        let member = &*self.member;
        check_request_limit(&member.config_for(target.place())?)?;

        let (steps, _unread) = mpsc::channel(1);
        let source = member.storage.switch.current()?;
        let place = target.place().clone();
        let planned = Move { member, steps: &steps, source, address: target.text(), place };
        planned.reserve(&member.storage.switch.opener.open(target.text()).await?).await
    }

    async fn lead(
        &self,
        address: &str,
        steps: &mpsc::Sender<Result<Step, Status>>,
    ) -> Result<Moved, StartError> {
        let _turn = self.turn.try_lock().map_err(|_| MoveError::Busy)?;
        let place = JournalPlace::parse(address).map_err(StartError::flags)?;
        let source = self.member.storage.switch.current()?;
        Move { member: &self.member, steps, source, address, place }.run().await
    }
}

impl Mover for Moves {
    fn begin(self: Arc<Self>, to: String) -> MoveSteps {
        let (steps, responses) = mpsc::channel(QUEUE);
        let failure = self.member.engine.failure().clone();
        tokio::spawn(failure.guard_task("a move of the journal", async move {
            let result = self.lead(&to, &steps).await.map(Step::Moved).map_err(|error| {
                // The command goes on to the leader by itself.
                if !error.is_not_leader() {
                    tracing::warn!(%error, "the journal was not moved");
                }
                Status::new(Code::FailedPrecondition, error.to_string())
            });
            drop(steps.try_send(result));
        }));
        responses
    }

    fn take_part(&self) -> BoxFuture<'_, bool> {
        let report = |error: &StartError| tracing::warn!(%error, "cannot use the target of a move");
        self.member.take_part().map(move |done| done.inspect_err(report).is_ok()).boxed()
    }
}
