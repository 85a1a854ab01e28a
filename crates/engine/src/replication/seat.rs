//! Decides which member a starting process is, and what the journal lacks for that. No I/O: `join`
//! carries it out.
//!
//! A process knows up to three things about itself, and none can be trusted alone. Its data
//! directory has an id, but may be empty, or a copy. Its peer URLs may have belonged to a pod that
//! is gone. Its name may be the default. [`Seat::identify`] tries them in this order, and a process
//! that matches no member becomes a new one.
//!
//! Other members can then be *in the way*:
//!
//! * a *holder* is listed with one of this process's peer URLs;
//! * the *original* is the member from which this process's data directory may have been copied;
//! * the *crowd* fills the list of members, so that there is no room for another.
//!
//! Whether such a member still runs cannot be seen from the state, so it is first *called* through
//! the journal. A holder or original that answers makes this process fail with an explanation.
//! Holders and members of the crowd that stay silent are retired, and the place of a silent
//! original is taken over. A process that [takes over](super::options::Joining::takes_over) calls
//! only the crowd.

use std::collections::BTreeMap;

use state::{Cluster, Command, Member, MemberId, Presence, Start};
use storage::OpenError;

use super::options::{ClusterOptions, FoundingMember, Listing, LocalMember};
use super::process::{Registration, displaced};
use crate::level::Levels;

/// The `--name` of a member that was given none. Several members may have it, so it identifies
/// none.
const UNNAMED: &str = "default";

/// The result of calling a member through the journal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Running,
    /// The process of this start did not answer.
    Silent(Start),
}

/// What the process does next.
pub(super) enum Plan {
    /// Find out whether these members run, because they are in the way.
    Call(Vec<MemberId>),
    /// Commit these commands. If there are none, the cluster lists the member as it is.
    Commit(Registration, Vec<Command>),
}

/// A process in search of its place in the cluster.
pub(super) struct Seat<'a> {
    options: &'a ClusterOptions,
    levels: Levels,
    /// The id with which it joins if the cluster does not list it.
    new_id: MemberId,
    /// Set once it is seen that an operator has listed the member.
    permanent: bool,
    /// The members that were called.
    pub(super) answers: BTreeMap<MemberId, Answer>,
}

impl<'a> Seat<'a> {
    pub(super) fn new(options: &'a ClusterOptions, levels: Levels, random_id: MemberId) -> Self {
        // A member that was retired comes back with the id that it had.
        let new_id = options.local.member.unwrap_or(random_id);
        Self { options, levels, new_id, permanent: false, answers: BTreeMap::new() }
    }

    /// The next step in `cluster`, or the reason why the process must not join it.
    pub(super) fn plan(&mut self, cluster: &Cluster) -> Result<Plan, OpenError> {
        let initial = &self.options.initial_members;
        if cluster.members().is_empty() && !initial.is_empty() {
            return self.found(cluster);
        }

        let id = self.identify(cluster)?;
        let listed = cluster.members().get(&id);

        // A member that is listed and has never started was added by an operator, unless it has the
        // id with which this process adds itself.
        self.permanent |=
            id != self.new_id && listed.is_some_and(|member| member.version.is_none());
        let registration = self.registration(id, listed)?;

        // Find the members that are in the way, and call those that were not called yet.
        let moves = listed.is_none_or(|member| self.has_moved(member));
        let mut holders = if moves { self.holders_of_urls(cluster, id)? } else { Vec::new() };
        let original = self.possible_original(cluster, id)?;
        let is_full = listed.is_none() && cluster.members().len() >= Cluster::MAX_MEMBERS;
        let mut crowd = if is_full { self.crowd(cluster) } else { Vec::new() };

        if self.options.joining.takes_over {
            for id in holders.iter().chain(&original) {
                self.answers.insert(*id, Answer::Silent(cluster.members()[id].start));
            }
        }
        let in_the_way = holders.iter().chain(&original).chain(&crowd).copied();
        let uncalled: Vec<_> = in_the_way.filter(|id| !self.answers.contains_key(id)).collect();
        if !uncalled.is_empty() {
            return Ok(Plan::Call(uncalled));
        }

        // All have been called. The state machine checks each command by itself, so the order
        // matters: the crowd makes room, this member is added, the holders give up their URLs, and
        // this member takes them.
        if is_full {
            // The last voter cannot be retired, so one of the crowd stays until this member is
            // listed.
            crowd.truncate(crowd.len().saturating_sub(1).max(1));
        }
        let mut commands = self.retirements(&crowd);
        holders.retain(|id| !crowd.contains(id));

        // For the same reason, a new member is added without its URLs if another still holds them.
        let peer_urls = self.options.local.peer_urls.clone();
        if listed.is_none() {
            let peer_urls = if holders.is_empty() { peer_urls.clone() } else { Vec::new() };
            commands.push(Command::MemberAdd { member: id, peer_urls, learner: false });
        }
        commands.extend(self.retirements(&holders));
        if (moves && listed.is_some()) || !holders.is_empty() {
            commands.push(Command::MemberUpdate { member: id, peer_urls });
        }
        commands.extend(self.publication(id, listed));
        Ok(Plan::Commit(registration, commands))
    }

