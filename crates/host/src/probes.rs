//! Probes the other hosts, and sets down those that have ended or cannot serve.
//!
//! A host that does not answer is suspected (`presence`). Meanwhile this one tries to reach it
//! through a third. If that works, all links take this
//! bypass, and no account has to move or to be loaded twice.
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

use account::{Account, Ailment, Contents, Host, Phase, Presence, placement};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use crate::context::Context;
use crate::link::{self, LinkError, Purpose, Stream};
use crate::presence::{ALERT_TIME, PROBE_INTERVAL, SUSPICION_INTERVAL, set_presence};

/// The time for an answer, besides the round trips.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);
/// The same for a host that has just answered in another way, and so is not merely busy.
const CUT_OFF_TIMEOUT: Duration = Duration::from_millis(200);
/// The hosts that are asked at a time to connect this one to another.
const BYPASSES_TRIED: usize = 3;
/// How long after a link was closed a refusal counts as the end of the process, and the pause
/// between the attempts in that time.
const DYING_TIME: Duration = Duration::from_secs(1);
const DYING_PAUSE: Duration = Duration::from_millis(10);
/// The time for a suspected host to answer. One that is cut off from the catalogue's leader learns
/// of the suspicion only from the journal, which it reads once a second.
const ANSWER_TIME: Duration = Duration::from_millis(2500);
/// The part of that which it does not get if it could answer through a third host.
const TIME_FOR_CUT_OFF: Duration = Duration::from_secs(1);
/// The round trips to the journal on top of that: the suspected host reads the suspicion, makes
/// sure of the newest contents and writes, and this one reads the answer. Each may take two.
const ANSWER_ROUND_TRIPS: u32 = 8;
/// A verdict that is not written within this time is dropped. A host that was cut off would
/// otherwise deliver all of its verdicts on the others when it is back.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(5);
/// A verdict counts as wrong if the process is up again within this time.
const QUICK_RETURN: Duration = Duration::from_secs(15);
/// How long wrong verdicts lengthen that time, and how often they double it.
const VERDICT_MEMORY: Duration = Duration::from_secs(5 * 60);
const MAX_DOUBLINGS: u32 = 3;

/// Probes each other host that is not down.
pub(crate) async fn watch_others(context: &Arc<Context>) -> Infallible {
    let mut hosts = context.catalogue.subscribe_to_hosts();
    let mut tasks = JoinSet::new();
    let mut watches: BTreeMap<u64, Watch> = BTreeMap::new();
    loop {
        hosts.mark_unchanged();
        let contents = context.catalogue.contents();
        let mut others = contents.hosts.clone();
        others.remove(context.name());
        watches.retain(|process, _| others.values().any(|host| host.process == *process));
        context.neighbours.retain(|name| others.contains_key(name));
        while tasks.try_join_next().is_some() {}

        for host in others.into_values() {
            let watch = watches.entry(host.process).or_default();
            if host.presence == Presence::Down {
                if watch.prober.is_some() {
                    log_departure(context, &contents, &host);
                }
                watch.stop();
            } else if watch.prober.is_none() {
                let answer_time = watch.resume();
                let prober = Prober { context: Arc::clone(context), host, answer_time };
                watch.prober = Some(tasks.spawn(prober.run()));
            }
        }

        drop(hosts.changed().await);
    }
}

/// Says why `host` is down. This goes by the catalogue, because the prober that writes a verdict
/// may never learn of its success: the verdict itself ends it, and a late answer interrupts it.
fn log_departure(context: &Context, contents: &Contents, host: &Host) {
    if let Some(ailment) = host.ailment {
        tracing::warn!(host = host.name, ?ailment, "a host cannot serve, and is down");
    } else if contents.load_of(host).is_some() {
        let error = context.neighbours.why_lost(host);
        let error = error.as_deref().unwrap_or("it has not answered another host, or too late");
        tracing::warn!(host = host.name, error, "a host is down");
    } else {
        // A host that stops in order removes its load.
        tracing::info!(host = host.name, "a host has stopped");
    }
}

/// What this host keeps about one process of another.
#[derive(Default)]
struct Watch {
    prober: Option<AbortHandle>,
    /// How often the process was wrongly set down within the time that verdicts are remembered.
    mistakes: u32,
    last_verdict: Option<Instant>,
}

impl Watch {
    fn stop(&mut self) {
        let Some(prober) = self.prober.take() else { return };
        prober.abort();
        if self.last_verdict.is_some_and(|at| at.elapsed() > VERDICT_MEMORY) {
            self.mistakes = 0;
        }
        self.last_verdict = Some(Instant::now());
    }

