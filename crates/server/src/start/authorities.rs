//! Tells a new cluster from a member that has lost its data directory, by the CA of its peers.
//!
//! kubeadm gives both the same flags: an `--initial-cluster` with only that member, and whatever
//! journal and token its configuration has. But `kubeadm init` makes new CAs, whereas a node of the
//! old cluster keeps them. So members record their peer CAs beside the journal, and a process that
//! looks like a founder must trust one of them. Otherwise a cluster that was reset would come back
//! with all its objects, or two clusters would write into one store.
//!
//! This guards against a mistake. It keeps nobody out who can write to the journal.

use std::collections::BTreeSet;

use config::{Config, InitialClusterState};
use engine::replication::Listing;
use journal::stored;
use journal::{JournalError, Objects};

use super::{StartError, cluster, moves};

/// The object beside the journal, with one fingerprint on each line.
pub(super) const OBJECT: &str = stored::AUTHORITIES;

/// The fingerprints of some CAs.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Authorities(BTreeSet<String>);

impl Authorities {
    /// Those in `--peer-trusted-ca-file`, if that is given.
    fn trusted(config: &Config) -> Result<Self, StartError> {
        if config.peer_tls.as_ref().is_none_or(|tls| tls.trusted_ca_file.is_none()) {
            return Ok(Self::default());
        }
        let credentials = cluster::credentials(config)?;
        Ok(Self(credentials.iter().flat_map(|it| it.authority_fingerprints()).collect()))
    }

    pub(super) fn parse(object: &[u8]) -> Self {
        Self(String::from_utf8_lossy(object).lines().map(str::to_owned).collect())
    }

    async fn recorded(objects: &dyn Objects) -> Result<Self, JournalError> {
        let object = moves::read_object(objects, OBJECT).await?;
        Ok(Self::parse(&object.unwrap_or_default()))
    }

    /// Refuses a process without a data directory that would found a cluster, if it trusts none of
    /// these CAs, which an existing store has recorded.
    pub(super) fn admit(&self, config: &Config) -> Result<(), StartError> {
        if self.0.is_empty() || !would_found_alone(config) {
            return Ok(());
        }
        let trusted = Self::trusted(config)?;
        if trusted.0.is_empty() || !trusted.0.is_disjoint(&self.0) {
            return Ok(());
        }

        Err(StartError::Flags(format!(
            "--journal already holds a cluster with the token {:?}, whose members trust another CA \
             than --peer-trusted-ca-file, and this member's flags describe a new cluster, as those \
             of `kubeadm init` do. For a new cluster, choose another --initial-cluster-token (in a \
             bucket, another prefix too). To go on with the existing one, put its certificates \
             back. Add --initial-cluster-state existing only if its CA is lost: if its members \
             still run, that makes one cluster of the two",
            config.initial_cluster_token
        )))
    }
}

/// True if `--initial-cluster` lists only this member, and nothing says that its cluster exists.
fn would_found_alone(config: &Config) -> bool {
    config.initial_cluster_state == InitialClusterState::New
        && config.membership.listing != Listing::Open
        && config.initial_members.len() == 1
}

/// Checks a process without a data directory against the store that has these `objects`.
pub(super) async fn check(config: &Config, objects: &dyn Objects) -> Result<(), StartError> {
    // Most starts are spared the request.
    if !would_found_alone(config) || config.peer_tls.is_none() {
        return Ok(());
    }
    Authorities::recorded(objects).await?.admit(config)
}

/// Adds the CAs of a member that has joined. A failure is only logged, because a member must also
/// start when the database is full.
pub(super) async fn record(config: &Config, objects: &dyn Objects) {
    if let Err(error) = add_trusted(config, objects).await {
        tracing::warn!(%error, "cannot record the CAs of the peers; the next start tries again");
    }
}

async fn add_trusted(config: &Config, objects: &dyn Objects) -> Result<(), StartError> {
    let Authorities(trusted) = Authorities::trusted(config)?;
    if trusted.is_empty() {
        return Ok(());
    }
    let Authorities(recorded) = Authorities::recorded(objects).await?;
    if trusted.is_subset(&recorded) {
        return Ok(());
    }

    let lines: Vec<_> = recorded.union(&trusted).map(|line| format!("{line}\n")).collect();
    match moves::write_object(objects, OBJECT, lines.concat().into()).await {
        // Members that start together have the same CAs, so it is enough that one has written them.
        Ok(()) | Err(JournalError::Occupied(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
