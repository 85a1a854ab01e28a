//! `meridian cosmos init`: creates the database and the container of a journal in Azure Cosmos DB
//! unless they exist. It prints its plan first.

use std::ffi::OsString;

use cosmos_journal::{Address, Failure, Plan, Throughput};
use serde::Serialize;

use super::contract::{Job, Sources, Subcommand, UsageError};
use super::output::Console;

/// The default throughput of a new container.
const DEFAULT: Throughput = Throughput::Autoscale(4000);

const EXAMPLES: &str = "\
Examples:
  meridian cosmos init 'cosmos://acme/EtcdDB/EtcdData?key_file=key' --dry-run
  meridian cosmos init 'cosmos://acme/EtcdDB/EtcdData?key_file=key' --manual 400";

/// Prepare Azure Cosmos DB for a journal
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CosmosFlags {
    #[command(subcommand)]
    action: Option<ActionFlags>,
}

#[derive(clap::Subcommand)]
enum ActionFlags {
    /// Create the database and the container of a journal
    ///
    /// Reads the Cosmos DB account, and says whether its settings can be relied on. It then prints
    /// whether the database and the container are missing, and creates what is missing. What exists
    /// already is checked but not changed. Cosmos DB allows creating them only with the account's
    /// key; with Entra ID, use the template in deploy/azure.
    ///
    /// Exit code: 0 if all is there (with --dry-run: if the plan could be made), 1 if not, 2 for
    /// wrong usage.
    #[command(after_help = EXAMPLES)]
    Init {
        /// The journal: cosmos://ACCOUNT/DATABASE/CONTAINER?key_file=FILE
        address: String,

        /// Autoscale maximum of a new container [default: 4000]
        ///
        /// You always pay for at least a tenth of it. Give at least 1000, in steps of 1000.
        #[arg(long, value_name = "RU/S", value_parser = autoscale)]
        autoscale: Vec<Throughput>,

        /// Fixed throughput of a new container, always billed
        ///
        /// Give at least 400, in steps of 100.
        #[arg(long, value_name = "RU/S", value_parser = manual)]
        manual: Vec<Throughput>,

        /// A new container has no throughput of its own
        ///
        /// This is for a serverless account, or for throughput that is shared with the database.
        #[arg(long)]
        no_throughput: bool,

        /// Print what has to be made, and make nothing
        #[arg(long)]
        dry_run: bool,
    },
}

fn autoscale(text: &str) -> Result<Throughput, String> {
    request_units(text, 1000, 1000).map(Throughput::Autoscale)
}

fn manual(text: &str) -> Result<Throughput, String> {
    request_units(text, 400, 100).map(Throughput::Manual)
}

fn request_units(text: &str, least: u64, step: u64) -> Result<u64, String> {
    let units = text.parse().ok().filter(|units| *units >= least && units % step == 0);
    units.ok_or_else(|| {
        format!("expected request units a second: at least {least}, in steps of {step}")
    })
}

/// What `meridian cosmos init` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    address: Address,
    throughput: Throughput,
    dry_run: bool,
}

/// The JSON of the command.
#[derive(Serialize)]
struct Document {
    status: Status,
    /// The address of the journal, without its parameters.
    journal: String,
    /// What the settings of the account promise.
    guarantee: String,
    /// The lines of the plan, for people.
    plan: Vec<String>,
}

/// What has become of the database and the container.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    /// Both were there already.
    Exists,
    /// Something is missing, and this was a dry run.
    Planned,
    /// What was missing has been made.
    Created,
}

impl Subcommand for CosmosFlags {
    type Job = Arguments;

    /// `meridian cosmos` alone asks for the help.
    fn respell(words: Vec<OsString>) -> Vec<OsString> {
        if words.is_empty() { vec!["--help".into()] } else { words }
    }

    fn resolve(self, _: &Sources<'_>) -> Result<Arguments, UsageError> {
        let ActionFlags::Init { address, autoscale, manual, no_throughput, dry_run } =
            self.action.ok_or("expected a command: init")?;

        let shared = no_throughput.then_some(Throughput::Shared);
        let mut asked = autoscale.into_iter().chain(manual).chain(shared);
        let throughput = asked.next().unwrap_or(DEFAULT);
        if asked.next().is_some() {
            return Err("--autoscale, --manual and --no-throughput exclude one another".into());
        }

        let address = Address::parse(&address).map_err(|why| why.to_string())?;
        Ok(Arguments { address, throughput, dry_run })
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        match runtime.map(|runtime| runtime.block_on(init(self, console))) {
            Ok(Ok(json)) => {
                console.result("", &json);
                return 0;
            }
            Ok(Err(failure)) => console.error(&failure),
            Err(error) => console.error(&format!("cannot start the runtime: {error}")),
        }
        1
    }
}

/// Prints the plan and carries it out. Returns the JSON document.
async fn init(arguments: &Arguments, console: &mut Console<'_>) -> Result<Document, Failure> {
    let address = &arguments.address;
    console.say(&format!("{address}: reading the account at {}", address.endpoint()));
    let plan = Plan::make(address.clone(), arguments.throughput).await?;
    console.say(&format!("  the account: {}", plan.guarantee()));
    console.say(&plan.to_string());

    let status = if plan.is_empty() {
        console.say("nothing is to be done");
        Status::Exists
    } else if arguments.dry_run {
        console.say("made nothing (--dry-run)");
        Status::Planned
    } else {
        plan.apply().await?;
        console.say(&format!("ready: meridian --journal '{address}', with the same parameters"));
        Status::Created
    };

    let steps = plan.to_string();
    Ok(Document {
        status,
        journal: address.to_string(),
        guarantee: plan.guarantee().to_string(),
        plan: steps.lines().map(|line| line.trim().to_owned()).collect(),
    })
}
