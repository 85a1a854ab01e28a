//! `meridian account export`: prints documents that `account apply` takes.

use account::Name;
use admin::document::{NoNames, Written};
use admin::model::{AccountList, AccountState, AccountView};
use admin::{AdminClient, Request};

use crate::commands::admin_task::{Task, warn};
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account export shop > shop.yaml
  meridian account export -w json > accounts.json";

/// Print the documents of accounts, for apply
///
/// The output is YAML, or with -w json a list. It has the settings, and no data or secret.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Export {
    /// The accounts [default: all that are not deleted]
    #[arg(value_name = "NAME")]
    names: Vec<Name>,
}

impl Task for Export {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let mut documents = Vec::new();
        for name in &self.names {
            let view: AccountView = admin.call(Request::get(format!("/v1/accounts/{name}")))?;
            warn(console, &view.warnings);
            documents.push(view.document);
        }

        if self.names.is_empty() {
            let AccountList { mut accounts, warnings, .. } =
                admin.call(Request::get("/v1/accounts"))?;
            warn(console, &warnings);
            accounts
                .retain(|it| !matches!(it.state, AccountState::Deleted | AccountState::Erasing));
            documents.extend(accounts.into_iter().map(|account| account.document));
        }

        let yaml: Vec<String> = documents.iter().map(Written::to_yaml).collect();
        let json = documents.iter().map(|document| document.to_json(NoNames::Omitted));
        console.result(&yaml.join("\n---\n"), &Vec::from_iter(json));
        Ok(())
    }
}
