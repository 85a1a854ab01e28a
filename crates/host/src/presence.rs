//! Keeps the catalogue's list of running hosts true.
//!
//! Each host writes that it is up, and probes every other. It cannot tell a dead host from one that
//! it merely cannot reach, so it first writes a suspicion. A host that lives sees that through the
//! journal, and answers by writing that it is up. One that does not answer is set down, and its
//! accounts belong to the others from that revision on.
//!
//! One sign needs no such question: an address that answered as that very process refuses
//! connections, because the process has ended. A host that is far from the journal does not go by
//! that sign for a near one, since a tunnel between the regions may be what refuses.
//!
//! Nor does a host that answers, and says that it cannot serve (`health`). It is set down by one
//! that can.
//!
//! A wrong verdict loses nothing. The host sets itself up again and gets its accounts back. But the
//! two moves are work, and its usual cause is a host with too much of that already. So each wrong
//! verdict doubles the time that the same process gets to answer, or the moves could feed
//! themselves.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, Ailment, Change, Contents, Host, Phase, Presence, placement};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use crate::catalogue::CatalogueError;
use crate::context::{Context, Stage};
use crate::link::{self, LinkError, Purpose, Stream};
use crate::{health, usage};

const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// The time for an answer, besides the round trips.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);
/// The same for a host that has just answered a suspicion, and so is not merely busy.
const CUT_OFF_TIMEOUT: Duration = Duration::from_millis(500);
/// How long after a link was closed a refusal counts as the end of the process, and the pause
/// between the attempts in that time.
const DYING_TIME: Duration = Duration::from_secs(1);
const DYING_PAUSE: Duration = Duration::from_millis(10);
/// The time for a suspected host to answer. One that is cut off from the catalogue's leader learns
/// of the suspicion only from the journal, which it reads once a second.
const ANSWER_TIME: Duration = Duration::from_millis(2500);
/// The round trips to the journal on top of that: the suspected host reads the suspicion, makes
/// sure of the newest contents and writes, and this one reads the answer. Each may take two.
const ANSWER_ROUND_TRIPS: u32 = 8;
/// A verdict that is not written within this time is dropped. A host that was cut off would
/// otherwise deliver all of its verdicts on the others when it is back.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long wrong verdicts lengthen that time, and how often they double it.
const VERDICT_MEMORY: Duration = Duration::from_secs(5 * 60);
const MAX_DOUBLINGS: u32 = 3;
/// The pause before a host that has answered, and is still unreachable, is suspected again.
const SUSPICION_INTERVAL: Duration = Duration::from_secs(5);
/// How long members stay awake after a sign that another host may be writing to their journals. It
/// spans the time between two suspicions, so they stay awake for as long as a partition lasts.
const ALERT_TIME: Duration = Duration::from_secs(15);
/// A catalogue without a leader for this long is not just electing one.
const LEADERLESS_TIME: Duration = Duration::from_secs(2);

/// Publishes this host's record with the given presence.
pub(crate) async fn publish(context: &Context, presence: Presence) -> Result<(), CatalogueError> {
    let plan = |contents: &Contents| {
        let listed = contents.hosts.get(context.name());
        let is_drained = listed.is_some_and(|listed| listed.is_drained);
        let detour_ms = context.neighbours.own_detour_ms();
        let own = Host { presence, is_drained, detour_ms, ..context.parts.identity.clone() };

        // Without a shared journal, any other host is this one under an earlier name.
        let mut changes = Vec::new();
        if !context.parts.is_shared {
            let others = contents.hosts.keys().filter(|name| **name != own.name);
            changes.extend(others.cloned().map(Change::RemoveHost));
        }

        // A process that stops must not overwrite the record of its successor, nor take back that
        // it is leaving.
        let is_allowed = match presence {
            Presence::Up => context.stage() < Stage::Leaving && !health::stays_down(context),
            _ => listed.is_some_and(|listed| listed.process == own.process),
        };
        if !is_allowed {
            return Ok((changes, ()));
        }

        // The load goes in the same change as the host, because the placement tells the releases
        // apart by it.
        let load = contents.loads.get(context.name());
        if presence == Presence::Down {
            changes.push(Change::Load(own.name.clone(), None));
        } else if load.is_none_or(|load| load.process != own.process) {
            if load.is_some() {
                context.crash_noticed.get_or_init(Instant::now);
            }
            changes.push(Change::Load(own.name.clone(), Some(usage::memory_load(context))));
        }
        if listed.is_none_or(|listed| **listed != own) {
            changes.push(Change::Host(own));
        }
        Ok((changes, ()))
    };
    context.catalogue.change(plan).await
}

