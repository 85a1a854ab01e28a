//! The JSON of `meridian repair`.

use recovery::Difference;
use recovery::repair::{Comparison, MemberSide, Side};
use serde::Serialize;

/// The comparison of the two sides, and what was done about it.
#[derive(Serialize)]
pub(super) struct Document {
    /// The state that the database has.
    database: SideJson,
    /// The state that the member has saved; null if it has saved none.
    member: Option<SideJson>,
    /// The last slot that the member has applied; null if its data directory does not tell.
    member_slot: Option<u64>,
    /// The last revision that both have; null without `member`, or if a compaction hides it.
    common_revision: Option<i64>,
    /// What keeping the member's state does to the database's keys; null without `member`.
    changes: Option<Difference>,
    /// Users, roles or authentication differ too.
    access_differs: bool,
    /// The cluster has been repaired since, and this member only needs to be started.
    already_repaired: bool,
    /// Only with both `--keep` and `--dry-run`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) planned: Option<Planned>,
    /// Null unless this command has repaired the cluster.
    pub(super) repaired: Option<Repaired>,
}

impl Document {
    /// The document of a command that has only compared.
    pub(super) fn of(comparison: &Comparison) -> Self {
        let mut document = Self {
            database: SideJson::of(comparison.database),
            member: None,
            member_slot: None,
            common_revision: None,
            changes: None,
            access_differs: comparison.differ_in_access,
            already_repaired: comparison.is_repaired,
            planned: None,
            repaired: None,
        };
        match &comparison.member {
            MemberSide::Whole { side, common, difference } => {
                document.member = Some(SideJson::of(*side));
                document.member_slot = Some(side.slot.0);
                document.common_revision = common.map(|revision| revision.0);
                document.changes = Some(difference.clone());
            }
            MemberSide::SlotOnly { applied, .. } => document.member_slot = Some(applied.0),
            MemberSide::Empty => {}
        }
        document
    }
}

#[derive(Serialize)]
struct SideJson {
    /// The slot of the newest entry.
    slot: u64,
    /// The newest revision.
    revision: i64,
    /// The number of keys.
    keys: u64,
    /// Whether authentication is on.
    authentication: bool,
    /// The number of users.
    users: usize,
    /// The number of roles.
    roles: usize,
}

impl SideJson {
    const fn of(Side { slot, revision, keys, has_authentication, users, roles }: Side) -> Self {
        Self {
            slot: slot.0,
            revision: revision.0,
            keys,
            authentication: has_authentication,
            users,
            roles,
        }
    }
}

/// What a repair would do.
#[derive(Serialize)]
pub(super) struct Planned {
    /// How the database's state would change.
    pub(super) changes: Difference,
    /// Reasons to think again.
    pub(super) warnings: Vec<String>,
}

/// What a repair has done.
#[derive(Serialize)]
pub(super) struct Repaired {
    /// `member` or `database`.
    pub(super) kept: &'static str,
    /// The slot at which all members begin.
    pub(super) slot: u64,
    /// The revision with which they begin. Everything before it is compacted.
    pub(super) revision: i64,
    /// Reasons to check the result.
    pub(super) warnings: Vec<String>,
}