    /// Lists the first members of a store.
    fn found(&mut self, cluster: &Cluster) -> Result<Plan, OpenError> {
        let ClusterOptions { initial_members: initial, local, .. } = self.options;
        let own = initial.iter().find(|member| shares_url(local, &member.peer_urls));
        let Some(FoundingMember { id, .. }) = own else {
            let urls = local.peer_urls.join(",");
            let why = format!("--initial-cluster names no member with the peer URL {urls}");
            return Err(OpenError::Entry(why));
        };
        self.permanent |= initial.len() > 1;

        // All founders may get here at once. One entry lists them all, so the others lose that
        // slot, and find themselves listed when they plan again.
        let add = |member: &FoundingMember| Command::MemberAdd {
            member: member.id,
            peer_urls: member.peer_urls.clone(),
            learner: false,
        };
        let mut commands: Vec<_> =
            initial.iter().map(add).chain(self.publication(*id, None)).collect();
        let registration = self.registration(*id, cluster.members().get(id))?;

        // A lone founder has nobody to agree on the level with, so its first write need not wait
        // for further entries.
        let level = self.levels.target;
        if self.options.joining.takes_over && initial.len() == 1 && level >= Presence::LEVEL {
            commands.extend([Command::LevelRaise { level }, registration.command()]);
        }
        Ok(Plan::Commit(registration, commands))
    }

    /// Finds the member by the id in its data directory, else by its peer URLs, else by its name.
    fn identify(&self, cluster: &Cluster) -> Result<MemberId, OpenError> {
        let local = &self.options.local;
        match local.member {
            Some(id) if cluster.is_removed(id) => {
                return Err(OpenError::Entry(format!(
                    "member {id} ({}) was removed from the cluster and cannot come back: to \
                     add this machine again, empty its --data-dir and start it",
                    local.name
                )));
            }
            Some(id) if cluster.members().contains_key(&id) => return Ok(id),
            // Neither listed nor removed: the member was retired, and may come back.
            Some(_) => {}
            None if self.options.joining.listing == Listing::Binding
                && is_other_cluster(self.options, cluster) =>
            {
                return Err(other_cluster(cluster));
            }
            None => {}
        }

        let mut members = cluster.members().iter();
        let by_url = members.clone().find(|(_, member)| is_at_own_url(local, member));
        let by_name =
            members.find(|(_, member)| member.name == local.name && local.name != UNNAMED);
        Ok(by_url.or(by_name).map_or(self.new_id, |(id, _)| *id))
    }

