//! Installs a restored state in a data directory or a shared journal, and says how to go on.

use basics::{counted, shell_word};
use config::Identity;
use encryption::Encryption;
use engine::SystemClock;
use observe::progress::Lines;
use offline::data_dir::{DataDir, Layout};
use offline::restore::{Destination, StoreError};
use recovery::targets::{Cluster, Directory, Journal};
use recovery::{Difference, Installed, Plan, Present, Target, WRONG_CLOCK, risk};
use server::restore::{TargetJournal, WantedJournal};
use state::{Checkpoint, Digest};
use tokio::runtime::Runtime;

use super::contents::{Contents, SourceArchive};
use super::options::Options;
use super::outcome::Outcome;
use crate::commands::changes;
use crate::commands::consent::Consent;

/// A plain server on a catalogue would give the service's private keys to any client.
const READY_FOR_HOSTS: &str = "ready: this is the catalogue of a service. Start its hosts with \
                               their usual flags, and then run `meridian account restore --all`";
/// The token of a server that is given none.
const DEFAULT_TOKEN: &str = "etcd-cluster";

/// The target of a restore. A shared journal is opened and checked before the source is read.
pub(super) struct Output<'a> {
    pub(super) options: &'a Options,
    pub(super) runtime: &'a Runtime,
    journal: Option<TargetJournal>,
}

impl<'a> Output<'a> {
    pub(super) fn open(
        options: &'a Options,
        encryption: &Encryption,
        runtime: &'a Runtime,
        lines: &mut Lines<'_>,
    ) -> Result<Self, StoreError> {
        let journal = match &options.journal {
            None => None,
            Some(config) => {
                let wanted = WantedJournal {
                    config,
                    keys: encryption,
                    data_dir: &options.data_dir,
                    replace: options.replace,
                    is_dry_run: options.is_dry_run(),
                };
                runtime.block_on(wanted.open(lines))?
            }
        };
        Ok(Self { options, runtime, journal })
    }

    /// Plans the restore, and carries it out unless there is no `destination`, as in a dry run.
    /// With a shared journal, that only holds temporary files.
    pub(super) fn write(
        mut self,
        Contents { source, identity, archive }: Contents,
        destination: Option<Destination>,
        lines: &mut Lines<'_>,
    ) -> Result<Outcome, StoreError> {
        let present = match &self.journal {
            Some(TargetJournal::InUse(store)) => Present::Stored(store.state().checkpoint()),
            _ => Present::Nothing,
        };
        let archived = archive.as_ref().map(|_| source.highest);
        let plan = recovery::plan(source, present, self.options.revisions)?;
        let risks = risk::warnings(self.options.revisions, plan.revision(), archived);
        risks.iter().chain(plan.warnings()).for_each(|warning| lines.warn(warning));

        let Some(destination) = destination else {
            let changes = plan.difference();
            let revision = plan.revision();
            let table = changes::table(&changes);
            lines.say(&format!(
                "With the state of revision {revision}, the store would get:\n{table}"
            ));
            lines.say("nothing was changed");
            return Ok(Outcome::Planned { revision, changes });
        };

        let origin = Origin { identity, archive };
        match self.journal.take() {
            None => self.write_directory(plan, destination, &origin, lines),
            Some(TargetJournal::Empty(journal)) => {
                self.write_journal(plan, Journal { journal, scratch: destination }, &origin, lines)
            }
            Some(TargetJournal::InUse(store)) => {
                let outcome = self.replace(plan, Cluster(*store), lines)?;
                destination.remove_downloads().map(|()| outcome)
            }
        }
    }

    fn write_directory(
        &self,
        plan: Plan,
        destination: Destination,
        origin: &Origin,
        lines: &mut Lines<'_>,
    ) -> Result<Outcome, StoreError> {
        let options = self.options;
        let identity = options.identity.or(origin.identity).unwrap_or(options.default_identity);
        let (installed, content) =
            self.install(plan, Directory { destination, identity }, "writing", lines)?;
        DataDir::at(&options.data_dir).arrange(Layout::Nested)?;
        let saved = installed.receipt;
        lines.say(&format!(
            "{}, as member {:016x} of cluster {:016x}; {} bytes",
            summary(&content, saved.digest),
            identity.member_id,
            identity.cluster_id,
            saved.bytes
        ));

        let mut start =
            format!("meridian --data-dir {}", shell_word(&options.data_dir.to_string_lossy()));
        if let Some(file) = &options.encryption_config {
            start += &format!(" --encryption-config {}", shell_word(&file.to_string_lossy()));
        }
        if let Some(archive) = &origin.archive {
            start += &format!(" {}", archive.flags());
            if let Some(token) = archive.token.as_ref().filter(|token| *token != DEFAULT_TOKEN) {
                start += &format!(" --initial-cluster-token {}", shell_word(token));
            }
        }

        if host::is_catalogue(content.view()) {
            lines.say(READY_FOR_HOSTS);
        } else {
            if origin.archive.is_some() {
                note_cluster_id(
                    origin.identity,
                    identity.cluster_id,
                    "--name and the --initial-* flags",
                    lines,
                );
                lines.say("for a trial beside a cluster that still runs, use `meridian drill`");
            }
            lines.say(&format!("ready: {start}"));
        }
        Ok(Outcome::Directory {
            revision: installed.revision,
            digest: saved.digest,
            identity,
            start,
        })
    }

