//! Decides what a starting process does about the moves that it finds in its journal.
//!
//! A seal is copied with its journal, and still leads to the original. So a process believes only
//! the seal of the very database that the store has left. The store has recorded that database's
//! incarnation beside the journal, and a copy has another.

use std::sync::Arc;

use config::Config;
use engine::{Incarnation, incarnation};
use offline::data_dir::DataDir;

use super::backend::Backend;
use super::switch::Switch;
use super::{marks, record};
use crate::start::{MoveError, StartError, Tenancy};

/// Looks whether the journal of a starting member is still, or already, the store's. If the data
/// directory has to note something, it does that and fails, and the start begins again.
pub(in crate::start) async fn check_arrival(
    switch: &Switch,
    config: &Config,
    tenancy: Option<Tenancy>,
) -> Result<(), StartError> {
    let dir = &config.data_dir;
    let backend = switch.current()?;
    let names = async {
        match backend.objects() {
            Some(objects) => storage::entries::object_names(&**objects).await,
            None => Ok(Vec::new()),
        }
    };
    // The switch follows a seal when it is asked for the tail.
    let (tail, names) = futures::future::join(storage::entries::tail(switch), names).await;
    tail?;

    let next = switch.current()?;
    if !Arc::ptr_eq(&next, &backend) {
        // A host compares the journal of an account with its own backends instead.
        if tenancy.is_none_or(|tenancy| !tenancy.is_account) {
            check_seal(&backend, &next, &switch.opener.data_dir()).await?;
        }
        let ids = switch.opener.data_dir().record()?.ids().unwrap_or(config.identity);
        next.release().await?;
        record::note_move(dir, ids.cluster_id, &config.journal, &next.address)?;
        return Err(MoveError::Moved { place: next.place.to_string() }.into());
    }

    let names = names?;
    if let Some(objects) = backend.objects()
        && names.iter().any(|name| name == marks::PREVIOUS)
        && let Some(previous) = marks::unfinished_move(&**objects).await?
    {
        return Err(MoveError::Unfinished { previous: previous.to_string() }.into());
    }

    // A directory that has its ids is compared with the store's identity.
    if let Some(cluster_id) = marks::cluster_id_among(&names)
        && cluster_id != config.identity.cluster_id
        && !switch.opener.data_dir().has_role()
    {
        record::note_cluster_id(dir, cluster_id)?;
        return Err(MoveError::OtherClusterId(cluster_id).into());
    }
    Ok(())
}

/// Refuses to go on from `sealed` to `next` if the former may be a copy.
async fn check_seal(sealed: &Backend, next: &Backend, dir: &DataDir) -> Result<(), StartError> {
    let present = sealed.opened.database.as_ref().and_then(|database| database.incarnation());
    let (Some(objects), Some(present), true) = (sealed.objects(), present, next.place.is_shared())
    else {
        return Ok(());
    };
    let Some(left) = incarnation::recorded(&**objects, present).await? else { return Ok(()) };

    let is_copy = dir.moves()?.is_some_and(|moves| dir.has_copied(&moves));
    let starter = if dir.has_role() && !is_copy { Starter::Member } else { Starter::Stranger };
    let place = next.place.to_string();
    if !may_follow(starter, left, present) {
        return Err(MoveError::CopiedSeal { place, change: left.change_to(present) }.into());
    }

    // Members may each have an endpoint of their own for one bucket.
    let origin = marks::read_text(&**objects, marks::ORIGIN).await?;
    if starter == Starter::Stranger && origin.is_some() && origin != sealed.origin() {
        return Err(MoveError::CopiedSeal { place, change: "was at another endpoint" }.into());
    }
    Ok(())
}

/// What a process is, by its data directory.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Starter {
    Member,
    Stranger,
}

/// A copy of a database's files looks like the database after a restart. A member goes on all the
/// same, because it may be the only one that can finish the move. Its join then makes sure that it
/// displaces no running process.
fn may_follow(starter: Starter, left: Incarnation, present: Incarnation) -> bool {
    match starter {
        Starter::Member => left.place == present.place,
        Starter::Stranger => left == present,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stranger_follows_only_the_seal_of_the_server_that_has_run_since() {
        let left = Incarnation { place: 1, branch: 1, run: 1 };
        let cases = [
            ("the same", left, true, true),
            ("restarted or cloned", Incarnation { run: 2, ..left }, true, false),
            ("promoted", Incarnation { branch: 2, run: 2, ..left }, true, false),
            ("dumped", Incarnation { place: 2, ..left }, false, false),
        ];
        for (case, present, member, stranger) in cases {
            assert_eq!(may_follow(Starter::Member, left, present), member, "{case}");
            assert_eq!(may_follow(Starter::Stranger, left, present), stranger, "{case}");
        }
    }
}