    /// Notes that the process is up, and returns the time that it gets to answer from now on.
    fn resume(&mut self) -> AnswerTime {
        if self.last_verdict.is_some_and(|at| at.elapsed() < QUICK_RETURN) {
            self.mistakes += 1;
        }
        let extended = ANSWER_TIME * 2_u32.pow(self.mistakes.min(MAX_DOUBLINGS));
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

/// Has the links to a prober's host take a bypass, for as long as it exists.
struct Bypassed<'a>(&'a Prober);

impl Drop for Bypassed<'_> {
    fn drop(&mut self) {
        let Prober { context, host, .. } = self.0;
        context.neighbours.set_bypass(host, None);
        tracing::info!(host = host.name, "links to a host no longer go through another");
    }
}

impl Prober {
    async fn run(self) {
        let mut next_suspicion = Instant::now();
        let mut stream = self.reach(None, &mut next_suspicion).await;
        loop {
            let error = self.probe(&mut stream).await;
            let is_overdue = error.kind() == io::ErrorKind::TimedOut;

            // A host that is only busy answers late, and long before it would finish a handshake.
            tokio::select! {
                biased;
                Ok(_) = stream.read_u8(), if is_overdue => {}
                new = self.reach(Some(error), &mut next_suspicion) => stream = new,
            }
        }
    }

    /// Returns a direct link. Until there is one, it uses a bypass or has the host set down.
    /// `broken` is the error that has ended the last link.
    async fn reach(&self, mut broken: Option<io::Error>, next_suspicion: &mut Instant) -> Stream {
        let was_closed = broken.as_ref().is_some_and(|it| it.kind() != io::ErrorKind::TimedOut);
        let closed_at = was_closed.then(Instant::now);
        loop {
            let limit = PROBE_TIMEOUT + link::ROUND_TRIPS * self.round_trip();
            let error = match broken.take() {
                Some(error) => error,
                None => match timeout(limit, self.link_by(None)).await {
                    Ok(Ok(stream)) => return stream,
                    Ok(Err(error)) => error.into(),
                    Err(late) => late.into(),
                },
            };
            self.context.neighbours.note_no_answer(&self.host, &error);

            // A process that ends closes its links and its listener one after the other, so the
            // refusal may take a few attempts.
            let has_just_answered = closed_at.is_some_and(|at| at.elapsed() < DYING_TIME);
            if has_just_answered && error.kind() != io::ErrorKind::ConnectionRefused {
                sleep(DYING_PAUSE).await;
                continue;
            }

            let is_far = self.context.is_far(&self.context.catalogue.contents(), &self.host);
            if has_just_answered && !is_far {
                let runs = |listed: &Arc<Host>| listed.presence != Presence::Down;
                self.declare(Presence::Down, runs).await;
                sleep(PROBE_INTERVAL).await;
                continue;
            }

            let found = tokio::select! {
                biased;
                Some(found) = self.find_bypass() => Some(found),
                () = self.accuse(&error, next_suspicion) => None,
            };
            if let Some((bypass, stream)) = found {
                self.probe_through(bypass, stream).await;
            }
        }
    }

    /// Suspects the host if that is due, and pauses.
    async fn accuse(&self, error: &io::Error, next_suspicion: &mut Instant) {
        if Instant::now() >= *next_suspicion && self.suspect(error).await {
            *next_suspicion = Instant::now() + SUSPICION_INTERVAL;
            self.check_cut_off().await;
        }
        sleep(PROBE_INTERVAL).await;
    }

    async fn link_by(&self, bypass: Option<&Host>) -> Result<Stream, LinkError> {
        self.context.links.open_by(bypass, &self.host, Purpose::Probe).await
    }

    /// True if the host answers a direct link within `time`, besides the round trips.
    async fn answers_directly(&self, time: Duration) -> bool {
        let link = timeout(time + link::ROUND_TRIPS * self.round_trip(), self.link_by(None)).await;
        matches!(link, Ok(Ok(_) | Err(LinkError::Refused(_))))
    }

    /// Hosts that could connect this one to the watched one. They are in the region of one of the
    /// two, so that the way is no longer than before.
    fn bypasses(&self) -> Vec<Arc<Host>> {
        let context = &self.context;
        let could_help = |other: &&Arc<Host>| {
            other.is_running()
                && ![context.name(), &self.host.name].contains(&other.name.as_str())
                && [context.region(), &self.host.region].contains(&other.region.as_str())
                && context.neighbours.answers_directly(other)
        };
        let contents = context.catalogue.contents();
        contents.hosts.values().filter(could_help).take(BYPASSES_TRIED).cloned().collect()
    }

