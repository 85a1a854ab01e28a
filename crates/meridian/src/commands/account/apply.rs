//! `meridian account apply`: creates and changes the accounts of files, and prints the plan.

use std::collections::HashMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use admin::document::{self, Files};
use admin::model::{Action, Plan};
use admin::{AdminClient, ApiError, ClientError, Request};
use basics::without_controls;
use clap::ValueHint;
use serde_json::Value;
use text::Cause;

use crate::commands::admin_task::{Task, warn};
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account apply -f accounts.yaml --dry-run
  meridian account apply -f shop.yaml -f blog.json";

/// What each account adds to the time limit, for a journal that is slow to write.
const TIME_PER_ACCOUNT: Duration = Duration::from_millis(100);

/// Create or change accounts as a file declares them
///
/// The file is YAML or JSON, with one account, a list of them, or several separated by "---" lines.
/// A field that an account leaves out gets its default. Accounts that are not in the file stay as
/// they are. Nothing is changed unless the whole file is valid.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Apply {
    /// The documents; - is standard input
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(required = true, alias = "filename")]
    file: Vec<PathBuf>,

    /// Print the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
}

/// The documents of all files.
#[derive(Default)]
struct Declared {
    documents: Vec<Value>,
    /// The file and line of each account.
    places: HashMap<String, String>,
}

impl Task for Apply {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let mut declared = Declared::default();
        for path in &self.file {
            declared.add(path).map_err(|why| without_controls(&why))?;
        }

        let request = Request::post(format!("/v1/apply?dry_run={}", self.dry_run))
            .json(&declared.documents)
            .within(TIME_PER_ACCOUNT * declared.documents.len() as u32);
        let plan: Plan = admin.call(request).map_err(|error| declared.locate(&error))?;

        warn(console, &plan.warnings);
        console.result(&describe(&plan), &plan);
        Ok(())
    }
}

impl Declared {
    fn add(&mut self, path: &Path) -> Result<(), String> {
        let (source, text) = if path == Path::new("-") {
            ("standard input".to_owned(), read_standard_input())
        } else {
            (path.display().to_string(), text::read(path).map_err(|error| error.cause))
        };
        let text = text.map_err(|why| format!("{source}: {why}"))?;

        let files = Files::In(path.parent().unwrap_or(Path::new("")));
        let all = document::read_all(&text, files).map_err(|why| format!("{source}: {why}"))?;
        if all.is_empty() {
            return Err(format!("{source} has no account: the least is a line \"name: NAME\""));
        }

        for located in all {
            let name = &located.document.name;
            let place = format!("{source}: line {}", located.line);
            if let Some(first) = self.places.insert(name.to_string(), place.clone()) {
                return Err(format!(
                    "{place}: the account {name} is already in {first}: rename or remove one"
                ));
            }
            self.documents.push(located.to_json());
        }
        Ok(())
    }

    /// Puts the file and line before an error that is about one account.
    fn locate(&self, error: &ClientError) -> String {
        if let ClientError::Refused(ApiError { account: Some(name), .. }) = error
            && let Some(place) = self.places.get(name)
        {
            return format!("{place}: {error}");
        }
        error.to_string()
    }
}

fn read_standard_input() -> Result<String, Cause> {
    let mut bytes = Vec::new();
    io::stdin().take(text::LIMIT + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > text::LIMIT { Err(Cause::TooLarge) } else { text::to_text(bytes) }
}

pub(super) fn describe(plan: &Plan) -> String {
    let mut lines = Vec::new();
    for account in &plan.accounts {
        match account.action {
            Action::Keep => {}
            Action::Create => {
                lines.push(format!("+ {}", account.name));
                let values = account.changes.iter();
                lines.extend(values.map(|change| format!("    {}: {}", change.field, change.to)));
            }
            Action::Change => {
                lines.push(format!("~ {}", account.name));
                lines.extend(account.changes.iter().map(|change| format!("    {change}")));
            }
        }
    }

    let count = |action| plan.accounts.iter().filter(|account| account.action == action).count();
    let [created, changed, kept] = [Action::Create, Action::Change, Action::Keep].map(count);
    lines.push(if plan.dry_run {
        format!("Dry run: {created} to create, {changed} to change, {kept} unchanged.")
    } else {
        format!("{created} created, {changed} changed, {kept} unchanged.")
    });
    lines.iter().map(|line| without_controls(line)).collect::<Vec<_>>().join("\n")
}
