//! `meridian account set`: changes some fields of an account's document, and keeps the others.

use std::path::Path;

use account::Name;
use admin::model::Plan;
use admin::{AdminClient, Request};
use serde_json::{Map, Value};

use super::apply::describe;
use crate::commands::admin_task::{Task, warn};
use crate::commands::contract::{UsageError, parse_switch};
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account set shop quota=8GiB throughput.floor=500
  meridian account set shop regions=east,west --unset throughput.ceiling";

/// Change some fields of an account
///
/// The fields are those of its document, as "account show" lists them. The items of a list are
/// separated by commas. If a file or a Kubernetes resource declares the account, change it too.
/// Otherwise the old values return when it is next applied.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct SetFlags {
    /// The account
    name: Name,

    /// The new values
    #[arg(value_name = "FIELD=VALUE")]
    values: Vec<String>,

    /// Give a field its default
    #[arg(long, value_name = "FIELD")]
    unset: Vec<String>,

    /// Print the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug)]
pub(super) struct SetTask {
    name: Name,
    /// By their paths.
    fields: Vec<(String, Setting)>,
    is_dry_run: bool,
}

#[derive(Debug)]
enum Setting {
    Value(Value),
    /// The texts of these files, as a list.
    Files(Vec<String>),
    /// The text of this file.
    File(String),
}

impl SetFlags {
    pub(super) fn resolve(self) -> Result<SetTask, UsageError> {
        let mut fields = Vec::new();
        for text in &self.values {
            fields.push(setting(text)?);
        }
        for field in self.unset {
            let default = if field == "protected" { false.into() } else { Value::Null };
            fields.push((field, Setting::Value(default)));
        }

        if fields.is_empty() {
            return Err("give a FIELD=VALUE, such as quota=8GiB, or --unset FIELD".into());
        }
        for (index, (field, _)) in fields.iter().enumerate() {
            let is_within =
                |one: &str, other: &str| format!("{one}.").starts_with(&format!("{other}."));
            let overlaps = |other: &String| is_within(field, other) || is_within(other, field);
            if fields[..index].iter().any(|(other, _)| overlaps(other)) {
                return Err(format!("{field} is given twice: remove one").into());
            }
        }
        Ok(SetTask { name: self.name, fields, is_dry_run: self.dry_run })
    }
}

/// An empty value is refused, because `quota=$UNSET` must not take the quota back to its default.
fn setting(text: &str) -> Result<(String, Setting), UsageError> {
    let Some((field, value)) = text.split_once('=').filter(|(_, value)| !value.is_empty()) else {
        return Err(format!("{text:?}: write FIELD=VALUE, or --unset FIELD for its default").into());
    };
    let items = || value.split(',').map(str::to_owned).collect::<Vec<_>>();

    let (field, setting) = match field {
        "clients.ca_file" => ("clients.ca", Setting::File(value.to_owned())),
        "clients.certificate_files" => ("clients.certificates", Setting::Files(items())),
        "regions" | "clients.names" => (field, Setting::Value(items().into())),
        "protected" | "clients.passwords" | "clients.unrestricted" => {
            let is_on = parse_switch(value).map_err(|why| format!("{field}: {why}"))?;
            (field, Setting::Value(is_on.into()))
        }
        _ => (field, Setting::Value(value.into())),
    };
    Ok((field.to_owned(), setting))
}

impl Task for SetTask {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let mut patch = Value::Object(Map::new());
        for (field, setting) in &self.fields {
            *field.split('.').fold(&mut patch, |within, key| &mut within[key]) = match setting {
                Setting::Value(value) => value.clone(),
                Setting::File(path) => read_certificates(path)?,
                Setting::Files(paths) => {
                    paths.iter().map(|path| read_certificates(path)).collect::<Result<_, _>>()?
                }
            };
        }

        let path = format!("/v1/accounts/{}?dry_run={}", self.name, self.is_dry_run);
        let plan: Plan = admin.call(Request::patch(path).json(&patch))?;
        warn(console, &plan.warnings);
        console.result(&describe(&plan), &plan);
        Ok(())
    }
}

fn read_certificates(path: &str) -> Result<Value, String> {
    admin::document::certificates_in(Path::new(path)).map(Value::from).map_err(|why| why.problem)
}
