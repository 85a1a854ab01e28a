//! `meridian account create`: makes a document of its flags, and creates that account.

use std::path::{Path, PathBuf};

use account::Name;
use admin::document::{self, Files, Located};
use admin::model::Plan;
use admin::{AdminClient, Request};
use clap::ValueHint;
use config::node::{Entry, Node};

use super::snapshot::Opened;
use crate::commands::admin_task::{Task, warn};
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account create shop
  meridian account create blog --quota 8GiB --ceiling 500
  meridian account create wiki --from snapshot.db";

/// Create an account
///
/// It fails if the name is taken. The flags are the fields of the account's document; to change
/// them later, use "account set".
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Create {
    /// Lower-case letters, digits and hyphens
    name: Name,

    /// Begin with the state of this etcd snapshot
    ///
    /// The account accepts no clients until the snapshot is loaded. If the command is interrupted,
    /// run it again.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    from: Option<PathBuf>,

    /// The size at which writes are refused [default: 2GiB]
    #[arg(long, value_name = "SIZE")]
    quota: Option<String>,

    /// The memory for its keys [default: a quarter of a host's]
    #[arg(long, value_name = "SIZE", hide_short_help = true)]
    memory: Option<String>,

    /// Requests/s that never wait [default: 100]
    #[arg(long, value_name = "RATE")]
    floor: Option<String>,

    /// Requests/s above which requests wait
    #[arg(long, value_name = "RATE")]
    ceiling: Option<String>,

    /// Copies in memory, per region [default: 1]
    #[arg(long, value_name = "COUNT")]
    copies: Option<String>,

    /// The regions in which it runs
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    regions: Vec<String>,

    /// Its backend [default: the one with the most room]
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    backend: Option<String>,

    /// How long its writes may wait under load, to be appended together [default: the hosts'
    /// --gather-writes]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    gather_writes: Option<String>,

    /// How long a write may wait for its upload to the archive [default: the hosts' --archive-lag]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    archive_lag: Option<String>,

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

    /// Admit certificates of --client-ca only if they have one of these common names
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', hide_short_help = true)]
    client_names: Vec<String>,

    /// Admit its users by password, without a certificate
    #[arg(long, hide_short_help = true)]
    client_passwords: bool,
}

impl Task for Create {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let document = self.document()?;
        let open = |path| Opened::of(path, document.document.quota_bytes, console.err);
        let snapshot = self.from.as_deref().map(open).transpose()?;

        let path = if snapshot.is_some() { "/v1/accounts?filling=true" } else { "/v1/accounts" };
        let plan: Plan = admin.call(Request::post(path).json(&document.to_json()))?;
        warn(console, &plan.warnings);
        if let Some(snapshot) = snapshot {
            let import = snapshot.send(admin, &self.name, console.err)?;
            warn(console, &import.warnings);
            console.say(&format!(
                "The snapshot has revision {}, and the account goes on at revision {}.",
                import.snapshot_revision, import.revision
            ));
        }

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
            ("passwords", Node::Bool(self.client_passwords)),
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
            ("backend", text(&self.backend)),
            ("gather_writes", text(&self.gather_writes)),
            ("archive_lag", text(&self.archive_lag)),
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
        (_, key) => format!("--{}", key.replace('_', "-")),
    }
}
