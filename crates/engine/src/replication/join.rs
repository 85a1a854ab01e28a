//! Makes a starting process a member of the cluster that the journal describes, or creates that
//! cluster.
//!
//! The list of members is part of the state, so joining means getting a few commands into the
//! journal. Nothing locks that list: other processes may be joining, and the cluster goes on
//! working. So joining is a loop. `seat` plans the commands that the present state lacks, this
//! module makes one attempt to commit them, and then the plan is made again from the state that
//! results. The process has joined when the plan is empty.
//!
//! An attempt may be missed, or arrive late, or twice. That is why the loop trusts only the state,
//! and never the belief that an attempt has worked.
//!
//! A process that [takes over](super::options::Joining::takes_over) and cannot reach the leader
//! puts its claim behind those commands, so that it joins and leads with one append. An
//! observer never does, and neither does a far process that has merely had no answer in time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use journal::remote::EntryId;
use journal::{Journal, JournalError, Nonce};
use state::{
    Cluster, Command, Entry, Epoch, Identity, Level, Member, MemberId, Outcome, Presence, Refusal,
    Reply, State,
};
use storage::OpenError;
use storage::entries::{check_stored, decode};
use storage::values::ValueFolder;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::changes::log_own_removal;
use super::introduction::Introduction;
use super::message::{FollowerMessage, Hello, LeaderMessage, Reach, Wants};
use super::nonces::nonce_at;
use super::options::{ClusterOptions, Listing, LocalMember, PeerConnection};
use super::process::Registration;
use super::seat::{Answer, Plan, Seat, is_other_cluster, shares_url};
use crate::append::append_and_note;
use crate::clock::Clock;
use crate::entries::is_void;
use crate::level::Levels;
use crate::provenance::Provenance;
use crate::recover::Recovered;

const READ_BYTES: usize = 8 << 20;
const READ_PAUSE: Duration = Duration::from_millis(5);
/// After this many election time-outs the member appends its forwarded commands itself. A duplicate
/// does no harm.
const FORWARD_TIMEOUTS: u32 = 5;
/// The round trips that a connection to the leader gets beyond an election time-out. Between hosts
/// it takes four.
const CONNECT_ROUND_TRIPS: u32 = 6;
/// Forwarded commands get this many times as long as their connection took, beyond their time-out.
const FORWARD_CONNECTS: u32 = 4;
/// From this distance to the journal on, the leader's silence may be the fault of the way to it.
const FAR: Duration = Duration::from_millis(50);
/// No connection ends for lack of an answer sooner, unless the election time-out is shorter.
const MIN_SILENCE: Duration = Duration::from_secs(1);
/// A called member has a second to find the call, and this many election time-outs to get its
/// answer ordered.
const CALL_TIMEOUTS: u32 = 2;
/// The reads of the journal over which that time is spread.
const CALL_READS: u32 = 20;
/// The slots that a process which takes over tries for in a row, before it asks the leader again.
const APPEND_ATTEMPTS: u32 = 16;
/// The attempts to register a process whose member is listed as it is.
const REGISTER_ATTEMPTS: u32 = 2;

/// The result of [`join`].
pub(crate) struct Joined {
    pub(crate) member: MemberId,
    /// This process has claimed the present epoch.
    pub(crate) has_claimed: bool,
}

