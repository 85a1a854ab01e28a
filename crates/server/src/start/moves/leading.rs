//! The leader's steps in a move, from the checks to the seal.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use config::JournalPlace;
use engine::replication::Role;
use engine::{StoreId, incarnation};
use futures::future::join_all;
use journal::stored::{IN_BACKEND, Place};
use journal::{JournalError, Objects, Slot};
use observe::jobs::Unit;
use peers::progress::{Caller, FetchError, MOVE_PATH, fetch_page};
use state::{Command, Member, MemberId};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use wire::grpc::Status;
use wire::moves::move_response::Step;
use wire::moves::{self, Moved, Progress};

use super::backend::Backend;
use super::member::MovingMember;
use super::switch::Gate;
use super::{marks, mirror};
use crate::start::{MoveError, StartError, check_request_limit};

/// The entries by which the journal may be ahead of its copy. Writes are slowed to the target's
/// pace, or a slower backend would never catch up. They then form larger entries, as they will
/// after the move.
const WINDOW: u64 = 1;
/// A target that keeps writes waiting for this long is given up, before any request times out.
const STALL: Duration = Duration::from_secs(3);
/// A member may first have to open the target.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(15);
/// Writes wait this long at most for the members to follow the seal.
const FOLLOW_TIMEOUT: Duration = Duration::from_millis(300);
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(60);
/// An archive that fails gets only the time for a few more attempts.
const FAILING_ARCHIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// The end of the move waits this long for this member to adapt, and again for the slower ones.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

type Members = Vec<(MemberId, Member)>;

/// One attempt at a move.
pub(super) struct Move<'a> {
    pub(super) member: &'a MovingMember,
    pub(super) steps: &'a mpsc::Sender<Result<Step, Status>>,
    pub(super) source: Arc<Backend>,
    pub(super) address: &'a str,
    pub(super) place: JournalPlace,
}

