//! Examines a store whose journal is in a database or a bucket.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use backup::owner::Owner;
use engine::JournalContents;
use journal::{Slot, stored};
use observe::progress::Lines;
use offline::data_dir::{Intent, Record, Refusal, decide};
use offline::restore::EmptyJournal;
use offline::timeline::{OpenStore, SharedStore};
use recovery::proposal::{Archive, Facts, Journal, Member};
use recovery::remains::Remains;
use recovery::sources::member::{self, Standing};
use state::State;
use storage::DiskPath;
use storage::checkpoint::{self, PRESERVED, preserved};
use tempfile::TempDir;

use super::archive::{Backups, Readable, Trace};
use super::{Examination, Lock, Place, Recover, lock};
use crate::start::{self, StartError, remedy};

/// The locked data directory of the member, and the journal if that can be read.
pub(super) struct Found {
    pub(super) record: Record,
    pub(super) store: Option<OpenStore>,
    /// An interrupted restore has left entries that only another one can follow.
    pub(super) has_placeholders: bool,
    /// The folder for temporary files.
    pub(super) scratch: PathBuf,
    /// Holds `scratch` if the member has no directory.
    _temporary: Option<TempDir>,
    _lock: Option<File>,
}

/// What is at the address of a shared journal.
enum Backend {
    Empty { has_placeholders: bool },
    Damaged(String),
    Used(SharedStore),
}

/// True if the journal has no store.
pub(super) async fn is_empty(recover: &Recover) -> Result<bool, StartError> {
    Ok(matches!(open(recover).await?, Backend::Empty { .. }))
}

async fn open(recover: &Recover) -> Result<Backend, StartError> {
    // Opening a journal creates it.
    if start::journal_exists(&recover.config).await? == Some(false) {
        return Ok(Backend::Empty { has_placeholders: false });
    }
    let store = match start::shared_store(&recover.config, &recover.keys).await {
        Err(error) if error.is_damage() => return Ok(Backend::Damaged(error.to_string())),
        store => store?,
    };

    let objects = Arc::clone(&store.objects);
    if EmptyJournal::check(Arc::clone(&store.journal), objects, &Default::default()).await.is_ok() {
        return Ok(Backend::Empty { has_placeholders: store.journal.tail().await? > Slot(1) });
    }
    Ok(Backend::Used(store))
}

/// `None` if a process has the directory.
pub(super) fn read<'a>(
    recover: &'a Recover,
    lines: &mut Lines<'_>,
) -> Result<Option<Examination<'a>>, StartError> {
    let Recover { runtime, config, .. } = recover;
    let data_dir = recover.data_dir();
    let survey = data_dir.survey()?;
    let intent = Intent::Repair { cluster_id: config.identity.cluster_id };
    decide(&survey, &intent).map_err(|refusal| data_dir.explain(&refusal))?;
    let mut found = match lock(&config.data_dir)? {
        Lock::Held => return Ok(None),
        Lock::Taken(lock) => Found::in_directory(recover, survey.record.clone(), lock),
        Lock::NoDirectory => Found::without_directory(recover)?,
    };

    let mut backups = runtime.block_on(Backups::open(recover));
    let mut archive = backups.as_ref().err().cloned();
    let known = found.record.store.clone();
    let owner = runtime.block_on(start::archive_owner(&data_dir, &found.record));
    let highest = member::last_timeline(&data_dir.checkpoints());
    let mut remains = Remains { highest, ..Remains::default() };
    let mut warnings = Vec::from_iter(recover.rename_warning.clone());
    let mut is_member_ahead = data_dir.has_role();
    let mut former = None;
    let mut member = Member::Covered;
    let mut has_other_members = false;

    lines.say("reading the journal");
    let journal = match runtime.block_on(open(recover))? {
        Backend::Damaged(why) => Journal::Damaged(vec![why]),
        Backend::Empty { has_placeholders } => {
            found.has_placeholders = has_placeholders;
            Journal::Missing
        }
        Backend::Used(store) => match runtime
            .block_on(OpenStore::read(store.clone(), &found.scratch))
        {
            Err(error) if error.is_damage() => Journal::Damaged(vec![error.to_string()]),
            Err(error) => return Err(error.into()),
            Ok(open) => {
                let state = open.state().checkpoint();
                let revision = state.view().revision();
                let contents =
                    runtime.block_on(JournalContents::of(&*store.journal, &*store.objects))?;
                let id = if let JournalContents::Store(id) = contents { Some(id) } else { None };
                if let Ok(backups) = &mut backups {
                    let local = Some(&*store.objects);
                    let readable =
                        Readable { journal: &*store.journal, local, id, view: state.view() };
                    archive = Some(runtime.block_on(backups.beside(readable))?);
                }
                remains.journal = Some(state);
                has_other_members = is_of_several(open.state());
                let is_torn = runtime.block_on(open.is_torn())?;
                let open = found.store.insert(open);

                let survey = offline::data_dir::Facts { journal: Some(contents), ..survey };
                if let Err(Refusal::OtherStore { .. }) = decide(&survey, &intent) {
                    let its_owner =
                        runtime.block_on(Owner::known_to(&*store.objects)).ok().flatten();
                    Journal::OfOtherStore {
                        revision,
                        is_successor: owner.is_some() && owner == its_owner,
                    }
                } else {
                    let standing =
                        runtime.block_on(member::standing(&data_dir.checkpoints(), &store))?;
                    is_member_ahead = standing == Standing::Ahead;
                    if standing == Standing::Repaired {
                        member = Member::Former;
                    }
                    if standing != Standing::Ahead {
                        former = former_state(recover, &store, standing)?;
                    }
                    if is_torn {
                        remains.checkpoint = read_checkpoint(recover, open, &mut warnings);
                        Journal::Torn(revision)
                    } else {
                        Journal::Intact(revision)
                    }
                }
            }
        },
    };

    let archive = match (archive, &mut backups) {
        (Some(archive), _) => archive,
        (None, Ok(backups)) => backups.beside_lost(owner.as_ref(), known.map(|it| it.id)),
        (None, Err(fact)) => fact.clone(),
    };
    if is_member_ahead {
        member = read_member(recover, &mut remains, &mut warnings);
    } else if let Some(file) = former {
        member = Member::Former;
        warnings.push(format!(
            "if writes are missing, `meridian restore {} --replace --dry-run` with the same \
             --journal shows what this member's state has",
            remedy::word(&file)
        ));
    }
    if let (Journal::OfOtherStore { is_successor, .. }, Ok(backups)) = (&journal, &mut backups) {
        backups.is_own |= backups.is_of(owner.as_ref());
        // The successor has begun with the archive, which had all of this member's state.
        remains.member.take_if(|state| {
            let mut trace = || backups.trace(recover, &state.checkpoint(), lines);
            *is_successor && matches!(trace(), Trace::InNewest | Trace::InEarlier)
        });
    }

    remains.is_journal_behind = is_member_ahead
        || remains.checkpoint.is_some()
        || matches!(archive, Archive::Ahead | Archive::AheadByOther);
    let has_other_members = has_other_members || remains.member.as_ref().is_some_and(is_of_several);
    let candidates = Vec::new();
    Ok(Some(Examination {
        facts: Facts { is_shared: true, has_other_members, journal, member, archive, candidates },
        warnings,
        recover,
        remains,
        backups: backups.ok(),
        place: Place::Shared(Box::new(found)),
        _host_lock: None,
    }))
}

