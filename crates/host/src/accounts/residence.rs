//! The task of one account on this host, from the first visitor until it has left.
//!
//! It starts the account's member, keeps it in line with the catalogue, and stops it when nobody
//! uses it or another host should. Whatever ends the member ends here, and so stops no other
//! account.
//!
//! In a move, the new host first joins the account's cluster. Only then does this member stop as
//! any member does: it hands over the lead in one append, and sends its clients a GOAWAY. So the
//! pause does not depend on the size of the account.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use account::{Account, AccountKey, Change, Contents, Host, Phase, placement};
use budget::Seat;
use engine::replication::{OwnFault, Role};
use engine::{Engine, EngineError};
use fairness::Share;
use server::hosted::{Door, StoreName};
use server::member::{Member, MemberError, Stopped};
use tokio::sync::SemaphorePermit;
use tokio::time::{sleep, timeout};

use super::followers::{self, Follower};
use crate::accounts::admission::{Admission, Admitted};
use crate::accounts::copies::{self, LOAD_TIMEOUT};
use crate::accounts::{spare, tenant, trials};
use crate::catalogue::CatalogueError;
use crate::context::{Context, Stage};
use crate::detector::times::BEAT;
use crate::links::link::Purpose;
use crate::members::run_beside;
use crate::tables::measurement::Measurement;
use crate::tables::residents::{Entry, Orders, ResidentState, Tenure, send_if_new};

/// The first and the longest pause before a failed start or move is tried again.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);
/// How long a far copy tries to catch up before it lets clients in all the same.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two members that leave a host which has given its accounts up.
const DEPARTURE_PAUSE: Duration = BEAT.checked_div(4).expect("the divisor is not zero");

const NOTHING_SPARE: &str = "there is no seat, memory or disk to spare";
const NOBODY_FOUNDS: &str = "its store does not exist yet, and a host with --observer cannot \
                             create it: start a host without that flag in one of its regions";

/// Starts the task of a new entry.
pub(super) fn spawn(context: &Arc<Context>, entry: &Arc<Entry>) {
    tokio::spawn(Residence { context: Arc::clone(context), entry: Arc::clone(entry) }.run());
}

/// Why a member is stopped.
enum Departure {
    /// Nobody has used it for a while.
    Idle,
    /// It serves on the host of this name now.
    Moved(String),
    /// The account is not active or has no host, or this host is closing or cannot serve.
    Unwanted,
    /// It is to start again.
    Restart,
}

/// The permission to start a member.
struct Turn<'a> {
    /// Only a copy that defers needs one.
    _permit: Option<SemaphorePermit<'a>>,
}

/// A member that has started with these orders, and the room for its data.
struct Loaded {
    member: Member,
    orders: Orders,
    seat: Seat,
}

/// Why an account does not serve here, with the message for the operator.
enum Obstacle {
    /// Its member did not start or could not go on.
    Failed(String),
    NotAdmitted(String),
}

impl From<CatalogueError> for Obstacle {
    fn from(error: CatalogueError) -> Self {
        Self::Failed(error.to_string())
    }
}

struct Residence {
    context: Arc<Context>,
    entry: Arc<Entry>,
}

impl Drop for Residence {
    fn drop(&mut self) {
        self.context.residents.remove(&self.entry);
    }
}

impl Residence {
    async fn run(self) {
        if self.entry.is_leaving() {
            return self.forget_folder().await;
        }

        let mut pause = FIRST_PAUSE;
        let mut last_obstacle = String::new();
        let mut admission = Admission::new(&self.context, &self.entry);
        while let Some(Orders { account, .. }) = self.orders() {
            let name = account.name().as_str();
            match self.run_member(&account, &mut admission).await {
                Ok(Departure::Restart) => pause = FIRST_PAUSE,
                Ok(departure) => return self.report(name, departure),
                Err(obstacle) if self.entry.is_spare() => {
                    return self.give_up_following(name, obstacle);
                }
                Err(obstacle) => {
                    self.show(name, obstacle, &mut last_obstacle);
                    if !self.wait_for_retry(pause).await {
                        return;
                    }
                    pause = (pause * 2).min(LONGEST_PAUSE);
                }
            }
            self.entry.state.send_replace(ResidentState::Loading);
        }
    }

