//! Opens a shared journal for a subcommand that begins a timeline in it.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use backup::owner::Owner;
use boxed::boxed;
use config::{Config, JournalPlace};
use encryption::Encryption;
use engine::incarnation::Database;
use engine::{JournalContents, StoreId, SystemClock};
use journal::stored::{self, IN_BACKEND, OnRepair, Recorded};
use journal::{Journal, JournalError, MemoryJournal, MemoryObjects, Objects};
use object_journal::Prefix;
use observe::store::StoreMetrics;
use offline::data_dir::{DataDir, Intent, Record, decide};
use offline::timeline::{Begun, SharedStore};
use recovery::repair::{Comparison, Keep, PlannedRepair, Repair};
use recovery::{Installed, Plan};
use tempfile::TempDir;

use super::journal::Context;
use super::{Connections, StartError, backend, moves};
use crate::keys;

/// A stopped member and its journal, opened for `meridian repair`. `R` is the repair, before or
/// after the choice of a side.
pub struct StoppedMember<R = Repair> {
    repair: R,
    around: Around,
    unfinished_move: Option<String>,
    /// Why the journal cannot be opened. The comparison is then that with an empty one.
    damage: Option<StartError>,
    _claim: Claim,
}

/// The directory that a repair works in.
struct Claim {
    data_dir: DataDir,
    /// Keeps the member from starting.
    _lock: File,
    /// Holds `data_dir` in a dry run for a member that has none.
    _temporary: Option<TempDir>,
}

impl Claim {
    fn take(dir: &Path, is_dry_run: bool) -> Result<Self, StartError> {
        let stays_vacant = is_dry_run && DataDir::at(dir).is_vacant();
        let temporary = stays_vacant.then(|| temporary_beside(dir)).transpose()?;

        let data_dir = DataDir::at(temporary.as_ref().map_or(dir, TempDir::path));
        data_dir.create()?;
        Ok(Self { _lock: data_dir.lock()?, data_dir, _temporary: temporary })
    }
}

/// A folder for the temporary files of a member that has no directory. A checkpoint may be too
/// large for their usual place, so the volume that would have `dir` is tried first.
pub(crate) fn temporary_beside(dir: &Path) -> Result<TempDir, StartError> {
    let volume = dir.parent().unwrap_or(".".as_ref());
    tempfile::tempdir_in(volume).or_else(|_| tempfile::tempdir()).map_err(StartError::part)
}

/// What a repair has to put right besides the state.
pub(crate) struct Around {
    /// The objects beside the journal.
    objects: Arc<dyn Objects>,
    store_id: Option<StoreId>,
    /// The cluster id of a store that has moved, which need not follow from its token.
    cluster_id: Option<u64>,
    archive_owner: Option<Owner>,
}

impl Around {
    pub(crate) async fn of(data_dir: &DataDir, record: &Record, objects: Arc<dyn Objects>) -> Self {
        Self {
            objects,
            store_id: record.store.as_ref().map(|store| store.id),
            cluster_id: record.moves.as_ref().map(|moves| moves.cluster_id),
            archive_owner: archive_owner(data_dir, record).await,
        }
    }

    /// With its entries, the database may have lost the ids by which members and the archive know
    /// the store. They go back before the timeline begins, because a finished repair cannot be
    /// repeated.
    pub(crate) async fn give_ids_back(&self) -> Result<(), StartError> {
        let not_begun = |error: backup::Error| {
            StartError::part(format!("no timeline has begun: {error}; run the command again"))
        };
        for row in stored::TABLE {
            if let OnRepair::GivenBack(what) = row.on_repair {
                self.give_back(what).await.map_err(not_begun)?;
            }
        }
        Ok(())
    }

