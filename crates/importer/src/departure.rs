//! Waits until no member of the source can answer a client any more.
//!
//! A fenced etcd still answers reads. If the store took writes meanwhile, a client that knows both
//! would get lists that lack them, and nothing would tell it. So each member must be seen to be
//! gone: its address refuses connections or has been taken over by the store, and a watch that was
//! open on it has ended. Silence proves nothing, because the member may only be cut off from here.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use config::Url;
use futures::future::join_all;
use observe::progress::Lines;
use remote::{Client, Failure, Refusal, Remote};
use state::Revision;
use tokio::time::timeout;
use wire::etcdserverpb as pb;
use wire::import::PositionResponse;

use super::driver::{Driver, Link};
use super::feed::Feed;
use super::halt::Halt;
use super::settings::CutOver;
use super::source::{STATUS, Source, SourceKind};
use super::target::POSITION;

const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// An address that has not answered a probe by then is asked again.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const SILENT: &str = "(which is silent)";

/// The members of the source that are to stop.
pub(super) struct Departure<'a> {
    pub(super) driver: &'a Driver,
    /// Has no login, because nobody can check a password while the members stop.
    pub(super) prober: &'a Client<'a>,
    pub(super) settings: &'a CutOver,
    pub(super) import_id: u64,
    pub(super) addresses: Vec<Url>,
    /// A watch for each address, from the last revision that the store has.
    pub(super) watches: Vec<Feed>,
    pub(super) last_revision: Revision,
    /// A deletion is only the end of a lease, which the store will see to as well.
    pub(super) ignores_deletions: bool,
}

/// What a probe has found at an address.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Presence {
    Gone,
    Answers,
    Unknown,
}

/// Connects to every member of the source, at each of its addresses that answers.
///
/// A tunnel or a load balancer can refuse connections while the member behind it runs. So only an
/// address that the member advertises counts as proof.
pub(super) fn find_members<'a>(
    client: &Client<'_>,
    remote: &Remote,
    source: &Source<'a>,
    settings: &CutOver,
) -> Result<Vec<Link<'a>>, Halt> {
    let driver = source.link.driver;
    let listed: pb::MemberListResponse =
        source.link.call("etcdserverpb.Cluster/MemberList", &pb::MemberListRequest::default())?;
    let mut urls = remote.endpoints.clone();
    let mut advertised = BTreeSet::new();
    let mut unseen = BTreeMap::new();
    if source.kind == SourceKind::Etcd {
        // A member without a name has never started.
        for member in listed.members.iter().filter(|member| !member.name.is_empty()) {
            unseen
                .insert(member.id, format!("{} ({})", member.name, member.client_ur_ls.join(",")));
            for url in member.client_ur_ls.iter().filter_map(|url| Url::parse(url).ok()) {
                advertised.insert((member.id, url.to_string()));
                urls.extend(Some(url).filter(|url| !urls.contains(url)));
            }
        }
    }

    let greet = async |url: &Url| {
        let link = Link::new(driver, url, client.open(url).await.ok()?, remote);
        let status: pb::StatusResponse = link.try_call(STATUS, &()).await.ok()?;
        let header = status.header.unwrap_or_default();
        (header.cluster_id == source.cluster_id).then_some((link, header.member_id))
    };
    let mut links = Vec::new();
    for (link, member) in driver.wait(join_all(urls.iter().map(greet)))?.into_iter().flatten() {
        if advertised.contains(&(member, link.url.to_string())) {
            unseen.remove(&member);
        }
        links.push(link);
    }

    if !unseen.is_empty() && !settings.trusts_stop_command {
        return Err(Halt::Refused(format!(
            "these members do not answer at the URLs that they advertise, so it could not be seen \
             that they have stopped: {}. Start them, remove them with `etcdctl member remove`, or \
             run this command where it reaches them. If your --stop-command returns only when all \
             members are gone, add --trust-stop-command",
            unseen.into_values().collect::<Vec<_>>().join(", ")
        )));
    }
    Ok(links)
}