/// Adds this member if the cluster lacks it, publishes its attributes if they have changed, and
/// registers its process.
pub(crate) async fn join(
    Recovered { state, values, provenance, last, .. }: &mut Recovered,
    journal: &Arc<dyn Journal>,
    clock: &dyn Clock,
    options: &ClusterOptions,
    introduction: &Introduction,
    levels: Levels,
) -> Result<Joined, OpenError> {
    let process = &options.joining.process;
    process.note_end(state.slot());
    let random_id = MemberId(rand::random_range(1..=u64::MAX));
    let mut seat = Seat::new(options, levels, random_id);
    let mut joiner = Joiner {
        state,
        values,
        provenance,
        journal,
        clock,
        options,
        introduction,
        level: levels.own,
        last,
        heard: BTreeSet::new(),
        claimed: None,
    };
    warn_of_other_cluster(options, joiner.state.cluster());

    let mut register_attempts = 0..REGISTER_ATTEMPTS;
    // Only an attempt to commit shows whether the leader can be reached. So a process that takes
    // over registers even if the cluster lists it as it is.
    let mut must_try_leader = options.joining.takes_over;
    loop {
        // This goes first: a member that was added and may not publish would hold the cluster back.
        check_version(joiner.state.cluster(), &options.local, levels.own)?;

        // The plan refuses a removed member. Installers need to hear that in etcd's words.
        if let Some(id) = options.local.member
            && joiner.state.cluster().is_removed(id)
        {
            log_own_removal(id);
        }

        let (registration, mut commands) = match seat.plan(joiner.state.cluster())? {
            Plan::Commit(registration, commands) => (registration, commands),
            Plan::Call(members) => {
                let answers = joiner.call(random_id, &members).await?;
                seat.answers.extend(answers);
                continue;
            }
        };

        // A restart must succeed where this process gets no entry in, as when the database is full.
        // If nothing else is missing, it therefore gives up soon, and registers while it runs.
        let only_registers = commands.is_empty();
        let cluster = joiner.state.cluster();
        let must_register = is_unregistered(cluster, registration)
            || (must_try_leader && cluster.level() >= Presence::LEVEL);
        let mut others = cluster.members().keys().filter(|id| **id != registration.member);
        let needs_entry = !process.is_fresh(joiner.state.slot())
            && others.any(|other| introduction.must_test(cluster, *other));
        if only_registers && (!(must_register || needs_entry) || register_attempts.next().is_none())
        {
            process.joined(registration);
            let has_claimed = joiner.claimed == Some(joiner.state.epoch());
            return Ok(Joined { member: registration.member, has_claimed });
        }

        commands.extend(must_register.then(|| registration.command()));
        if commands.is_empty() {
            // This changes nothing, and only gives the process a new entry.
            commands.push(Command::LeaseRenew { ids: Vec::new() });
        }
        match joiner.commit(registration.member, commands).await? {
            Attempt::Applied => must_try_leader = false,
            Attempt::Refused(error) if !only_registers => return Err(error),
            Attempt::Refused(_) | Attempt::Missed => {}
        }
    }
}

/// True if the cluster's level knows registrations, and it does not list this one.
fn is_unregistered(cluster: &Cluster, registration: Registration) -> bool {
    let listed = cluster.members().get(&registration.member);
    cluster.level() >= Presence::LEVEL
        && listed.is_none_or(|member| member.start != registration.start)
}

fn warn_of_other_cluster(options: &ClusterOptions, cluster: &Cluster) {
    let is_new = options.local.member.is_none();
    if is_new && options.joining.listing == Listing::Advisory && is_other_cluster(options, cluster)
    {
        tracing::warn!(
            members = cluster.members().len(),
            "--initial-cluster lists only this member, but it joins the existing cluster that the \
             token names"
        );
    }
}

/// The result of one attempt to get commands into the journal.
enum Attempt {
    /// They have taken effect, and the state shows it.
    Applied,
    /// They are not in the entries so far. The cluster may have changed.
    Missed,
    /// The journal takes no entry at present.
    Refused(OpenError),
}

/// Why a process has no connection to the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NoLeader {
    /// There is none, or it refuses, or it is silent although it should be near.
    Gone,
    /// It has not answered in time, and this process may be far away.
    Slow,
}

/// The I/O of a process that joins. Its commit loop does not run yet.
struct Joiner<'a> {
    state: &'a mut State,
    values: &'a mut ValueFolder,
    provenance: &'a Provenance,
    journal: &'a Arc<dyn Journal>,
    clock: &'a dyn Clock,
    options: &'a ClusterOptions,
    introduction: &'a Introduction,
    level: Level,
    /// See [`Recovered::last`].
    last: &'a mut EntryId,
    /// The members that have registered in the entries read since the last call.
    heard: BTreeSet<MemberId>,
    /// The epoch that this process was granted.
    claimed: Option<Epoch>,
}

