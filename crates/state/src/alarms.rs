//! Active alarms, and the commands that they prevent.

use std::collections::BTreeSet;

use crate::command::{AlarmAction, AlarmType, Command};
use crate::ids::MemberId;
use crate::outcome::{Alarm, Refusal};

/// The active alarms.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Alarms {
    active: BTreeSet<Alarm>,
}

impl Alarms {
    /// Activates or deactivates an alarm. Returns it if it is active now, or was.
    pub(crate) fn change(
        &mut self,
        action: AlarmAction,
        member: MemberId,
        alarm: AlarmType,
    ) -> Vec<Alarm> {
        let alarm = Alarm { member, alarm };
        match action {
            AlarmAction::Activate => {
                self.active.insert(alarm);
                vec![alarm]
            }
            AlarmAction::Deactivate => self.active.take(&alarm).into_iter().collect(),
        }
    }

    /// Activates an alarm while a state is loaded.
    pub(crate) fn restore(&mut self, alarm: Alarm) {
        self.active.insert(alarm);
    }

    pub(crate) fn check(&self, command: &Command) -> Result<(), Refusal> {
        check_alarms(self.active.iter(), command)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Alarm> + '_ {
        self.active.iter().copied()
    }
}

/// Checks that active alarms permit a command. CORRUPT prevents all commands for keys and leases,
/// NOSPACE those that need space.
///
/// # Errors
/// [`Refusal::Corrupt`] or [`Refusal::NoSpace`].
pub fn check_alarms<'a>(
    active: impl Iterator<Item = &'a Alarm> + Clone,
    command: &Command,
) -> Result<(), Refusal> {
    let is_active = |alarm| active.clone().any(|active| active.alarm == alarm);
    if active.clone().next().is_none() || is_exempt(command) {
        return Ok(());
    }

    if is_active(AlarmType::Corrupt) {
        return Err(Refusal::Corrupt);
    }
    if is_active(AlarmType::NoSpace) && command.cost() > 0 {
        return Err(Refusal::NoSpace);
    }
    Ok(())
}

/// True if a command is permitted whatever the alarms: it changes neither keys nor leases, keeps
/// leases alive, or is the way out of the alarm.
fn is_exempt(command: &Command) -> bool {
    matches!(
        command,
        Command::Alarm { .. }
            | Command::Claim { .. }
            | Command::Auth(_)
            | Command::MemberAdd { .. }
            | Command::LearnerAdd { .. }
            | Command::MemberRemove { .. }
            | Command::MemberPromote { .. }
            | Command::MemberPublish { .. }
            | Command::MemberUpdate { .. }
            | Command::MembersClear
            | Command::Presence(_)
            | Command::LeaseRenew { .. }
            | Command::DigestDue
            | Command::DigestIs { .. }
            | Command::LevelRaise { .. }
            | Command::Downgrade { .. }
            | Command::Timeline(_)
    )
}