/// Adds the newest state in the directory of a member that is ahead of its journal to `remains`.
fn read_member(recover: &Recover, remains: &mut Remains, warnings: &mut Vec<String>) -> Member {
    let folder = recover.data_dir().checkpoints();
    let mut unless_damaged = |read: Result<_, offline::restore::StoreError>| {
        let damaged =
            |error| warnings.push(format!("a state of this member cannot be read: {error}"));
        read.map_err(damaged).ok().flatten()
    };

    remains.member = unless_damaged(member::saved_state(&folder, &recover.keys));
    if remains.member.is_some() {
        return Member::Saved;
    }
    remains.member = unless_damaged(member::last_checkpoint(&folder, &recover.keys));
    Member::Unsaved
}

fn is_of_several(state: &State) -> bool {
    state.cluster().members().len() > 1
}

fn read_checkpoint(
    recover: &Recover,
    store: &OpenStore,
    warnings: &mut Vec<String>,
) -> Option<State> {
    let damaged = |error| warnings.push(format!("the later checkpoint cannot be read: {error}"));
    recover.runtime.block_on(store.later_checkpoint()).map_err(damaged).ok().flatten()
}

/// The file with the state that this member had before a recovery, which may have been run on a
/// member with an older one.
fn former_state(
    recover: &Recover,
    store: &SharedStore,
    standing: Standing,
) -> Result<Option<PathBuf>, StartError> {
    let folder = DiskPath::real(recover.data_dir().checkpoints());
    let mut own = None;
    if standing == Standing::Repaired {
        own = recover.runtime.block_on(preserved::only_copy(&*store.journal, &folder))?;
    }
    let file = own.or_else(|| checkpoint::newest(&folder.join(PRESERVED)).ok().flatten());
    Ok(file.map(|file| file.to_path_buf()))
}

impl Found {
    fn in_directory(recover: &Recover, record: Record, lock: File) -> Self {
        let scratch = recover.data_dir().checkpoints().join(stored::REPAIR);
        Self {
            record,
            store: None,
            has_placeholders: false,
            scratch,
            _temporary: None,
            _lock: Some(lock),
        }
    }

    fn without_directory(recover: &Recover) -> Result<Self, StartError> {
        let temporary = start::temporary_beside(&recover.config.data_dir)?;
        Ok(Self {
            record: Record::default(),
            store: None,
            has_placeholders: false,
            scratch: temporary.path().join(stored::REPAIR),
            _temporary: Some(temporary),
            _lock: None,
        })
    }
}