impl Joiner<'_> {
    /// Makes one attempt to commit `commands` in the name of `member`.
    async fn commit(
        &mut self,
        member: MemberId,
        mut commands: Vec<Command>,
    ) -> Result<Attempt, OpenError> {
        // Changing members takes root's rights, and whoever can write to the journal has more than
        // those.
        if self.state.auth().is_enabled() {
            commands = commands.into_iter().map(|command| command.by(Identity::Server)).collect();
        }

        // A busy leader is always one round trip ahead, so a direct append would hardly ever win a
        // slot, and is the last resort. If the cluster has changed while the leader was tried, the
        // commands may be out of date, and the caller plans again instead.
        let planned_for = self.state.cluster().clone();
        let forwarded = self.forward(member, &commands).await?;
        let is_leader_gone = matches!(forwarded, Err(NoLeader::Gone));
        match forwarded.unwrap_or(Attempt::Missed) {
            Attempt::Missed if *self.state.cluster() == planned_for => {}
            attempt => return Ok(attempt),
        }

        // The claim goes last, because it is granted only to a member that is listed.
        let may_claim = !self.options.joining.defers && !self.options.local.place.is_observer;
        if is_leader_gone && self.options.joining.takes_over && may_claim {
            commands.push(Command::Claim { epoch: Epoch(self.state.epoch().0 + 1), member });
        }

        // Another try of the leader would take a time-out, in which the next slot is lost as well.
        let epoch = self.state.epoch();
        let attempts = if self.options.joining.takes_over { APPEND_ATTEMPTS } else { 1 };
        for _ in 0..attempts {
            match self.append(commands.clone()).await? {
                Attempt::Missed
                    if *self.state.cluster() == planned_for && self.state.epoch() == epoch => {}
                attempt => return Ok(attempt),
            }
        }
        Ok(Attempt::Missed)
    }

    /// Offers `commands` to the next slot.
    async fn append(&mut self, commands: Vec<Command>) -> Result<Attempt, OpenError> {
        let Self { provenance, journal, clock, level, .. } = *self;
        let appended =
            append_and_note(self.state, self.last, provenance, journal, clock, commands, level);
        match appended.await {
            Ok(Some(outcomes)) => {
                let last = outcomes.last().map(|outcome| &outcome.result);
                if matches!(last, Some(Ok(Reply::Claim { granted: true }))) {
                    self.claimed = Some(self.state.epoch());
                }
                check_outcomes(&outcomes).map(|()| Attempt::Applied)
            }
            // Another member took the slot. The next attempt has a chance only at the end.
            Ok(None) => self.read(|_, _| Ok(false)).await.map(|_| Attempt::Missed),
            // The caller may start in spite of a refusal. It must not if entries are lost.
            Err(error @ OpenError::Journal(JournalError::Diverged(_))) => Err(error),
            Err(error @ OpenError::Journal(_)) => Ok(Attempt::Refused(error)),
            Err(error) => Err(error),
        }
    }

    /// Sends commands to the leader, and waits for them to appear in the journal.
    async fn forward(
        &mut self,
        member: MemberId,
        commands: &[Command],
    ) -> Result<Result<Attempt, NoLeader>, OpenError> {
        // Each attempt is a session of its own, so that its commands are numbered from 1 and are
        // not confused with those of an earlier attempt that arrive late.
        let session = rand::random();
        let epoch = self.state.epoch();
        let applied = self.state.slot();
        let is_listed = self.state.cluster().members().contains_key(&member);
        let proof = if is_listed { None } else { self.proof().await };

        // A leader that stops must not hand over to an observer, so that says what it is.
        let is_observer = self.options.local.place.is_observer;
        let reach = is_observer.then_some(Reach::Leader { is_observer, wants: Wants::NewEntries });
        let hello = Hello { member, session, epoch, applied, proof, reach, processes: None };
        let began = Instant::now();
        let mut connection = match self.connect(hello).await {
            Ok(connection) => connection,
            Err(no_leader) => return Ok(Err(no_leader)),
        };
        let election_timeout = self.options.election_timeout;
        let patience = election_timeout * FORWARD_TIMEOUTS + began.elapsed() * FORWARD_CONNECTS;

        let message = FollowerMessage::commands(epoch, 1, commands.to_vec());
        if connection.to_leader.send(message).await.is_err() {
            return Ok(Ok(Attempt::Missed));
        }

        // The leader may spread the commands over several entries.
        let mut missing = commands.len();
        let mut has_all = |entry: &Entry, outcomes: &[Outcome]| {
            let own = entry
                .origins
                .iter()
                .filter(|origin| (origin.member, origin.session) == (member, session));
            for origin in own {
                let count = usize::try_from(origin.count).unwrap_or(usize::MAX);
                check_outcomes(outcomes.iter().skip(origin.at).take(count))?;
                missing = missing.saturating_sub(count);
            }
            Ok(missing == 0)
        };

        // The outcome is read from the journal. The leader's messages only say when to look: a read
        // in vain costs a round trip, so the first is made when the leader has sent an entry of
        // this session, or for a while has not. Once the epoch has ended, nobody orders the
        // commands any more.
        let deadline = Instant::now() + patience;
        let mut read_at = Instant::now() + election_timeout;
        let mut is_ordered = false;
        while Instant::now() < deadline && self.state.epoch() == epoch {
            let mut is_connected = true;
            match timeout_at(read_at.min(deadline), connection.from_leader.recv()).await {
                Ok(Some(LeaderMessage::Refused { error, .. })) => {
                    return Ok(Ok(Attempt::Refused(cannot_join(error))));
                }
                // A read may lag, so from then on any message is a reason for another.
                Ok(Some(_)) if is_ordered => sleep(READ_PAUSE).await,
                Ok(Some(message)) if has_commands_of(&message, session) => is_ordered = true,
                Ok(Some(_)) if Instant::now() < read_at => continue,
                Ok(Some(_)) | Err(_) => {}
                // An older process of this member ends as soon as it has ordered the commands, so
                // look once more.
                Ok(None) => is_connected = false,
            }

            if self.read(&mut has_all).await? == Read::Found {
                return Ok(Ok(Attempt::Applied));
            }
            if !is_connected {
                break;
            }
            read_at = Instant::now() + election_timeout;
        }
        Ok(Ok(Attempt::Missed))
    }

    /// The nonce of the last entry that the state has applied; `None` if it cannot be read.
    async fn proof(&self) -> Option<Nonce> {
        if self.last.slot == self.state.slot() && self.last.nonce.is_some() {
            return self.last.nonce;
        }
        nonce_at(&**self.journal, self.state.slot()).await
    }

    /// Connects to the leader, in a time that allows for this process's distance.
    async fn connect(&self, hello: Hello) -> Result<PeerConnection, NoLeader> {
        let cluster = self.state.cluster();
        let leader = cluster.leader().ok_or(NoLeader::Gone)?;
        let urls = cluster.peer_urls(leader).ok_or(NoLeader::Gone)?;
        // The leader's address is this process's own, which it has bound and does not serve yet. A
        // connection would only wait for its time-out.
        if shares_url(&self.options.local, urls) {
            return Err(NoLeader::Gone);
        }

        // The distance is measured only when it matters. The leader is beside the journal, so it is
        // about as far.
        let election_timeout = self.options.election_timeout;
        let began = Instant::now();
        let overdue = async {
            sleep(election_timeout).await;
            sleep(self.distance().await.unwrap_or_default() * CONNECT_ROUND_TRIPS).await;
        };
        let connecting =
            self.introduction.connect(&**self.journal, cluster, leader, urls.to_vec(), hello);
        let result = tokio::select! {
            biased;
            result = connecting => result,
            () = overdue => Err("no answer in time".into()),
        };
        let error = match result {
            Ok(connection) => return Ok(connection),
            Err(error) => error,
        };
        tracing::info!(%error, "cannot connect to the leader, joining through the journal");

        let was_silent = began.elapsed() >= election_timeout.min(MIN_SILENCE);
        let is_slow = was_silent
            && self.options.joining.takes_over
            && self.distance().await.is_none_or(|distance| distance >= FAR);
        Err(if is_slow { NoLeader::Slow } else { NoLeader::Gone })
    }

    /// The round trip to the journal; `None` if it does not answer in time.
    async fn distance(&self) -> Option<Duration> {
        let limit = self.options.election_timeout.max(MIN_SILENCE);
        timeout(limit, self.journal.ping()).await.ok()?.ok()
    }

    /// Calls `members` through the journal, and waits for their processes to register again.
    /// `caller` is an id that no member has.
    ///
    /// The journal is asked and not the network, because a member that this process cannot reach
    /// may well be serving clients. Returns no answers if the call itself was missed.
    async fn call(
        &mut self,
        caller: MemberId,
        members: &[MemberId],
    ) -> Result<BTreeMap<MemberId, Answer>, OpenError> {
        tracing::info!(
            members = members.len(),
            "asking whether the members that are in the way still run"
        );

        // The starts are noted before the call. A retirement names the start that was silent, and
        // so spares a member that starts again meanwhile.
        let listed = self.state.cluster().members();
        let starts: Vec<_> = members.iter().map(|id| (*id, listed[id].start)).collect();

        // This is cleared before the call and not after it, because an answer may come in the same
        // read as the call itself.
        self.heard.clear();
        let calls = members.iter().map(|id| Command::Presence(Presence::Call { member: *id }));
        match self.commit(caller, calls.collect()).await? {
            Attempt::Applied => {}
            Attempt::Missed => return Ok(BTreeMap::new()),
            Attempt::Refused(error) => return Err(error),
        }

        // Reads are counted instead of time, because nobody can answer while the database is away.
        let pause =
            (Duration::from_secs(1) + self.options.election_timeout * CALL_TIMEOUTS) / CALL_READS;
        let mut reads = 0;
        while reads < CALL_READS && !members.iter().all(|id| self.heard.contains(id)) {
            sleep(pause).await;
            match self.read(|_, _| Ok(false)).await? {
                Read::Found | Read::Ended => reads += 1,
                Read::Unavailable => reads = 0,
            }
        }

        let answer = |(id, start)| {
            (id, if self.heard.contains(&id) { Answer::Running } else { Answer::Silent(start) })
        };
        Ok(starts.into_iter().map(answer).collect())
    }

    /// Applies entries until the journal ends, or until `wanted` has returned true for one that
    /// took effect.
    async fn read(
        &mut self,
        mut wanted: impl FnMut(&Entry, &[Outcome]) -> Result<bool, OpenError>,
    ) -> Result<Read, OpenError> {
        // From far away, every read of a busy journal brings new entries, and none finds its end.
        let deadline = Instant::now() + self.options.election_timeout;
        let mut found = false;
        while !found {
            if Instant::now() >= deadline {
                return Ok(Read::Ended);
            }

            let next = self.state.slot().next();
            let records = match self.journal.read(next, READ_BYTES).await {
                Ok(records) if records.is_empty() => return Ok(Read::Ended),
                Ok(records) => records,
                Err(JournalError::Unavailable(_)) => return Ok(Read::Unavailable),
                Err(error) => return Err(error.into()),
            };

            for record in records {
                let entry = decode(record.slot, &record.body, self.level)?;
                let outcomes = self.provenance.apply(self.state, record.slot, &entry);
                *self.last = EntryId { slot: record.slot, nonce: Some(record.nonce) };
                OpenError::check_decided(self.state)?;
                self.heard.extend(entry.commands.iter().filter_map(registered_member));
                found |= !is_void(&outcomes) && wanted(&entry, &outcomes)?;

                // These are all entries that the leader has written since the replay began, and no
                // commit loop moves their values to disk yet.
                if self.state.superseded().is_none() {
                    self.values.make_room((&mut *self.state).into())?;
                }
            }
        }
        Ok(Read::Found)
    }
}

