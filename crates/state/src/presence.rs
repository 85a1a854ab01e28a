//! Applies the [`Presence`] commands to the cluster.

use crate::cluster::Cluster;
use crate::command::Presence;
use crate::outcome::{Refusal, Reply};

pub(crate) fn apply(cluster: &mut Cluster, command: Presence) -> Result<Reply, Refusal> {
    // A checkpoint of a lower level has no place for what these commands change.
    if cluster.level < Presence::LEVEL {
        return Err(Refusal::LevelHeldBack);
    }
    let Some(found) = cluster.members.get_mut(&command.member()) else {
        return Ok(Reply::Presence);
    };

    match command {
        Presence::Register { start, permanent, .. } if start.number > found.start.number => {
            found.start = start;
            found.permanent |= permanent;
        }
        Presence::Retire { member, start } if start == found.start => cluster.unlist(member)?,
        Presence::Register { .. } | Presence::Call { .. } | Presence::Retire { .. } => {}
    }
    Ok(Reply::Presence)
}
