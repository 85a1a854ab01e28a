//! The requests and answers of rollback, branch and restore.

use std::time::Duration;

use backup::{Selection, Target, timestamp};
use recovery::Difference;
use serde::{Deserialize, Serialize};
use state::Timestamp;
use wire::timeline as pb;

pub use host::life::jobs::{Job, Progress, Step};

/// How long a caller waits for one of these requests. The work grows with the account's data.
pub const TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Chooses a state in an account's archive. With neither a time nor a revision it is the latest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Moment {
    /// In RFC 3339, or an age such as `5m ago`.
    pub time: Option<String>,
    /// A revision of the account.
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub revision: Option<i64>,
    /// Needed only if several timelines have that state.
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub timeline: Option<u32>,
}

impl From<Selection> for Moment {
    fn from(selection: Selection) -> Self {
        let any = Self { timeline: selection.timeline.map(|it| it.0), ..Self::default() };
        match selection.target {
            Target::Latest => any,
            Target::Time(time) => Self { time: Some(timestamp::format(time)), ..any },
            Target::Revision(revision) => Self { revision: Some(revision.0), ..any },
        }
    }
}

/// A state that was found in an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ArchivedState {
    /// Its revision.
    pub revision: i64,
    /// The time of its last entry, in RFC 3339.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub time: String,
    /// Its timeline in the archive.
    pub timeline: u32,
}

/// What a new account has got from a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Import {
    /// The account's name.
    pub name: String,
    /// The revision of the snapshot.
    pub snapshot_revision: i64,
    /// The revision at which the account goes on. Everything before it is compacted.
    pub revision: i64,
    /// Reasons to check the result.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
}

/// The body of a rollback.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct RollbackRequest {
    /// The state to go back to. It needs a time or a revision.
    pub to: Moment,
    // A host of an earlier release refuses these fields, so they are left out unless they are set.
    /// Only the keys that begin with this go back, by ordinary writes. With a namespace, it is the
    /// `--etcd-prefix` of its cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(length(min = 1)))]
    pub prefix: Option<String>,
    /// Only this namespace of Kubernetes, with all objects in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// With a prefix or a namespace, keys that have changed after this revision are left alone.
    /// Give the `from_revision` of a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchanged_since: Option<i64>,
}

impl RollbackRequest {
    /// The same as a member takes it. `selection` is that of [`RollbackRequest::to`].
    #[must_use]
    pub fn for_member(&self, selection: Selection, carry_out: bool) -> pb::RollbackKeysRequest {
        let target = match selection.target {
            Target::Time(time) => Some(pb::rollback_request::Target::TimeMs(time.0)),
            Target::Revision(revision) => Some(pb::rollback_request::Target::Revision(revision.0)),
            Target::Latest => None,
        };
        let timeline = selection.timeline.map_or(0, |timeline| timeline.0);
        pb::RollbackKeysRequest {
            rollback: Some(pb::RollbackRequest { target, timeline, carry_out }),
            prefix: self.prefix.clone(),
            namespace: self.namespace.clone(),
            unchanged_since: self.unchanged_since,
        }
    }
}

/// The answer to a rollback or its preview. It has the fields of `meridian rollback -w json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rollback {
    /// False for a dry run.
    pub rolled_back: bool,
    /// The revision of the account that the earlier state was compared with.
    pub from_revision: i64,
    /// The earlier state.
    pub to: ArchivedState,
    /// What going back does.
    pub changes: Difference,
    /// Reasons to check the result.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
    /// Present if the account was rolled back.
    #[serde(flatten)]
    pub done: Option<RolledBack>,
}

impl From<pb::Preview> for Rollback {
    fn from(preview: pb::Preview) -> Self {
        Self {
            rolled_back: false,
            from_revision: preview.present_revision,
            to: ArchivedState {
                revision: preview.revision,
                time: timestamp::format(Timestamp(preview.time_ms)),
                timeline: preview.timeline,
            },
            changes: Difference::of_preview(&preview),
            warnings: preview.warnings,
            done: None,
        }
    }
}

impl Rollback {
    /// Adds the member's result to its preview.
    pub fn complete(&mut self, done: pb::Done, serves: bool) {
        let pb::Done { first_revision, last_revision, is_clock_wrong, warnings } = done;
        self.rolled_back = true;
        self.done =
            Some(RolledBack { revision: first_revision, undo_revision: last_revision, serves });
        self.warnings.extend(warnings);
        self.warnings.extend(is_clock_wrong.then(|| recovery::WRONG_CLOCK.to_owned()));
    }
}

/// A rollback that has taken effect.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RolledBack {
    /// The revision at which the account goes on.
    pub revision: i64,
    /// Its last revision before. A rollback to that undoes this one.
    pub undo_revision: i64,
    /// The account has been loaded again, and serves the new timeline.
    pub serves: bool,
}

/// The body of a branch.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct BranchRequest {
    /// The name of the new account.
    #[cfg_attr(test, schemars(with = "crate::schemas::Name"))]
    pub name: String,
    /// The state to copy. By default, everything that was acknowledged before the request.
    #[serde(default)]
    pub at: Moment,
}

/// The answer to a branch.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Branch {
    /// The new account.
    pub name: String,
    /// The account that it is a copy of.
    pub source: String,
    /// The state that it begins with.
    pub at: ArchivedState,
    /// In the answer to a dry run, what the new account would have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Difference"))]
    pub changes: Option<Difference>,
    /// Reasons to check the result.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
}

/// The body of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct RestoreRequest {
    /// A state of the archive to go on with. By default, the newest state of the journal, the host
    /// or the archive.
    pub at: Moment,
    /// Gives up the journal without reading it.
    pub discard_journal: bool,
}

/// The answer to a restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Restore {
    /// The account.
    pub name: String,
    /// What was done.
    #[serde(flatten)]
    pub outcome: Outcome,
    /// What a restore does or would do to the state in the journal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Difference"))]
    pub changes: Option<Difference>,
    /// Reasons to check the result.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
}

/// What a restore has done to an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Outcome {
    /// Nothing, because it serves.
    Serves,
    /// Nothing, because it has never been used.
    Unused,
    /// Nothing, because its file journal has all that its archive has.
    Whole,
    /// Nothing, because of a dry run. It would begin a new timeline.
    Planned {
        /// The place whose state it would go on with.
        from: Place,
        /// The revision of that state.
        kept_revision: i64,
    },
    /// It has begun a new timeline.
    Restored {
        /// The place whose state it goes on with.
        from: Place,
        /// The revision of that state.
        kept_revision: i64,
        /// The revision at which it goes on.
        revision: i64,
    },
}

/// A place that has a state of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum Place {
    /// What the journal still has.
    Journal,
    /// The state that the account's host has saved.
    Host,
    /// The archive.
    Archive,
}
