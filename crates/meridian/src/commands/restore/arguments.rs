//! The command line of `meridian restore`, in the spelling of `etcdutl snapshot restore`.

use std::ffi::OsString;
use std::path::PathBuf;

use backup::Selection;
use clap::ValueHint;
use config::{ArchiveUrl, Config, Flags, restored_identity};
use recovery::Revisions;

use super::options::{ArchiveSource, Options, Source};
use crate::commands::consent::{ConsentFlags, Unattended};
use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::memory::MemoryFlags;
use crate::commands::progress::ProgressFlags;
use crate::commands::selection::SelectionFlags;

const EXAMPLES: &str = "\
Examples:
  meridian restore snapshot.db --data-dir /var/lib/meridian/data
  meridian restore s3://bucket/prod --at 2026-03-01T14:30:00Z --data-dir new
  meridian restore /var/lib/etcd --journal postgres://me@db/meridian";

const IDENTITY: &str = "The new member's ids, computed as by etcd";

/// Make a store from a backup (disaster recovery) or etcd's data
///
/// Copies SOURCE into a new data directory or shared journal: the keys with their revisions and
/// versions, the compacted revision, leases, alarms, users and roles. SOURCE is not changed. After
/// an interruption, run the same command again: objects that were downloaded from an archive are
/// kept.
///
/// With --at or --revision, this is point-in-time recovery into a new store. To take a running
/// store back, use "meridian rollback".
///
/// If you give none of the flags for the new member's ids, a store from an archive or data
/// directory keeps its member and cluster ids. A store from a snapshot or checkpoint gets etcd's
/// defaults: the member name "default", the default peer URL, and the token "etcd-cluster".
///
/// Exit code: 0 if the store is ready, 1 if not, and 128 for wrong usage, as with etcdutl.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RestoreFlags {
    /// An archive's URL, a snapshot, or a data directory
    ///
    /// The URL is what a server has as --archive. A snapshot is from "etcdctl snapshot save", of
    /// etcd 3.4 to 3.8. A data directory is that of a stopped etcd, with its write-ahead log, or of
    /// a stopped Meridian.
    ///
    /// SOURCE may also be a Meridian checkpoint or, with --skip-hash-check, just etcd's file
    /// member/snap/db. A file may be compressed with gzip, zip or zstd, whatever its name is.
    #[arg(allow_hyphen_values = true, value_hint = ValueHint::AnyPath)]
    source: OsString,

    /// The directory to make [default: NAME.etcd]
    ///
    /// It must be empty or absent. With --journal it only holds temporary files.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    data_dir: Option<OsString>,

    /// Restore into this shared journal
    ///
    /// The --initial-cluster-token must be unused there.
    #[arg(long, value_name = "URL")]
    journal: Option<String>,

    /// Replace the cluster in that journal
    ///
    /// Replaces the keys and users of the cluster that --initial-cluster-token names. Its members
    /// may keep running. If authentication is enabled, it stays enabled. On a terminal, the command
    /// asks first.
    #[arg(long)]
    replace: bool,

    /// With --replace: the members' --archive, if it is a folder
    #[arg(long, value_name = "URL", hide_short_help = true)]
    archive: Option<String>,

    #[command(flatten)]
    selection: SelectionFlags,

    #[command(flatten)]
    consent: ConsentFlags,

    /// Skip past every revision clients have seen
    ///
    /// The revision jumps forward and all earlier revisions are compacted, which makes clients list
    /// their keys again. This is the default for an archive.
    #[arg(long)]
    new_timeline: bool,

    /// Go exactly N revisions forward instead. 0 keeps the revision, and is the default unless
    /// SOURCE is an archive
    #[arg(long, value_name = "N", value_parser = number, hide_short_help = true)]
    bump_revision: Option<u64>,

    /// Compact at that revision; required with --bump-revision
    #[arg(long, hide_short_help = true)]
    mark_compacted: bool,

    /// The keys of SOURCE and of the new store
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    encryption_config: Option<OsString>,

    /// Where the stopped etcd has its log, if it ran with --wal-dir
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, hide_short_help = true)]
    wal_dir: Option<OsString>,

    /// Take a file that has no checksum, such as a copy of member/snap/db
    #[arg(long, hide_short_help = true)]
    skip_hash_check: bool,

    /// No effect; accepted for compatibility with etcdutl
    #[arg(long, value_name = "SIZE", value_parser = size, hide_short_help = true)]
    initial_memory_map_size: Option<u64>,

    #[command(flatten)]
    memory: MemoryFlags,

    #[command(flatten)]
    progress: ProgressFlags,

    /// The member's name
    #[arg(long, help_heading = IDENTITY, hide_short_help = true)]
    name: Option<String>,

    /// The member's name and peer URL
    #[arg(long, value_name = "NAME=URL", help_heading = IDENTITY, hide_short_help = true)]
    initial_cluster: Option<String>,

    /// The cluster's token, which also names it in a shared journal
    #[arg(long, value_name = "TOKEN", help_heading = IDENTITY, hide_short_help = true)]
    initial_cluster_token: Option<String>,

    /// The member's peer URLs
    #[arg(long, value_name = "URL,...", help_heading = IDENTITY, hide_short_help = true)]
    initial_advertise_peer_urls: Option<String>,
}