impl Departure<'_> {
    /// Runs the stop command, and waits. `check` is called between the probes.
    pub(super) fn wait(
        &mut self,
        lines: &mut Lines<'_>,
        mut check: impl FnMut() -> Result<(), Halt>,
    ) -> Result<(), Halt> {
        let mut command =
            self.settings.stop_command.as_deref().map(StopCommand::start).transpose()?;
        let began = Instant::now();
        let mut reported: Option<Instant> = command.is_some().then_some(began);
        loop {
            // The command is looked at first: it must have ended before the probes that count.
            let has_stopped = command.as_mut().map_or(Ok(true), StopCommand::has_succeeded)?;
            let is_trusted = has_stopped && self.settings.trusts_stop_command;
            let remaining = self.remaining(is_trusted)?;
            let is_watched = self.check_watches()?;
            if has_stopped && remaining.is_empty() && (is_trusted || !is_watched) {
                return Ok(());
            }
            check()?;

            let waiting_for = if !remaining.is_empty() {
                remaining.join(", ")
            } else if has_stopped {
                "a member that is still ending its watches".to_owned()
            } else {
                "the stop command".to_owned()
            };
            let limit = self.settings.stop_timeout;
            if began.elapsed() >= limit {
                let remedy = if has_stopped && remaining.iter().all(|it| it.ends_with(SILENT)) {
                    ". If your --stop-command returns only when all members are gone, add \
                     --trust-stop-command"
                } else {
                    ""
                };
                let why = format!("gave up after {limit:?} on {waiting_for}{remedy}");
                return Err(Halt::Refused(why));
            }
            if reported.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
                reported = Some(Instant::now());
                lines
                    .say(&format!("stop all members of the source now; waiting for {waiting_for}"));
            }
            self.driver.pause(PROBE_INTERVAL)?;
        }
    }

    /// The addresses that are not known to be free of the source. All are probed each time, because
    /// a supervisor may start a member again.
    fn remaining(&self, is_trusted: bool) -> Result<Vec<String>, Halt> {
        let probes = self.addresses.iter().map(|url| async {
            timeout(PROBE_TIMEOUT, self.probe(url)).await.unwrap_or(Presence::Unknown)
        });
        let found = self.driver.wait(join_all(probes))?;
        let remaining = self.addresses.iter().zip(found).filter_map(|(url, found)| match found {
            Presence::Answers => Some(url.to_string()),
            Presence::Unknown if !is_trusted => Some(format!("{url} {SILENT}")),
            Presence::Gone | Presence::Unknown => None,
        });
        Ok(remaining.collect())
    }

    async fn probe(&self, url: &Url) -> Presence {
        let mut channel = match self.prober.open(url).await {
            Ok(channel) => channel,
            // A host goes on listening for its other accounts when this one is suspended.
            Err(Failure::NotListening | Failure::ClientCertificate(Refusal::Denied)) => {
                return Presence::Gone;
            }
            Err(_) => return Presence::Unknown,
        };
        match channel.unary::<PositionResponse>(POSITION, &()).await {
            Ok(position) if position.intake.as_ref().is_some_and(|it| it.id == self.import_id) => {
                Presence::Gone
            }
            Ok(_) | Err(Failure::Status(..)) => Presence::Answers,
            Err(_) => Presence::Unknown,
        }
    }

    /// Fails if a member has taken a write. Returns whether a watch is still open.
    fn check_watches(&mut self) -> Result<bool, Halt> {
        let mut open = Vec::new();
        for mut watch in std::mem::take(&mut self.watches) {
            while let Ok(arrived) = watch.arrived() {
                let Some(changes) = arrived else {
                    open.push(watch);
                    break;
                };
                let mut records = changes.records.iter();
                if records.any(|record| record.version.is_some() || !self.ignores_deletions) {
                    return Err(Halt::Refused(format!(
                        "the source has taken a write after revision {}, at which it was compared",
                        self.last_revision
                    )));
                }
            }
        }
        self.watches = open;
        Ok(!self.watches.is_empty())
    }
}

/// The operator's command. It is killed if the cut-over is given up.
struct StopCommand(Child);

impl StopCommand {
    fn start(command: &str) -> Result<Self, Halt> {
        // Standard output may be for a JSON document.
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).stdout(Stdio::from(std::io::stderr()));
        let failed = |error| Halt::Refused(format!("cannot run the stop command: {error}"));
        shell.spawn().map(Self).map_err(failed)
    }

    fn has_succeeded(&mut self) -> Result<bool, Halt> {
        match self.0.try_wait() {
            Ok(None) => Ok(false),
            Ok(Some(status)) if status.success() => Ok(true),
            Ok(Some(status)) => {
                Err(Halt::Refused(format!("the stop command has failed: {status}")))
            }
            Err(error) => Err(Halt::Refused(format!("cannot wait for the stop command: {error}"))),
        }
    }
}

impl Drop for StopCommand {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