    fn write_journal(
        &self,
        plan: Plan,
        journal: Journal,
        origin: &Origin,
        lines: &mut Lines<'_>,
    ) -> Result<Outcome, StoreError> {
        let (installed, content) = self.install(plan, journal, "writing to the journal", lines)?;
        lines.say(&summary(&content, installed.receipt));

        let mut ready =
            "ready: start the members with this --journal and token, and empty data directories"
                .to_owned();
        if let (Some(archive), Some(config)) = (&origin.archive, &self.options.journal) {
            let follows_from = "the token alone in a shared journal";
            note_cluster_id(origin.identity, config.identity.cluster_id, follows_from, lines);
            ready += &format!(", and with {}", archive.flags());
        }
        lines.say(if host::is_catalogue(content.view()) { READY_FOR_HOSTS } else { &ready });
        Ok(Outcome::Journal { revision: installed.revision, digest: installed.receipt })
    }

    fn replace(
        &self,
        plan: Plan,
        cluster: Cluster,
        lines: &mut Lines<'_>,
    ) -> Result<Outcome, StoreError> {
        if self.options.consent == Consent::ToBeAsked {
            lines.say(&format!("The cluster would get:\n{}", changes::table(&plan.difference())));
            let question =
                "Replace the cluster's keys and users? Only an archive keeps the old ones.";
            let confirmed = self.options.consent.confirm(lines.out(), question);
            confirmed.map_err(|why| StoreError(why.unchanged()))?;
        }

        lines.say("storing the state beside the journal");
        let (installed, content) = self.install(plan, cluster, "storing the state", lines)?;

        // Running members may have written since the plan was made.
        let before = installed.receipt.before;
        let changes = Difference::between(&before, &content);
        let table = changes::table(&changes);
        let last = before.view().revision();
        lines.say(&format!("The cluster's keys, as of revision {last}, have changed so:\n{table}"));
        lines.say(&format!(
            "ready: the cluster goes on at revision {}; running members follow by themselves, and \
             stopped ones when they start",
            installed.revision
        ));
        Ok(Outcome::Replaced { revision: installed.revision, changes })
    }

    /// Installs the plan, and returns the content apart.
    fn install<T: Target<Error = StoreError>>(
        &self,
        plan: Plan,
        target: T,
        phase: &'static str,
        lines: &mut Lines<'_>,
    ) -> Result<(Installed<T::Receipt>, Checkpoint), StoreError> {
        let before = plan.revision();
        let mut installed = lines.phase(phase, |step| {
            self.runtime.block_on(recovery::install(plan, target, &SystemClock::new(), step))
        })?;

        let after = installed.revision;
        if after > before {
            lines.say(&format!(
                "revision {before} became {after}, and all earlier revisions are compacted"
            ));
        }
        if installed.is_clock_wrong {
            lines.warn(WRONG_CLOCK);
        }
        let content = installed.content.take().expect("a restore has a content");
        Ok((installed, content))
    }
}

/// What the source tells of its store.
struct Origin {
    identity: Option<Identity>,
    archive: Option<SourceArchive>,
}

/// Says so if the cluster id is not the one that the archive has noted, `found`.
fn note_cluster_id(
    found: Option<Identity>,
    chosen: u64,
    follows_from: &str,
    lines: &mut Lines<'_>,
) {
    match found.map(|found| found.cluster_id) {
        Some(old) if old == chosen => {}
        Some(old) => lines.say(&format!(
            "the cluster id changes from {old:016x} to {chosen:016x}, because it follows from \
             {follows_from}"
        )),
        None => lines.say(&format!(
            "the archive does not record the cluster id; it is {chosen:016x} now, and follows from \
             {follows_from}"
        )),
    }
}

fn summary(content: &Checkpoint, digest: Digest) -> String {
    let view = content.view();
    let compacted = match view.compact_revision().0 {
        never if never < 0 => "never compacted".to_owned(),
        at => format!("compacted at {at}"),
    };
    let none = state::Auth::default();
    let auth = content.auth().unwrap_or(&none);
    format!(
        "restored revision {} ({compacted}), {}, {}, {}, {} (auth {}), HashKV {}",
        view.revision(),
        counted(content.leases().len(), "lease"),
        counted(content.alarms().len(), "alarm"),
        counted(auth.users().count(), "user"),
        counted(auth.roles().count(), "role"),
        if auth.is_enabled() { "on" } else { "off" },
        digest.keys,
    )
}
