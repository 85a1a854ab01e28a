//! The parts of a summary as JSON, for the commands, the dashboard and the admin API alike.
//!
//! Scripts read these fields from `meridian status`, so none may be renamed or dropped.

use backup::timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state::Timestamp;
use wire::doctor::{Detail, Job, WentBack};

/// A [`Detail`] in a JSON document: one line about the journal or about encryption.
#[derive(Debug, Serialize)]
pub struct DetailJson<'a> {
    /// The label of the line.
    name: &'a str,
    /// The rest of it, for people.
    text: &'a str,
}

impl<'a> From<&'a Detail> for DetailJson<'a> {
    fn from(Detail { name, text }: &'a Detail) -> Self {
        Self { name, text }
    }
}

/// A long job of a member.
#[derive(Serialize)]
pub struct JobJson<'a> {
    task: &'a str,
    seconds: Option<u64>,
    overdue: bool,
    done_bytes: u64,
    total_bytes: u64,
}

impl<'a> From<&'a Job> for JobJson<'a> {
    fn from(job: &'a Job) -> Self {
        let Job { ref task, seconds, overdue, done_bytes, total_bytes } = *job;
        Self { task, seconds, overdue, done_bytes, total_bytes }
    }
}

/// The last rollback, restore or repair of a store, while its archive can undo that.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct WentBackJson {
    /// When the store went back.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// The revision that it has left.
    pub from_revision: i64,
    /// Only some keys went back.
    pub partial: bool,
    /// The command that undoes it; null if the caller may not see it.
    pub undo: Option<String>,
    /// The command that writes the keys that are not back yet, if there are any.
    pub finish: Option<String>,
}

impl From<&WentBack> for WentBackJson {
    fn from(went_back: &WentBack) -> Self {
        let if_told = |command: &String| Some(command.clone()).filter(|it| !it.is_empty());
        Self {
            time: timestamp::format(Timestamp(went_back.time_ms.unsigned_abs())),
            from_revision: went_back.from_revision,
            partial: went_back.is_partial,
            undo: if_told(&went_back.undo),
            finish: if_told(&went_back.finish),
        }
    }
}

impl WentBackJson {
    /// Adds to the commands the `flags` that lead them to the store.
    #[must_use]
    pub fn with_flags(self, flags: &str) -> Self {
        let complete = |command: String| command + flags;
        Self { undo: self.undo.map(complete), finish: self.finish.map(complete), ..self }
    }
}