    async fn give_back(&self, what: Recorded) -> Result<(), backup::Error> {
        let objects = &*self.objects;
        match what {
            Recorded::StoreId => {
                let Some(id) = self.store_id else { return Ok(()) };
                Ok(id.assign(objects).await.map(drop)?)
            }
            Recorded::ClusterId => {
                let Some(id) = self.cluster_id else { return Ok(()) };
                Ok(moves::name_cluster(objects, id).await?)
            }
            Recorded::ArchiveOwner => {
                let Some(owner) = &self.archive_owner else { return Ok(()) };
                owner.return_to(objects).await
            }
        }
    }

    /// Removes the objects that are no longer true once the timeline has begun.
    pub(crate) async fn remove_outdated(&self) -> Result<(), StartError> {
        let remove = async {
            let names = self.objects.names().await?;
            for name in stored::select(IN_BACKEND, &names, |it| it.on_repair == OnRepair::Removed) {
                self.objects.delete(&name).await?;
            }
            Ok(())
        };
        remove.await.map_err(|error: JournalError| {
            StartError::part(format!(
                "the timeline has begun, but members cannot start yet: {error}; run `meridian \
                 repair --keep=database` with the same flags"
            ))
        })
    }
}

impl StoppedMember {
    /// The member's state and the database's.
    #[must_use]
    pub const fn comparison(&self) -> &Comparison {
        self.repair.comparison()
    }

    /// The old journal, if this one is the target of a move that has not finished. A repair makes
    /// the target a store of its own, so the old journal must never be used again.
    #[must_use]
    pub fn unfinished_move(&self) -> Option<&str> {
        self.unfinished_move.as_deref()
    }

    /// Why the journal cannot be opened, if it is damaged. It has to be [erased](erase_journal)
    /// before the member's state can be put there.
    #[must_use]
    pub const fn damage(&self) -> Option<&StartError> {
        self.damage.as_ref()
    }

    /// Plans a timeline with one of the two.
    ///
    /// # Errors
    /// As [`Repair::plan`].
    pub fn plan(self, keep: Keep) -> Result<StoppedMember<PlannedRepair>, StartError> {
        let Self { repair, around, unfinished_move, damage, _claim } = self;
        match damage {
            Some(damage) if keep == Keep::Database => Err(damage),
            _ => Ok(StoppedMember {
                repair: repair.plan(keep)?,
                around,
                unfinished_move,
                damage,
                _claim,
            }),
        }
    }
}

impl StoppedMember<PlannedRepair> {
    /// What the repair does.
    #[must_use]
    pub const fn planned(&self) -> &Plan {
        &self.repair.plan
    }

    /// Begins the timeline.
    ///
    /// # Errors
    /// As [`PlannedRepair::install`].
    #[boxed(local)]
    pub async fn install(self) -> Result<Installed<Begun>, StartError> {
        if let Some(damage) = self.damage {
            return Err(damage);
        }
        self.around.give_ids_back().await?;
        let repaired = self.repair.install().await?;
        self.around.remove_outdated().await?;
        Ok(repaired)
    }
}

/// Opens the journal and the data directory of a stopped member, and compares them. Opening a
/// journal creates it, so a dry run takes an empty one in memory for one that does
/// not exist. `config` must name the journal that the store has now.
///
/// # Errors
/// If the journal is not shared, or the database or the data directory cannot be read.
#[boxed]
pub async fn repair(config: &Config, is_dry_run: bool) -> Result<StoppedMember, StartError> {
    if !config.journal.is_shared() {
        let why =
            "repair is for members that share a journal in a database: name it with --journal";
        return Err(StartError::flags(why));
    }
    let data_dir = DataDir::at(&config.data_dir);
    let mut facts = data_dir.survey()?;
    let intent = Intent::Repair { cluster_id: config.identity.cluster_id };
    decide(&facts, &intent).map_err(|refusal| data_dir.explain(&refusal))?;
    let claim = Claim::take(&config.data_dir, is_dry_run)?;
    let keys = keys::load(config.flags.encryption_config.as_deref()).map_err(StartError::part)?;

    let empty = || {
        shared(Arc::new(MemoryJournal::default()), Arc::new(MemoryObjects::default()), None, &keys)
    };
    let mut damage = None;
    let store = if is_dry_run && super::journal_exists(config).await? == Some(false) {
        empty()
    } else {
        match open_unsealed(config, &keys).await {
            Err(error) if error.is_damage() => {
                damage = Some(error);
                empty()
            }
            store => store?,
        }
    };
    let contents = JournalContents::of(&*store.journal, &*store.objects).await;
    facts.journal = Some(contents.map_err(StartError::part)?);
    decide(&facts, &intent).map_err(|refusal| data_dir.explain(&refusal))?;

    let around = Around::of(&data_dir, &facts.record, Arc::clone(&store.objects)).await;
    let unfinished_move = moves::unfinished_move(&*store.objects).await?;
    let repair = Repair::open(store, &claim.data_dir.checkpoints()).await;
    let repair = repair.map_err(StartError::part)?;
    Ok(StoppedMember { repair, around, unfinished_move, damage, _claim: claim })
}