    /// Numbers this start after the newest that the cluster knows.
    fn registration(
        &self,
        id: MemberId,
        listed: Option<&Member>,
    ) -> Result<Registration, OpenError> {
        let process = &self.options.joining.process;
        let newest = listed.map(|member| member.start).unwrap_or_default();
        let has_earlier_id = self.options.local.member.is_some();
        let earlier = if has_earlier_id { process.registration() } else { None };

        // An engine that opens again in the same process may have missed the start of a newer
        // process, which is then in a checkpoint. It must not register with the next number, or the
        // two would displace each other in turns.
        if let (Some(earlier), Some(member)) = (earlier, listed) {
            let is_taken = newest != Start::default() && newest.process != process.id();
            if is_taken && (earlier.member != id || earlier.is_displaced(member)) {
                return Err(OpenError::Entry(displaced(id, member)));
            }
        }

        let start = if newest.process == process.id() {
            newest
        } else {
            Start { number: newest.number + 1, process: process.id() }
        };
        let permanent = self.permanent || earlier.is_some_and(|earlier| earlier.permanent);
        Ok(Registration { member: id, start, permanent })
    }

    /// True if the member's peer URLs must be replaced by those of this process.
    fn has_moved(&self, member: &Member) -> bool {
        let local = &self.options.local;
        let differ = member.peer_urls.len() != local.peer_urls.len()
            || member.peer_urls.iter().any(|url| !local.peer_urls.contains(url));

        // `etcdctl member add` and `member update` set URLs too. They stand unless the process is
        // somewhere else.
        let is_as_added = member.version.is_none() && shares_url(local, &member.peer_urls);
        let is_as_before = self.options.joining.keeps_peer_urls && local.is_published_as(member);
        differ && !is_as_added && !is_as_before
    }

    /// The other members that have one of this process's peer URLs. A pod often gets the address of
    /// one that is gone.
    fn holders_of_urls(&self, cluster: &Cluster, id: MemberId) -> Result<Vec<MemberId>, OpenError> {
        let local = &self.options.local;
        let mut holders = Vec::new();
        for (holder, member) in cluster.members() {
            if *holder == id || !shares_url(local, &member.peer_urls) {
                continue;
            }

            // A member that has never started cannot answer, and it and a learner were listed by an
            // operator. Their silence is no reason to retire them.
            let can_be_called =
                cluster.level() >= Presence::LEVEL && member.version.is_some() && !member.learner;
            if !can_be_called || self.is_running(*holder) {
                return Err(OpenError::Entry(format!(
                    "--initial-advertise-peer-urls {} belongs to member {} of this cluster, and \
                     this one is called {}: give each member its own --name and peer URL, or, if \
                     that member is gone, run `etcdctl member remove {:x}`",
                    local.peer_urls.join(","),
                    member.name,
                    local.name,
                    holder.0
                )));
            }
            holders.push(*holder);
        }
        Ok(holders)
    }

    /// The member itself, if only the data directory says that this process is that member, or the
    /// operator has not named its journal. The directory may have moved to a new pod, or it may be
    /// a copy from a member that still runs.
    fn possible_original(
        &self,
        cluster: &Cluster,
        id: MemberId,
    ) -> Result<Option<MemberId>, OpenError> {
        let ClusterOptions { local, joining, .. } = self.options;
        let Some(member) = cluster.members().get(&id) else { return Ok(None) };
        let is_recognized = member.name == local.name || shares_url(local, &member.peer_urls);
        let has_other_process = ![0, joining.process.id()].contains(&member.start.process);
        let is_doubted = !is_recognized || (joining.is_redirected && has_other_process);
        if !is_doubted || cluster.level() < Presence::LEVEL {
            return Ok(None);
        }

        if self.is_running(id) && is_recognized {
            return Err(OpenError::Entry(format!(
                "member {:x} ({}) is running in the journal to which the store has moved, so this \
                 process is a copy of it. To replace that member, stop it first. To try something \
                 beside the store, restore a backup instead",
                id.0, member.name
            )));
        }
        if self.is_running(id) {
            return Err(OpenError::Entry(format!(
                "--data-dir belongs to member {:x} ({}), which is running, and this one is called \
                 {}: if the directory is a copy, empty it and start again",
                id.0, member.name, local.name
            )));
        }
        Ok(Some(id))
    }