    /// What the catalogue wants now; `None` if no member may run here.
    fn orders(&self) -> Option<Orders> {
        if self.context.stage() == Stage::Closing {
            return None;
        }
        let orders = self.context.orders(&self.context.catalogue.contents(), self.entry.id)?;
        (!orders.hosts.is_empty() && !self.context.has_given_up(&orders)).then_some(orders)
    }

    /// The account serves elsewhere, so the trouble of a follower is not shown as the account's.
    fn give_up_following(&self, account: &str, obstacle: Obstacle) {
        followers::put_off(&self.context, self.entry.id);
        match obstacle {
            Obstacle::Failed(error) => tracing::warn!(account, error, "a warm follower has failed"),
            Obstacle::NotAdmitted(why) => {
                tracing::debug!(account, why, "no warm follower is loaded")
            }
        }
    }

    /// Waits until the orders are no longer `known`.
    async fn orders_changed(&self, known: &Orders) {
        let mut nudges = self.entry.nudge.subscribe();
        while self.orders().as_ref() == Some(known) {
            drop(nudges.changed().await);
        }
    }

    async fn run_member(
        &self,
        account: &Account,
        admission: &mut Admission<'_>,
    ) -> Result<Departure, Obstacle> {
        let mut follower = Follower::new(&self.context, &self.entry);
        let loaded = tokio::select! {
            biased;
            () = self.context.reached(Stage::Closing) => Ok(None),
            () = self.given_up() => Ok(None),
            // Only a few accounts load at a time, and those of other backends must get their turns.
            why = self.context.parts.members.outage_of(StoreName::Account(account.id.0)) => {
                Err(Obstacle::NotAdmitted(why))
            }
            loaded = Box::pin(self.load(account, admission, &mut follower)) => loaded,
        };
        trials::conclude(&self.context, self.entry.id).await;
        let Some(Loaded { member, orders, seat: _seat }) = loaded? else {
            return Ok(Departure::Unwanted);
        };
        let account = Arc::clone(&orders.account);
        self.context.counters.loads.fetch_add(1, Relaxed);
        if self.entry.loaded_memory.load(Relaxed) == 0 {
            self.entry.loaded_memory.store(self.entry.budget.data_bytes(), Relaxed);
        }
        self.context.set_limit(self.entry.id, &self.entry.budget);

        // These two are set for all clones of the services.
        let door = member.door();
        let services = door.services().clone().with_pacer(Arc::<Share>::clone(&self.entry.share));
        let context = Arc::downgrade(&self.context);
        let id = self.entry.id;
        let entrances = move || context.upgrade().map(|it| it.entrances(id)).unwrap_or_default();
        drop(services.with_endpoints(Box::new(entrances)));

        let _counting = self.context.call_log.count(id, door.services().clone());
        *self.entry.peer_door.lock() = Some(door.clone());
        let mut ending = None;
        let engine = door.services().engine.clone();
        let serve = async {
            let ended = self.serve(&orders, door, follower).await;
            // From here on visitors wait, instead of entering a member that is stopping.
            self.entry.state.send_replace(match ended {
                Ok(Departure::Restart) | Err(_) => ResidentState::Loading,
                Ok(_) => ResidentState::Leaving,
            });
            if let Ok(departure) = &ended {
                self.leave_measurement(departure, &engine);
            }
            if self.is_stuck(&engine) {
                self.entry.cut_off.notify_waiters();
            }
            ending = Some(ended);
            "its host has stopped it"
        };
        let stopped = run_beside(member, serve).await;
        *self.entry.peer_door.lock() = None;
        if let Some(loss) = engine.status().possible_loss {
            self.context.counters.possible_losses.lock().insert(id, loss);
        }

        match (ending, stopped.map_err(|error| failure(error, account.name().as_str()))?) {
            (Some(ending), _) => ending,
            (None, Stopped::Removed) => Err(Obstacle::Failed("its member was removed".to_owned())),
            (None, _) => Ok(Departure::Restart),
        }
    }

