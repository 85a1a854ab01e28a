//! The rule for a store that has gone on although its database may have lost writes.

use backup::timestamp;
use engine::PossibleLoss;
use state::Timestamp;
use wire::doctor::Severity::{Notice, Warning};

use crate::check::Check;
use crate::findings::Findings;
use crate::went_back::rollback_command;

/// Nothing ends the finding but time, so it calls the operator only for this long.
const WARNING_SECONDS: i64 = 3600;
const NOTICE_SECONDS: i64 = 24 * 3600;

/// Reports a recent `loss` of a server, or of the account with this name. `now` is in Unix seconds.
pub fn check_possible_loss(
    loss: &PossibleLoss,
    account: Option<&str>,
    has_archive: bool,
    now: i64,
    out: &mut Findings,
) {
    let PossibleLoss { time, cause, revision, begins_timeline } = loss;
    let severity = match now - (time.0 / 1000).cast_signed() {
        ..WARNING_SECONDS => Warning,
        WARNING_SECONDS..NOTICE_SECONDS => Notice,
        _ => return,
    };

    let (consequence, for_clients) = if *begins_timeline {
        ("has begun a new timeline", "Clients list again by themselves.")
    } else {
        ("could begin no new timeline at its level", "Restart every client that keeps a cache.")
    };
    let problem = format!(
        "Acknowledged writes may have been lost, because {cause}. At {} the store went on from \
         revision {revision}, and {consequence}.",
        timestamp::format(*time)
    );

    let for_writes = if has_archive {
        // The new timeline may have begun within the same millisecond.
        let before = timestamp::format(Timestamp(time.0.saturating_sub(1)));
        let rollback = rollback_command(account);
        format!("`{rollback} --to {before} --dry-run` shows what could come back from the archive.")
    } else {
        "Without an archive, only the former database, or a member or host that was down at the \
         time, can have those writes."
            .to_owned()
    };
    out.add(severity, Check::PossibleLoss, problem, format!("{for_clients} {for_writes}"));
}