    /// The members that may have to make room in a full cluster.
    fn crowd(&self, cluster: &Cluster) -> Vec<MemberId> {
        if cluster.level() < Presence::LEVEL || self.options.joining.retire_after.is_none() {
            return Vec::new();
        }
        let members = cluster.members().iter();
        let members = members
            .filter(|(id, member)| may_retire(self.options, member) && !self.is_running(**id));
        members.map(|(id, _)| *id).collect()
    }

    fn is_running(&self, id: MemberId) -> bool {
        self.answers.get(&id) == Some(&Answer::Running)
    }

    /// The commands that retire those of `members` that were called and stayed silent.
    fn retirements(&self, members: &[MemberId]) -> Vec<Command> {
        let retire = |member: &MemberId| match self.answers.get(member)? {
            Answer::Silent(start) => {
                Some(Command::Presence(Presence::Retire { member: *member, start: *start }))
            }
            Answer::Running => None,
        };
        members.iter().filter_map(retire).collect()
    }

    /// The command that publishes this member's attributes, if they have changed.
    fn publication(&self, id: MemberId, listed: Option<&Member>) -> Option<Command> {
        let local = &self.options.local;
        let level = self.levels.own;
        let is_current = |member: &Member| {
            local.is_published_as(member)
                && member.version == Some(local.version)
                && member.level == level
        };
        if listed.is_some_and(is_current) {
            return None;
        }

        let LocalMember { name, client_urls, version, .. } = local.clone();
        Some(Command::MemberPublish { member: id, name, client_urls, version, level })
    }
}

/// True if the member has added itself, so that nobody will remove it when it is gone. The others
/// were listed by an operator: with `etcdctl member add`, or together in `--initial-cluster`.
pub(super) fn may_retire(options: &ClusterOptions, member: &Member) -> bool {
    let initial = &options.initial_members;
    let mut initial_urls = initial.iter().flat_map(|member| &member.peer_urls);
    let is_initial = initial.len() > 1 && initial_urls.any(|url| member.peer_urls.contains(url));
    member.version.is_some() && !member.learner && !member.permanent && !is_initial
}

/// True if the cluster has members, and `--initial-cluster` names none of them.
pub(super) fn is_other_cluster(options: &ClusterOptions, cluster: &Cluster) -> bool {
    let local = &options.local;
    let others = options.initial_members.iter().flat_map(|member| &member.peer_urls);
    let others: Vec<_> = others.filter(|url| !local.peer_urls.contains(url)).collect();
    let is_named = |member: &Member| {
        is_at_own_url(local, member) || member.peer_urls.iter().any(|url| others.contains(&url))
    };
    !cluster.members().is_empty() && !cluster.members().values().any(is_named)
}

fn other_cluster(cluster: &Cluster) -> OpenError {
    let describe = |member: &Member| format!("{}={}", member.name, member.peer_urls.join(","));
    let some: Vec<_> = cluster.members().values().take(3).map(describe).collect();
    OpenError::Entry(format!(
        "--journal and --initial-cluster-token select a cluster with the members {}, and \
         --initial-cluster names none of its members. For a cluster of its own, choose another \
         token (in a bucket, another prefix too). To join another cluster, give its token. To join \
         this one, leave out --initial-cluster",
        some.join(", ")
    ))
}

/// True if the member has one of this process's peer URLs, and its name or none yet.
fn is_at_own_url(local: &LocalMember, member: &Member) -> bool {
    shares_url(local, &member.peer_urls) && (member.name.is_empty() || member.name == local.name)
}

/// True if one of `urls` is a peer URL of this process.
pub(super) fn shares_url(local: &LocalMember, urls: &[String]) -> bool {
    urls.iter().any(|url| local.peer_urls.contains(url))
}
