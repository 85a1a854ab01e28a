//! The engine as a rotation sees it.

use std::collections::BTreeSet;

use encryption::rotation::{Membership, StorageError, Store};
use engine::Engine;
use futures::FutureExt;
use futures::future::BoxFuture;
use state::Command;
use storage::checkpoint::CheckpointKeys;

/// A running member and its checkpoints.
pub struct EngineStore {
    /// The member.
    pub engine: Engine,
    /// Its own checkpoints, and the shared ones.
    pub checkpoints: CheckpointKeys,
}

impl Store for EngineStore {
    fn membership(&self) -> Membership {
        let status = self.engine.status();
        let members = status.cluster.members();
        let started = members.iter().filter(|(_, member)| member.version.is_some());
        Membership {
            local: status.member.0,
            started: started.map(|(id, member)| (id.0, member.name.clone())).collect(),
            has_unstarted: members.values().any(|member| member.version.is_none()),
            removed: status.cluster.removed().iter().map(|id| id.0).collect(),
            is_leader: members.is_empty() || status.leader == status.member,
            state_bytes: status.in_use_bytes,
        }
    }

    fn local_keys(&self) -> Result<BTreeSet<String>, StorageError> {
        self.checkpoints.local()
    }

    fn preserved_keys(&self) -> Result<BTreeSet<String>, StorageError> {
        self.checkpoints.preserved()
    }

    fn shared_keys(&mut self) -> BoxFuture<'_, Result<BTreeSet<String>, StorageError>> {
        self.checkpoints.shared().boxed()
    }

    fn append_empty(&self) -> BoxFuture<'_, Result<(), StorageError>> {
        let commit = self.engine.commit_internal(Command::LeaseRenew { ids: Vec::new() });
        let failed =
            |error| StorageError::new(format!("cannot append an entry with the new key: {error}"));
        commit.map(move |outcome| outcome.map(drop).map_err(failed)).boxed()
    }
}
