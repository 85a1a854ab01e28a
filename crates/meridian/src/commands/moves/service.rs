//! Has the hosts of a service move it, and shows how far they are.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use account::place::DEFAULT;
use admin::backends::model::{BackendList, BackendView, MoveRequest, MoveView};
use admin::{AdminClient, Request};
use basics::{counted, human_size, without_controls};
use config::backends::JournalAddress;
use serde_json::json;

use crate::commands::admin_task::Task;
use crate::commands::consent::{Consent, Declined};
use crate::commands::output::Console;

const POLL: Duration = Duration::from_millis(250);
/// The least time between two lines of progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// The command ends if something holds the move up for this long. The hosts go on trying.
const PATIENCE: Duration = Duration::from_secs(60);
/// Each host tests the target first.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct MoveService {
    pub(super) target: JournalAddress,
    /// `Some` if the target of the move that is under way is to be given up.
    pub(super) loss: Option<Consent>,
}

impl Task for MoveService {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let lost_accounts = match self.loss {
            Some(consent) => confirm_loss(admin, consent, console)?,
            None => 0,
        };
        let body =
            MoveRequest { to: self.target.text().to_owned(), target_lost: self.loss.is_some() };
        let first = admin.call(Request::post("/v1/move").json(&body).within(BEGIN_TIMEOUT))?;
        if lost_accounts > 0 {
            console.say(&format!(
                "the accounts of the lost target are stopped; restore them now, in another \
                 terminal or after this command, with: meridian recover{}",
                admin.flags()
            ));
        }
        let list = follow(admin, first, console)?;

        let to = self.target.to_string();
        let default = list.backends.iter().find(|backend| backend.name == DEFAULT);
        // The host that is asked may itself not have followed.
        let has_arrived =
            |it: &&BackendView| it.hosts.values().chain(&it.journal).any(|at| *at == to);
        let Some(default) = default.filter(has_arrived) else {
            return Err(format!(
                "the move has ended, and the service is not at {to}: see `meridian host \
                 backends{}`",
                admin.flags()
            ));
        };

        let behind = default.hosts.iter().filter(|(_, address)| **address != to);
        let behind: Vec<_> = behind.map(|(host, _)| host).collect();
        let warn = |host: &&String| {
            format!(
                "warning: the host {} may not have followed: restart it with the new --journal, or \
                 keep the old backend until this command no longer names that host\n",
                without_controls(host)
            )
        };
        let warnings: String = behind.iter().map(warn).collect();
        let text = format!(
            "the service is at {to}\n{warnings}\
             give every host that --journal, with the --name that `meridian host list` shows: only \
             their data directories know of the move\n\
             further hosts join with the same --journal"
        );
        console.result(
            &text,
            &json!({ "to": to, "accounts": default.accounts, "hosts_behind": behind }),
        );
        Ok(())
    }
}

/// Asks whether the present target is to be given up. Returns how many accounts are there.
fn confirm_loss(
    admin: &AdminClient,
    consent: Consent,
    console: &mut Console<'_>,
) -> Result<u64, String> {
    let list: BackendList = admin.call(Request::get("/v1/backends"))?;
    let Some(relocation) = list.relocation else { return Ok(0) };

    console.say(&format!(
        "This would give up {}, with {}. Each can be restored from the archive, without its last \
         writes, or from the state that its host saves if it has the account loaded now.\n\
         warning: without an archive, every other one of them is lost, such as a deleted account \
         or one whose host has crashed since. The service cannot use that target again if it comes \
         back, so wait for it if it may.",
        without_controls(&relocation.to),
        counted(relocation.moved, "account")
    ));
    consent.confirm(console.err, "Is it lost for good?").map_err(|declined| match declined {
        Declined::NoTerminal => "nothing was changed: add --yes to do it".to_owned(),
        declined => declined.unchanged(),
    })?;
    Ok(relocation.moved)
}

/// Returns the list that shows the end of the move.
fn follow(
    admin: &AdminClient,
    mut list: BackendList,
    console: &mut Console<'_>,
) -> Result<BackendList, String> {
    let mut reported: Option<(String, Instant)> = None;
    let mut told = BTreeSet::new();
    let mut last = (String::new(), Instant::now());
    let mut silence = None;

    while let Some(relocation) = &list.relocation {
        let all = relocation.moved + relocation.remaining;
        let mut progress = format!("{} of {all} accounts have moved", relocation.moved);
        let (held, copying): (Vec<_>, Vec<_>) =
            list.moves.iter().partition(|it| it.obstacle.is_some());
        progress.extend(copying.into_iter().map(|it| format!("; {}", describe_move(it))));

        let is_due =
            |(line, at): &(String, Instant)| *line != progress && at.elapsed() >= REPORT_INTERVAL;
        if reported.as_ref().is_none_or(is_due) {
            console.say(&without_controls(&progress));
            reported = Some((progress.clone(), Instant::now()));
        }
        if last.0 != progress {
            last = (progress, Instant::now());
        }

        let obstacles: Vec<_> = held.into_iter().map(describe_move).collect();
        for warning in obstacles.iter().chain(&silence).filter(|it| told.insert((*it).clone())) {
            console.say(&format!("warning: {}", without_controls(warning)));
        }
        if last.1.elapsed() >= PATIENCE
            && let Some(error) = give_up(silence.as_ref(), obstacles.first())
        {
            return Err(error);
        }

        sleep(POLL);
        match admin.call(Request::get("/v1/backends")) {
            Ok(later) => (list, silence) = (later, None),
            Err(error) => silence = Some(error.to_string()),
        }
    }
    Ok(list)
}

/// Why the command stops following a move that shows no progress. While the host that it asks is
/// silent, the last obstacle may be long gone.
fn give_up(silence: Option<&String>, obstacle: Option<&String>) -> Option<String> {
    match (silence, obstacle) {
        (Some(silence), _) => Some(format!(
            "it is not known how far the move is: {}\nThe hosts that run go on with it, so keep \
             both backends, and run this command again with the --admin of a host that answers",
            without_controls(silence)
        )),
        (None, Some(obstacle)) => Some(format!(
            "the move is held up: {}\nThe accounts serve where they are, and the hosts go on with \
             the move once that is mended. To follow them, run this command again. If the target \
             is lost for good, give an empty database as --to, with --target-lost",
            without_controls(obstacle)
        )),
        (None, None) => None,
    }
}

/// One move in a line.
pub(in crate::commands) fn describe_move(view: &MoveView) -> String {
    let store = view.account.as_deref().unwrap_or("the catalogue");
    match (&view.obstacle, view.total_bytes) {
        (Some(obstacle), _) => format!("{store} cannot move yet: {obstacle}"),
        (None, 0) => format!("{store} is moving"),
        (None, total) => {
            format!("{store}: {} of {}", human_size(view.done_bytes), human_size(total))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::give_up;

    #[test]
    fn a_silent_host_is_no_reason_to_give_the_target_up() {
        let silence = "refused".to_owned();
        let obstacle = "a cannot move yet".to_owned();
        assert!(give_up(None, Some(&obstacle)).unwrap().contains("--target-lost"));

        for obstacle in [None, Some(&obstacle)] {
            let error = give_up(Some(&silence), obstacle).unwrap();
            assert!(error.contains("not known") && !error.contains("--target-lost"), "{error}");
        }
    }
}
