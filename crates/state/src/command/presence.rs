//! The commands that say which process runs a member, and which members are gone.

use crate::ids::MemberId;
use crate::version::Level;

/// One start of a member. The default stands for none: no process has registered yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Start {
    /// Counts the member's processes. Of two starts, the one with the greater number is the newer.
    pub number: u64,
    /// The random id of the process.
    pub process: u64,
}

/// A command about the presence of a member. Only members send it. None is refused because it comes
/// late or twice: it then has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// Make a process the one that runs the member, unless a start with this number or a greater
    /// one is registered.
    Register {
        /// The member.
        member: MemberId,
        /// The start of the process.
        start: Start,
        /// True if an operator has listed the member. It stays permanent through later starts.
        permanent: bool,
    },
    /// Ask the member's process to register again, which shows that it runs. Changes nothing.
    Call {
        /// The member.
        member: MemberId,
    },
    /// Take a silent member off the list. Unlike a removed one, it may join again with the same id.
    Retire {
        /// The member.
        member: MemberId,
        /// The start that was found silent. The member stays if it has started again since.
        start: Start,
    },
}

impl Presence {
    /// The level that brings these commands.
    pub const LEVEL: Level = Level(3);

    /// The member that the command is about.
    #[must_use]
    pub const fn member(self) -> MemberId {
        match self {
            Self::Register { member, .. } | Self::Call { member } | Self::Retire { member, .. } => {
                member
            }
        }
    }
}