    /// Has the exact size published if no other member will go on measuring the account. Call it
    /// once the entry is closed, because the size of an open one is published only coarsely.
    fn leave_measurement(&self, departure: &Departure, engine: &Engine) {
        let contents = self.context.catalogue.contents();
        let account = contents.account_by_id(self.entry.id);
        let is_deleted = account.is_some_and(|it| matches!(it.phase, Phase::Deleted { .. }));
        let is_last = match departure {
            Departure::Idle => !self.entry.is_spare(),
            Departure::Unwanted => is_deleted && engine.cluster().role() == Role::Leader,
            Departure::Moved(_) | Departure::Restart => false,
        };

        if is_last {
            let last = Measurement::of(&self.entry, engine);
            self.context.last_measurements.lock().insert(self.entry.id, last);
            self.context.has_measured.notify_one();
        }
    }

    /// True if another host has the account, and this member has neither the journal nor a leader.
    /// Its calls would wait for the whole drain, while their clients could be served.
    fn is_stuck(&self, engine: &Engine) -> bool {
        let lacks_journal = self.entry.verdicts.borrow().own == Some(OwnFault::Backend);
        self.has_given_up() && lacks_journal && !self.is_led(engine)
    }

    /// True if the member follows one on a host with which nothing is wrong.
    fn is_led(&self, engine: &Engine) -> bool {
        let status = engine.status();
        let leader = status.cluster.members().get(&status.leader);
        let verdicts = self.entry.verdicts.borrow();
        status.role == Role::Follower
            && leader.is_some_and(|leader| !verdicts.peers.contains_key(&leader.name))
    }

    fn has_given_up(&self) -> bool {
        let orders = self.context.orders(&self.context.catalogue.contents(), self.entry.id);
        orders.is_some_and(|orders| self.context.has_given_up(&orders))
    }

    /// Waits until this host cannot serve, and another has the account.
    async fn given_up(&self) {
        let mut nudges = self.entry.nudge.subscribe();
        while !self.has_given_up() {
            drop(nudges.changed().await);
        }
    }

