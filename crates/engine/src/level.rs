//! Checks of levels: a command is ordered only if every member can apply it.
//!
//! During an upgrade, programs of different ages apply the same journal. An entry cannot be skipped
//! or taken back, so one that an older member does not understand would stop that member for good.
//! Each member therefore publishes the highest *level* of commands that it can apply, and the
//! leader raises the cluster's level, by an entry, when all have published a higher one.
//! `docs/internals/replication.md` lists the levels.
//!
//! An account often lists one member only, and yet any host may have to take it over. Its level
//! therefore also waits for that of the service ([`Options::level_limit`](crate::Options)).

use basics::EngineError;
use state::{Cluster, Command, Entry, Level, Member, MemberId};

/// How far one member goes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Levels {
    /// The highest level that the member can apply, which it publishes.
    pub(crate) own: Level,
    /// The highest level to which the member raises its cluster. At most `own`.
    pub(crate) target: Level,
}

/// Describes the member that keeps the cluster below `level`, if there is one.
#[must_use]
pub fn held_back(cluster: &Cluster, level: Level) -> Option<String> {
    member_below(cluster, level).map(|(id, member)| {
        let name = if member.name.is_empty() { format!("{:x}", id.0) } else { member.name.clone() };
        match member.version {
            Some(_) => format!("{name}, which can apply level {}", member.level),
            None => format!("{name}, which has not started"),
        }
    })
}

fn member_below(cluster: &Cluster, level: Level) -> Option<(MemberId, &Member)> {
    cluster.lowest().filter(|(_, lowest)| lowest.level < level && cluster.level() < level)
}

/// Rejects a command above the cluster's level. A standalone member uses its [`Levels::target`]
/// instead.
pub(crate) fn check_command(
    command: &Command,
    cluster: &Cluster,
    target: Level,
) -> Result<(), EngineError> {
    let required = command.level();
    let standalone = cluster.members().is_empty();
    let current = if standalone { target } else { cluster.level() };
    if required <= current || basics::planted("command-before-level") {
        return Ok(());
    }

    let cause = match held_back(cluster, required) {
        _ if standalone => format!("this member goes up to level {target}"),
        Some(by) => format!("the cluster's is {current}, held back by {by}"),
        None if target < required => format!("the service's is {target}, held back by a host"),
        None => format!("the cluster's is {current} and about to rise"),
    };
    Err(EngineError::HeldBack(format!("this takes level {required}: {cause}")))
}

/// True if every member can apply the entry, which may itself raise the cluster's level.
pub(crate) fn is_supported_by_all(entry: &Entry, cluster: &Cluster, own_level: Level) -> bool {
    let common = cluster.lowest().map_or(own_level, |(_, lowest)| lowest.level);
    entry.level() <= cluster.level().max(common)
        || basics::planted("command-before-level")
        || basics::planted("level-ignored")
}

/// The level to which the cluster can be raised now, if all members support a higher one.
pub(crate) fn next_level(cluster: &Cluster, target: Level) -> Option<Level> {
    let mut common = cluster.lowest().map(|(_, lowest)| lowest.level.min(target));
    if basics::planted("level-ignored") {
        common = cluster.members().values().map(|member| member.level).max();
    }
    common.filter(|common| *common > cluster.level())
}
