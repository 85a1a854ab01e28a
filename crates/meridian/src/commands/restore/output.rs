//! Writes a restored state to a data directory or a shared journal.

use config::Identity;
use encryption::Encryption;
use journal::Objects;
use offline::data_dir::Role;
use offline::restore::{Destination, EmptyJournal, Saved, StoreError, Transcribed};
use offline::timeline::OpenStore;
use server::archive::shell_word;
use server::start;
use state::{Digest, State};
use tokio::runtime::Runtime;

use super::contents::{Contents, SourceArchive};
use super::options::Options;
use super::outcome::Outcome;
use super::{jump, replace};
use crate::commands::plural::counted;
use crate::commands::progress::Lines;

/// The token of a server that is given none.
const DEFAULT_TOKEN: &str = "etcd-cluster";

/// The target of a restore. A shared journal is opened and checked before the source is read.
pub(super) struct Output<'a> {
    pub(super) options: &'a Options,
    pub(super) runtime: &'a Runtime,
    journal: Option<TargetJournal>,
}

enum TargetJournal {
    Empty(EmptyJournal),
    /// With `--replace`.
    InUse(Box<OpenStore>),
}

impl<'a> Output<'a> {
    pub(super) fn open(
        options: &'a Options,
        encryption: &Encryption,
        runtime: &'a Runtime,
    ) -> Result<Self, StoreError> {
        let journal = match &options.journal {
            None => None,
            Some(config) if options.replace => {
                let scratch = options.data_dir.with_extension("present");
                let store = runtime.block_on(replace::open(config, encryption, &scratch))?;
                Some(TargetJournal::InUse(Box::new(store)))
            }
            Some(config) => {
                let empty = runtime.block_on(start::restore_target(config, encryption));
                Some(TargetJournal::Empty(empty.map_err(unusable)?))
            }
        };
        Ok(Self { options, runtime, journal })
    }

    /// Raises the revision and writes the state. With a shared journal, `destination` only holds
    /// temporary files.
    pub(super) fn write(
        mut self,
        mut contents: Contents,
        destination: Destination,
        lines: &mut Lines<'_>,
    ) -> Result<Outcome, StoreError> {
        let archived = contents.archive.as_ref().map(|archive| archive.highest_revision);
        let journal = self.journal.take();
        if let Some(TargetJournal::InUse(store)) = journal {
            let outcome = replace::carry_out(self.runtime, *store, contents, lines)?;
            destination.remove_downloads()?;
            return Ok(outcome);
        }
        jump::carry_out(self.options.jump, &mut contents.state, archived, lines)?;

        if let Some(TargetJournal::Empty(journal)) = journal {
            return self.write_journal(journal, contents, &destination, lines);
        }
        let Contents { state, identity, archive } = contents;
        let expected = state.sizes().in_use;
        let Saved { bytes, digest } = lines.phase("writing", |step| {
            destination.write(&state, &mut |bytes| step(bytes, expected.max(bytes)))
        })?;
        if let Some(archive) = &archive {
            self.hand_down(
                archive,
                &destination.data_dir().create_archive_objects().map_err(unusable)?,
            )?;
        }
        let written = Transcribed { rest: state, digest, bytes, notes: Vec::new() };
        self.finish_directory(&written, identity, archive.as_ref(), destination, lines)
    }

    /// Completes a data directory that has its checkpoint. `found` is the identity in the source.
    pub(super) fn finish_directory(
        &self,
        written: &Transcribed,
        found: Option<Identity>,
        archive: Option<&SourceArchive>,
        destination: Destination,
        lines: &mut Lines<'_>,
    ) -> Result<Outcome, StoreError> {
        let options = self.options;
        let dir = self.options.data_dir.display();
        let identity = options.identity.or(found).unwrap_or(options.default_identity);
        destination.data_dir().set_role(&Role::File(identity))?;
        lines.say(&format!(
            "{}, as member {:016x} of cluster {:016x}; {} bytes",
            summary(&written.rest, written.digest),
            identity.member_id,
            identity.cluster_id,
            written.bytes
        ));
        destination.finish()?;

        let mut command = format!("meridian --data-dir {}", shell_word(&dir.to_string()));
        if let Some(file) = &options.encryption_config {
            command += &format!(" --encryption-config {}", shell_word(&file.to_string_lossy()));
        }
        if let Some(archive) = archive {
            note_cluster_id(found, identity.cluster_id, "--name and the --initial-* flags", lines);
            lines.say("for a trial beside a cluster that still runs, start without the archive");
            command += &format!(" {}", archive.flags());
            if let Some(token) = archive.token.as_ref().filter(|token| *token != DEFAULT_TOKEN) {
                command += &format!(" --initial-cluster-token {}", shell_word(token));
            }
        }
        lines.say(&format!("ready: {command}"));

        let revision = written.rest.revision();
        Ok(Outcome::Directory { revision, digest: written.digest, identity, start: command })
    }

    fn write_journal(
        &self,
        journal: EmptyJournal,
        contents: Contents,
        scratch: &Destination,
        lines: &mut Lines<'_>,
    ) -> Result<Outcome, StoreError> {
        let Contents { mut state, identity, archive } = contents;
        let reserved = self.runtime.block_on(journal.reserve())?;
        if let Some(archive) = &archive {
            self.hand_down(archive, reserved.objects())?;
        }
        let digest = lines.phase("writing to the journal", |step| {
            self.runtime.block_on(reserved.fill(&mut state, scratch, step))
        })?;
        scratch.remove_downloads()?;
        lines.say(&summary(&state, digest));

        let mut ready =
            "ready: start the members with this --journal and token, and empty data directories"
                .to_owned();
        if let (Some(archive), Some(config)) = (&archive, &self.options.journal) {
            note_cluster_id(identity, config.identity.cluster_id, "the token", lines);
            ready += &format!(", and with {}", archive.flags());
        }
        lines.say(&ready);
        Ok(Outcome::Journal { revision: state.revision(), digest })
    }

    fn hand_down(&self, archive: &SourceArchive, local: &dyn Objects) -> Result<(), StoreError> {
        self.runtime.block_on(archive.heritage.give_to(local)).map_err(unusable)
    }
}

fn unusable(error: impl std::error::Error) -> StoreError {
    StoreError(error.to_string())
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

fn summary(state: &State, digest: Digest) -> String {
    let compacted = match state.compact_revision().0 {
        never if never < 0 => "never compacted".to_owned(),
        at => format!("compacted at {at}"),
    };
    let auth = state.auth();
    format!(
        "restored revision {} ({compacted}), {}, {}, {}, {} (auth {}), HashKV {}",
        state.revision(),
        counted(state.leases().count(), "lease"),
        counted(state.alarms().count(), "alarm"),
        counted(auth.users().count(), "user"),
        counted(auth.roles().count(), "role"),
        if auth.is_enabled() { "on" } else { "off" },
        digest.keys,
    )
}
