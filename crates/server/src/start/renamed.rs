//! Finds a store whose database has been given the address of the one that the store has left. The
//! data directory then records an address that no longer works, and `--journal` is right again.

use std::sync::Arc;

use config::Config;
use engine::JournalContents;
use observe::store::StoreMetrics;
use offline::data_dir::{DataDir, Moves};

use super::journal::Context;
use super::moves::with_journal;
use super::preflight::{contents_of, is_database_missing};
use super::{StartError, backend};

/// The settings with the shared journal that `--journal` names, if the store has left that for
/// another shared one.
pub(super) fn back_at_flag(moved: &Config) -> Option<Config> {
    let flag = moved.moved_from.clone().filter(|it| it.is_shared() && moved.journal.is_shared())?;
    with_journal(moved, flag, moved.identity.cluster_id).ok()
}

/// Notes that `--journal` is right again.
pub(super) fn note_return(config: &Config) -> Result<(), StartError> {
    let moves = Moves { cluster_id: config.identity.cluster_id, ..Moves::default() };
    Ok(DataDir::at(&config.data_dir).set_moves(Some(&moves))?)
}

/// A store that is at `--journal` in any state, while the server of the recorded address says that
/// it has no such database.
///
/// The recorded database may be missing only while it is being restored. So a data directory keeps
/// its record of the move until the member has started at `--journal`, which a member does only if
/// it knows of no entry that the journal there lacks.
pub struct Renamed {
    /// The settings for `--journal`.
    pub config: Config,
    /// Tells the operator of both databases.
    pub warning: String,
}

impl Renamed {
    /// Takes the result of `after_moves`. A database that does not answer may still have the newest
    /// state, and a sealed one is the one that the store has left, so neither counts.
    pub async fn find(moved: &Config) -> Option<Self> {
        let config = back_at_flag(moved)?;
        let known = DataDir::at(&moved.data_dir).record().ok()?.store?;
        let has_store = is_database_missing(moved).await
            && contents_of(&config).await == Some(JournalContents::Store(known.id));
        if !has_store {
            return None;
        }

        let metrics = Arc::new(StoreMetrics::new(config.flags.warning_apply_duration));
        let opened = backend::open(&config, Context::of_command(metrics)).await.ok()?;
        let warning = format!(
            "the store has moved to {}, but that database does not exist, so {} is used. If you \
             are putting the missing database back, finish that and start the member again",
            moved.journal, config.journal
        );
        opened.journal.successor().await.ok()?.is_none().then_some(Self { config, warning })
    }
}
