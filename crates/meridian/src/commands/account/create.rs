//! `meridian account create`: makes a document of its flags, and creates that account.

use std::path::Path;

use account::Name;
use admin::document::{self, Files, Located};
use admin::model::Plan;
use admin::{AdminClient, Request};
use clap::ValueHint;
use config::node::{Entry, Node};

use crate::commands::admin_task::{Task, warn};
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account create shop
  meridian account create blog --quota 8GiB --ceiling 500";

/// Create an account
///
/// It fails if the name is taken. The flags are the fields of the account's document; to change
/// them later, use "account export" and "account apply".
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Create {
    /// Lower-case letters, digits and hyphens
    name: Name,

    /// The size at which writes are refused [default: 2GiB]
    #[arg(long, value_name = "SIZE")]
    quota: Option<String>,

    /// The memory for its keys [default: a quarter of a host's]
    #[arg(long, value_name = "SIZE", hide_short_help = true)]
    memory: Option<String>,

    /// Requests a second that come first [default: 100]
    #[arg(long, value_name = "RATE")]
    floor: Option<String>,

    /// Requests a second above which they wait
    #[arg(long, value_name = "RATE")]
    ceiling: Option<String>,

    /// Copies in memory, per region [default: 1]
    #[arg(long, value_name = "COUNT")]
    copies: Option<String>,

    /// The regions in which it runs
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    regions: Vec<String>,

    /// Refuse to delete it
    #[arg(long)]
    protected: bool,

    /// How long old revisions are kept [default: 1h]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    history_retention: Option<String>,

    /// How far its backup goes back [default: the hosts' --archive-retention]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    backup_retention: Option<String>,

    /// How long it can be brought back after a deletion [default: 7d]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    deleted_retention: Option<String>,

    /// Also trust this client certificate; may be given twice
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, hide_short_help = true)]
    client_cert: Vec<String>,

    /// Also trust the client certificates of this CA
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, hide_short_help = true)]
    client_ca: Option<String>,

    /// Only those with one of these common names
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', hide_short_help = true)]
    client_names: Vec<String>,
}

impl Task for Create {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let document = self.document()?.to_json();
        let plan: Plan = admin.call(Request::post("/v1/accounts").json(&document))?;

        warn(console, &plan.warnings);
        let name = &self.name;
        let text = format!(
            "Created the account {name}. To get a client certificate for it:\n\n  \
             meridian account credentials {name} --out {name}{}",
            admin.flags()
        );
        console.result(&text, &plan);
        Ok(())
    }
}

impl Create {
    /// The flags go through the reader of files, so that both have the same rules.
    fn document(&self) -> Result<Located, String> {
        let text = |value: &Option<String>| value.clone().map_or(Node::Null, Node::Text);
        let list = |values: &[String]| Node::List(values.iter().cloned().map(Node::Text).collect());
        let mut clients = vec![
            ("certificate_files", list(&self.client_cert)),
            ("ca_file", text(&self.client_ca)),
        ];
        if !self.client_names.is_empty() {
            clients.push(("names", list(&self.client_names)));
        }
        let retention = [
            ("history", text(&self.history_retention)),
            ("backup", text(&self.backup_retention)),
            ("deleted", text(&self.deleted_retention)),
        ];
        let root = map([
            ("name", Node::Text(self.name.to_string())),
            ("clients", map(clients)),
            ("quota", text(&self.quota)),
            ("memory", text(&self.memory)),
            ("throughput", map([("floor", text(&self.floor)), ("ceiling", text(&self.ceiling))])),
            ("copies", text(&self.copies)),
            ("regions", list(&self.regions)),
            ("retention", map(retention)),
            ("protected", Node::Bool(self.protected)),
        ]);

        document::read(&root, 0, Files::In(Path::new("")))
            .map_err(|error| format!("{}: {}", flag_of(&error.field), error.problem))
    }
}

fn map(fields: impl IntoIterator<Item = (&'static str, Node)>) -> Node {
    let entry = |(key, value): (&str, Node)| Entry { key: key.into(), line: 0, value };
    Node::Map(fields.into_iter().map(entry).collect())
}

fn flag_of(field: &str) -> String {
    match field.split_once('.').unwrap_or(("", field)) {
        ("", "clients") => "--client-cert or --client-ca".into(),
        ("clients", "certificate_files") => "--client-cert".into(),
        ("clients", "ca_file") => "--client-ca".into(),
        ("clients", key) => format!("--client-{key}"),
        ("retention", key) => format!("--{key}-retention"),
        (_, key) => format!("--{key}"),
    }
}
