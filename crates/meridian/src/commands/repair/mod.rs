//! `meridian repair`: after the journal's database has lost entries, says what it still has and
//! what a stopped member has, and makes one of the two the state that all members begin with.

mod arguments;
mod json;
mod report;

use recovery::repair::Keep;
use recovery::{Difference, WRONG_CLOCK};
use server::start::{self, StartError};
use tokio::runtime::Runtime;

use self::arguments::Arguments;
pub(crate) use self::arguments::RepairFlags;
use self::json::{Document, Planned, Repaired};
use super::changes;
use super::consent::Consent;
use super::contract::Job;
use super::memory;
use super::output::Console;

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        memory::of_server(&self.config).choose();
        match Runtime::new().map(|runtime| runtime.block_on(repair(self, console))) {
            Ok(Ok(json)) => {
                console.result("", &json);
                return 0;
            }
            Ok(Err(why)) => console.error(&why),
            Err(error) => console.error(&format!("cannot start threads: {error}")),
        }
        1
    }
}

/// Prints the comparison, and repairs if `--keep` was given. Returns the JSON document.
async fn repair(arguments: &Arguments, console: &mut Console<'_>) -> Result<Document, StartError> {
    drop(writeln!(console.err, "reading the database and the data directory"));
    let Arguments { config, consent, .. } = arguments;
    let moved = start::after_moves(config)?;
    let renamed = start::Renamed::find(&moved).await;
    if let Some(renamed) = &renamed {
        console.say(&format!("warning: {}", renamed.warning));
    }
    let config = renamed.as_ref().map_or(&moved, |it| &it.config);
    let is_dry_run = *consent == Consent::PreviewOnly;
    let repair = start::repair(config, is_dry_run).await?;
    let is_damaged = repair.damage().is_some();
    if let Some(damage) = repair.damage() {
        console.say(&format!(
            "warning: the journal counts as empty, and --keep=member deletes what is left of it: \
             {damage}"
        ));
    }
    console.say(&report::describe(repair.comparison()));
    if let Some(previous) = repair.unfinished_move() {
        console.say(&format!(
            "warning: this journal is the target of a move from {previous}, which has not \
             finished. If that journal still exists, start a member with it instead. After --keep, \
             it must never be used again"
        ));
    }

    let mut json = Document::of(repair.comparison());
    let Some(keep) = arguments.keep else { return Ok(json) };

    let mut repair = repair.plan(keep)?;
    let mut warnings = repair.planned().warnings().to_vec();
    warnings.iter().for_each(|warning| console.say(&format!("warning: {warning}")));
    if is_dry_run {
        let difference = repair.planned().difference();
        let table = changes::table(&difference);
        console
            .say(&format!("The database's state would change so:\n{table}\nnothing was changed"));
        json.planned = Some(Planned { changes: difference, warnings });
        return Ok(json);
    }

    let question = "Go on from that side? The other one's writes and all history are given up.";
    let confirmed = consent.confirm(console.narration(), question);
    confirmed.map_err(|why| StartError::Flags(why.unchanged()))?;
    if is_damaged {
        drop(repair);
        start::erase_journal(config).await?;
        repair = start::repair(config, false).await?.plan(keep)?;
    }

    // Running members may have written since the comparison.
    let installed = repair.install().await?;
    let begun = installed.receipt;
    if let Some(content) = &installed.content {
        let last = begun.before.view().revision();
        let table = changes::table(&Difference::between(&begun.before, content));
        console
            .say(&format!("The database's keys, as of revision {last}, have changed so:\n{table}"));
    }
    if installed.is_clock_wrong {
        console.say(&format!("warning: {WRONG_CLOCK}"));
        warnings.push(WRONG_CLOCK.to_owned());
    }
    console.say(&format!(
        "repaired: all members begin at slot {} with revision {}, and all earlier revisions are \
         compacted",
        begun.slot, installed.revision
    ));

    json.repaired = Some(Repaired {
        kept: if keep == Keep::Member { "member" } else { "database" },
        slot: begun.slot.0,
        revision: installed.revision.0,
        warnings,
    });
    Ok(json)
}
