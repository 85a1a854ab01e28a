//! The command line of `meridian recover`: its own flags, mixed with those of a server or a host.

use std::ffi::OsString;

use admin::AdminClient;
use backup::Selection;
use config::{Config, HostSettings, Parsed};
use offline::data_dir::{DataDir, Role};
use recovery::remains::Origin;

use crate::commands::admin_flags::AdminFlags;
use crate::commands::consent::{Consent, ConsentFlags, Unattended};
use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::selection::SelectionFlags;
use crate::commands::server_flags;

const EXAMPLES: &str = "\
Examples:
  meridian recover --data-dir data --archive file:///mnt/backup
  meridian recover --config-file etcd.yaml --dry-run
  meridian recover host --data-dir data --journal postgres://me@db/meridian
  meridian recover --admin http://127.0.0.1:2383";

const WITH_VALUE: [&str; 11] = [
    "--keep",
    "--at",
    "--to",
    "--revision",
    "--timeline",
    "--backend",
    "--admin",
    "--admin-cacert",
    "--admin-cert",
    "--admin-key",
    "--admin-timeout",
];

/// Bring back a lost or damaged store with the least loss
///
/// Give it the flags of the server, member or host that does not start. It examines the data
/// directory, the journal and the archive. It then shows what it has found, what it would do and
/// what would be lost, and asks before it acts. Without a terminal it needs --yes. A healthy store
/// is left alone. After an interruption, run it again.
///
/// In a cluster, run it on one member. The others follow when they start. For a service, the first
/// run brings back the list of accounts. Then start a host, and run the command again, or with
/// --admin, to restore the accounts that have lost data.
///
/// To undo a mistake in a healthy store, use "meridian rollback".
///
/// Exit code: 0 if the store is healthy or was recovered, or after --dry-run; 1 if not; 2 for wrong
/// usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RecoverFlags {
    /// The state to go on with, if you have to choose
    #[arg(long, value_name = "PLACE")]
    keep: Option<Place>,

    #[command(flatten)]
    selection: SelectionFlags,

    #[command(flatten)]
    consent: ConsentFlags,

    /// In a running service, only this backend's accounts
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    backend: Option<String>,

    #[command(flatten)]
    admin: AdminFlags,

    /// The flags of the server, or "host" and those of the host
    ///
    /// They may also come from environment variables. A server's flags may also come from
    /// --config-file.
    #[arg(value_name = "SERVER_FLAGS")]
    server_flags: Vec<OsString>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Place {
    /// The journal as it is
    #[value(alias = "database")]
    Journal,
    /// What is left in the data directory
    Member,
    /// A checkpoint beside the journal that has later entries
    Checkpoint,
    /// The archive
    Archive,
}

/// What `meridian recover` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(super) subject: Subject,
    /// The place that the operator has chosen.
    pub(super) keep: Option<Origin>,
    pub(super) selection: Selection,
    pub(super) consent: Consent,
    pub(super) backend: Option<String>,
}

/// What is to be recovered.
#[derive(Debug)]
pub(super) enum Subject {
    Server(Box<Config>),
    /// The catalogue of a stopped host, or the accounts of its service if it runs.
    Host(Box<HostSettings>, Box<AdminClient>),
    /// The accounts of a running service.
    Service(Box<AdminClient>),
}

impl Subcommand for RecoverFlags {
    type Job = Arguments;

    fn respell(words: Vec<OsString>) -> Vec<OsString> {
        server_flags::move_last(words, &WITH_VALUE)
    }

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let selection = self.selection.resolve()?;
        let mut keep = self.keep.map(|place| match place {
            Place::Journal => Origin::Journal,
            Place::Member => Origin::Member,
            Place::Checkpoint => Origin::Checkpoint,
            Place::Archive => Origin::Archive,
        });
        if selection != Selection::default()
            && *keep.get_or_insert(Origin::Archive) != Origin::Archive
        {
            return Err("--at, --revision and --timeline are for --keep=archive".into());
        }

        let subject = subject(&self.server_flags, self.admin, sources)?;
        if matches!(subject, Subject::Server(_)) && self.backend.is_some() {
            return Err("--backend is for a service: give its --admin".into());
        }
        let consent = self.consent.resolve(Unattended::Refuses);
        Ok(Arguments { subject, keep, selection, consent, backend: self.backend })
    }
}

/// Without the word `host`, a flag that only a host has or the data directory tells the two apart.
fn subject(
    words: &[OsString],
    admin: AdminFlags,
    sources: &Sources<'_>,
) -> Result<Subject, UsageError> {
    let is_set = |variable: &str| sources.env.iter().any(|(name, _)| name == variable);
    let has_settings = is_set("ETCD_DATA_DIR") || is_set("ETCD_CONFIG_FILE");
    if words.is_empty() && (admin.is_given() || (is_set("MERIDIAN_ADMIN") && !has_settings)) {
        return Ok(Subject::Service(Box::new(admin.resolve(sources)?)));
    }

    let settings = match words.split_first() {
        Some((first, rest)) if first == "host" => of_host(rest, sources)?,
        _ => match server_flags::load(words, sources) {
            Ok(config) if is_of_host(&config) || admin.is_given() => of_host(words, sources)?,
            Ok(config) => return Ok(Subject::Server(Box::new(config))),
            Err(why @ UsageError::Flags(_)) => of_host(words, sources).map_err(|_| why)?,
            Err(why) => return Err(why),
        },
    };

    let admin = match settings.plainest_admin_url() {
        Some(url) => admin.or_at(url),
        None => admin,
    };
    Ok(Subject::Host(settings, Box::new(admin.resolve(sources)?)))
}

fn is_of_host(config: &Config) -> bool {
    let role = DataDir::at(&config.data_dir).record().unwrap_or_default().role;
    matches!(role, Some(Role::Host(_)))
}

fn of_host(words: &[OsString], sources: &Sources<'_>) -> Result<Box<HostSettings>, UsageError> {
    match config::host_from_process(sources.program, words, sources.env) {
        Parsed::Serve(settings, _) => Ok(settings),
        Parsed::Help | Parsed::Print(_) => Err(UsageError::Help),
        Parsed::Refuse { message, .. } => Err(message.into()),
    }
}
