//! Probes the other hosts for the failure detector, and answers their probes.
//!
//! While a host is lost, this one also tries to reach it through a third. If that works, all links
//! take this bypass, and no account has to move or to be loaded twice.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use account::place::DEFAULT;
use account::{Host, HostFault, Presence};
use basics::Backoff;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::verdicts;
use crate::context::Context;
use crate::detector::times::{BEAT, FAILURE, PROBATION, SLOW_BEAT, STALL};
use crate::detector::{Answer, Condition, LinkFailure, Observation, Resource};
use crate::links::link::{self, LinkError, Purpose, Stream};

/// The hosts that are asked at a time to connect this one to another.
const BYPASSES_TRIED: usize = 3;

/// A probe is one byte. An earlier release sends 0, and reads only one byte in return. `c723b8ad`
/// answers with the probe itself, so this must have none of the bits of an answer.
const READS_DETAILS: u8 = 16;
/// The bits of an answer's byte. With `DETAILS`, the whole [`Answer`] follows.
const FAULT_BITS: [(HostFault, u8); 2] = [(HostFault::Database, 1), (HostFault::Disk, 2)];
const PROBER_DOWN: u8 = 4;
const DETAILS: u8 = 8;

/// Probes each other host whose process has not ended.
pub(crate) async fn probe_others(context: &Arc<Context>) -> ! {
    let mut hosts = context.catalogue.subscribe_to_hosts();
    // Dropping a set ends its one task.
    let mut probers: BTreeMap<u64, JoinSet<!>> = BTreeMap::new();
    loop {
        let mut others = hosts.borrow_and_update().clone();
        others.retain(|name, host| name != context.name() && !host.has_ended());
        probers.retain(|process, _| others.values().any(|host| host.process == *process));

        // The detector ignores the samples of a process until it has seen its record.
        verdicts::update(context);
        for host in others.into_values() {
            probers.entry(host.process).or_insert_with(|| {
                JoinSet::from_iter([Prober { context: Arc::clone(context), host }.run()])
            });
        }
        drop(hosts.changed().await);
    }
}

/// Answers the probes of the process `prober`, until it is silent.
pub(crate) async fn answer_probes(
    context: &Context,
    mut stream: Stream,
    prober: Option<u64>,
) -> io::Result<()> {
    loop {
        let probe = timeout(PROBATION, stream.read_u8()).await??;
        let mut answer = Answer { troubles: context.health.troubles(), ..Answer::default() };
        answer.accounts_revision = Some(context.catalogue.contents().accounts_revision);
        if let Some(prober) = context.host_of(prober) {
            answer.is_prober_down = prober.presence == Presence::Down;
            answer.prober_exclusions = context.health.verdicts().exclusions_of(&prober.name);
        }
        write_answer(&mut stream, probe, &answer).await?;
    }
}

async fn write_answer(stream: &mut Stream, probe: u8, answer: &Answer) -> io::Result<()> {
    if probe == READS_DETAILS && *answer != Answer::default() {
        stream.write_u8(DETAILS).await?;
        return link::send(stream, answer).await;
    }

    let has = |fault| answer.troubles.contains(&(Resource::of(fault), Condition::Failed));
    let faults: u8 = FAULT_BITS.iter().filter(|(fault, _)| has(*fault)).map(|(_, bit)| bit).sum();
    stream.write_u8(faults | if answer.is_prober_down { PROBER_DOWN } else { 0 }).await?;
    stream.flush().await
}

async fn read_answer(stream: &mut Stream) -> io::Result<Answer> {
    let byte = stream.read_u8().await?;
    if byte & DETAILS != 0 {
        return link::receive(stream).await;
    }

    let faults = FAULT_BITS.iter().filter(|(_, bit)| byte & bit != 0);
    let troubles = faults.map(|(fault, _)| (Resource::of(*fault), Condition::Failed)).collect();
    Ok(Answer { troubles, is_prober_down: byte & PROBER_DOWN != 0, ..Answer::default() })
}

/// Probes one process of another host.
struct Prober {
    context: Arc<Context>,
    host: Arc<Host>,
}

/// A link for probes, and the host that it goes through.
struct Link {
    stream: Stream,
    bypass: Option<Arc<Host>>,
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.take_way(None);
    }
}

impl Prober {
    async fn run(self) -> ! {
        let mut link = self.connect().await;
        loop {
            self.context.health.note_new_link(&self.host);
            verdicts::update(&self.context);
            self.take_way(link.bypass.clone());
            link = tokio::select! {
                biased;
                Err(error) = self.probe(&mut link.stream) => {
                    match link.bypass {
                        None => self.fail(LinkFailure::Closed, &error),
                        // The end of a bypass says nothing of the process behind it.
                        Some(_) => self.fail(LinkFailure::Unanswered, &error),
                    }
                    self.take_way(None);
                    self.connect().await
                }
                new = self.connect_once_lost() => new,
                new = self.return_to_direct_way(), if link.bypass.is_some() => new,
            };
        }
    }

    fn take_way(&self, bypass: Option<Arc<Host>>) {
        if !self.context.health.set_bypass(&self.host, bypass.clone()) {
            return;
        }
        let host = self.host.name.as_str();
        match bypass {
            Some(it) => {
                tracing::warn!(host, through = it.name, "a host answers only through another")
            }
            None => tracing::info!(host, "links to a host no longer go through another"),
        }
    }

    fn fail(&self, failure: LinkFailure, error: &io::Error) {
        if failure == LinkFailure::Refused {
            self.context.freshness.lock().note_refusal(self.host.process);
        }
        let failed = Observation::LinkFailed(self.host.process, failure, error.to_string());
        self.context.health.observe(failed);
    }

