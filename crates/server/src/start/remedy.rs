//! The commands that a refused start prints, spelled out with the member's own settings.
//!
//! A host restores an account itself. Its catalogue needs the commands of a single server, which
//! are spelled out with its folder, its token and its place in the archive.

use std::path::{Path, PathBuf};

use backup::{Refusal, TimelineId};
use basics::shell_word;
use config::{ArchiveUrl, Config, HostSettings};
use journal::FolderObjects;

use super::hosting::Hosting;
use crate::archive::BACKUP;

const BEHIND: &str = "docs/operate/recover.md#the-store-is-lost-damaged-or-behind";
const RUNBOOK: &str = "docs/operate/recover.md#a-whole-service-is-lost";
/// The ending of the folder for the temporary files of a restore into a shared journal.
const SCRATCH: &str = "restore";

/// What a shared journal holds before a restore.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Empty,
    Outdated,
}

/// The words for a store that its archive refuses.
#[derive(Clone, Debug)]
pub(crate) struct ArchiveRemedies {
    /// How to go on with the archive's state.
    way_back: String,
    url: String,
}

impl ArchiveRemedies {
    pub(super) fn new(config: &Config, hosting: Option<&Hosting>) -> Self {
        let way_back = match hosting {
            Some(hosting) => way_back_on_host(config, hosting),
            None => {
                format!(
                    "To go on with the archive's state, run {}",
                    restore(config, Target::Outdated)
                )
            }
        };
        Self { way_back, url: backups(config) }
    }

    /// Completes the error for a copy from before the store had its archive.
    pub(super) fn explain_older(&self, cause: &str) -> String {
        format!(
            "{cause}. {}. If this store is the one that counts, or is meant to be one of its own, \
             give it another --archive",
            self.way_back
        )
    }

    pub(crate) fn explain(&self, refusal: &Refusal) -> String {
        let Self { way_back, url } = self;
        let trial = "To try a copy out, start it without --archive, or with a copy of the archive";
        match refusal {
            Refusal::Copy(_) => format!(
                "{refusal}. {trial}. If this store is the one that counts, stop the other first"
            ),
            Refusal::Foreign { .. } => format!(
                "{refusal}. One of the two was probably created by mistake, on volumes that were \
                 not mounted, so first check the mounts of --data-dir and --archive. If this store \
                 is the real one, mount its own archive, or give it another --archive. Otherwise \
                 mount the real one's data, or give this store's data up for the other's. \
                 {way_back}"
            ),
            Refusal::Behind { timelines, .. } => {
                let abandon = abandon(url, timelines);
                format!(
                    "{refusal}, as after an old copy of a directory or database was put back, \
                     or a restore was made before the last writes. Stop any other store \
                     that writes to this archive. {way_back}. If this store is the one that \
                     counts, give up what it lacks with {abandon}, and start it again. {trial}"
                )
            }
        }
    }
}

/// The command that gives up `timelines` of the [`backups`] at `url`, in quotes.
pub(crate) fn abandon(url: &str, timelines: &[TimelineId]) -> String {
    let timelines: String = timelines.iter().map(|id| format!(" --timeline {id}")).collect();
    format!("`meridian backup abandon {url}{timelines}`")
}

/// Completes the error for a file journal that is gone.
pub(super) fn lost_journal(config: &Config, cause: &str) -> String {
    if config.archive.is_some() {
        return format!("{cause}, or restore the store with {}", restore(config, Target::Empty));
    }
    let aside = move_aside(&config.data_dir);
    format!(
        "{cause}. Otherwise move the directory away with `{aside}`, and restore a backup in its \
         place, or start again for a new, empty store"
    )
}

/// Completes the error for a store that does not belong to its archive. An earlier release has not
/// noted which store writes an archive, so that may still be a later state of this one.
pub(super) fn foreign_archive(config: &Config, cause: &str) -> String {
    format!(
        "{}. But if this may be a copy from before the archive was turned on, look for later \
         writes with `meridian backup list {}`, and see {BEHIND}",
        of_archive(config, cause),
        backups(config)
    )
}

