//! The leader's role: order the commands of all members, raise the level, transfer leadership.
//!
//! The leader has no privilege in the journal. It is merely the member to which the others send
//! their commands, and any of its appends can lose its slot. It keeps nothing that its successor
//! would need: when the epoch ends, each follower retries what is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use basics::EngineError;
use state::{Command, Entry, Level, MemberId, Origin};

use super::catch_up::{CatchUp, EntrySource, SLOW_POLL, fast_poll};
use super::contact::JournalContact;
use super::detachment::DetachedMembers;
use super::event::{Action, Event, Forwarded, Step};
use super::geography::Geography;
use super::leases::Renewals;
use super::placement::Placement;
use crate::commit::ForwardedId;
use crate::level::{check_command, next_level};
use crate::replication::message::{LeaderMessage, Overview};
use crate::replication::place::Standing;
use crate::verdicts::PeerFault;

/// A member's data for an epoch that it leads.
#[derive(Default)]
pub(super) struct Leader {
    /// The follower on each open connection.
    connections: BTreeMap<u64, MemberId>,
    /// Followers that announced their shutdown. They are not detached.
    shut_down: BTreeSet<MemberId>,
    /// The number of the newest command accepted from each session of a follower. Two processes of
    /// one member may forward at the same time, until the older learns of the newer.
    accepted: BTreeMap<Sender, u64>,
    /// The follower that is to lead the next epoch.
    successor: Option<MemberId>,
    /// The leader has chosen the successor by itself, so no client ends a transfer that fails.
    is_placing: bool,
    /// At the last tick, all members supported a higher level.
    may_raise_level: bool,
    detached: DetachedMembers,
    /// The followers were sent away, because the journal does not answer.
    has_dismissed: bool,
}

/// The scope in which forwarded commands are numbered.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Sender {
    member: MemberId,
    session: u64,
}

impl Leader {
    /// When an epoch begins, the previous leader may be detached.
    pub(super) fn new(epoch_began: Option<Duration>) -> Self {
        let mut leader = Self::default();
        if let Some(moment) = epoch_began {
            leader.detached.note_sign(moment);
        }
        leader
    }

    pub(super) const fn renewals(&self) -> Renewals {
        self.detached.renewals()
    }

    pub(super) fn is_transferring(&self) -> bool {
        self.successor.is_some()
    }

    /// True if nobody is connected, and the leader has no plans.
    pub(super) fn is_idle(&self) -> bool {
        self.connections.is_empty() && self.has_no_plans()
    }

    /// True if the leader has nothing of its own to append.
    pub(super) fn has_no_plans(&self) -> bool {
        self.successor.is_none() && !self.may_raise_level
    }

    /// A leader without the journal sends its followers away. Its heartbeats would tell them that
    /// there is a leader, and keep those that reach the journal from electing one that works.
    pub(super) fn follow_contact(&mut self, step: &mut Step<'_>, contact: &JournalContact) {
        match (self.has_dismissed, contact.is_cut_off()) {
            (false, true) => step.push(Action::DismissFollowers),
            (true, false) => step.push(Action::AdmitFollowers),
            _ => {}
        }
        self.has_dismissed = contact.is_cut_off();
    }

    pub(super) fn handle(
        &mut self,
        step: &mut Step<'_>,
        event: Event<'_>,
        catch_up: &mut CatchUp,
        geography: &mut Geography,
    ) {
        match event {
            Event::Tick => {
                self.watch_for_detached(step, catch_up, geography);
                self.may_raise_level =
                    next_level(step.cluster(), step.config.target_level).is_some();
            }
            Event::Ready if self.detached.let_leader_append(step, catch_up, geography) => {
                self.dispatch(step)
            }
            // The read has reached the end, or has failed. Either way an append is worth trying.
            Event::JournalRead(Ok(false) | Err(_)) => self.detached.journal_read(),
            Event::BatchClosed(commands) => self.transfer_before_removal(step, commands, geography),
            Event::AppendRefused(entry, error) => {
                if std::mem::take(&mut self.is_placing) {
                    self.successor = None;
                }
                // No entry will ever tell the followers about these commands, so a message must.
                for &Origin { member, session, first, count, .. } in &entry.origins {
                    let message = LeaderMessage::Refused { first, count, error: error.clone() };
                    step.push(Action::SendToFollower { member, session, message });
                }
            }
            Event::ReadWaiting(slot) => catch_up.want(step, slot, EntrySource::Journal),
            Event::FollowerIntroduced { member, session, is_observer } => {
                geography.introduced(step.now, member, is_observer);
                send_overview(step, geography, Sender { member, session }, None);
                if step.cluster().level() >= Level::FAILOVER {
                    step.push(Action::SendDeadlines { member, session });
                }
            }
            Event::Reported { member, session, report } => {
                let sent_at = report.sent_at;
                geography.reported(step.now, member, *report);
                send_overview(step, geography, Sender { member, session }, Some(sent_at));
            }
            Event::FollowerConnected { connection, member } => {
                self.shut_down.remove(&member);
                self.connections.insert(connection, member);
            }
            Event::FollowerDisconnected { connection } => {
                if let Some(member) = self.connections.remove(&connection)
                    && self.connections_of(member) == 0
                {
                    geography.disconnected(member);
                }
                self.detached.note_sign(step.now);
                // It may have taken over on a verdict of its host that the other followers lack.
                if step.config.relies_on_host {
                    catch_up.read(step);
                }
            }
            // With a second connection the member has already restarted.
            Event::FollowerLeaving(member) if self.connections_of(member) == 1 => {
                self.shut_down.insert(member);
            }
            // Commands of another epoch are ignored, even if this member led that one too. Their
            // sender retries them under new numbers when it sees that epoch end, so they would take
            // effect twice.
            Event::Forwarded(forwarded)
                if forwarded.epoch == step.epoch() || basics::planted("forwarded-in-old-epoch") =>
            {
                self.accept(step, forwarded)
            }
            Event::Transfer(to) => self.transfer(step, to, geography),
            Event::TransferCancelled => self.successor = None,
            _ => {}
        }
    }