impl Move<'_> {
    pub(super) async fn run(&self) -> Result<Moved, StartError> {
        self.check()?;

        // Only what comes before the seal is cancelled when the operator leaves.
        let prepared = tokio::select! {
            prepared = self.prepare() => prepared,
            () = self.steps.closed() => Err(MoveError::Cancelled.into()),
        };
        let (target, gate) = match prepared {
            Ok(prepared) => prepared,
            Err(error) => {
                self.withdraw().await;
                let place = self.source.place.to_string();
                return Err(StartError::MoveWithdrawn { cause: Box::new(error), place });
            }
        };

        let paused = Instant::now();
        let sealed = self.seal(target, gate).await;
        let pause = paused.elapsed();
        let late = sealed.map_err(MoveError::Seal)?;

        let mut settled = self.member.settled.subscribe();
        if timeout(SETTLE_TIMEOUT, settled.wait_for(|place| *place == self.place)).await.is_err() {
            return Err(MoveError::Unsettled { place: self.place.to_string() }.into());
        }
        Ok(Moved {
            from: self.source.place.to_string(),
            to: self.place.to_string(),
            pause_ms: pause.as_millis() as u64,
            token: self.member.storage.config.initial_cluster_token.clone(),
            members_behind: self.wait_for_members(late).await,
        })
    }

    /// The refusals that need no request.
    fn check(&self) -> Result<(), StartError> {
        self.check_leader()?;
        if *self.member.settled.borrow() != self.source.place {
            return Err(MoveError::LastIncomplete.into());
        }
        if self.place.to_string() == self.source.place.to_string() {
            return Err(MoveError::AlreadyThere { place: self.place.to_string() }.into());
        }

        let status = self.member.engine.status();
        let level = self.member.engine.cluster().level_in_force();
        let needed = Command::MembersClear.level();
        if level < needed {
            return Err(MoveError::HeldBack { needed, level }.into());
        }

        let config = self.member.config_for(&self.place)?;
        check_request_limit(&config)?;
        if self.place.is_shared() {
            return self.member.bind_peers(&config).map(drop);
        }

        // After the move there would be nowhere to fetch them from.
        if status.values.awaited > 0 {
            return Err(MoveError::ValuesAwaited { bytes: status.values.awaited }.into());
        }
        self.check_alone()
    }

    fn check_leader(&self) -> Result<(), StartError> {
        if self.member.engine.cluster().role() == Role::Leader {
            return Ok(());
        }
        let status = self.member.engine.status();
        let leader = status.cluster.members().get(&status.leader);
        let urls = leader.map(|leader| leader.client_urls.join(",")).unwrap_or_default();
        if urls.is_empty() {
            return Err(MoveError::NoLeader.into());
        }
        Err(MoveError::NotLeader { urls }.into())
    }

    fn check_alone(&self) -> Result<(), StartError> {
        match self.others().len() {
            0 => Ok(()),
            others => Err(MoveError::NotAlone { others }.into()),
        }
    }

    fn others(&self) -> Members {
        let status = self.member.engine.status();
        let members = status.cluster.members().clone();
        members.into_iter().filter(|(id, _)| *id != status.member).collect()
    }

    /// A note that finds the queue full is dropped, so that no step waits for the operator.
    fn tell(&self, step: Step) {
        if self.steps.capacity() > 1 {
            drop(self.steps.try_send(Ok(step)));
        }
    }

    /// Makes the target a copy that lacks only the last entry or two. Returns with the gate held.
    async fn prepare(&self) -> Result<(Arc<Backend>, Gate<'_>), StartError> {
        let switch = &self.member.storage.switch;
        let mut shared = None;
        if self.place.is_shared() {
            let target = switch.opener.open(self.address).await?;
            self.reserve(&target).await?;
            shared = Some(target);
        }

        // An encrypted entry may refer to an earlier one for its key. After this, the next do not
        // refer to any before this moment.
        if let Some(journal) = self.member.storage.journal.upgrade() {
            journal.start_segment();
        }
        self.member.engine.commit_nothing().await.map_err(StartError::part)?;

        let gate = switch.gate();
        let (target, first) = self.without_stall(self.begin(shared)).await?;
        self.tell(Step::Note(format!("{} gets every entry from slot {first} on", self.place)));
        tokio::select! {
            error = self.mirror(&target, first, &gate) => return Err(error),
            filled = self.fill(&target, first) => filled?,
        }

        if !self.place.is_shared() {
            self.check_alone()?;
        }
        Ok((Arc::new(target), gate))
    }

    async fn without_stall<T>(
        &self,
        request: impl Future<Output = Result<T, StartError>>,
    ) -> Result<T, StartError> {
        let stalled = |_| MoveError::Stalled { place: self.place.to_string(), limit: STALL };
        timeout(STALL, request).await.map_err(stalled)?
    }

    /// Marks an empty journal as this store's target, or one that an earlier attempt has marked.
    pub(super) async fn reserve(&self, target: &Backend) -> Result<(), StartError> {
        let objects = &**target.objects().expect("a shared journal stores objects");
        let cluster_name = marks::cluster_name(self.member.identity.cluster_id);
        let previous = Bytes::from(self.source.place.to_string());

        let own = match self.source.objects() {
            Some(own) => StoreId::random().assign(&**own).await?,
            None => self.member.storage.store_id.unwrap_or_else(StoreId::random),
        };
        let (tail, successor) = target.opened.journal.end().await?;
        let names = objects.names().await?;

        // Stores with the same flags have the same cluster id, so only the identity tells whose
        // attempt it was. It is written once, so of two stores that come together, one gets it.
        let is_attempt = marks::unfinished_move(objects).await?.is_some();
        let is_other_cluster =
            marks::cluster_id_among(&names).is_some() && !names.contains(&cluster_name);
        let is_free = successor.is_none() && !is_other_cluster && (tail <= Slot(1) || is_attempt);
        if !is_free || own.assign(objects).await? != own {
            let token = self.member.storage.config.initial_cluster_token.clone();
            return Err(MoveError::TargetTaken { place: self.place.to_string(), token }.into());
        }

        marks::write(objects, marks::PREVIOUS, previous).await?;
        Ok(marks::write(objects, &cluster_name, Bytes::new()).await?)
    }

    /// Checks that the target still has the first entry that was committed for this move. A copy of
    /// the store has the same identity, and its move would have begun the target anew.
    async fn check_mirrored(&self, target: &Backend, slot: Slot) -> Result<(), StartError> {
        let nonce_in = async |backend: &Backend| loop {
            // The mirror may not have got there yet.
            match backend.opened.journal.read(slot, 1).await?.first() {
                Some(record) => return Ok::<_, JournalError>(record.nonce),
                None => sleep(POLL).await,
            }
        };
        if nonce_in(&self.source).await? != nonce_in(target).await? {
            return Err(MoveError::TargetWritten { place: self.place.to_string() }.into());
        }
        Ok(())
    }

    /// Has every member that runs prove that it reaches the target.
    async fn have_members_prepare(&self) -> Result<(), StartError> {
        let Some(objects) = self.source.objects() else { return Ok(()) };
        if let Some(origin) = self.source.origin() {
            marks::write(&**objects, marks::ORIGIN, origin.into()).await?;
        }
        marks::write(&**objects, marks::NEXT, self.address.to_owned().into()).await?;

        for (id, member, answer) in self.ask(self.others(), PREPARE_TIMEOUT).await {
            let name = format!("member {id} ({})", member.name);
            match answer {
                Ok(true) => {
                    self.tell(Step::Note(format!("{name} reaches {}", self.place)));
                }
                Ok(false) => {
                    let place = self.place.to_string();
                    return Err(MoveError::MemberRefuses { member: name.clone(), place }.into());
                }
                Err(error) if self.is_connected(id) => {
                    let cause = error.to_string();
                    return Err(MoveError::MemberSilent { member: name.clone(), cause }.into());
                }
                Err(_) => self.tell(Step::Note(format!(
                    "{name} is unavailable. Keep the old journal until it is back, or give it the \
                     new --journal"
                ))),
            }
        }
        Ok(())
    }

    /// A member needs the old journal in order to follow the seal, and the end of the move tells
    /// the operator that those which run need it no more. Writes go on meanwhile. Returns the
    /// members that are still behind.
    async fn wait_for_members(&self, late: Members) -> Vec<moves::Member> {
        let (running, mut behind): (Members, Members) =
            late.into_iter().partition(|(id, _)| self.is_connected(*id));
        for (id, member) in &running {
            self.tell(Step::Note(format!("waiting for member {id} ({}) to follow", member.name)));
        }
        behind.extend(self.have_members_follow(running, SETTLE_TIMEOUT).await);

        let describe = |(id, it): (MemberId, Member)| moves::Member { id: id.0, name: it.name };
        behind.into_iter().map(describe).collect()
    }

    /// Returns those that have not followed the seal within `limit`.
    async fn have_members_follow(&self, members: Members, limit: Duration) -> Members {
        let answers = self.ask(members, limit).await.into_iter();
        let late = answers.filter(|(_, _, answer)| !matches!(answer, Ok(true)));
        late.map(|(id, member, _)| (id, member)).collect()
    }

    fn is_connected(&self, member: MemberId) -> bool {
        let overview = self.member.engine.cluster().overview();
        overview.iter().any(|it| it.member == member && it.is_connected)
    }

    /// Has `members` take their next step. Each answers whether it could.
    async fn ask(
        &self,
        members: Members,
        limit: Duration,
    ) -> Vec<(MemberId, Member, Result<bool, FetchError>)> {
        let identity = &self.member.identity;
        let caller = Caller { cluster: identity.cluster_id, member: MemberId(identity.member_id) };
        let dialer = &self.member.dialer.lock().clone();
        let ask = async |(id, member): (MemberId, Member)| {
            let answer = fetch_page(dialer, caller, &member.peer_urls, MOVE_PATH, limit).await;
            (id, member, answer.map(|body| body["ready"] == true))
        };
        join_all(members.into_iter().map(ask)).await
    }

    /// Makes the target begin at the end of the journal, and returns that slot. Writes wait.
    async fn begin(&self, shared: Option<Backend>) -> Result<(Backend, Slot), StartError> {
        let source = &*self.source.opened.journal;
        let first = encryption::first_needed(source, source.tail().await?).await?;
        let target = match shared {
            Some(target) => {
                target.opened.journal.begin_at(first).await?;
                target
            }
            None => self.member.storage.switch.opener.create_file(first).await?,
        };
        Ok((target, first))
    }

    /// Copies each entry as it is appended, and returns only an error.
    async fn mirror(&self, target: &Backend, first: Slot, gate: &Gate<'_>) -> StartError {
        let appended = &self.member.storage.switch.appended;
        let mut next = first;
        loop {
            gate.allow_up_to(Slot(next.0 + WINDOW));
            let round = async {
                self.check_leader()?;
                let records = self.source.opened.journal.read(next, mirror::READ_BYTES).await?;
                if records.is_empty() {
                    drop(timeout(POLL, appended.notified()).await);
                }
                for record in records {
                    let slot = record.slot;
                    mirror::copy(record, &*target.opened.journal).await?;
                    next = slot.next();
                    gate.allow_up_to(Slot(next.0 + WINDOW));
                }
                Ok(())
            };
            if let Err(error) = self.without_stall(round).await {
                return error;
            }
        }
    }

    /// Provides all that makes the entries before `first` unnecessary.
    async fn fill(&self, target: &Backend, first: Slot) -> Result<(), StartError> {
        let engine = &self.member.engine;
        let fresh = engine.commit_nothing().await.map_err(StartError::part)?;
        match target.objects() {
            Some(objects) => {
                // A client that was opened earlier would go on believing that the log begins at 1.
                self.have_members_prepare().await?;
                self.upload(objects).await?;
            }
            None => self.write_checkpoint(first).await?,
        }
        self.wait_for_archive(first).await?;

        let data_dir = self.member.storage.switch.opener.data_dir();
        match (self.source.objects(), target.objects(), data_dir.archive_objects()) {
            (Some(from), Some(to), _) => marks::carry(&**from, &**to, IN_BACKEND).await?,
            (None, Some(to), Some(from)) => marks::carry(&from, &**to, &[Place::Binding]).await?,
            (Some(from), None, _) if self.member.storage.held.is_some() => {
                marks::carry(&**from, &data_dir.create_archive_objects()?, &[Place::Binding])
                    .await?;
            }
            _ => {}
        }

        // The request for the tail shows that this incarnation has all that was copied.
        let present = target.opened.database.as_ref().and_then(|database| database.incarnation());
        if let (Some(objects), Some(present)) = (target.objects(), present) {
            target.opened.journal.tail().await?;
            incarnation::record(&**objects, present).await?;
            *target.moved_to.lock() = Some(present);
        }
        self.without_stall(self.check_mirrored(target, fresh)).await
    }

    async fn upload(&self, objects: &Arc<dyn Objects>) -> Result<(), StartError> {
        let engine = &self.member.engine;
        let job = self.member.metrics.jobs.start("moving the journal", Unit::Bytes);
        let expected = engine.status().in_use_bytes;
        let uploaded = Arc::new(AtomicU64::new(0));
        let report = async {
            loop {
                let done = uploaded.load(Ordering::Relaxed);
                let total = expected.max(done);
                job.update(done, total);
                self.tell(Step::Progress(Progress { done, total }));
                sleep(PROGRESS_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = report => {}
            done = engine.upload_checkpoint(Arc::clone(objects), Arc::clone(&uploaded)) => {
                done.map_err(StartError::part)?;
            }
        }
        job.finish();
        Ok(())
    }

    async fn write_checkpoint(&self, first: Slot) -> Result<(), StartError> {
        let engine = &self.member.engine;
        self.tell(Step::Note("writing a checkpoint".to_owned()));
        engine.checkpoint_soon();
        loop {
            sleep(POLL).await;
            let status = engine.status();
            if status.checkpoint >= first {
                return Ok(());
            }
            if let Some(error) = status.checkpoint_error {
                return Err(MoveError::Checkpoint(error.to_string()).into());
            }
        }
    }

    /// The archive finds its place by its newest entry, so the target must have that one too.
    async fn wait_for_archive(&self, first: Slot) -> Result<(), StartError> {
        let Some(held) = &self.member.storage.held else { return Ok(()) };
        let began = Instant::now();
        let behind = |why| StartError::from(MoveError::ArchiveBehind(why));
        while held.upgrade().is_none_or(|held| held.archived() < first) {
            if began.elapsed() >= FAILING_ARCHIVE_TIMEOUT
                && let Some(error) = held.upgrade().and_then(|held| held.last_error())
            {
                return Err(behind(error));
            }
            if began.elapsed() >= ARCHIVE_TIMEOUT {
                return Err(behind("see `meridian doctor`".to_owned()));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Ends the old journal, and goes on in the target. Returns the members that have not followed.
    async fn seal(&self, target: Arc<Backend>, gate: Gate<'_>) -> Result<Members, JournalError> {
        let switch = &self.member.storage.switch;
        let successor = switch.opener.successor(self.address);
        gate.allow_up_to(Slot(0));
        switch.prepare(Some(target));

        let sealing = timeout(STALL, self.source.opened.journal.seal(successor.clone())).await;
        sealing.map_err(|_| JournalError::Unavailable("the seal got no answer".to_owned()))??;

        // A follower that gets an entry of the target before it has seen the seal needs longer.
        let following = switch.follow(Arc::clone(&self.source), Some(successor));
        let others = self.have_members_follow(self.others(), FOLLOW_TIMEOUT);
        let (followed, late) = futures::future::join(following, others).await;
        followed.map(|_| late)
    }

    /// Tidies up after a move that has not got as far as the seal. The target keeps its mark.
    async fn withdraw(&self) {
        if !self.place.is_shared() {
            drop(self.member.storage.switch.opener.data_dir().remove_segments());
        } else if let Some(objects) = self.source.objects()
            && timeout(STALL, objects.delete(marks::NEXT)).await.is_ok()
        {
            self.ask(self.others(), FOLLOW_TIMEOUT).await;
        }
    }
}