fn number(text: &str) -> Result<u64, &'static str> {
    text.parse().map_err(|_| "a number is wanted")
}

fn size(text: &str) -> Result<u64, config::ConfigError> {
    text.parse().or_else(|_| config::parse_size(text))
}

impl Subcommand for RestoreFlags {
    const USAGE_EXIT_CODE: u8 = 128;

    type Job = Options;

    fn resolve(self, sources: &Sources<'_>) -> Result<Options, UsageError> {
        let source = self.source()?;
        let journal = self.journal()?;
        let revisions = self.revisions(&source)?;
        self.check_replace(journal.as_ref())?;

        // The members of a shared journal get their identities when they start.
        let given = self.identity_flags();
        let identity_flags = if journal.is_some() { &[] } else { given.as_slice() };
        let identity = restored_identity(identity_flags).map_err(String::from)?;
        let default_identity = restored_identity(&[]).map_err(String::from)?;

        let name = self.name.as_deref().unwrap_or("default");
        let data_dir = self.data_dir.filter(|dir| !dir.is_empty());
        let data_dir = PathBuf::from(data_dir.unwrap_or_else(|| format!("{name}.etcd").into()));
        Ok(Options {
            scratch: self.memory.resolve(Some(&data_dir), sources),
            data_dir,
            wal_dir: self.wal_dir.filter(|dir| !dir.is_empty()).map(PathBuf::from),
            encryption_config: self.encryption_config.map(PathBuf::from),
            dashboard: self.progress.resolve()?,
            skip_hash_check: self.skip_hash_check,
            revisions,
            consent: self.consent.resolve(Unattended::Proceeds),
            replace: self.replace,
            identity: (!given.is_empty()).then_some(identity),
            default_identity,
            source,
            journal,
        })
    }
}

impl RestoreFlags {
    /// The given flags from which the identity is computed, as the server would get them.
    fn identity_flags(&self) -> Vec<OsString> {
        let flags = [
            ("name", &self.name),
            ("initial-cluster", &self.initial_cluster),
            ("initial-cluster-token", &self.initial_cluster_token),
            ("initial-advertise-peer-urls", &self.initial_advertise_peer_urls),
        ];
        let spell = |(name, value): (&str, &Option<String>)| {
            Some(format!("--{name}={}", value.as_ref()?).into())
        };
        flags.into_iter().filter_map(spell).collect()
    }

    fn source(&self) -> Result<Source, String> {
        let selection = self.selection.resolve()?;
        match self.source.to_str().filter(|text| text.contains("://")) {
            Some(url) => Ok(Source::Archive(ArchiveSource {
                url: ArchiveUrl::parse(url)?,
                text: url.to_owned(),
                selection,
            })),
            None if selection == Selection::default() => {
                Ok(Source::Path(self.source.clone().into()))
            }
            None => Err("--at, --revision and --timeline need the URL of an archive".into()),
        }
    }

    fn revisions(&self, source: &Source) -> Result<Revisions, String> {
        if self.new_timeline {
            return match self.bump_revision {
                Some(_) => Err("give only one of --new-timeline and --bump-revision".into()),
                None => Ok(Revisions::NewTimeline),
            };
        }
        if self.bump_revision.is_some_and(|by| by > 0) != self.mark_compacted {
            return Err(
                "--mark-compacted required if --bump-revision > 0, disallowed otherwise".into()
            );
        }

        Ok(match (self.bump_revision, source) {
            (None, _) if self.replace => Revisions::NewTimeline,
            (None, Source::Archive(_)) => Revisions::NewTimeline,
            (None | Some(0), _) => Revisions::Kept,
            (Some(by), _) => Revisions::RaisedBy(by),
        })
    }

    fn check_replace(&self, journal: Option<&Config>) -> Result<(), String> {
        let why = match self.replace {
            true if journal.is_none() => {
                "--replace needs a shared --journal; a running single server has `meridian \
                 rollback`"
            }
            true if self.bump_revision.is_some() => {
                "--replace chooses the revision: remove --bump-revision"
            }
            false if self.archive.is_some() => "--archive needs --replace; the source comes first",
            _ => return Ok(()),
        };
        Err(why.to_owned())
    }

    /// The settings of a server with the same `--journal` and token, if that journal is shared.
    fn journal(&self) -> Result<Option<Config>, String> {
        let Some(journal) = &self.journal else { return Ok(None) };
        let mut flags = Flags::default();
        flags.set_os("journal", journal.as_ref())?;
        if let Some(token) = &self.initial_cluster_token {
            flags.set_os("initial-cluster-token", token.as_ref())?;
        }
        if let Some(archive) = &self.archive {
            flags.set_os("archive", archive.as_ref())?;
        }
        let (config, _) = config::load(flags, &[], |_| unreachable!("--config-file is not set"))?;
        Ok(Some(config).filter(|config| config.journal.is_shared()))
    }
}
