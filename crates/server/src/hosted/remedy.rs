//! What an operator is told of a hosted store that is missing, outdated or not its own.
//!
//! A host restores an account itself. The catalogue needs the commands of a single server, which
//! are spelled out with its folder, its token and its place in the archive.

use config::Config;

use super::tenant::{StoreName, Tenant};
use crate::start::remedy::{Target, journal_flags, key_flag, restore, word};

const RUNBOOK: &str = "docs/operate/recover.md#a-whole-service-is-lost";

/// The error for a store that has existed, and whose journal is now empty or missing.
pub(super) fn lost(tenant: &Tenant, config: &Config) -> String {
    let (place, check) = if config.journal.is_shared() {
        let token = &config.initial_cluster_token;
        (format!("--journal has nothing under {token:?}"), "--journal names the right place")
    } else {
        let folder = config.data_dir.display();
        (format!("{folder} has no journal"), "the disk of --data-dir is mounted")
    };
    let name = &tenant.label;
    match tenant.store {
        StoreName::Catalogue if config.is_observer => format!(
            "there is no service to observe: {place}. Check that {check}. A host with --observer \
             cannot create a service, so start a host without that flag first"
        ),
        StoreName::Catalogue => format!(
            "the service's catalogue is missing: {place}. Check that {check}. If the catalogue is \
             lost, follow {RUNBOOK}, which brings it back from the archive with {}. A new service \
             needs an empty --data-dir, an --archive of its own, and no --initial-cluster-state \
             existing",
            restore(config, Target::Empty)
        ),
        StoreName::Account(_) => format!(
            "the store of account {name} is missing: {place}. Check that {check}. If the store is \
             lost, `meridian account restore {name}` brings it back from the archive"
        ),
    }
}

/// The error for a folder that another store has written.
pub(super) fn foreign(tenant: &Tenant, config: &Config) -> String {
    let folder = config.data_dir.display();
    let name = &tenant.label;
    match tenant.store {
        StoreName::Catalogue if config.journal.is_shared() => format!(
            "{folder} is the folder of another store, not of the catalogue: move it away, and the \
             host loads the catalogue from --journal"
        ),
        StoreName::Catalogue => format!(
            "{folder} is the folder of another store, not of the catalogue: put the right one \
             back, or bring the catalogue back from the archive with {}; see {RUNBOOK}",
            restore(config, Target::Outdated)
        ),
        StoreName::Account(_) => format!(
            "{folder} is the folder of another store, not of account {name}: put the right one \
             back, or run `meridian account restore {name}` to bring it back from the archive"
        ),
    }
}

/// The remedy for a store that is behind its archive.
pub(super) fn way_back(tenant: &Tenant, config: &Config) -> String {
    match tenant.store {
        StoreName::Catalogue => for_old_catalogue(config),
        StoreName::Account(_) => {
            format!(
                "Run `meridian account restore {}` to go on with the newest state",
                tenant.label
            )
        }
    }
}

/// The remedy for a catalogue that is behind its archive, or whose database has lost entries.
pub(super) fn for_old_catalogue(config: &Config) -> String {
    let mut ways = Vec::new();
    if config.archive.is_some() {
        let restore = restore(config, Target::Outdated);
        ways.push(format!("bring the catalogue back from the archive with {restore}"));
    }
    if config.journal.is_shared() {
        ways.push(format!(
            "see what this host has saved of it with `meridian repair --data-dir {}{}{}`",
            word(&config.data_dir),
            journal_flags(config),
            key_flag(config)
        ));
    }
    format!(
        "A host does not run on an old catalogue, which lacks accounts and trusts revoked \
         certificates. Unless the newer data can be put back, {}; see {RUNBOOK}",
        ways.join(", or ")
    )
}
