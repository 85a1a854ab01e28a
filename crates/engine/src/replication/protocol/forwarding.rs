//! The commands that a follower has forwarded and not yet seen in the journal.
//!
//! No response travels from the leader to the follower. The leader only notes in the entry which
//! commands came from where, and the follower, which applies that entry anyway, finds its own
//! numbers and has their outcomes. So a broken connection loses nothing, and a client that has its
//! response can read its write on the same member.
//!
//! A command must take effect at most once, although the follower cannot know whether a message has
//! arrived. Two rules see to that:
//!
//! * Within an epoch, the command goes only to that epoch's leader and always under the same
//!   number. The leader skips the numbers that it has seen.
//! * The command goes anywhere else only when the follower has applied the claim that ends the
//!   epoch. By then it has applied every entry before that claim without finding the command, and
//!   an entry of the old epoch after the claim is void.

use std::collections::BTreeMap;
use std::time::Duration;

use basics::EngineError;
use state::{Entry, Epoch, Outcome};

use super::event::{Action, Numbered, Step};
use crate::entries::is_void;
use crate::replication::message::FollowerMessage;

/// A follower forwards no further batch while this many commands are outstanding.
const MAX_OUTSTANDING: usize = 4_096;

/// The outstanding commands of one epoch, by number.
#[derive(Default)]
pub(super) struct Outstanding {
    commands: BTreeMap<u64, Numbered>,
    /// The epoch in which commands were last forwarded.
    epoch: Option<Epoch>,
}

impl Outstanding {
    /// How many more commands may be forwarded.
    pub(super) fn room(&self) -> usize {
        MAX_OUTSTANDING.saturating_sub(self.commands.len())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// How long the oldest command has waited.
    pub(super) fn longest_wait(&self, step: &Step<'_>) -> Duration {
        self.commands.values().next().map_or(Duration::ZERO, |oldest| step.since(oldest.since))
    }

    pub(super) fn bytes(&self) -> usize {
        self.commands.values().map(|outstanding| outstanding.command.size()).sum()
    }

    pub(super) fn forward(&mut self, step: &mut Step<'_>, commands: Vec<Numbered>) {
        self.epoch = Some(step.epoch());
        send(step, commands.iter());
        self.commands.extend(commands.into_iter().map(|command| (command.number, command)));
    }

    /// Sends all outstanding commands again, in the order of their numbers.
    pub(super) fn resend(&self, step: &mut Step<'_>) {
        send(step, self.commands.values());
    }

    /// Responds to the commands of this process that an applied entry holds.
    pub(super) fn applied(&mut self, step: &mut Step<'_>, entry: &Entry, outcomes: &[Outcome]) {
        // A void entry holds commands of an epoch that is over. They were retried when it ended.
        if is_void(outcomes) {
            return;
        }

        let own = (step.config.member, step.config.session);
        for origin in entry.origins.iter().filter(|origin| (origin.member, origin.session) == own) {
            let numbers = origin.first..origin.first + origin.count;
            for (number, outcome) in numbers.zip(&outcomes[origin.at..]) {
                if self.commands.remove(&number).is_some() {
                    step.push(Action::Respond { number, result: Ok(outcome.clone()) });
                }
            }
        }

        // The journal advances, so a command that has timed out is no sign of a stalled leader: its
        // refusal was lost. It is safe to forget, because its client has been told that the outcome
        // is unknown, and it is never sent again.
        while self.longest_wait(step) > step.config.request_timeout {
            self.commands.pop_first();
        }
    }

    /// Fails the `count` commands from `first` on, which the leader will never order.
    pub(super) fn refused(
        &mut self,
        step: &mut Step<'_>,
        first: u64,
        count: u64,
        error: &EngineError,
    ) {
        let numbers = first..first.saturating_add(count);
        for (number, _) in self.commands.extract_if(numbers, |_, _| true) {
            step.push(Action::Respond { number, result: Err(error.clone()) });
        }
    }

    /// Returns all commands to the backlog. An entry of the old epoch that holds them is void from
    /// now on.
    pub(super) fn end_epoch(self, step: &mut Step<'_>) {
        assert!(
            self.epoch < Some(step.epoch()),
            "a forwarded command is retried only in a later epoch"
        );
        for Numbered { number, command, .. } in self.commands.into_values() {
            step.push(Action::Retry { number, command });
        }
    }
}

/// Sends each run of consecutive numbers in messages of limited size.
fn send<'a>(step: &mut Step<'_>, commands: impl Iterator<Item = &'a Numbered>) {
    let mut commands = commands.peekable();
    while let Some(first) = commands.next() {
        let mut run = vec![first.command.clone()];
        let mut bytes = first.command.size();
        while let Some(next) = commands.next_if(|next| {
            bytes += next.command.size();
            next.number == first.number + run.len() as u64 && bytes <= step.config.max_message_bytes
        }) {
            run.push(next.command.clone());
        }
        step.push(Action::SendToLeader(FollowerMessage::commands(step.epoch(), first.number, run)));
    }
}
