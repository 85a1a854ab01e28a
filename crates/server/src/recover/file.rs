//! Examines a store whose journal is in its data directory.

use backup::owner::Owner;
use journal::{Objects, stored};
use observe::progress::Lines;
use offline::check::{self, Anomaly, Checked, Severity};
use offline::data_dir::{self, Founding, Intent, Refusal, Start, decide};
use offline::salvage::{Loss, Salvage};
use recovery::proposal::{Archive, Facts, Journal, Member};
use recovery::remains::Remains;
use state::{Revision, State};

use super::archive::{Backups, Readable};
use super::{Examination, Place, Recover};
use crate::start::StartError;

/// The open data directory. Either of its two states holds the lock.
pub(super) enum Found {
    /// It has no files of a store.
    Nothing,
    Checked(Box<Checked>),
    /// It has damaged values.
    Salvage(Box<Salvage>),
}

impl Found {
    /// The state of an intact journal.
    pub(super) fn take_state(&mut self) -> Result<State, StartError> {
        let state = if let Self::Checked(checked) = self { checked.state.take() } else { None };
        state.ok_or_else(|| StartError::flags("values were just mended: run the command again"))
    }

    pub(super) fn lost_values(&self) -> Option<&Loss> {
        match self {
            Self::Salvage(salvage) => Some(salvage.loss()),
            Self::Nothing | Self::Checked(_) => None,
        }
    }
}

/// `None` if a process has the directory.
pub(super) fn read<'a>(
    recover: &'a Recover,
    lines: &mut Lines<'_>,
) -> Result<Option<Examination<'a>>, StartError> {
    let Recover { runtime, config, keys, .. } = recover;
    let data_dir = recover.data_dir();
    let mut remains = Remains::default();
    let mut journal = Journal::Missing;
    let mut found = Found::Nothing;

    if has_files(recover)? {
        let checked = lines.phase("reading the data directory", |step| {
            runtime.block_on(check::read(&config.data_dir, keys, &mut |_, done, of| step(done, of)))
        });
        let checked = match checked {
            Err(_) if data_dir.may_be_in_use() => return Ok(None),
            checked => checked?,
        };
        (journal, found) = judge(recover, checked, &mut remains);
    }

    let local = data_dir.archive_objects();
    let local = local.as_ref().map(|it| it as &dyn Objects);
    let id = data_dir.store_id();
    let mut backups = runtime.block_on(Backups::open(recover));
    let archive = match (&mut backups, &journal, &found, &remains.journal) {
        (Err(fact), ..) => fact.clone(),
        (Ok(backups), Journal::Intact(_), Found::Checked(checked), Some(state)) => {
            let empty = journal::MemoryJournal::default();
            let journal = checked.journal.as_deref().unwrap_or(&empty);
            runtime.block_on(backups.beside(Readable { journal, local, id, view: state.view() }))?
        }
        (Ok(backups), Journal::Intact(_), ..) => Archive::Covered(backups.highest_revision()),
        (Ok(backups), ..) => {
            let owner = local.and_then(|it| runtime.block_on(Owner::known_to(it)).ok()?);
            backups.beside_lost(owner.as_ref(), id)
        }
    };

    remains.is_journal_behind = matches!(journal, Journal::Intact(_));
    let member = Member::Covered;
    Ok(Some(Examination {
        facts: Facts {
            is_shared: false,
            has_other_members: false,
            journal,
            member,
            archive,
            candidates: Vec::new(),
        },
        warnings: Vec::new(),
        recover,
        remains,
        backups: backups.ok(),
        place: Place::File(Box::new(found)),
        _host_lock: None,
    }))
}

/// False for a directory that is empty or missing, or into which a restore was interrupted.
fn has_files(recover: &Recover) -> Result<bool, StartError> {
    let data_dir = recover.data_dir();
    let member = data_dir::Member {
        is_shared: false,
        is_hosted: false,
        cluster_id: recover.config.identity.cluster_id,
        founding: Founding::Allowed,
    };
    match decide(&data_dir.survey()?, &Intent::Serve(member)) {
        Ok(Start::Create) | Err(Refusal::Restoring) => Ok(false),
        Ok(Start::Convert) => Err(StartError::Flags(format!(
            "{} is the data directory of an etcd, which a server converts when it starts there",
            data_dir.path().display()
        ))),
        Err(Refusal::JournalLost) => Ok(data_dir.checkpoints().exists()),
        Ok(_) | Err(Refusal::Damaged(data_dir::Part::Ids)) => Ok(true),
        Err(refusal) => Err(data_dir.explain(&refusal).into()),
    }
}

/// Tells from a check what is wrong with the directory, and adds what is left to `remains`.
fn judge(recover: &Recover, mut checked: Checked, remains: &mut Remains) -> (Journal, Found) {
    let data_dir = recover.data_dir();
    let state = checked.state.take();
    let needs_recovery = |it: &&Anomaly| it.severity == Severity::Damage || it.prevents_start;
    let damage = Vec::from_iter(checked.report.findings.iter().filter(needs_recovery));
    let causes = Vec::from_iter(damage.iter().map(|it| it.cause()));

    let is_in_checkpoints = |it: &&Anomaly| it.file.starts_with(data_dir.checkpoints());
    let is_in_journal = |it: &&Anomaly| it.file.to_string_lossy().ends_with(stored::SEGMENT);
    let has_journal = data_dir.has_segments();
    let journal = match &state {
        _ if !has_journal => Journal::Missing,
        // A journal without entries has no state yet.
        _ if damage.is_empty() => {
            let state = state.unwrap_or_default();
            remains.journal = Some(state.checkpoint());
            let journal = Journal::Intact(checked.state.insert(state).revision());
            return (journal, Found::Checked(Box::new(checked)));
        }
        Some(whole) if damage.iter().all(is_in_checkpoints) && is_replayed(&checked, whole) => {
            remains.journal = Some(whole.checkpoint());
            drop(checked);
            return find_lost_values(recover, whole.revision(), causes);
        }
        _ if damage.iter().any(is_in_checkpoints) && !damage.iter().any(is_in_journal) => {
            Journal::DamagedCheckpoint(causes)
        }
        _ => Journal::Damaged(causes),
    };

    // A state without a write is worse than none: it would pass for the store.
    remains.member = state.filter(|state| state.revision() > Revision::FIRST);
    (journal, Found::Checked(Box::new(checked)))
}

/// True if the replay has got to the journal's end, or to a command that needs a damaged value.
fn is_replayed(checked: &Checked, state: &State) -> bool {
    checked.report.reached.is_some() || state.undecided().is_some()
}

fn find_lost_values(
    recover: &Recover,
    revision: Revision,
    causes: Vec<String>,
) -> (Journal, Found) {
    let opening = Salvage::open(&recover.config.data_dir, &recover.keys, None);
    let Ok(salvage) = recover.runtime.block_on(opening) else {
        return (Journal::DamagedCheckpoint(causes), Found::Nothing);
    };

    let Loss { current, old, .. } = salvage.loss();
    let journal = match current.iter().chain(old).map(|value| value.at.main).max() {
        _ if salvage.needs_assumption() => Journal::DamagedCheckpoint(causes),
        Some(newest) => Journal::DamagedValues { revision, newest },
        // Their spare copies have mended them.
        None => Journal::Intact(revision),
    };
    (journal, Found::Salvage(Box::new(salvage)))
}
