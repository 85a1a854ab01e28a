//! `meridian repair`: after the journal's database has lost entries, says what it still has and
//! what a stopped member has, and makes one of the two the state that all members begin with.

use std::ffi::OsString;
use std::io::Write;

use config::Config;
use offline::repair::{Comparison, Keep, MemberSide, Repaired, Side};
use server::start;
use state::Revision;

use super::changes;

/// The output of `meridian repair --help`.
pub const HELP: &str = include_str!("../help/repair.txt");

/// The parsed command line.
#[derive(Debug, PartialEq)]
pub struct Options {
    /// The side whose state is kept; `None` only compares.
    pub keep: Option<Keep>,
    /// The member's configuration.
    pub config: Config,
}

/// The value of `--keep`, and the member's own flags.
pub type Arguments = (Option<Keep>, Vec<OsString>);

/// Takes `--keep` out of the arguments behind `repair`; the others are the member's. `None` if the
/// help was asked for.
///
/// # Errors
/// If the value of `--keep` is invalid.
pub fn arguments(all: &[OsString]) -> Result<Option<Arguments>, String> {
    let mut keep = None;
    let mut rest = Vec::new();
    let mut all = all.iter();
    while let Some(argument) = all.next() {
        let value = match argument.to_str() {
            Some("--help" | "-h") => return Ok(None),
            Some("--keep") => all.next().and_then(|value| value.to_str()),
            Some(text) if text.starts_with("--keep=") => text.strip_prefix("--keep="),
            _ => {
                rest.push(argument.clone());
                continue;
            }
        };
        keep = match value {
            Some("database") => Some(Keep::Database),
            Some("member") => Some(Keep::Member),
            _ => {
                return Err(
                    "--keep is 'database' or 'member' (run 'meridian repair --help')".into()
                );
            }
        };
    }
    Ok(Some((keep, rest)))
}

/// Prints the comparison, and repairs if `--keep` was given.
///
/// # Errors
/// If the journal or the data directory cannot be read or written.
pub fn repair(options: &Options, out: &mut dyn Write) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start threads: {error}"))?;
    drop(writeln!(std::io::stderr(), "reading the database and the data directory"));
    runtime.block_on(async {
        let repair = start::repair(&options.config).await.map_err(|why| why.to_string())?;
        let mut say = |text: String| drop(writeln!(out, "{text}"));
        say(describe(repair.comparison()));

        let Some(keep) = options.keep else { return Ok(()) };
        let Repaired { begun, difference } =
            repair.keep(keep).await.map_err(|why| why.to_string())?;
        if keep == Keep::Member {
            let last = begun.before.revision();
            let table = changes::table(&difference);
            say(format!("The database's keys, as of revision {last}, have changed so:\n{table}"));
        }
        if begun.is_clock_wrong {
            say(changes::WRONG_CLOCK.to_owned());
        }
        say(format!(
            "repaired: all members begin at slot {} with revision {}, and everything before it \
             compacted",
            begun.slot, begun.revision
        ));
        Ok(())
    })
}

fn describe(comparison: &Comparison) -> String {
    let Comparison { database, member, is_repaired, differ_in_access } = comparison;
    let mut lines = vec![describe_side("database", *database)];
    let goes_on = format!("--keep=database: goes on from revision {}", database.revision);

    match member {
        MemberSide::Whole { side, common, difference } => {
            let same = match common {
                Some(common) => format!("Both are the same up to revision {common}"),
                None => "A compaction hides the revision at which they part".to_owned(),
            };
            let total = difference.total;
            let lost_by_database = loss("member", *side, *common, total.added, total.changed);
            let lost_by_member = loss("database", *database, *common, total.removed, total.changed);
            lines.extend([
                describe_side("member", *side),
                format!("{same}; {} keys differ. From the database to the member:", total.sum()),
                changes::table(difference),
            ]);
            if *differ_in_access {
                lines.extend([
                    "Users and roles differ too, and are kept from the same side as the keys:"
                        .to_owned(),
                    describe_access("database", *database),
                    describe_access("member", *side),
                ]);
            }
            lines.extend([
                format!("{goes_on}, {lost_by_database}"),
                format!("--keep=member: goes on from revision {}, {lost_by_member}", side.revision),
            ]);
        }
        MemberSide::SlotOnly { applied, is_in_database } => {
            let lost = match is_in_database {
                Some(true) => "and the database has all that this member had applied",
                Some(false) => {
                    "and the member's last entries are lost; what they held is not known"
                }
                None => "and it is not known whether the member had applied more",
            };
            lines.extend([
                format!(
                    "member: had applied slot {applied}, and stopped without saving that state"
                ),
                format!("{goes_on}, {lost}"),
                "--keep=member: not possible with this data directory".to_owned(),
            ]);
        }
        MemberSide::Empty => lines.extend([
            "member: the data directory does not tell what it had applied".to_owned(),
            format!("{goes_on}, and it is not known whether members had applied more"),
            "--keep=member: not possible with this data directory".to_owned(),
        ]),
    }
    if *is_repaired {
        lines.push(
            "The cluster has been repaired since. This member only needs to be started.".to_owned(),
        );
    }
    lines.join("\n")
}

fn describe_side(name: &str, Side { slot, revision, keys, .. }: Side) -> String {
    format!("{name}: slot {slot}, revision {revision}, {keys} keys")
}

fn describe_access(name: &str, Side { has_authentication, users, roles, .. }: Side) -> String {
    let switch = if has_authentication { "on" } else { "off" };
    format!("  {name}: authentication {switch}, users: {users}, roles: {roles}")
}

/// What is lost with the side that is given up, which alone has `own_keys` keys.
fn loss(name: &str, side: Side, common: Option<Revision>, own_keys: u64, changed: u64) -> String {
    match common {
        Some(common) if common == side.revision => "no revision is lost".to_owned(),
        Some(common) => format!(
            "lost are {} revisions that only the {name} has ({} to {})",
            side.revision.0 - common.0,
            common.next(),
            side.revision
        ),
        None => format!(
            "lost are {own_keys} keys that only the {name} has, and its values of {changed} others"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keep_is_separated_from_the_flags_of_the_member() {
        let read = |line: &str| {
            arguments(&line.split_whitespace().map(OsString::from).collect::<Vec<_>>())
        };
        let others = vec![OsString::from("--data-dir=d")];
        assert_eq!(read("--data-dir=d"), Ok(Some((None, others.clone()))));
        assert_eq!(
            read("--keep=member --data-dir=d"),
            Ok(Some((Some(Keep::Member), others.clone())))
        );
        assert_eq!(read("--data-dir=d --keep database"), Ok(Some((Some(Keep::Database), others))));
        assert_eq!(read("--help"), Ok(None));
        for line in ["--keep", "--keep=both"] {
            assert!(read(line).is_err(), "{line}");
        }
    }
}