fn of_archive(config: &Config, cause: &str) -> String {
    let url = config.archive.as_ref().map(|archive| archive.url.to_string()).unwrap_or_default();
    format!("--archive={url}: {cause}")
}

/// Completes the error for a new store whose archive has the backups of another.
pub(super) fn used_archive(config: &Config, cause: &str) -> String {
    format!(
        "{} or, if this cluster has lost its data, first run {}",
        of_archive(config, cause),
        restore(config, Target::Empty)
    )
}

/// Completes the error for an etcd's directory and a shared journal, as after `etcdutl snapshot
/// restore`. A member without its `--journal` would be a second store.
pub(super) fn etcd_beside_journal(config: &Config, cause: &str) -> String {
    let folder = &config.data_dir;
    let (untouched, _) = cause.split_once(". ").unwrap_or((cause, ""));
    format!(
        "{untouched}. To put its keys into --journal, run `meridian restore {}{}{} --new-timeline \
         --data-dir {}`, with --replace if that has a cluster already. Then move the directory \
         away, and start again. While etcd still runs, use `meridian import`",
        word(folder),
        journal_flags(config),
        key_flag(config),
        word(&folder.with_added_extension(SCRATCH))
    )
}

/// The error for `--initial-cluster-state existing` on an empty journal.
pub(super) fn nothing_to_join(config: &Config) -> String {
    format!(
        "--initial-cluster-state existing, but --journal holds no cluster with the token {:?}: \
         give the --initial-cluster-token and --journal of the other members (`etcdctl member add` \
         prints neither), or create a new cluster with --initial-cluster-state new",
        config.initial_cluster_token
    )
}

/// The error for a hosted store that has existed, and whose journal is now empty or missing.
pub(super) fn lost_on_host(config: &Config, hosting: &Hosting) -> String {
    let (place, check) = if config.journal.is_shared() {
        let token = &config.initial_cluster_token;
        (format!("--journal has nothing under {token:?}"), "--journal names the right place")
    } else {
        let folder = config.data_dir.display();
        (format!("{folder} has no journal"), "the disk of --data-dir is mounted")
    };
    let name = &hosting.label;
    if hosting.is_account {
        format!(
            "the store of account {name} is missing: {place}. Check that {check}. If the store is \
             lost, `meridian account restore {name}` brings it back from the archive"
        )
    } else if config.is_observer {
        format!(
            "there is no service to observe: {place}. Check that {check}. A host with --observer \
             cannot create a service, so start a host without that flag first"
        )
    } else {
        format!(
            "the service's catalogue is missing: {place}. Check that {check}. If the catalogue is \
             lost, follow {RUNBOOK}, which brings it back from the archive with {}. A new service \
             needs an empty --data-dir, an --archive of its own, and no --initial-cluster-state \
             existing",
            restore(config, Target::Empty)
        )
    }
}

/// The error for a folder on a host that another store has written.
pub(super) fn foreign_on_host(config: &Config, hosting: &Hosting) -> String {
    let folder = config.data_dir.display();
    let name = &hosting.label;
    if hosting.is_account {
        format!(
            "{folder} is the folder of another store, not of account {name}: put the right one \
             back, or run `meridian account restore {name}` to bring it back from the archive"
        )
    } else if config.journal.is_shared() {
        format!(
            "{folder} is the folder of another store, not of the catalogue: move it away, and the \
             host loads the catalogue from --journal"
        )
    } else {
        format!(
            "{folder} is the folder of another store, not of the catalogue: put the right one \
             back, or bring the catalogue back from the archive with {}; see {RUNBOOK}",
            restore(config, Target::Outdated)
        )
    }
}

/// The remedy for a hosted store that is behind its archive.
fn way_back_on_host(config: &Config, hosting: &Hosting) -> String {
    if hosting.is_account {
        let name = &hosting.label;
        return format!("Run `meridian account restore {name}` to go on with the newest state");
    }
    for_old_catalogue(config)
}

