//! Makes a starting process a member of the cluster that the journal describes, or creates that cluster.

use std::sync::Arc;
use std::time::Duration;

use journal::{Journal, JournalError, Slot};
use state::{Cluster, Command, Level, Member, MemberId, Origin, Outcome, Position, Refusal, State};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::admission::nonce_at;
use super::message::{FollowerMessage, Hello, LeaderMessage};
use super::options::{ClusterOptions, LocalMember, PeerConnection};
use crate::append::append_and_apply;
use crate::clock::Clock;
use crate::entries::{decode, is_void};
use crate::error::OpenError;
use crate::level::check_stored;

const READ_BYTES: usize = 8 << 20;
const READ_PAUSE: Duration = Duration::from_millis(5);
/// After this many election time-outs the member appends its forwarded commands itself. A duplicate does no harm.
const FORWARD_TIMEOUTS: u32 = 5;

/// Adds this member if the cluster lacks it, and publishes its attributes if they have changed. Returns its id.
pub(crate) async fn join(
    state: &mut State,
    journal: &Arc<dyn Journal>,
    clock: &dyn Clock,
    options: &ClusterOptions,
    level: Level,
) -> Result<MemberId, OpenError> {
    let new_id = MemberId(rand::random_range(1..=u64::MAX));
    let mut joiner = Joiner { state, journal: &**journal, options, level };
    loop {
        // This goes first: a member that was added and may not publish would hold the cluster back.
        check_version(joiner.state.cluster(), &options.local, level)?;
        let (member, commands) = joiner.missing_commands(new_id)?;
        if commands.is_empty() {
            return Ok(member);
        }
        // A busy leader is always one round trip ahead, so a direct append is the last resort.
        if joiner.forward(member, &commands).await? {
            continue;
        }
        match append_and_apply(joiner.state, journal, clock, commands, level).await? {
            Some(outcomes) => check_outcomes(&outcomes)?,
            None => drop(joiner.read_until(|_| false).await?),
        }
    }
}

struct Joiner<'a> {
    state: &'a mut State,
    journal: &'a dyn Journal,
    options: &'a ClusterOptions,
    level: Level,
}

impl Joiner<'_> {
    /// This member's id, and the commands that the journal still lacks for it.
    fn missing_commands(&self, new_id: MemberId) -> Result<(MemberId, Vec<Command>), OpenError> {
        let (cluster, local) = (self.state.cluster(), &self.options.local);
        let add = |member, urls: &[String]| Command::MemberAdd {
            member,
            peer_urls: urls.to_vec(),
            learner: false,
        };
        let initial = &self.options.initial_members;
        let (member, mut commands) = match find_member(cluster, local)? {
            Some(member) => (member, Vec::new()),
            None if cluster.members().is_empty() && !initial.is_empty() => (
                find_initial_member(self.options)?,
                initial.iter().map(|(id, urls)| add(*id, urls)).collect(),
            ),
            None => (new_id, vec![add(new_id, &local.peer_urls)]),
        };
        let is_published = cluster.members().get(&member).is_some_and(|known| {
            (&known.name, &known.client_urls) == (&local.name, &local.client_urls)
                && (known.version, known.level) == (Some(local.version), self.level)
        });
        if !is_published {
            let LocalMember { name, client_urls, version, .. } = local.clone();
            commands.push(Command::MemberPublish {
                member,
                name,
                client_urls,
                version,
                level: self.level,
            });
        }
        Ok((member, commands))
    }

    /// Sends commands to the leader. True if they were found in the journal in time.
    async fn forward(&mut self, member: MemberId, commands: &[Command]) -> Result<bool, OpenError> {
        let (session, epoch) = (rand::random(), self.state.epoch());
        let applied = self.state.position();
        let is_listed = self.state.cluster().members().contains_key(&member);
        let proof = if is_listed { None } else { nonce_at(self.journal, applied).await };
        let hello = Hello { member, session, epoch, applied, proof };
        let Some(mut connection) = self.connect(hello).await else { return Ok(false) };
        if connection
            .to_leader
            .send(FollowerMessage::commands(epoch, 1, commands.to_vec()))
            .await
            .is_err()
        {
            return Ok(false);
        }
        let deadline = Instant::now() + self.options.election_timeout * FORWARD_TIMEOUTS;
        while Instant::now() < deadline && self.state.epoch() == epoch {
            if self
                .read_until(|origin| (origin.member, origin.session) == (member, session))
                .await?
            {
                return Ok(true);
            }
            match timeout_at(deadline, connection.from_leader.recv()).await {
                Ok(Some(LeaderMessage::Refused { error, .. })) => return Err(cannot_join(error)),
                // Any other message is a reason to read the journal again.
                Ok(Some(_)) => sleep(READ_PAUSE).await,
                _ => break,
            }
        }
        Ok(false)
    }

    async fn connect(&self, hello: Hello) -> Option<PeerConnection> {
        let cluster = self.state.cluster();
        let leader = cluster.leader().filter(|leader| *leader != hello.member)?;
        let connect =
            self.options.peers.connect(leader, cluster.peer_urls(leader)?.to_vec(), hello);
        let result = timeout(self.options.election_timeout, connect).await.ok()?;
        result.inspect_err(|error| tracing::info!(%error, "cannot connect to the leader, joining through the journal")).ok()
    }

    /// Applies entries until the journal ends, or until commands of a `wanted` origin have taken effect. True in the
    /// second case.
    async fn read_until(&mut self, wanted: impl Fn(&Origin) -> bool) -> Result<bool, OpenError> {
        let mut found = false;
        while !found {
            let records =
                match self.journal.read(Slot(self.state.position().0).next(), READ_BYTES).await {
                    Ok(records) if !records.is_empty() => records,
                    Ok(_) | Err(JournalError::Unavailable(_)) => break,
                    Err(error) => return Err(error.into()),
                };
            for record in records {
                let entry = decode(record.slot, &record.body, self.level)?;
                let outcomes = self.state.apply(Position(record.slot.0), &entry);
                OpenError::check_decided(self.state)?;
                for origin in
                    entry.origins.iter().filter(|origin| wanted(origin) && !is_void(&outcomes))
                {
                    let count = usize::try_from(origin.count).unwrap_or(usize::MAX);
                    check_outcomes(outcomes.iter().skip(origin.at).take(count))?;
                    found = true;
                }
            }
        }
        Ok(found)
    }
}

