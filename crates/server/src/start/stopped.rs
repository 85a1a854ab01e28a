//! Opens a shared journal for a subcommand that begins a timeline in it.

use std::fs::File;
use std::sync::Arc;

use backup::owner::Owner;
use boxed::boxed;
use config::{Config, JournalPlace};
use encryption::Encryption;
use engine::SystemClock;
use journal::{Journal, Objects};
use observe::store::StoreMetrics;
use offline::repair::{Comparison, Keep, Repair, Repaired};
use offline::restore::StoreError;
use offline::timeline::SharedStore;

use super::journal::Context;
use super::store::{check_directory, remembered_archive_owner};
use super::{StartError, backend, directory, moves};
use crate::keys;

/// A stopped member and its journal, opened for `meridian repair`.
pub struct StoppedMember {
    repair: Repair,
    /// The objects beside the journal.
    objects: Arc<dyn Objects>,
    archive_owner: Option<Owner>,
    unfinished_move: Option<String>,
    /// Keeps the member from starting.
    lock: File,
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

    /// Begins a timeline with one of the two.
    ///
    /// # Errors
    /// As [`Repair::keep`].
    #[boxed]
    pub async fn keep(self, keep: Keep) -> Result<Repaired, StartError> {
        let Self { repair, objects, archive_owner, unfinished_move, lock: _held } = self;
        let failed = |error: StoreError| StartError(error.to_string());

        // With its entries, the database may have lost the id by which the archive knows the store.
        // Every start would then take that archive for another cluster's. The id goes back before
        // the timeline begins, because a finished repair cannot be repeated; and only after the
        // check, so that a repair that is refused changes nothing.
        repair.check(keep).map_err(failed)?;
        if let Some(owner) = archive_owner {
            owner.return_to(&*objects).await.map_err(|error| {
                StartError(format!("no timeline has begun: {error}; run the command again"))
            })?;
        }
        let repaired = repair.keep(keep).await.map_err(failed)?;

        if unfinished_move.is_some() {
            moves::release(&*objects).await.map_err(|error| {
                StartError(format!(
                    "the timeline has begun, but members cannot start yet: {error}; run the \
                     command again with --keep=database"
                ))
            })?;
        }
        Ok(repaired)
    }
}

/// Opens the journal and the data directory of a stopped member, and compares them.
///
/// # Errors
/// If the journal is not shared, or the database or the data directory cannot be read.
#[boxed]
pub async fn repair(config: &Config) -> Result<StoppedMember, StartError> {
    let config = &moves::after_moves(config)?;
    if !config.journal.is_shared() {
        let why =
            "repair is for members that share a journal in a database: name it with --journal";
        return Err(StartError(why.to_owned()));
    }
    let lock = directory::open_shared(config)?.lock;
    let keys = keys::load(config.flags.encryption_config.as_deref())
        .map_err(|error| StartError(error.to_string()))?;

    let store = open_unsealed(config, &keys).await?;
    check_directory(config, &store).await?;

    let objects = Arc::clone(&store.objects);
    let archive_owner = remembered_archive_owner(config)?;
    let unfinished_move = moves::unfinished_move(&*objects).await?;
    let repair = Repair::open(store, &config.data_dir.join("checkpoints")).await;
    let repair = repair.map_err(|why| StartError(why.to_string()))?;
    Ok(StoppedMember { repair, objects, archive_owner, unfinished_move, lock })
}

/// Opens the shared journal that `config` names.
///
/// # Errors
/// If it cannot be opened, or the store has left it or has not yet arrived in it.
#[boxed]
pub async fn shared_store(config: &Config, keys: &Encryption) -> Result<SharedStore, StartError> {
    let store = open_unsealed(config, keys).await?;
    match moves::unfinished_move(&*store.objects).await? {
        Some(previous) => Err(StartError(format!(
            "--journal is the target of a move from {previous}, which has not finished: name the \
             journal that `meridian status` shows, or an empty one"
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
    Err(StartError(format!(
        "--journal is sealed, because the store has moved to {place}: run the command for that \
         journal"
    )))
}

async fn open_unsealed(config: &Config, keys: &Encryption) -> Result<SharedStore, StartError> {
    let metrics = Arc::new(StoreMetrics::new(config.flags.warning_apply_duration));
    let opened = backend::open(config, Context::of_command(metrics)).await?;
    check_unsealed(&*opened.journal).await?;

    // Members may run, and may lack the first key of this command's list. They can read the key of
    // the newest entry.
    let encryption = keys.for_other_store();
    encryption.adopt_stored_key();
    Ok(SharedStore {
        journal: encryption.journal(opened.journal),
        objects: opened.objects.expect("a shared journal stores objects"),
        encryption,
        database: opened.database,
        clock: Arc::new(SystemClock::new()),
    })
}