/// The remedy for a catalogue that is behind its archive, or whose database has lost entries.
pub(crate) fn for_old_catalogue(config: &Config) -> String {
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

/// The command that restores the store from its archive, in quotes.
fn restore(config: &Config, target: Target) -> String {
    let command = format!("meridian restore {}{}", backups(config), key_flag(config));
    let folder = &config.data_dir;
    if config.journal.is_shared() {
        let replace = if target == Target::Outdated { " --replace" } else { "" };
        let scratch = word(&folder.with_added_extension(SCRATCH));
        return format!("`{command}{replace}{} --data-dir {scratch}`", journal_flags(config));
    }

    let command = format!("{command} --data-dir {}", word(folder));
    if folder.read_dir().is_ok_and(|mut files| files.next().is_some()) {
        return format!("`{} && {command}`", move_aside(folder));
    }
    format!("`{command}`")
}

/// The command that gives a folder a name that is free. `mv` would put it inside one that exists.
fn move_aside(folder: &Path) -> String {
    let aside = names_aside(folder).find(|name| !name.exists()).unwrap_or_default();
    format!("mv {} {}", word(folder), word(&aside))
}

/// The names that a folder can get when it is moved aside, without end.
pub(crate) fn names_aside(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let folder = folder.to_owned();
    let endings = std::iter::once("old".to_owned()).chain((2_u64..).map(|n| format!("old{n}")));
    endings.map(move |ending| folder.with_added_extension(ending))
}

/// The sentence that names `meridian recover`, with the settings that it needs of a server, or of
/// a host with this `service`.
#[must_use]
pub fn way_back(config: &Config, host: Option<&HostSettings>) -> String {
    let mut flags = format!("--data-dir {}", word(&config.data_dir));
    if config.journal.is_shared() {
        flags += &format!(" --journal {}", journal_url(config));
    }
    if let Some(archive) = &config.archive {
        flags +=
            &format!(" --archive {}", shell_word(&format!("{}{}", archive.url, archive.query)));
    }
    flags += &key_flag(config);
    let command = match host {
        Some(host) => {
            // Without it, the command would later ask whoever listens at the default address.
            let admin = host.plainest_admin_url().map(|url| shell_word(url.as_str()));
            let admin = admin.map(|url| format!(" --admin {url}")).unwrap_or_default();
            format!("host {flags} --service {}{admin}", shell_word(&host.service))
        }
        None => {
            format!("{flags} --initial-cluster-token {}", shell_word(&config.initial_cluster_token))
        }
    };
    format!(
        "To bring the store back with the least loss, run `meridian recover {command}`, which asks \
         before it changes anything"
    )
}

/// The URL of this store's backups alone, as one word.
pub(crate) fn backups(config: &Config) -> String {
    let subfolder = format!("{}.{BACKUP}", config.initial_cluster_token);
    let Some(archive) = &config.archive else { return format!("ARCHIVE/{subfolder}") };
    shell_word(&match &archive.url {
        ArchiveUrl::Folder(mounted) => {
            let own = FolderObjects::subfolder(mounted, &subfolder);
            format!("file://{}", own.as_deref().unwrap_or(mounted).display())
        }
        url @ ArchiveUrl::Bucket(_) => format!("{url}{}", archive.query),
    })
}

/// The flags that select the store's shared journal, after a space.
fn journal_flags(config: &Config) -> String {
    let token = shell_word(&config.initial_cluster_token);
    format!(" --journal {} --initial-cluster-token {token}", journal_url(config))
}

fn journal_url(config: &Config) -> String {
    shell_word(&format!("{}{}", config.journal, config.journal_query))
}

/// The flag for the store's keys, after a space; empty if it has none.
fn key_flag(config: &Config) -> String {
    let file = config.flags.encryption_config.as_deref();
    file.map(|file| format!(" --encryption-config {}", word(file))).unwrap_or_default()
}

pub(crate) fn word(path: &Path) -> String {
    shell_word(&path.to_string_lossy())
}