    /// A host through which the watched one answers, although it still does not directly.
    async fn find_bypass(&self) -> Option<(Arc<Host>, Stream)> {
        let others = self.bypasses();
        let attempt = async |other: &Arc<Host>| {
            Some((Arc::clone(other), self.link_by(Some(other)).await.ok()?))
        };
        let mut attempts: FuturesUnordered<_> = others.iter().map(attempt).collect();

        let began = Instant::now();
        while let Some(attempt) = attempts.next().await {
            // A host that was only busy answers either way now.
            if attempt.is_some() && !self.answers_directly(CUT_OFF_TIMEOUT + began.elapsed()).await
            {
                return attempt;
            }
        }
        None
    }

    /// Has all links to the host take `bypass`, until that fails or the direct way is back.
    async fn probe_through(&self, bypass: Arc<Host>, mut stream: Stream) {
        let host = self.host.name.as_str();
        tracing::warn!(host, through = bypass.name, "a host answers only through another");
        self.context.neighbours.set_bypass(&self.host, Some(bypass));
        let _bypassed = Bypassed(self);

        let direct_way = async {
            sleep(SUSPICION_INTERVAL).await;
            while !self.answers_directly(PROBE_TIMEOUT).await {
                sleep(SUSPICION_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            _ = self.probe(&mut stream) => {}
            () = direct_way => {}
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

        if !self.answers_directly(2 * CUT_OFF_TIMEOUT).await {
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
        drop(timeout(VERDICT_TIMEOUT, set).await);
    }

    /// Returns false if the catalogue is unavailable, so that the host could not be asked.
    async fn suspect(&self, error: &io::Error) -> bool {
        let is_up = |listed: &Arc<Host>| listed.presence == Presence::Up;
        let Some(is_new) = self.declare(Presence::Suspected, is_up).await else { return false };
        if is_new {
            tracing::warn!(host = self.host.name, %error, "cannot reach a host");
        }
        let asked = self.context.catalogue.contents().hosts.get(&self.host.name).cloned();
        let Some(asked) = asked else { return true };

        let mut hosts = self.context.catalogue.subscribe_to_hosts();
        let answered = hosts.wait_for(|hosts| hosts.get(&self.host.name).is_some_and(is_up));
        let travel = ANSWER_ROUND_TRIPS * self.context.neighbours.longer_detour(&asked);
        let spared = if self.bypasses().is_empty() { Duration::ZERO } else { TIME_FOR_CUT_OFF };
        if timeout(self.answer_time.now() - spared + travel, answered).await.is_err() {
            // Identities are compared, because an equal record may be a later suspicion, written
            // after an answer that this host has missed.
            let is_silent = |listed: &Arc<Host>| {
                Arc::ptr_eq(listed, &asked)
                    && matches!(listed.presence, Presence::Suspected | Presence::Leaving)
            };
            self.declare(Presence::Down, is_silent).await;
        }
        true
    }

    /// As [`set_presence`], for the watched process. Returns `None` if the catalogue has not
    /// answered in time. The verdict would be out of date later, so the next probe decides.
    async fn declare(
        &self,
        presence: Presence,
        allows: impl Fn(&Arc<Host>) -> bool + Send + Sync,
    ) -> Option<bool> {
        // If the others have set this host down, it is the one that was cut off.
        let allows = |contents: &Contents, listed: &Arc<Host>| {
            let own = contents.hosts.get(self.context.name());
            own.is_none_or(|own| own.presence != Presence::Down) && allows(listed)
        };

        let set = set_presence(&self.context, &self.host, presence, None, allows);
        timeout(VERDICT_TIMEOUT, set).await.ok()?.ok()
    }

    /// Exchanges a byte at each interval, and returns the error that ends that.
    async fn probe(&self, stream: &mut Stream) -> io::Error {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_process_that_is_soon_up_again_gets_more_time_to_answer() {
        let mut watch = Watch::default();
        for (away, expected) in [(60, 2500), (3, 5000), (60, 5000), (3, 10_000)] {
            watch.prober = Some(tokio::spawn(async {}).abort_handle());
            watch.stop();
            sleep(Duration::from_secs(away)).await;
            assert_eq!(watch.resume().now().as_millis(), expected);
        }
    }
}
