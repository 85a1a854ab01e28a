//! `meridian salvage`: lists the damaged values of a stopped server, and gives them up. See
//! `docs/operate/recover.md`.

use std::ffi::OsString;
use std::io;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use engine::SystemClock;
use offline::data_dir::DataDir;
use offline::restore::StoreError;
use offline::salvage::{Assumed, Loss, Salvage};
use recovery::targets::Salvaged;
use recovery::{Content, Present, Revisions, Source};
use serde::Serialize;
use server::keys;

use super::consent::{Consent, Unattended};
use super::contract::{Job, Sources, Subcommand, UsageError};
use super::directory::{Directory, DirectoryFlags};
use super::output::Console;

/// Exit code: no damaged value is left.
const CLEAN: u8 = 0;
/// Exit code: there are damaged values, and nothing was changed.
const DAMAGED: u8 = 1;
/// Exit code: the arguments are wrong, or the directory cannot be used.
const FAILED: u8 = 2;

const EXAMPLES: &str = "\
Examples:
  meridian salvage /var/lib/meridian
  meridian salvage /var/lib/meridian --yes";

/// List damaged values, or give them up
///
/// Lists the unreadable values in the data directory of a stopped server, and what you would lose
/// by giving them up. A server with --archive or a shared journal heals damaged values by itself;
/// start it first.
///
/// Exit code: 0 if no damaged value is left; 1 if there are damaged values, and none was given up;
/// 2 if the directory is unreadable, in use or otherwise damaged, if a key is missing, or for wrong
/// usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct SalvageFlags {
    /// Give the damaged values up
    ///
    /// Deletes the keys whose current value is lost, and compacts the history as far as is needed
    /// to remove the lost versions.
    #[arg(long)]
    yes: bool,

    /// Only list them, also with --yes
    #[arg(long)]
    dry_run: bool,

    /// The result of comparisons with a lost value
    ///
    /// A transaction in the journal may compare a value that is now lost. It can be replayed only
    /// if you say whether the comparison was true or false. The command tells you when it needs
    /// this flag.
    #[arg(long, value_name = "BOOL", hide_possible_values = true)]
    assume: Option<bool>,

    #[command(flatten)]
    directory: DirectoryFlags,
}

/// What `meridian salvage` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    directory: Directory,
    consent: Consent,
    assume: Option<bool>,
}

impl Subcommand for SalvageFlags {
    const USAGE_EXIT_CODE: u8 = FAILED;

    type Job = Arguments;

    fn respell(words: Vec<OsString>) -> Vec<OsString> {
        DirectoryFlags::respell(words)
    }

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let directory = self.directory.resolve(sources)?;
        let asked = Consent::of(self.yes, Unattended::Refuses);
        let consent = if self.dry_run { Consent::PreviewOnly } else { asked };
        Ok(Arguments { directory, consent, assume: self.assume })
    }
}

/// The JSON of the command.
#[derive(Serialize)]
struct Document {
    status: Status,
    #[serde(flatten)]
    loss: LossJson,
}

/// How far a salvage has come.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Status {
    Intact,
    NeedsAssumption,
    Damaged,
    GivenUp,
}

/// What it costs to give the damaged values up.
#[derive(Serialize)]
struct LossJson {
    /// The keys that are deleted, because their current value is lost.
    delete: Vec<LostValue>,
    /// The old values that are lost.
    forget: Vec<LostValue>,
    /// Earlier revisions become unreadable; null if no value is damaged.
    compact_revision: Option<i64>,
    /// The command of the journal whose outcome depends on a lost value, or null.
    undecided: Option<String>,
}

#[derive(Serialize)]
struct LostValue {
    /// In base64, as in the JSON of etcdctl, because a key need not be text.
    key: String,
    /// The revision of the value; null if a later write has kept a lost value.
    revision: Option<i64>,
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        self.directory.scratch.clone().choose();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let result = runtime
            .map_err(|error| StoreError(error.to_string()))
            .and_then(|runtime| runtime.block_on(salvage(self, console.narration())));
        let (status, loss) = match result {
            Ok(outcome) => outcome,
            Err(error) => {
                console.error(&error);
                return FAILED;
            }
        };

