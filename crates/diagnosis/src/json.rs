//! The parts of a summary as JSON, for the commands, the dashboard and the admin API alike.
//!
//! Scripts read these fields from `meridian status`, so none may be renamed or dropped.

use serde::Serialize;
use wire::doctor::{Detail, Job};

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