/// Registers this host, answers suspicions, and decides whether its members may rest. Once it has
/// tried to register, the host serves.
pub(crate) async fn stay_up(context: &Context) -> Infallible {
    // If the catalogue's member has started again, it may have missed a verdict on this host.
    let mut alert_until = Instant::now();
    if context.parts.is_shared && context.stage() == Stage::Serving {
        alert_until += ALERT_TIME;
    }

    if let Err(error) = publish(context, Presence::Up).await {
        tracing::warn!(%error, "cannot register this host yet");
    }
    context.advance(Stage::Serving);

    let mut hosts = context.catalogue.subscribe_to_hosts();
    let mut leader_seen = Instant::now();
    loop {
        let presence = hosts.borrow_and_update().get(context.name()).map(|own| {
            let is_this_process = own.process == context.parts.identity.process;
            if is_this_process { own.presence } else { Presence::Down }
        });
        let is_doubted = presence != Some(Presence::Up) && context.stage() == Stage::Serving;

        let door = context.catalogue.door();
        if door.is_some_and(|door| door.services().engine.cluster().has_leader()) {
            leader_seen = Instant::now();
        }
        if context.parts.is_shared && (is_doubted || leader_seen.elapsed() > LEADERLESS_TIME) {
            alert_until = Instant::now() + ALERT_TIME;
        }
        let may_rest = Instant::now() >= alert_until;
        context.may_rest.send_if_modified(|known| std::mem::replace(known, may_rest) != may_rest);

        if is_doubted
            && !health::stays_down(context)
            && publish(context, Presence::Up).await.is_ok()
        {
            tracing::warn!(
                "this host was not listed as up, and has registered again; if this repeats, check \
                 that the other hosts can reach its peer URL, and that it reaches the database"
            );
        } else if is_doubted || context.parts.is_shared {
            drop(timeout(PROBE_INTERVAL, hosts.changed()).await);
        } else {
            drop(hosts.changed().await);
        }
    }
}

/// Wakes the members of a host that cannot be reached, through the journal. This one runs a member
/// of an account that the other has too, and a resting member would not notice its writes.
pub(crate) async fn alert(context: &Context, host: &Host) {
    // Each answer changes the orders of the account, which then tries that host again at once.
    if context.neighbours.was_alerted_within(host, SUSPICION_INTERVAL) {
        return;
    }

    let is_up = |_: &Contents, listed: &Arc<Host>| listed.presence == Presence::Up;
    // If the catalogue is unavailable, that wakes them as well.
    if set_presence(context, host, Presence::Suspected, None, is_up).await == Ok(true) {
        context.neighbours.note_alert(host);
    }
}

/// Sets the presence of that very process of `host`, if its present record `allows` it. Returns
/// true if it did.
async fn set_presence(
    context: &Context,
    host: &Host,
    presence: Presence,
    ailment: Option<Ailment>,
    allows: impl Fn(&Contents, &Arc<Host>) -> bool + Send + Sync,
) -> Result<bool, CatalogueError> {
    let plan = |contents: &Contents| {
        let listed = contents.hosts.get(&host.name);
        let listed = listed.filter(|it| it.process == host.process && allows(contents, it));
        let change =
            listed.map(|listed| Change::Host(Host { presence, ailment, ..Host::clone(listed) }));
        Ok((change.into_iter().collect(), listed.is_some()))
    };
    context.catalogue.change(plan).await
}