        console.result("", &Document { status, loss });
        match status {
            Status::Intact | Status::GivenUp => CLEAN,
            Status::NeedsAssumption | Status::Damaged => DAMAGED,
        }
    }
}

/// Writes the list of what is lost to `out`, and returns it as JSON too.
async fn salvage(
    arguments: &Arguments,
    out: &mut dyn io::Write,
) -> Result<(Status, LossJson), StoreError> {
    let dir = &arguments.directory.path;
    let encryption = keys::load(arguments.directory.encryption_config.as_deref())
        .map_err(|error| StoreError(error.to_string()))?;
    let salvage = Salvage::open(dir, &encryption, arguments.assume).await?;
    let json = loss_json(salvage.loss());

    // Nothing is given up unless the list has reached the operator.
    let mut print = |text: &str| {
        let printed = writeln!(out, "{text}").and_then(|()| out.flush());
        printed.map_err(|error| StoreError(format!("cannot print the report: {error}")))
    };
    if salvage.loss().compact.is_none() {
        return print("No value is damaged.").map(|()| (Status::Intact, json));
    }
    if DataDir::at(dir).archive_objects().is_some() {
        print("This store has had an archive. Started with --archive, it heals what is archived.")?;
    }
    if let Some(undecided) = &salvage.loss().undecided {
        print(&format!("The replay stops: {undecided}."))?;
    }
    if salvage.needs_assumption() {
        return print(ASK).map(|()| (Status::NeedsAssumption, json));
    }

    describe(salvage.loss()).iter().try_for_each(|line| print(line))?;
    let question = "Give these values up for good?";
    let consent = arguments.consent;
    if consent == Consent::PreviewOnly || consent.confirm(&mut io::stderr(), question).is_err() {
        return print("Nothing was changed. To give that up, add --yes.")
            .map(|()| (Status::Damaged, json));
    }
    if let Some(Assumed { state, revision, history }) = salvage.give_up().await? {
        let revisions = Revisions::RaisedBy(revision.0.abs_diff(state.revision().0));
        let plan = recovery::plan(Source::of(Content::Whole(state)), Present::Nothing, revisions)?;
        recovery::install(plan, Salvaged(history), &SystemClock::new(), &mut |_, _| {}).await?;
    }
    print("The values were given up. Start the server.").map(|()| (Status::GivenUp, json))
}

const ASK: &str = "\
The outcome of that command is unknown, and later ones may depend on it. Run this command again with
--assume=true if comparisons with the lost value held, or with --assume=false if they did not. A put
with ignore_value does not depend on the choice. Nothing was given up.";

pub(super) fn describe(loss: &Loss) -> Vec<String> {
    let mut lines = Vec::new();
    for value in &loss.current {
        let key = value.key.escape_ascii();
        lines.push(format!("delete  \"{key}\": its value of revision {} is lost", value.at.main));
    }
    for key in &loss.rewritten {
        lines.push(format!("delete  \"{}\": it has kept a value that is lost", key.escape_ascii()));
    }
    for value in &loss.old {
        let key = value.key.escape_ascii();
        lines.push(format!(
            "forget  \"{key}\": its old value of revision {} is lost",
            value.at.main
        ));
    }
    if let Some(revision) = loss.compact {
        lines.push(format!("compact at revision {revision}: earlier revisions become unreadable"));
    }
    lines.push("keep    all leases, users and roles, and authentication as it is".to_owned());
    if loss.undecided.is_some() {
        lines.push("If the assumption is wrong, so are the writes that depend on it.".to_owned());
    }
    lines
}

fn loss_json(loss: &Loss) -> LossJson {
    let current = loss.current.iter().map(|value| lost(&value.key, Some(value.at.main.0)));
    let rewritten = loss.rewritten.iter().map(|key| lost(key, None));
    let old = loss.old.iter().map(|value| lost(&value.key, Some(value.at.main.0)));
    LossJson {
        delete: current.chain(rewritten).collect(),
        forget: old.collect(),
        compact_revision: loss.compact.map(|revision| revision.0),
        undecided: loss.undecided.as_ref().map(ToString::to_string),
    }
}

fn lost(key: &[u8], revision: Option<i64>) -> LostValue {
    LostValue { key: BASE64.encode(key), revision }
}
