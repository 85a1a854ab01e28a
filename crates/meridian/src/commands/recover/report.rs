//! The words of `meridian recover` for one store.

use backup::timestamp;
use basics::counted;
use config::Config;
use recovery::proposal::{Archive, Doubt, Facts, Journal, Member};
use recovery::remains::{Candidate, Loss, Origin};
use server::recover::Step;

use super::arguments::{Arguments, Subject};
use super::json::Status;

/// A failing disk can have thousands of damaged places.
const MAX_CAUSES: usize = 3;

pub(super) const RUNS_ON_EMPTY_JOURNAL: &str = "\
    The journal is empty, and a process still runs on the data directory. It may have the only \
    copy of the store.\nThis command first creates the journal. Every member then saves its state \
    and ends, and the examination goes on.";

pub(super) const NOTHING_LEFT: &str = "\
    no state of the store is left in these places. Check --data-dir, --journal, --archive and \
    --initial-cluster-token, and that the volumes are mounted. In a cluster, try another member. \
    For a host, use `meridian recover host`. If you have a snapshot, use `meridian restore FILE \
    --new-timeline`";

/// The value of `--keep` for a place.
pub(super) const fn name(origin: Origin) -> &'static str {
    match origin {
        Origin::Journal => "journal",
        Origin::Member => "member",
        Origin::Checkpoint => "checkpoint",
        Origin::Archive => "archive",
    }
}

const fn place(origin: Origin) -> &'static str {
    match origin {
        Origin::Journal => "the journal",
        Origin::Member => "the data directory",
        Origin::Checkpoint => "the checkpoint beside the journal",
        Origin::Archive => "the archive",
    }
}

/// A line for each place, and then one for each state that is left.
pub(super) fn findings(facts: &Facts, config: &Config) -> String {
    let dir = config.data_dir.display();
    let mut lines = vec!["Found:".to_owned()];
    if facts.is_shared {
        lines.push(format!("  The journal {} {}", config.journal, journal(&facts.journal)));
        lines.push(format!("  The data directory {dir} {}", member(facts.member)));
    } else {
        lines.push(format!("  The journal in {dir} {}", journal(&facts.journal)));
    }
    lines.push(match &config.archive {
        Some(settings) => format!("  The archive {} {}", settings.url, archive(facts)),
        None => "  There is no --archive.".to_owned(),
    });

    if !facts.candidates.is_empty() {
        lines.push("States that are left:".to_owned());
        lines.extend(facts.candidates.iter().map(candidate));
    }
    lines.join("\n")
}

fn journal(journal: &Journal) -> String {
    let with_causes = |what: &str, causes: &[String]| {
        let shown = causes.iter().take(MAX_CAUSES).map(|cause| format!("\n    {cause}"));
        format!("{what}:{}", String::from_iter(shown))
    };
    match journal {
        Journal::Intact(revision) => format!("is intact, and ends at revision {revision}."),
        Journal::Torn(revision) => {
            format!("ends at revision {revision}, but a checkpoint beside it has later entries.")
        }
        Journal::Missing => "is missing or empty.".to_owned(),
        Journal::Damaged(causes) => with_causes("is damaged", causes),
        Journal::DamagedCheckpoint(causes) => with_causes("needs a file that is damaged", causes),
        Journal::DamagedValues { revision, .. } => {
            format!("ends at revision {revision}, and some of its values are damaged.")
        }
        Journal::OfOtherStore { revision, is_successor } => {
            let whence =
                if *is_successor { ", which was restored from this one's archive" } else { "" };
            format!(
                "holds another store than the data directory knows{whence}, at revision {revision}."
            )
        }
    }
}

const fn member(member: Member) -> &'static str {
    match member {
        Member::Covered => "has nothing that the journal lacks.",
        Member::Former => {
            "has entries or a saved state from before the last recovery, which may have given up \
             some of its writes. A member keeps a saved state in checkpoints/lost, and does not \
             use it."
        }
        Member::Saved => "has a saved state with entries that the journal lacks.",
        Member::Unsaved => {
            "is of a member that had applied entries which the journal lacks, and that ended \
             without saving its last state."
        }
    }
}

