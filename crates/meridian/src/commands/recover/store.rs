//! The dialogue for one stopped store: the findings, the choice, the proposal and the result.

use std::time::{Duration, Instant};

use observe::progress::Lines;
use recovery::WRONG_CLOCK;
use recovery::proposal::{Doubt, Facts, Proposal};
use recovery::remains::Origin;
use server::recover::{Examination, Examined, Recover};
use server::start::StartError;

use super::arguments::Arguments;
use super::json::{Document, Status};
use super::report;
use crate::commands::consent::{self, Consent, Declined};
use crate::commands::output::Console;
use crate::commands::{changes, progress, salvage};

/// A supervisor may start a refused member again and again, each time for a moment.
const START_PATIENCE: Duration = Duration::from_secs(3);
/// The time in which a member notices that its journal is empty, and saves its state.
const SAVE_PATIENCE: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(250);

pub(super) fn recover(
    arguments: &Arguments,
    store: &Recover,
    json: &mut Document,
    console: &mut Console<'_>,
) -> Result<Status, String> {
    let consent = arguments.consent;
    let examination = match examine(store, START_PATIENCE, console)? {
        Examined::Stopped(examination) => examination,
        Examined::InUse { is_journal_empty: false } => return Ok(Status::Running),
        Examined::InUse { is_journal_empty: true } => {
            console.say(report::RUNS_ON_EMPTY_JOURNAL);
            if consent == Consent::PreviewOnly {
                return Ok(Status::Planned);
            }
            consent.confirm(console.narration(), "Begin?").map_err(Declined::unchanged)?;
            await_saved_state(store, console)?
        }
    };

    let facts = &examination.facts;
    console.say(&report::findings(facts, store.config()));
    if let Some(loss) = examination.lost_values() {
        console.say(&format!("With --keep=journal:\n  {}", salvage::describe(loss).join("\n  ")));
    }
    json.candidates = facts.candidates.iter().map(Into::into).collect();
    warn(&examination.warnings, json, console);

    let origin = match facts.propose(arguments.keep) {
        Proposal::Leave => return Ok(Status::Healthy),
        Proposal::Start => return Ok(Status::Heals),
        Proposal::Keep(origin) => origin,
        Proposal::Choose(doubt) => choose(facts, doubt, consent, console)?,
        Proposal::AwaitArchive => return Err(report::await_archive(facts)),
        Proposal::Unavailable(origin) => return Err(report::unavailable(origin)),
        Proposal::NothingLeft => return Err(report::NOTHING_LEFT.to_owned()),
    };
    json.keep = Some(origin);
    let proposal = report::proposal(facts, origin);
    warn(&report::cautions(facts, origin, arguments), json, console);

    let recovery = with_progress(console, |lines| examination.plan(origin, lines))?;
    console.say(&format!("{proposal}\n{}", report::steps(&recovery.steps, store.config())));
    if let Some(plan) = &recovery.plan {
        let difference = json.changes.insert(plan.difference());
        console.say(&format!("The store gets:\n{}", changes::table(difference)));
    }
    warn(&recovery.warnings, json, console);
    if consent == Consent::PreviewOnly {
        return Ok(Status::Planned);
    }
    consent.confirm(console.narration(), "Recover so?").map_err(Declined::unchanged)?;

    if let Some(installed) = with_progress(console, |lines| recovery.carry_out(lines))? {
        json.revision = Some(installed.revision.0);
        warn(installed.is_clock_wrong.then(|| WRONG_CLOCK.to_owned()).as_slice(), json, console);
        console.say(&format!(
            "The store goes on at revision {}. All before is compacted, so clients list again.",
            installed.revision
        ));
    }
    Ok(Status::Recovered)
}

/// Examines the store, as soon as its directory is free within `patience`.
fn examine<'a>(
    store: &'a Recover,
    patience: Duration,
    console: &mut Console<'_>,
) -> Result<Examined<'a>, String> {
    let deadline = Instant::now() + patience;
    loop {
        match with_progress(console, |lines| store.examine(lines))? {
            Examined::InUse { .. } if Instant::now() < deadline => std::thread::sleep(POLL),
            examined => return Ok(examined),
        }
    }
}

fn await_saved_state<'a>(
    store: &'a Recover,
    console: &mut Console<'_>,
) -> Result<Box<Examination<'a>>, String> {
    store.create_journal().map_err(|why| why.to_string())?;
    console.say(
        "Waiting up to two minutes for the process to save its state and end. If it goes on \
         serving, --journal is wrong: press Ctrl-C.",
    );
    match examine(store, SAVE_PATIENCE, console)? {
        Examined::Stopped(examination) => Ok(examination),
        Examined::InUse { .. } => Err(
            "the process still runs. Check that --journal is the one that it uses. If it is, stop \
             the process with SIGTERM, at which it saves its state, and run this command again"
                .to_owned(),
        ),
    }
}

/// Has the operator name a state. `--yes` agrees only to a proposal.
fn choose(
    facts: &Facts,
    doubt: Doubt,
    consent: Consent,
    console: &mut Console<'_>,
) -> Result<Origin, String> {
    let places = Vec::from_iter(facts.candidates.iter().map(|it| report::name(it.origin)));
    let why = report::doubt(doubt);
    let by_flag =
        || format!("you have to choose. {why}\nAdd --keep={}", places.join(" or --keep="));
    if consent != Consent::ToBeAsked {
        return Err(by_flag());
    }

    let question = format!("{why}\nWhich state counts? Type {}:", places.join(" or "));
    let answer = consent::ask(console.narration(), &question).map_err(|_| by_flag())?;
    let chosen = facts.candidates.iter().find(|it| report::name(it.origin) == answer);
    chosen.map(|it| it.origin).ok_or_else(|| Declined::Answer(places.join(" or ")).unchanged())
}

fn with_progress<T>(
    console: &mut Console<'_>,
    work: impl FnOnce(&mut Lines<'_>) -> Result<T, StartError>,
) -> Result<T, String> {
    work(&mut progress::open("recover", console.err, &[])?).map_err(|why| why.to_string())
}

/// Prints those of `warnings` that are new.
fn warn(warnings: &[String], json: &mut Document, console: &mut Console<'_>) {
    for warning in warnings {
        if !json.warnings.contains(warning) {
            console.say(&format!("warning: {}", basics::without_controls(warning)));
            json.warnings.push(warning.clone());
        }
    }
}