/// Why [`Joiner::read`] has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Read {
    /// The wanted entry is applied.
    Found,
    /// The journal has no further entry, or has had some for an election time-out.
    Ended,
    /// The journal did not answer.
    Unavailable,
}

/// True for an entry with commands that were forwarded in `session`.
fn has_commands_of(message: &LeaderMessage, session: u64) -> bool {
    let LeaderMessage::Entry { body, .. } = message else { return false };
    Entry::decode(body).is_ok_and(|entry| entry.origins.iter().any(|it| it.session == session))
}

fn registered_member(command: &Command) -> Option<MemberId> {
    match command.bare() {
        Command::Presence(Presence::Register { member, .. }) => Some(*member),
        _ => None,
    }
}

/// Refuses a program that is older than the cluster, by its level or by etcd's version.
fn check_version(cluster: &Cluster, local: &LocalMember, level: Level) -> Result<(), OpenError> {
    check_stored(cluster.level(), level, "this member cannot join: the cluster")?;
    match cluster.version() {
        Some(version) if version > local.version => Err(cannot_join(format!(
            "the cluster's version is {version}, and this program speaks {own} at most: start the \
             version of Meridian that the other members run, or downgrade the cluster first \
             (`etcdctl downgrade enable {own}`)",
            own = local.version
        ))),
        _ => Ok(()),
    }
}

/// Turns the first refusal into an error with its remedy.
fn check_outcomes<'a>(outcomes: impl IntoIterator<Item = &'a Outcome>) -> Result<(), OpenError> {
    let Some(refusal) = outcomes.into_iter().find_map(|outcome| outcome.result.as_ref().err())
    else {
        return Ok(());
    };
    Err(cannot_join(match refusal {
        Refusal::TooManyMembers => format!(
            "the cluster has {} members, which is the limit: remove one that is gone (`etcdctl \
             member remove`), or start under its name",
            Cluster::MAX_MEMBERS
        ),
        Refusal::MemberTooLarge => format!(
            "its --name, or one of its URLs, is longer than {} bytes, or it has more than {} URLs \
             of a kind",
            Member::MAX_TEXT,
            Member::MAX_URLS
        ),
        Refusal::PeerUrlExists => {
            "its --initial-advertise-peer-urls belong to another member: give it its own".to_owned()
        }
        refusal => format!("the cluster has changed meanwhile ({refusal:?}): start it again"),
    }))
}

fn cannot_join(cause: impl std::fmt::Display) -> OpenError {
    OpenError::Entry(format!("this member cannot join: {cause}"))
}