fn archive(facts: &Facts) -> String {
    let is_beside_journal = matches!(facts.journal, Journal::Intact(_) | Journal::Torn(_));
    match &facts.archive {
        Archive::NotGiven | Archive::Empty => "has no backup.".to_owned(),
        Archive::Unreadable(why) => format!("cannot be used: {why}"),
        Archive::Covered(revision) => {
            format!(
                "reaches revision {revision}, which the store has reached or passed. If writes are \
                 missing, look for an earlier timeline with `meridian backup list`."
            )
        }
        Archive::Ahead if is_beside_journal => "has entries that the journal lacks.".to_owned(),
        Archive::Ahead => "has a backup.".to_owned(),
        Archive::AheadByOther => {
            "has a backup whose last entries another store has written.".to_owned()
        }
        Archive::OfOther => {
            "has the backups of another store, and a store that was restored from a snapshot or a \
             copy counts as one. Start this store with an empty archive. To go on with the \
             archive's store instead, run this command with an empty --data-dir or --journal."
                .to_owned()
        }
    }
}

fn candidate(candidate: &Candidate) -> String {
    let Candidate { origin, extent, keys, losses, .. } = candidate;
    let mut text = format!(
        "  --keep={:8} revision {}, {}, as of {}",
        name(*origin),
        extent.revision,
        counted(*keys, "key"),
        timestamp::format(extent.clock)
    );
    text.extend(losses.iter().map(|(other, lost)| format!("\n    loses {}", loss(*other, *lost))));
    text
}

fn loss(other: Origin, loss: Loss) -> String {
    let place = place(other);
    match loss {
        Loss::Revisions { first, last } if first == last => format!("revision {last} of {place}"),
        Loss::Revisions { first, last } => format!("the revisions {first} to {last} of {place}"),
        Loss::Keys(keys) => {
            format!("the writes that only {place} has (the two differ in {})", counted(keys, "key"))
        }
        Loss::Access => format!("changes to users or roles that {place} has"),
    }
}

pub(super) const fn doubt(doubt: Doubt) -> &'static str {
    match doubt {
        Doubt::Fork => {
            "Each state lacks something that another has, and they cannot be merged. --dry-run \
             with --keep shows the keys that a choice changes."
        }
        Doubt::UnreadableJournal => {
            "The journal cannot be read, so it may have later writes than the states above. Put \
             its missing or damaged parts back if you can. Any choice here deletes what is left."
        }
        Doubt::OtherStore => {
            "Check --journal first: it may name another cluster, whose keys any choice but \
             `journal` would replace. With `journal`, this member joins that store."
        }
        Doubt::OtherMember => {
            "Acknowledged writes are missing here, and another member may have saved them. Run \
             this command on each of the others first, and recover where it finds a saved state."
        }
        Doubt::OtherWriter => {
            "Another store has written to the archive. Keep the archive if that store has served \
             your clients since, and not if it was a rehearsal or --archive is wrong. For an \
             earlier state of the archive, see `meridian backup list` and add --timeline."
        }
    }
}

pub(super) fn await_archive(facts: &Facts) -> String {
    let places = facts.candidates.iter().map(|it| format!("--keep={}", name(it.origin)));
    let without = match Vec::from_iter(places).join(" or ") {
        flags if flags.is_empty() => ". For a host, use `meridian recover host`".to_owned(),
        flags => format!(". To go on without it, add {flags}"),
    };
    format!(
        "nothing was changed, because the archive cannot be used, and it may have the latest \
         writes. Mend that first, or check --archive and --initial-cluster-token{without}"
    )
}

pub(super) fn unavailable(origin: Origin) -> String {
    format!("nothing was changed, because {} has no state to go on with", place(origin))
}

/// The state that is kept, and what that loses.
pub(super) fn proposal(facts: &Facts, origin: Origin) -> String {
    let Some(kept) = facts.candidate(origin) else { return String::new() };
    let mut lost = Vec::from_iter(kept.losses.iter().map(|(other, it)| loss(*other, *it)));

    let time = timestamp::format(kept.extent.clock);
    let is_unreadable = !matches!(facts.journal, Journal::Intact(_) | Journal::OfOtherStore { .. });
    let is_unsaved = facts.member == Member::Unsaved;
    if matches!(facts.journal, Journal::DamagedValues { .. }) {
        lost.extend((origin == Origin::Journal).then(|| "the values above".to_owned()));
    } else if is_unreadable || origin == Origin::Archive || (is_unsaved && origin == Origin::Member)
    {
        lost.push(format!("whatever was written after {time}, if anything"));
    }
    if is_unsaved && origin != Origin::Member {
        lost.push(format!("any writes that this member has applied and {} lacks", place(origin)));
    }
    for other in facts.candidates.iter().filter(|other| kept.may_lack_writes_of(other)) {
        let place = place(other.origin);
        lost.push(format!("any writes that only {place} has, which a compaction would hide"));
    }

    let lost = if lost.is_empty() { "nothing".to_owned() } else { lost.join(", and ") };
    format!(
        "Plan: go on with revision {} from {}.\nLost: {lost}.",
        kept.extent.revision,
        place(origin)
    )
}