/// Probes each other host that is not down.
pub(crate) async fn watch_others(context: &Arc<Context>) -> Infallible {
    let mut hosts = context.catalogue.subscribe_to_hosts();
    let mut tasks = JoinSet::new();
    let mut watches: BTreeMap<u64, Watch> = BTreeMap::new();
    loop {
        let mut others = hosts.borrow_and_update().clone();
        others.remove(context.name());
        watches.retain(|process, _| others.values().any(|host| host.process == *process));
        context.neighbours.retain(|name| others.contains_key(name));
        while tasks.try_join_next().is_some() {}

        for host in others.into_values() {
            let watch = watches.entry(host.process).or_default();
            if host.presence == Presence::Down {
                watch.stop();
            } else if watch.prober.is_none() {
                let answer_time = watch.answer_time();
                let prober = Prober { context: Arc::clone(context), host, answer_time };
                watch.prober = Some(tasks.spawn(prober.run()));
            }
        }

        drop(hosts.changed().await);
    }
}

/// What this host keeps about one process of another.
#[derive(Default)]
struct Watch {
    prober: Option<AbortHandle>,
    /// How often the process was set down within the time that verdicts are remembered.
    verdicts: u32,
    last_verdict: Option<Instant>,
}

impl Watch {
    fn stop(&mut self) {
        let Some(prober) = self.prober.take() else { return };
        prober.abort();
        if self.last_verdict.is_some_and(|at| at.elapsed() > VERDICT_MEMORY) {
            self.verdicts = 0;
        }
        self.verdicts += 1;
        self.last_verdict = Some(Instant::now());
    }