    /// Begins a transfer if another member should lead: one that is nearer to the journal, or any
    /// in place of an observer. An observer leads only if a leader of an earlier version has
    /// handed over to it.
    pub(super) fn place(
        &mut self,
        step: &Step<'_>,
        geography: &Geography,
        placement: &mut Placement,
    ) {
        if self.successor.is_some() {
            return;
        }
        self.successor = if step.config.is_observer {
            self.find_successor(step, None, geography)
        } else {
            placement.successor(step, geography, self.voters(step, geography))
        };
        self.is_placing = self.successor.is_some();
    }

    /// Decides what is appended next.
    ///
    /// A claim and a new level are appended alone, when the pipeline has drained. An entry behind
    /// the claim for a successor would be void. And the level is raised for the members of the
    /// applied state, which an entry in flight could still change.
    fn dispatch(&mut self, step: &mut Step<'_>) {
        if self.successor.take_if(|member| !step.cluster().may_lead(*member)).is_some() {
            fail_transfer(step, "the member was removed");
        }

        let exclusive = match self.successor {
            Some(member) => Some(step.claim(member)),
            None if self.may_raise_level => next_level(step.cluster(), step.config.target_level)
                .map(|level| Command::LevelRaise { level }),
            None if self.detached.is_answer_due(step.now) => {
                Some(Command::Claim { epoch: step.epoch(), member: step.config.member })
            }
            None => None,
        };

        match exclusive {
            Some(command) if step.local.at_tail => step.push(Action::Append(vec![command])),
            Some(_) => {}
            None => step.push(Action::AppendBacklog),
        }
    }

    /// Queues a follower's commands, except those that it has sent before.
    fn accept(&mut self, step: &mut Step<'_>, forwarded: Forwarded) {
        let Forwarded { member, session, first, commands, .. } = forwarded;
        let newest = self.accepted.entry(Sender { member, session }).or_insert(0);
        for (number, command) in (first..).zip(commands) {
            // A follower repeats its outstanding commands over each new connection. It sends them
            // in order, so the highest number is all that the leader has to remember.
            if number <= *newest && !basics::planted("forwarded-twice") {
                continue;
            }
            *newest = number;

            // The follower has checked the level too, but on its own state, which may be older.
            step.push(match check_command(&command, step.cluster(), step.config.target_level) {
                Ok(()) => Action::Enqueue(ForwardedId { member, session, number }, command),
                Err(error) => {
                    let message = LeaderMessage::Refused { first: number, count: 1, error };
                    Action::SendToFollower { member, session, message }
                }
            });
        }
    }

    /// Chooses a successor. [`Leader::dispatch`] then appends the claim in its name, so the
    /// handover takes one append and no time-out.
    fn transfer(&mut self, step: &mut Step<'_>, to: Option<MemberId>, geography: &Geography) {
        if to == Some(step.config.member) {
            return step.push(Action::CompleteTransfer(Ok(step.config.member)));
        }
        if to.is_some_and(|member| geography.is_observer(member)) {
            return fail_transfer(step, "that member is an observer, which never leads");
        }

        self.successor = self.find_successor(step, to, geography);
        if self.successor.is_none() {
            fail_transfer(step, "no such follower is connected");
        }
    }

    /// Lets a successor order the leader's own removal, so that the cluster needs no election.
    fn transfer_before_removal(
        &mut self,
        step: &Step<'_>,
        commands: &[Command],
        geography: &Geography,
    ) {
        // Permissions are checked only in apply. Without this look ahead, any user could move the
        // leadership with a removal that is going to be refused.
        let leader = step.config.member;
        let removes_leader = |command: &Command| {
            matches!(command.bare(), Command::MemberRemove { member } if *member == leader)
                && step.local.state.auth().may_administer(command.identity()).is_ok()
        };
        if commands.iter().any(removes_leader) {
            self.successor = self.find_successor(step, None, geography);
        }
    }

