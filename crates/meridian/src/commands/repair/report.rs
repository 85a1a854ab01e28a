//! Describes what the database has and what the member has, and what each choice would lose.

use basics::counted;
use recovery::repair::{Comparison, MemberSide, Side};
use state::Revision;

use crate::commands::changes;

pub(super) fn describe(comparison: &Comparison) -> String {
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
                format!(
                    "{same}; they differ in {}. From the database to the member:",
                    counted(total.sum(), "key")
                ),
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
    format!("{name}: slot {slot}, revision {revision}, {}", counted(keys, "key"))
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
            "and loses {} that only the {name} has ({} to {})",
            counted(side.revision.0 - common.0, "revision"),
            common.next(),
            side.revision
        ),
        None => format!(
            "and loses {} that only the {name} has, and its values of {}",
            counted(own_keys, "key"),
            counted(changed, "other")
        ),
    }
}