    fn answer_time(&self) -> AnswerTime {
        let extended = ANSWER_TIME * 2_u32.pow(self.verdicts.min(MAX_DOUBLINGS));
        AnswerTime { extended, until: Instant::now() + VERDICT_MEMORY }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The time that a process gets to answer a suspicion.
struct AnswerTime {
    extended: Duration,
    until: Instant,
}

impl AnswerTime {
    fn now(&self) -> Duration {
        if Instant::now() < self.until { self.extended } else { ANSWER_TIME }
    }
}

/// The answer to a probe, which is one byte. A host of an earlier release answers 0, and ignores
/// what it is answered.
#[derive(Clone, Copy)]
struct Answer {
    ailment: Option<Ailment>,
    /// The prober's process is marked down in the catalogue of the host that answers.
    is_prober_down: bool,
}

impl Answer {
    const DATABASE: u8 = 1;
    const DISK: u8 = 2;
    const PROBER_DOWN: u8 = 4;

    fn encode(self) -> u8 {
        let ailment = match self.ailment {
            None => 0,
            Some(Ailment::Database) => Self::DATABASE,
            Some(Ailment::Disk) => Self::DISK,
        };
        ailment | if self.is_prober_down { Self::PROBER_DOWN } else { 0 }
    }

    const fn decode(byte: u8) -> Self {
        let ailment = match byte & (Self::DATABASE | Self::DISK) {
            0 => None,
            Self::DISK => Some(Ailment::Disk),
            _ => Some(Ailment::Database),
        };
        Self { ailment, is_prober_down: byte & Self::PROBER_DOWN != 0 }
    }
}

/// Answers the probes of the process `prober`, until it is silent.
pub(crate) async fn answer_probes(
    context: &Context,
    mut stream: Stream,
    prober: Option<u64>,
) -> io::Result<()> {
    let hosts = context.catalogue.subscribe_to_hosts();
    let is_prober = |host: &&Arc<Host>| Some(host.process) == prober;
    loop {
        timeout(ALERT_TIME, stream.read_u8()).await??;
        let presence = hosts.borrow().values().find(is_prober).map(|host| host.presence);
        let is_prober_down = presence == Some(Presence::Down);
        stream
            .write_u8(Answer { ailment: context.health.ailment(), is_prober_down }.encode())
            .await?;
        stream.flush().await?;
    }
}

/// Watches one process of another host.
struct Prober {
    context: Arc<Context>,
    host: Arc<Host>,
    answer_time: AnswerTime,
}

impl Prober {
    async fn run(self) {
        let mut last_answer: Option<Instant> = None;
        let mut next_suspicion = Instant::now();
        loop {
            let limit = PROBE_TIMEOUT + link::ROUND_TRIPS * self.round_trip();
            let link = timeout(limit, self.context.link(&self.host, Purpose::Probe)).await;
            let error = match link {
                Ok(Ok(stream)) => {
                    let error = self.probe(stream).await;
                    last_answer = (error.kind() != io::ErrorKind::TimedOut).then(Instant::now);
                    error
                }
                Ok(Err(error)) => error.into(),
                Err(late) => late.into(),
            };
            self.context.neighbours.note_no_answer(&self.host);

            // A process that ends closes its links and its listener one after the other, so the
            // refusal may take a few attempts.
            let has_just_answered = last_answer.is_some_and(|at| at.elapsed() < DYING_TIME);
            if has_just_answered && error.kind() != io::ErrorKind::ConnectionRefused {
                sleep(DYING_PAUSE).await;
                continue;
            }

            let is_far = self.context.is_far(&self.context.catalogue.contents(), &self.host);
            if has_just_answered && !is_far {
                let runs = |listed: &Arc<Host>| listed.presence != Presence::Down;
                self.declare(Presence::Down, runs, &error).await;
            } else if Instant::now() >= next_suspicion && self.suspect(&error).await {
                next_suspicion = Instant::now() + SUSPICION_INTERVAL;
                self.check_cut_off().await;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    fn round_trip(&self) -> Duration {
        self.context.neighbours.round_trip(&self.host)
    }

    /// Notes that only the way between the two hosts is lost, if the other has answered a suspicion
    /// and still takes no link.
    async fn check_cut_off(&self) {
        let listed = self.context.catalogue.contents().hosts.get(&self.host.name).cloned();
        if !listed.is_some_and(|it| it.process == self.host.process && it.is_running()) {
            return;
        }

        let limit = CUT_OFF_TIMEOUT + link::ROUND_TRIPS * self.round_trip();
        let link = timeout(limit, self.context.link(&self.host, Purpose::Probe)).await;
        if matches!(link, Err(_) | Ok(Err(LinkError::Unreachable(_)))) {
            self.context.neighbours.note_cut_off(&self.host);
        }
    }

    /// Sets down a host that has been saying since `since` that it cannot serve, if this one can.
    async fn take_over(&self, ailment: Ailment, since: Instant) {
        // Two answers are needed, and more from a process whose verdicts have proved wrong.
        let health = &self.context.health;
        let patience = PROBE_INTERVAL / 2 + (self.answer_time.now() - ANSWER_TIME);
        if since.elapsed() < patience || !health.is_witness_of(ailment) {
            return;
        }

        // This is asked again after the change's own read. If the database has failed for all, that
        // read was slow, and this host is no witness any more.
        let allows = |contents: &Contents, listed: &Arc<Host>| {
            let is_up = contents.hosts.get(self.context.name()).is_some_and(|own| own.is_running());
            is_up
                && listed.is_running()
                && health.is_witness_of(ailment)
                && (ailment == Ailment::Database || is_replaceable(contents, listed))
        };
        let set = set_presence(&self.context, &self.host, Presence::Down, Some(ailment), allows);
        if timeout(VERDICT_TIMEOUT, set).await == Ok(Ok(true)) {
            tracing::warn!(host = self.host.name, ?ailment, "a host cannot serve, and is down");
        }
    }

    /// Returns false if the catalogue is unavailable, so that the host could not be asked.
    async fn suspect(&self, error: &io::Error) -> bool {
        let is_up = |listed: &Arc<Host>| listed.presence == Presence::Up;
        if !self.declare(Presence::Suspected, is_up, error).await {
            return false;
        }
        let asked = self.context.catalogue.contents().hosts.get(&self.host.name).cloned();
        let Some(asked) = asked else { return true };

        let mut hosts = self.context.catalogue.subscribe_to_hosts();
        let answered = hosts.wait_for(|hosts| hosts.get(&self.host.name).is_some_and(is_up));
        let travel = ANSWER_ROUND_TRIPS * self.context.neighbours.longer_detour(&asked);
        if timeout(self.answer_time.now() + travel, answered).await.is_err() {
            // Identities are compared, because an equal record may be a later suspicion, written
            // after an answer that this host has missed.
            let is_silent = |listed: &Arc<Host>| {
                Arc::ptr_eq(listed, &asked)
                    && matches!(listed.presence, Presence::Suspected | Presence::Leaving)
            };
            self.declare(Presence::Down, is_silent, error).await;
        }
        true
    }

    /// As [`set_presence`], for the watched process, and with a line in the log. Returns false if
    /// the catalogue has not answered in time.
    async fn declare(
        &self,
        presence: Presence,
        allows: impl Fn(&Arc<Host>) -> bool + Send + Sync,
        error: &io::Error,
    ) -> bool {
        // If the others have set this host down, it is the one that was cut off.
        let allows = |contents: &Contents, listed: &Arc<Host>| {
            let own = contents.hosts.get(self.context.name());
            own.is_none_or(|own| own.presence != Presence::Down) && allows(listed)
        };

        let set = set_presence(&self.context, &self.host, presence, None, allows);
        match timeout(VERDICT_TIMEOUT, set).await {
            Ok(Ok(false)) => {}
            Ok(Ok(true)) if presence == Presence::Down => {
                tracing::warn!(host = self.host.name, %error, "a host is down");
            }
            Ok(Ok(true)) => tracing::warn!(host = self.host.name, %error, "cannot reach a host"),
            // The verdict would be out of date when the catalogue is back. The next probe decides.
            Ok(Err(_)) | Err(_) => return false,
        }
        true
    }

    /// Exchanges a byte at each interval, and returns the error that ends that.
    async fn probe(&self, mut stream: Stream) -> io::Error {
        let mut ailing_since = None;
        loop {
            let sent = Instant::now();
            let exchange = async {
                stream.write_u8(0).await?;
                stream.flush().await?;
                stream.read_u8().await
            };
            let answer = match timeout(PROBE_TIMEOUT + self.round_trip(), exchange).await {
                Ok(Ok(byte)) => Answer::decode(byte),
                Ok(Err(error)) => return error,
                Err(late) => return late.into(),
            };
            self.context.neighbours.note_answer(
                &self.host,
                sent.elapsed(),
                answer.ailment.is_some(),
            );

            // The catalogue of a host without the database may be out of date.
            if answer.ailment != Some(Ailment::Database) {
                self.context.health.hear(answer.is_prober_down);
            }
            match answer.ailment {
                Some(ailment) => self.take_over(ailment, *ailing_since.get_or_insert(sent)).await,
                None => ailing_since = None,
            }

            // The pause is a read, so that the end of the other process is noticed at once.
            if let Ok(Err(error)) = timeout(PROBE_INTERVAL, stream.read_u8()).await {
                return error;
            }
        }
    }
}

/// True if every account of `host` has another host that may lead it.
fn is_replaceable(contents: &Contents, host: &Host) -> bool {
    let has_leader = |hosts: Vec<&Arc<Host>>| hosts.first().is_some_and(|first| !first.is_observer);
    let is_stranded = |account: &Account| {
        has_leader(placement::hosts(contents, account))
            && !has_leader(placement::hosts_without(contents, account, &host.name))
    };
    !contents.accounts().any(|account| account.phase == Phase::Active && is_stranded(account))
}