/// Deletes the shared journal that `config` names, with the objects beside it. Can be repeated.
///
/// # Errors
/// If the backend refuses. A part of the journal may be gone then.
#[boxed]
pub async fn erase_journal(config: &Config) -> Result<(), StartError> {
    let connections = Connections::new(Arc::new(Prefix::open));
    let backend = connections.to(&config.journal, config).await?;
    backend.erase(&config.initial_cluster_token).await
}

/// The id by which the archive knows the store. A member that has not recorded it since its store
/// left the file still has it from then.
pub(crate) async fn archive_owner(data_dir: &DataDir, record: &Record) -> Option<Owner> {
    match record.store.as_ref().and_then(|store| store.archive_owner.as_deref()) {
        Some(word) => Some(Owner::from_word(word)),
        None => Owner::known_to(&data_dir.archive_objects()?).await.ok()?,
    }
}

/// Opens the shared journal that `config` names.
///
/// # Errors
/// If it cannot be opened, or the store has left it or has not yet arrived in it.
#[boxed]
pub async fn shared_store(config: &Config, keys: &Encryption) -> Result<SharedStore, StartError> {
    let store = open_unsealed(config, keys).await?;
    match moves::unfinished_move(&*store.objects).await? {
        Some(previous) => Err(StartError::Flags(format!(
            "--journal is the target of a move from {previous}, which has not finished, or a \
             backup from that time. If the store has stayed in the earlier journal, name that. \
             Otherwise name an empty journal, and then give it to all members"
        ))),
        None => Ok(store),
    }
}

/// What a sealed journal holds is no longer the store, and no timeline can begin in it.
async fn check_unsealed(journal: &dyn Journal) -> Result<(), StartError> {
    let Some(successor) = journal.successor().await? else { return Ok(()) };
    // The seal has the address with its parameters, which may be secret.
    let place = JournalPlace::parse(&successor.0)
        .map_or_else(|_| "a member's file".to_owned(), |place| place.to_string());
    Err(StartError::Flags(format!(
        "--journal is sealed, because the store has moved to {place}: run the command for that \
         journal"
    )))
}

async fn open_unsealed(config: &Config, keys: &Encryption) -> Result<SharedStore, StartError> {
    let metrics = Arc::new(StoreMetrics::new(config.flags.warning_apply_duration));
    let opened = backend::open(config, Context::of_command(metrics)).await?;
    check_unsealed(&*opened.journal).await?;

    let objects = opened.objects.expect("a shared journal stores objects");
    Ok(shared(opened.journal, objects, opened.database, keys))
}

fn shared(
    journal: Arc<dyn Journal>,
    objects: Arc<dyn Objects>,
    database: Option<Arc<dyn Database>>,
    keys: &Encryption,
) -> SharedStore {
    // Members may run, and may lack the first key of this command's list. They can read the key of
    // the newest entry.
    let encryption = keys.for_other_store();
    encryption.adopt_stored_key();
    SharedStore {
        journal: encryption.journal(journal),
        objects,
        encryption,
        database,
        clock: Arc::new(SystemClock::new()),
    }
}
