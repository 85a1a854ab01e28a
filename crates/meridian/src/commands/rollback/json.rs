//! The JSON of `meridian rollback`.

use admin::history::model::Rollback;
use serde::Serialize;

/// The result of a preview or a rollback.
#[derive(Serialize)]
pub(super) struct Document {
    /// The same fields as the admin API has for an account.
    #[serde(flatten)]
    pub(super) rollback: Rollback,
    /// Absent unless the whole store has gone back.
    #[serde(flatten)]
    pub(super) members: Option<Members>,
}

/// How far the members have followed.
#[derive(Serialize)]
pub(super) struct Members {
    /// Every endpoint serves the new timeline.
    pub(super) serves: bool,
    /// Those that the command was given.
    pub(super) endpoints: Vec<Endpoint>,
}

#[derive(Serialize)]
pub(super) struct Endpoint {
    pub(super) url: String,
    /// It has answered from the new timeline within the command's time limit.
    pub(super) serves: bool,
}

/// What the document of a failure has beside its error.
#[derive(Serialize)]
pub(super) struct Failed {
    /// False, or null if it is not known whether the store has gone back.
    pub(super) rolled_back: Option<bool>,
}