    /// A connected follower that may lead: `wanted`, or else the nearest to the journal. Among
    /// those that are about as near as the leader, the lowest id wins.
    fn find_successor(
        &self,
        step: &Step<'_>,
        wanted: Option<MemberId>,
        geography: &Geography,
    ) -> Option<MemberId> {
        let voters = self.voters(step, geography);
        let distance_if_far =
            |id| if geography.is_far(id) { geography.journal_distance(id) } else { None };
        voters
            .filter(|id| wanted.is_none_or(|wanted| *id == wanted))
            .min_by_key(|id| (distance_if_far(*id), *id))
    }

    /// The connected followers that may lead.
    fn voters(&self, step: &Step<'_>, geography: &Geography) -> impl Iterator<Item = MemberId> {
        let connected = self.connections.values().copied();
        connected.filter(|id| {
            step.cluster().may_lead(*id)
                && step.fault_of(*id).is_none()
                && !geography.is_observer(*id)
        })
    }

    pub(super) fn connections_of(&self, member: MemberId) -> usize {
        self.connections.values().filter(|id| **id == member).count()
    }

    /// The other members that could append, and have no connection that is known to work.
    fn absent(&self, step: &Step<'_>, geography: &Geography) -> impl Iterator<Item = MemberId> {
        step.cluster().members().keys().copied().filter(|id| {
            *id != step.config.member
                && (self.connections_of(*id) == 0 || step.fault_of(*id) == Some(PeerFault::Silent))
                && !geography.is_observer(*id)
        })
    }

    /// An absent member may be detached if it has started, has not said that it shuts down, and is
    /// not far.
    fn watch_for_detached(
        &mut self,
        step: &mut Step<'_>,
        catch_up: &mut CatchUp,
        geography: &Geography,
    ) {
        if self.absent(step, geography).next().is_none() {
            self.detached.all_connected();
        }
        if self.absent(step, geography).any(|id| self.connections_of(id) > 0) {
            self.detached.note_sign(step.now);
        }
        let may_be_detached = |id: &MemberId| {
            let has_started = step.cluster().members()[id].version.is_some();
            has_started && !self.shut_down.contains(id) && !geography.is_far(*id)
        };
        let rivals = self.absent(step, geography).filter(may_be_detached).count() as u32;
        // The followers of a leader with a bad disk claim, and need a gap just as much.
        let is_unfit = step.local.verdicts.own.is_some() && !self.connections.is_empty();
        if is_unfit {
            self.detached.note_sign(step.now);
        }
        self.detached.tick(step, geography, rivals.max(is_unfit.into()));
        catch_up.poll(
            step,
            if self.detached.are_at_work(step) { fast_poll(&step.config) } else { SLOW_POLL },
        );
    }

    /// An entry was applied that did not end the epoch. Without `append` it is another member's.
    pub(super) fn applied(
        &mut self,
        step: &Step<'_>,
        entry: &Entry,
        append: Option<Duration>,
        geography: &mut Geography,
    ) {
        if let Some(took) = append {
            return self.detached.own_entry_applied(step, entry, took);
        }

        // Entries do not name their author: any member may have restarted.
        self.shut_down.clear();
        geography.doubt_the_absent();
        self.detached.other_entry_applied(step, entry);
        if entry.epoch == step.epoch() && self.absent(step, geography).next().is_some() {
            self.detached.note_entry(step.now);
        }
    }

    /// Tells the client of a transfer how it has ended.
    pub(super) fn end_epoch(self, step: &mut Step<'_>) {
        match self.successor {
            Some(member) if step.cluster().leader() == Some(member) => {
                step.push(Action::CompleteTransfer(Ok(member)))
            }
            Some(_) => fail_transfer(step, "another member became the leader"),
            None => {}
        }
    }
}

/// The standing of a member that leads.
pub(super) fn standing(geography: &Geography) -> Standing {
    Standing { lag: Some(Duration::ZERO), ..geography.own_standing() }
}

fn send_overview(
    step: &mut Step<'_>,
    geography: &Geography,
    Sender { member, session }: Sender,
    report_sent_at: Option<Duration>,
) {
    let members = geography.overview(step.now, standing(geography));
    let overview = Overview { members, applied: step.applied(), report_sent_at };
    let message = LeaderMessage::Overview(Box::new(overview));
    step.push(Action::SendToFollower { member, session, message });
}

fn fail_transfer(step: &mut Step<'_>, why: &str) {
    step.push(Action::CompleteTransfer(Err(EngineError::Unavailable(why.to_owned()))));
}
