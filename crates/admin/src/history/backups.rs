//! The periods to which an account can go back and its rollbacks, and the handler that gives them.

use backup::{Point, Timeline, timestamp};
use config::grants::Access;
use diagnosis::WentBackJson;
use host::life::history::restorable::{self, LISTING_TIMEOUT, Listing};
use host::life::records::find;
use serde::{Deserialize, Serialize};
use services::PastRollback;
use state::{Revision, Timestamp};

use super::common;
use crate::api::Known;
use crate::call::{Call, Reply};
use crate::error::{ApiError, Code};
use crate::request::Request;

/// What the archive has of an account.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Backups {
    /// False if the service has no archive. The lists are then empty.
    has_archive: bool,
    /// The periods that can be restored, the newest first.
    timelines: Vec<RestorablePeriod>,
    /// The rollbacks and restores that the archive can still undo, the newest first.
    rollbacks: Vec<RollbackView>,
}

impl Backups {
    /// The last time that the account went back, if the archive can still undo that.
    #[must_use]
    pub fn last_rollback(self) -> Option<WentBackJson> {
        let RollbackView { time, from_revision, is_partial, undo, finish, .. } =
            self.rollbacks.into_iter().next()?;
        Some(WentBackJson { time, from_revision, partial: is_partial, undo, finish })
    }
}

/// The part of a timeline that can be restored.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
struct RestorablePeriod {
    /// The number of the timeline.
    id: u32,
    /// The oldest state.
    start: ArchivedState,
    /// The newest state.
    end: ArchivedState,
    /// The number of its checkpoints.
    checkpoints: usize,
}

/// A state of the account.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ArchivedState {
    /// When the account got it.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    time: String,
    /// Its revision.
    revision: i64,
}

/// A rollback or a restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
struct RollbackView {
    /// When it happened.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    time: String,
    /// The revision that the account has left.
    from_revision: i64,
    /// The state that it went to. Only the host that did the rollback knows it, until it stops.
    to: Option<ArchivedState>,
    /// Only some keys went back.
    is_partial: bool,
    /// The command that undoes the newest one, for a caller who may roll the account back.
    undo: Option<String>,
    /// For such a caller, the command that writes the keys that are not back yet.
    finish: Option<String>,
}

/// `GET /v1/accounts/{name}/backups`
pub(crate) async fn show(call: Call) -> Result<Reply, ApiError> {
    let mut backups = match gather(&call).await {
        Ok(backups) => backups,
        // The error may quote a path or an address of the hosts.
        Err(error) if error.code != Code::NotFound && !call.rights.permit(Access::Read, None) => {
            let message = "the archive cannot be read; the service's operator sees why".to_owned();
            return Err(ApiError { message, ..error });
        }
        Err(error) => return Err(error),
    };

    // The commands may name keys.
    if !call.rights.permit(Access::Manage, Some(call.name())) {
        for rollback in &mut backups.rollbacks {
            rollback.undo = None;
            rollback.finish = None;
        }
    }
    Ok(Reply::json(&backups))
}

async fn gather(call: &Call) -> Result<Backups, ApiError> {
    let Known { contents, .. } = call.api.known().await?;
    let account = find(&contents, call.name())?;

    // The first host does the rollbacks, and so knows where they went. All hosts have the same
    // archive, so this one can tell the rest if that host fails or has an earlier release.
    if let Some(first) = common::other_host(call, &contents, account) {
        let request = Request::get(format!("/v1/accounts/{}/backups", account.name()));
        if let Ok(backups) = call.api.ask(first, request.within(LISTING_TIMEOUT)).await {
            return Ok(backups);
        }
    }

    let Some(Listing { catalog, rollbacks }) = restorable::list(&call.api.life, account).await?
    else {
        return Ok(Backups::default());
    };
    Ok(Backups {
        has_archive: true,
        timelines: catalog.timelines().rev().map(describe_timeline).collect(),
        rollbacks: rollbacks.into_iter().map(describe_rollback).collect(),
    })
}

fn describe_timeline(timeline: &Timeline) -> RestorablePeriod {
    let state_at = |point: Point| describe_state(point.time, point.revision);
    RestorablePeriod {
        id: timeline.id().0,
        start: state_at(timeline.start()),
        end: state_at(timeline.end()),
        checkpoints: timeline.checkpoints().len(),
    }
}

fn describe_rollback(rollback: PastRollback) -> RollbackView {
    RollbackView {
        time: timestamp::format(rollback.time),
        from_revision: rollback.from.0,
        to: rollback.to.map(|to| describe_state(to.time, to.revision)),
        is_partial: rollback.is_partial,
        undo: rollback.undo,
        finish: rollback.finish,
    }
}

fn describe_state(time: Timestamp, revision: Revision) -> ArchivedState {
    ArchivedState { time: timestamp::format(time), revision: revision.0 }
}