fn check_version(cluster: &Cluster, local: &LocalMember, level: Level) -> Result<(), OpenError> {
    check_stored(cluster.level(), level, "this member cannot join: the cluster")?;
    match cluster.version() {
        Some(version) if version > local.version => Err(cannot_join(format!(
            "the cluster's version is {version}, and this program speaks {own} at most: start the version of Meridian \
             that the other members run, or downgrade the cluster first (`etcdctl downgrade enable {own}`)",
            own = local.version
        ))),
        _ => Ok(()),
    }
}

/// Finds this member by its earlier id, or else by its peer URLs.
fn find_member(cluster: &Cluster, local: &LocalMember) -> Result<Option<MemberId>, OpenError> {
    if let Some(id) = local.member {
        if cluster.is_removed(id) {
            return Err(OpenError::Entry(format!(
                "member {:016x} ({}) was removed from the cluster and cannot come back: to add this machine again, \
                 empty its --data-dir and start it",
                id.0, local.name
            )));
        }
        if cluster.members().contains_key(&id) {
            return Ok(Some(id));
        }
    }
    let mut same_url =
        cluster.members().iter().filter(|(_, member)| shares_url(local, &member.peer_urls));
    if let Some((_, other)) =
        same_url.clone().find(|(_, member)| !member.name.is_empty() && member.name != local.name)
    {
        return Err(OpenError::Entry(format!(
            "--initial-advertise-peer-urls {} belongs to member {} of this cluster, and this one is called {}: give \
             each member its own --name and peer URL",
            local.peer_urls.join(","),
            other.name,
            local.name
        )));
    }
    Ok(same_url.next().map(|(id, _)| *id))
}

fn find_initial_member(options: &ClusterOptions) -> Result<MemberId, OpenError> {
    let found = options.initial_members.iter().find(|(_, urls)| shares_url(&options.local, urls));
    found.map(|(id, _)| *id).ok_or_else(|| {
        let urls = options.local.peer_urls.join(",");
        OpenError::Entry(format!("--initial-cluster names no member with the peer URL {urls}"))
    })
}

fn shares_url(local: &LocalMember, urls: &[String]) -> bool {
    urls.iter().any(|url| local.peer_urls.contains(url))
}

/// Turns the first refusal into an error with its remedy.
fn check_outcomes<'a>(outcomes: impl IntoIterator<Item = &'a Outcome>) -> Result<(), OpenError> {
    let Some(refusal) = outcomes.into_iter().find_map(|outcome| outcome.result.as_ref().err())
    else {
        return Ok(());
    };
    Err(cannot_join(match refusal {
        Refusal::TooManyMembers => format!(
            "the cluster has {} members, which is the limit: remove one that is gone (`etcdctl member remove`)",
            Cluster::MAX_MEMBERS
        ),
        Refusal::MemberTooLarge => format!(
            "its --name, or one of its URLs, is longer than {} bytes, or it has more than {} URLs of a kind",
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
