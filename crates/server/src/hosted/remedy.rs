//! What an operator is told of a hosted store that is missing, outdated or not its own.
//!
//! A host restores an account itself. The catalogue needs the commands of a single server, which
//! are spelled out with its folder, its token and its place in the archive.

use std::path::Path;

use config::{ArchiveUrl, Config};

use super::tenant::{StoreName, Tenant};
use crate::archive::{BACKUP, shell_word};

const RUNBOOK: &str = "docs/operate/recover.md#a-whole-service-is-lost";
/// The ending of the folder for the temporary files of the catalogue's restore.
const SCRATCH: &str = "restore";

/// What the catalogue's shared journal holds before a restore.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Empty,
    Outdated,
}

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
            journal_flags(config, Target::Outdated),
            key_flag(config)
        ));
    }
    format!(
        "A host does not run on an old catalogue, which lacks accounts and trusts revoked \
         certificates. Unless the newer data can be put back, {}; see {RUNBOOK}",
        ways.join(", or ")
    )
}

/// The command that restores the catalogue, in quotes.
fn restore(config: &Config, target: Target) -> String {
    let token = &config.initial_cluster_token;
    let source = match config.archive.as_ref().map(|archive| &archive.url) {
        Some(url @ ArchiveUrl::Folder(_)) => shell_word(&format!("{url}/{token}.{BACKUP}")),
        Some(url @ ArchiveUrl::Bucket(_)) => shell_word(&url.to_string()),
        None => format!("ARCHIVE/{token}.{BACKUP}"),
    };
    let command = format!("meridian restore {source}{}", key_flag(config));

    let folder = &config.data_dir;
    if config.journal.is_shared() {
        let replace = if target == Target::Outdated { " --replace" } else { "" };
        let journal = journal_flags(config, target);
        let scratch = word(&folder.with_extension(SCRATCH));
        return format!(
            "`{command}{replace}{journal} --data-dir {scratch}` (URLs are shown without their \
             passwords and parameters)"
        );
    }

    let command = format!("{command} --data-dir {}", word(folder));
    if !folder.exists() {
        return format!("`{command}`");
    }
    format!("`mv {} {} && {command}`", word(folder), word(&folder.with_extension("old")))
}

fn journal_flags(config: &Config, target: Target) -> String {
    let journal = shell_word(&config.journal.to_string());
    let token = shell_word(&config.initial_cluster_token);
    let flags = format!(" --journal {journal} --initial-cluster-token {token}");

    // A folder also has the shared checkpoints, without which the journal cannot be read.
    match config.archive.as_ref().map(|archive| &archive.url) {
        Some(url @ ArchiveUrl::Folder(_)) if target == Target::Outdated => {
            format!("{flags} --archive {}", shell_word(&url.to_string()))
        }
        _ => flags,
    }
}

fn key_flag(config: &Config) -> String {
    let file = config.flags.encryption_config.as_deref();
    file.map(|file| format!(" --encryption-config {}", word(file))).unwrap_or_default()
}

fn word(path: &Path) -> String {
    shell_word(&path.to_string_lossy())
}
