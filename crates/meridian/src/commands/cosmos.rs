//! `meridian cosmos init`: creates the database and the container of a journal in Azure Cosmos DB
//! unless they exist. It prints its plan first.

use std::io::Write;

use cosmos_journal::{Address, Plan, Throughput};

/// The output of `meridian cosmos --help`.
pub const HELP: &str = include_str!("../help/cosmos.txt");

/// The default throughput of a new container.
const DEFAULT: u64 = 4000;

/// The parsed command line.
#[derive(Debug, PartialEq)]
pub struct Options {
    address: Address,
    throughput: Throughput,
    dry_run: bool,
}

impl Options {
    /// Reads the arguments behind `cosmos`; none, if the help was asked for.
    ///
    /// # Errors
    /// If an argument is invalid or missing.
    pub fn parse(arguments: &[String]) -> Result<Option<Self>, String> {
        let mut rest = arguments.iter().map(String::as_str);
        match rest.next() {
            Some("init") => {}
            None | Some("--help" | "-h" | "help") => return Ok(None),
            Some(other) => {
                return Err(format!("unknown command {other:?} (run 'meridian cosmos --help')"));
            }
        }
        let mut address = None;
        let mut throughput = None;
        let mut dry_run = false;
        while let Some(argument) = rest.next() {
            let (flag, value) = match argument.split_once('=') {
                Some((flag, value)) if flag.starts_with("--") => (flag, Some(value)),
                _ => (argument, None),
            };
            let asked = match flag {
                "--help" | "-h" => return Ok(None),
                "--dry-run" if value.is_none() => {
                    dry_run = true;
                    continue;
                }
                "--no-throughput" if value.is_none() => Throughput::Shared,
                "--autoscale" => Throughput::Autoscale(units(flag, value.or(rest.next()), 1000)?),
                "--manual" => Throughput::Manual(units(flag, value.or(rest.next()), 100)?),
                _ if argument.starts_with('-') => {
                    return Err(format!("unknown flag: {flag} (run 'meridian cosmos --help')"));
                }
                _ if address.is_none() => {
                    address = Some(Address::parse(argument).map_err(|why| why.to_string())?);
                    continue;
                }
                _ => return Err("cosmos init takes one address".to_owned()),
            };
            if throughput.replace(asked).is_some() {
                return Err(
                    "--autoscale, --manual and --no-throughput exclude one another".to_owned()
                );
            }
        }
        let address = address
            .ok_or("cosmos init requires an address: cosmos://ACCOUNT/DATABASE/CONTAINER")?;
        let throughput = throughput.unwrap_or(Throughput::Autoscale(DEFAULT));
        Ok(Some(Self { address, throughput, dry_run }))
    }
}

fn units(flag: &str, value: Option<&str>, step: u64) -> Result<u64, String> {
    let least = if step == 100 { 400 } else { step };
    let units = value.and_then(|value| value.parse().ok());
    units.filter(|units| *units >= least && units % step == 0).ok_or_else(|| {
        format!("{flag} takes request units a second: at least {least}, in steps of {step}")
    })
}

/// Runs the command and prints its progress to `out`.
///
/// # Errors
/// The cause of the failure and its remedy.
pub fn init(options: &Options, out: &mut dyn Write) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    runtime.block_on(async {
        // A closed pipe must not interrupt the work.
        let mut say = |line: &str| drop(writeln!(out, "{line}"));
        say(&format!("{}: reading the account at {}", options.address, options.address.endpoint()));
        let plan = Plan::make(options.address.clone(), options.throughput).await;
        let plan = plan.map_err(|why| why.to_string())?;
        say(&format!("  the account: {}", plan.guarantee()));
        say(&plan.to_string());
        if plan.is_empty() {
            say("nothing is to be done");
            return Ok(());
        }
        if options.dry_run {
            say("made nothing (--dry-run)");
            return Ok(());
        }
        plan.apply().await.map_err(|why| why.to_string())?;
        say(&format!("ready: meridian --journal '{}', with the same parameters", options.address));
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Option<Options>, String> {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Options::parse(&arguments)
    }

    #[test]
    fn orders_are_read() {
        let options = parse("init cosmos://acme/d/c").expect("an order").expect("no help");
        assert_eq!(options.throughput, Throughput::Autoscale(4000));
        assert!(!options.dry_run);
        let options =
            parse("init --manual 400 cosmos://acme/d/c?key_file=k --dry-run").expect("an order");
        let options = options.expect("no help");
        assert_eq!(options.throughput, Throughput::Manual(400));
        assert!(options.dry_run);
        assert_eq!(parse("--help"), Ok(None));
        assert_eq!(parse("init --help"), Ok(None));
    }

    #[test]
    fn what_cannot_be_meant_is_refused() {
        for (line, why) in [
            ("drop x", "unknown command"),
            ("init", "requires an address"),
            ("init cosmos://acme", "an address is cosmos://"),
            ("init cosmos://a/d/c --autoscale", "at least 1000"),
            ("init cosmos://a/d/c --autoscale=1500", "in steps of 1000"),
            ("init cosmos://a/d/c --manual 100", "at least 400"),
            ("init cosmos://a/d/c --manual 400 --no-throughput", "exclude one another"),
            ("init cosmos://a/d/c cosmos://a/d/e", "takes one address"),
            ("init cosmos://a/d/c --force", "unknown flag: --force"),
        ] {
            let refused = parse(line).expect_err(line);
            assert!(refused.contains(why), "{line}: {refused}");
        }
    }
}