pub(super) fn steps(steps: &[Step], config: &Config) -> String {
    let dir = config.data_dir.display();
    let describe = |step: &Step| match step {
        Step::EraseJournal => "Delete what is left of the journal.".to_owned(),
        Step::BeginTimeline => {
            "Begin a new timeline in the journal, which all members follow.".to_owned()
        }
        Step::FillJournal => "Create the store in the journal. A member that still has its old \
                              data directory needs this command too."
            .to_owned(),
        Step::FillDirectory => format!("Create the store in {dir}."),
        Step::ReplaceDirectory(aside) => {
            format!(
                "Create the store anew in {dir}, and keep the old files in {}.",
                aside.display()
            )
        }
        Step::MoveDirectory(aside) => {
            format!("Move {dir} to {}. The member then loads the journal's store.", aside.display())
        }
        Step::GiveUpValues => "Delete those keys, and compact the history.".to_owned(),
        Step::Abandon(timelines) => {
            let ids = Vec::from_iter(timelines.iter().map(ToString::to_string)).join(", ");
            format!("Abandon these timelines of the archive, which stay until they expire: {ids}.")
        }
    };
    let lines = steps.iter().zip(1..).map(|(step, nth)| format!("  {nth}. {}", describe(step)));
    Vec::from_iter(lines).join("\n")
}

/// True if the member only gives up its directory, and the store in the journal stays as it is.
const fn is_joining(facts: &Facts, origin: Origin) -> bool {
    matches!((&facts.journal, origin), (Journal::OfOtherStore { .. }, Origin::Journal))
}

/// What this one examination cannot rule out.
pub(super) fn cautions(facts: &Facts, origin: Origin, arguments: &Arguments) -> Vec<String> {
    let mut cautions = Vec::new();
    if facts.journal == Journal::Missing {
        cautions.push(if facts.is_shared {
            "a mistyped --journal looks empty too, and would become a second store"
        } else {
            "a mistyped --data-dir looks empty too, and would become a second store"
        });
    }
    let is_joining = is_joining(facts, origin);
    if facts.is_shared && facts.member != Member::Saved && !is_joining {
        cautions.push(
            "another member may have saved a later state: if there is one, compare with --dry-run \
             there first",
        );
    }
    if facts.member == Member::Unsaved && origin != Origin::Archive && !is_joining {
        cautions.push(
            "what is lost cannot be read, and may include changes to users and roles: repeat the \
             recent ones before you let clients in",
        );
    }
    if matches!(arguments.subject, Subject::Host(..)) && !is_joining {
        cautions.push(
            "this store is the list of accounts. What it loses may include new accounts, \
             revocations and suspensions, so repeat the recent ones",
        );
    }
    cautions.into_iter().map(str::to_owned).collect()
}

/// How the command has ended, and what the operator does next.
pub(super) fn last_line(status: Status, config: &Config, is_host: bool) -> &'static str {
    match status {
        Status::Running => {
            "A process runs on the data directory, so nothing was examined or changed. If it \
             serves, `meridian doctor` examines it. Otherwise stop it, and run this command again."
        }
        Status::Planned => "nothing was changed",
        Status::Heals => {
            "Start the server with its --archive. It mends its files from there, and loses \
             nothing. If that fails, run this command again with --keep."
        }
        Status::Healthy if is_host => {
            "The list of accounts is healthy, and was left alone. Start the host, and run this \
             command again for the accounts."
        }
        Status::Healthy => "The store is healthy, and was left alone.",
        Status::Recovered if is_host => {
            "Recovered the list of accounts. Start the hosts with their usual flags, and run this \
             command again for the accounts."
        }
        Status::Recovered if config.journal.is_shared() => {
            "Recovered. Start the members with their usual flags."
        }
        Status::Recovered => "Recovered. Start the server with its usual flags.",
    }
}