    /// Waits until a warm follower may be loaded. `None` if the member is not to be one.
    async fn admit_follower<'a>(
        &self,
        follower: &mut Follower<'a>,
    ) -> Result<Option<Admitted<'a>>, Obstacle> {
        while self.entry.is_spare() {
            let refused = || Obstacle::NotAdmitted(NOTHING_SPARE.to_owned());
            let orders = self.orders().ok_or_else(refused)?;
            if self.context.is_placed_here(&orders) {
                self.entry.tenure.send_replace(Tenure::Owed);
                break;
            }
            tokio::select! {
                biased;
                () = self.orders_changed(&orders) => {}
                () = self.context.health.loss(&orders.hosts[0]) => return Err(refused()),
                admitted = follower.admit(&orders) => return admitted.map(Some).ok_or_else(refused),
            }
        }
        Ok(None)
    }

    /// Starts the account's member once it is admitted. `None` if it is no longer wanted.
    async fn load(
        &self,
        account: &Account,
        admission: &mut Admission<'_>,
        follower: &mut Follower<'_>,
    ) -> Result<Option<Loaded>, Obstacle> {
        let as_follower = self.admit_follower(follower).await?;
        let Some(_far_turn) = self.await_turn().await else { return Ok(None) };
        let Admitted { seat, turn } = match as_follower {
            Some(admitted) => admitted,
            None => admission.admit().await.map_err(Obstacle::NotAdmitted)?,
        };
        let start = async {
            let Some(orders) = self.prepare(account).await? else { return Ok(None) };
            if !orders.account.is_founded && self.context.parts.identity.is_observer {
                return Err(Obstacle::Failed(NOBODY_FOUNDS.to_owned()));
            }
            self.context.tell_member(&self.entry, &orders.account);
            let tenant = tenant::of_account(&self.context, &orders, &self.entry);
            Ok(Some((self.context.parts.members.start(&tenant).await, orders)))
        };

        match turn.run(start).await? {
            None => Ok(None),
            Some((Ok(member), orders)) => Ok(Some(Loaded { member, orders, seat })),
            Some((Err(MemberError::NoRoom), _)) if self.entry.is_spare() => {
                Err(Obstacle::NotAdmitted(NOTHING_SPARE.to_owned()))
            }
            Some((Err(MemberError::NoRoom), _)) => {
                let reached = self.entry.budget.data_bytes();
                drop(seat);
                spare::make_room(&self.context, reached).await;
                Err(Obstacle::NotAdmitted(admission.decline(reached).await))
            }
            Some((Err(error), orders)) => Err(failure(error, orders.account.name().as_str())),
        }
    }

    /// Waits until a member may start here without taking the lead from a better placed one. `None`
    /// if none is wanted any more.
    async fn await_turn(&self) -> Option<Turn<'_>> {
        loop {
            let orders = self.orders()?;
            if !orders.defers {
                return Some(Turn { _permit: None });
            }

            let permit = tokio::select! {
                biased;
                () = self.orders_changed(&orders) => None,
                permit = copies::await_leader(&self.context, &orders) => permit,
            };
            if permit.is_some() {
                return Some(Turn { _permit: permit });
            }
            // The next client, or the next request of another copy, begins anew.
            if self.context.residents.close_if_unused(&self.entry) {
                return None;
            }
        }
    }

    /// Returns the orders with which to start; `None` if the account is no longer active.
    async fn prepare(&self, account: &Account) -> Result<Option<Orders>, CatalogueError> {
        if self.context.parts.is_encrypted && account.key.is_none() {
            self.update_record(|account| {
                account.key.get_or_insert_with(|| AccountKey::random(true));
            })
            .await?;
        } else if !account.is_founded {
            // An old view of the catalogue must not be what allows a store to be created.
            self.context.catalogue.fresh().await?;
        }
        Ok(self.orders())
    }

    async fn update_record(&self, edit: impl Fn(&mut Account)) -> Result<(), CatalogueError> {
        let plan = |contents: &Contents| {
            let Some(stored) = contents.account_by_id(self.entry.id) else {
                return Ok((Vec::new(), ()));
            };
            let mut account = Account::clone(stored);
            edit(&mut account);
            let changes = if account == **stored { vec![] } else { vec![Change::account(account)] };
            Ok((changes, ()))
        };
        self.context.catalogue.change(plan).await
    }

    /// Lets visitors in, and follows the orders until the member should stop.
    async fn serve(
        &self,
        started: &Orders,
        door: Door,
        mut follower: Follower<'_>,
    ) -> Result<Departure, Obstacle> {
        let Orders { account: started, defers, .. } = started;

        // This comes before the first client. Otherwise a journal that is lost with that client's
        // writes could be taken for one that was never founded.
        if !started.is_founded {
            self.update_record(|account| account.is_founded = true).await?;
        }
        let engine = door.services().engine.clone();
        let has_archive = door.services().archiver().is_some();

        // Another copy serves the clients meanwhile. They must not come here only to wait, or to
        // read less than they have seen there.
        if *defers || self.entry.is_spare() {
            drop(timeout(CATCH_UP_TIMEOUT, engine.linearizable_view()).await);
        }
        self.entry.state.send_replace(ResidentState::Serving(door));
        let account = started.name().as_str();
        match self.entry.is_spare() {
            true => tracing::info!(account, "loaded a warm follower"),
            false => tracing::info!(account, "loaded an account"),
        }

        let mut idle = std::pin::pin!(self.wait_until_idle(&engine));
        while let Some(orders) = self.orders_or_turn_to_leave(&engine).await {
            if tenant::needs_restart(started, &orders.account) {
                return Ok(Departure::Restart);
            }
            // A hand-over would go on serving from a database that the service has given up.
            if self.has_lost_backend(&orders.account) {
                return Ok(Departure::Restart);
            }
            engine.set_quota(Some(orders.account.document.quota_bytes));
            engine.set_auto_compaction(tenant::auto_compaction(&orders.account));
            self.context.set_limit(self.entry.id, &self.entry.budget);
            if has_archive {
                self.entry.share.limit_writes(orders.account.document.quota_bytes);
            }
            self.entry.share.set(orders.account.document.throughput);
            self.context.tell_member(&self.entry, &orders.account);

            let duty = Box::pin(self.carry_out(&orders, &engine, &mut follower));
            tokio::select! {
                biased;
                () = self.orders_changed(&orders) => {}
                () = &mut idle => return Ok(Departure::Idle),
                departure = duty => return Ok(departure),
            }
        }
        Ok(Departure::Unwanted)
    }

    /// As [`Residence::orders`], but a member that serves through a leader elsewhere first waits
    /// for its turn to leave a host that has given up.
    ///
    /// Each client that is sent away costs two handshakes. Those of all accounts at once would
    /// delay the hosts that are taking over, just when their own clients wait for them.
    async fn orders_or_turn_to_leave(&self, engine: &Engine) -> Option<Orders> {
        let mut turn = Box::pin(async {
            let _turn = self.context.departures.lock().await;
            sleep(DEPARTURE_PAUSE).await;
        });
        let mut nudges = self.entry.nudge.subscribe();
        let mut verdicts = self.entry.verdicts.subscribe();

        while self.context.stage() < Stage::Closing && self.has_given_up() && self.is_led(engine) {
            tokio::select! {
                biased;
                () = &mut turn => break,
                _ = nudges.changed() => {}
                _ = verdicts.changed() => {}
            }
        }
        self.orders()
    }

    /// Keeps the member for as long as these orders let it stay.
    async fn carry_out(
        &self,
        orders: &Orders,
        engine: &Engine,
        follower: &mut Follower<'_>,
    ) -> Departure {
        if self.context.is_placed_here(orders) {
            follower.give_up_seat();
            send_if_new(&self.entry.tenure, Tenure::Owed);
            match copies::keep(&self.context, &self.entry, orders).await {}
        }

        // A host that was cut off learns that it is down, and gets the account back before a move
        // would have been of use.
        self.context.rehabilitated().await;
        follower.follow(orders, engine).await;
        spare::evict(&self.entry);
        if follower.give_up_seat() && engine.cluster().role() == Role::Follower {
            return Departure::Moved(orders.hosts[0].name.clone());
        }
        self.hand_over(orders, engine).await
    }

    /// True if this host's address for the account's backend is no longer known to lead there.
    fn has_lost_backend(&self, account: &Account) -> bool {
        let parts = &self.context.parts;
        let own = Host { backends: parts.members.backend_addresses(), ..parts.identity.clone() };
        !placement::may_use_backend(&self.context.catalogue.contents(), account, &own)
    }

    /// Waits until the account has had no visitor for `--unload-after`, and closes it to new ones.
    async fn wait_until_idle(&self, engine: &Engine) {
        let mut visitors = self.entry.visitors.subscribe();
        loop {
            drop(visitors.wait_for(|count| *count == 0).await);
            let is_visited = tokio::select! {
                biased;
                () = self.entry.dismissed.notified() => false,
                _ = visitors.changed() => true,
                () = self.rest(engine) => false,
            };
            if !is_visited && self.close_if_idle(engine) {
                return;
            }
        }
    }

    /// Waits for `--unload-after`, and then until the journal answers. If that has lost entries,
    /// only a member that runs finds it out and fails, which is how the operator learns of it.
    async fn rest(&self, engine: &Engine) {
        loop {
            sleep(self.context.parts.unload_after).await;
            if matches!(engine.check_journal().await, Ok(()) | Err(EngineError::Damaged(_))) {
                return;
            }
        }
    }

    /// Leases run out only while a member counts their time, so an account that has some stays.
    fn close_if_idle(&self, engine: &Engine) -> bool {
        !engine.has_leases() && self.context.residents.close_if_unused(&self.entry)
    }

    /// Waits until the account serves on the host where it belongs. It goes on serving here for as
    /// long as that fails.
    async fn hand_over(&self, orders: &Orders, engine: &Engine) -> Departure {
        // The clients of this region go to the copy in this region, if one is to remain.
        let successor = orders.hosts.iter().find(|host| host.region == self.context.region());
        let target = successor.unwrap_or(&orders.hosts[0]);
        let mut pause = FIRST_PAUSE;
        loop {
            if self.close_if_idle(engine) {
                return Departure::Idle;
            }

            let turn = self.context.moves.acquire().await;
            let load = self.context.link(target, Purpose::Load(self.entry.id));
            let error = match timeout(LOAD_TIMEOUT, load).await {
                Ok(Ok(_)) => {
                    followers::give_lead_to(&orders.hosts[0], engine).await;
                    return Departure::Moved(target.name.clone());
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "it is still loading".to_owned(),
            };
            drop(turn);

            if pause == 4 * FIRST_PAUSE {
                let account = orders.account.name().as_str();
                tracing::warn!(account, to = target.name, error, "cannot move an account yet");
            }
            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// Waits until a failed account is wanted again, or its orders have changed. Returns false if
    /// it no longer belongs here.
    async fn wait_for_retry(&self, pause: Duration) -> bool {
        let is_here = |orders: &Orders| self.context.is_placed_here(orders);
        let Some(orders) = self.orders() else { return false };
        let mut visitors = self.entry.visitors.subscribe();
        let wanted = async {
            sleep(pause).await;
            if is_here(&orders) {
                drop(visitors.changed().await);
            }
        };
        tokio::select! {
            biased;
            () = self.orders_changed(&orders) => {}
            () = wanted => {}
        }
        self.orders().as_ref().is_some_and(is_here)
    }

    /// Tells visitors of an obstacle, and the log unless it was the `last` one too.
    fn show(&self, account: &str, obstacle: Obstacle, last: &mut String) {
        let mut is_new = |why: &String| std::mem::replace(last, why.clone()) != *why;
        let state = match obstacle {
            Obstacle::Failed(error) => {
                self.context.counters.failures.fetch_add(1, Relaxed);
                if is_new(&error) {
                    tracing::error!(account, error, "an account has failed");
                }
                ResidentState::Failed(error)
            }
            Obstacle::NotAdmitted(why) => {
                if is_new(&why) {
                    tracing::warn!(account, why, "an account is not admitted");
                }
                ResidentState::Waiting(why)
            }
        };
        self.entry.state.send_replace(state);
    }

    fn report(&self, account: &str, departure: Departure) {
        let counters = &self.context.counters;
        match departure {
            _ if self.entry.is_spare() => tracing::info!(account, "unloaded a warm follower"),
            Departure::Moved(to) => {
                counters.moves.fetch_add(1, Relaxed);
                tracing::info!(account, to, "moved an account");
            }
            Departure::Idle => {
                counters.unloads.fetch_add(1, Relaxed);
                tracing::info!(account, "unloaded an idle account");
            }
            Departure::Unwanted | Departure::Restart => {
                tracing::info!(account, "stopped an account");
            }
        }
    }

    async fn forget_folder(&self) {
        let id = self.entry.id;
        let members = &self.context.parts.members;
        let forgetting = if self.context.catalogue.contents().is_erased(id) {
            members.forget_erased(StoreName::Account(id.0))
        } else {
            members.forget(StoreName::Account(id.0))
        };
        if let Err(error) = forgetting.await {
            tracing::warn!(%id, %error, "cannot remove the folder of an account that has left");
        }
    }
}

/// A single server's remedies name flags and commands that a host does not have.
fn failure(error: MemberError, account: &str) -> Obstacle {
    let restore = format!("`meridian account restore {account}`");
    Obstacle::Failed(match error {
        MemberError::Diverged(why) => format!(
            "{why}. If the database that has these entries cannot be recovered, run {restore}"
        ),
        MemberError::Refused(why) if why.is_damage() => {
            format!("{why}. On a host, {restore} brings damaged data back from the archive")
        }
        error => error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use state::{Level, Slot};
    use storage::entries::{RESTORING, decode};

    use super::*;

    fn suggests_restore(entry: &'static [u8]) -> bool {
        let error = decode(Slot(7), &Bytes::from_static(entry), Level::NEWEST).unwrap_err();
        matches!(
            failure(error.into(), "shop"),
            Obstacle::Failed(text) if text.contains("`meridian account restore shop`")
        )
    }

    #[test]
    fn a_restore_is_suggested_for_a_damaged_entry_and_not_for_every_refused_one() {
        assert!(suggests_restore(b"not an entry"));
        assert!(!suggests_restore(RESTORING));
    }
}