    async fn probe(&self, stream: &mut Stream) -> io::Result<!> {
        let health = &self.context.health;
        loop {
            let sent = Instant::now();
            health.observe(Observation::ProbeSent(self.host.process));
            stream.write_u8(READS_DETAILS).await?;
            stream.flush().await?;
            let answer = read_answer(stream).await?;
            let has_news = self.has_news(&answer) || basics::planted("nobody-vouches");
            self.context.freshness.lock().note_answer(self.host.process, sent, has_news);
            health.observe(Observation::Answered(self.host.process, answer));

            // The pause is a read, so that the end of the other process is noticed at once.
            if let Ok(read) = timeout(health.probe_pause(&self.host), stream.read_u8()).await {
                read?;
            }
        }
    }

    /// True if the other host may have a change of an account that this one lacks.
    fn has_news(&self, answer: &Answer) -> bool {
        match answer.accounts_revision {
            Some(revision) => revision > self.context.catalogue.contents().revision,
            None => !answer.troubles.contains(&(Resource::backend(DEFAULT), Condition::Failed)),
        }
    }

    async fn until_lost(&self) {
        self.context.health.until(|it| it.is_lost(&self.host.name)).await;
    }

    /// A host that is only busy answers late, and long before it would finish a handshake. So the
    /// old link stays in use meanwhile.
    async fn connect_once_lost(&self) -> Link {
        loop {
            self.until_lost().await;
            tokio::select! {
                biased;
                () = self.context.health.until(|it| !it.is_lost(&self.host.name)) => {}
                link = self.connect() => return link,
            }
        }
    }

    async fn connect(&self) -> Link {
        tokio::select! {
            biased;
            link = self.connect_directly() => link,
            link = self.connect_through_another() => link,
        }
    }

    /// A process that ends closes its links and its listener one after the other, so the first
    /// attempts follow each other closely.
    async fn connect_directly(&self) -> Link {
        let mut backoff = Backoff::new(BEAT / 10, SLOW_BEAT / 2);
        loop {
            match self.open(None, FAILURE).await {
                Ok(link) => return link,
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    self.fail(LinkFailure::Refused, &error);
                }
                Err(error) => self.fail(LinkFailure::Unanswered, &error),
            }
            sleep(backoff.next_pause()).await;
        }
    }

    async fn connect_through_another(&self) -> Link {
        loop {
            self.until_lost().await;
            let began = Instant::now();
            let attempts = self.bypasses().into_iter().map(|it| self.open(Some(it), 2 * FAILURE));
            let mut attempts = FuturesUnordered::from_iter(attempts);
            while let Some(attempt) = attempts.next().await {
                // A host that was only busy answers either way now.
                if let Ok(link) = attempt {
                    return self.open(None, STALL + began.elapsed()).await.unwrap_or(link);
                }
            }
            sleep(SLOW_BEAT / 2).await;
        }
    }

    async fn return_to_direct_way(&self) -> Link {
        loop {
            sleep(PROBATION / 2).await;
            if let Ok(link) = self.open(None, FAILURE).await {
                return link;
            }
        }
    }

    /// Opens a link within `time`, besides the round trips.
    async fn open(&self, bypass: Option<Arc<Host>>, time: Duration) -> io::Result<Link> {
        let limit = time + link::ROUND_TRIPS * self.context.health.round_trip(&self.host);
        let opening = self.context.links.open_by(bypass.as_deref(), &self.host, Purpose::Probe);
        let opened: Result<_, LinkError> = timeout(limit, Box::pin(opening)).await?;
        Ok(Link { stream: opened?, bypass })
    }

    /// Hosts that could connect this one to the probed one. They are in the region of one of the
    /// two, so that the way is no longer than before.
    fn bypasses(&self) -> Vec<Arc<Host>> {
        let context = &self.context;
        let could_help = |other: &&Arc<Host>| {
            other.is_running()
                && ![context.name(), &self.host.name].contains(&other.name.as_str())
                && [context.region(), &self.host.region].contains(&other.region.as_str())
                && !context.health.is_lost(other)
                && context.health.bypass(other).is_none()
        };
        let contents = context.catalogue.contents();
        contents.hosts.values().filter(could_help).take(BYPASSES_TRIED).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_earlier_release_gets_one_byte_and_this_one_the_whole_answer() {
        let (one, other) = tokio::io::duplex(1024);
        let (mut one, mut other): (Stream, Stream) = (Box::new(one), Box::new(other));
        let disk = (Resource::Disk, Condition::Failed);
        let short =
            Answer { troubles: vec![disk.clone()], is_prober_down: true, ..Answer::default() };
        let troubles = vec![(Resource::backend("east"), Condition::Failed), disk];
        let whole = Answer { troubles, ..short.clone() };

        for probe in [0, 0, READS_DETAILS] {
            write_answer(&mut one, probe, &whole).await.unwrap();
        }
        assert_eq!(other.read_u8().await.unwrap(), 6);
        assert_eq!(read_answer(&mut other).await.unwrap(), short);
        assert_eq!(read_answer(&mut other).await.unwrap(), whole);
    }

    #[tokio::test]
    async fn a_release_that_echoes_the_probe_has_no_trouble() {
        let (own, mut other) = tokio::io::duplex(1);
        other.write_u8(READS_DETAILS).await.unwrap();

        let mut stream: Stream = Box::new(own);
        assert_eq!(read_answer(&mut stream).await.unwrap(), Answer::default());
    }
}
