//! Gives a member the settings for the journal that its data directory knows the store to have
//! moved to, so that it starts with an old `--journal` and without the old journal.

use std::path::Path;

use config::{Config, InitialMember, JournalPlace};
use offline::data_dir::{DataDir, Moves};

use crate::start::{MoveError, StartError};

/// The settings with the journal and the cluster id that the store has now. A `--journal` that the
/// store has never had is taken as it is, because a database can change its address.
///
/// A copy of the directory is not sent on, because whoever tries something on it has not named the
/// journal of the original.
///
/// # Errors
/// If the record in the data directory is damaged, or that is a copy which has no journal of its
/// own to go by.
pub fn after_moves(config: &Config) -> Result<Config, StartError> {
    let data_dir = DataDir::at(&config.data_dir);
    let Some(moves) = data_dir.moves()? else { return Ok(config.clone()) };
    let moved = after(&moves, config)?;
    if moved.moved_from.is_none() || !moved.journal.is_shared() || !data_dir.has_copied(&moves) {
        return Ok(moved);
    }

    // The store may have been given the address of the journal that it has left.
    if config.journal.is_shared() {
        return with_journal(config, config.journal.clone(), moves.cluster_id);
    }
    Err(copied_directory(config, &moved.journal).into())
}

/// As [`after_moves`], also for a copy. The caller must know that it may use the resulting journal.
pub(crate) fn after_any_moves(config: &Config) -> Result<Config, StartError> {
    let Some(moves) = DataDir::at(&config.data_dir).moves()? else { return Ok(config.clone()) };
    after(&moves, config)
}

fn copied_directory(config: &Config, place: &JournalPlace) -> MoveError {
    MoveError::CopiedDirectory { data_dir: config.data_dir.clone(), place: place.to_string() }
}

fn after(moves: &Moves, config: &Config) -> Result<Config, StartError> {
    match &moves.journal {
        Some(address) if moves.former.contains(&config.journal.to_string()) => {
            let place = JournalPlace::parse(address).map_err(StartError::flags)?;
            let moved = with_journal(config, place, moves.cluster_id)?;
            Ok(Config { journal_query: config::query_of(address), ..moved })
        }
        _ => with_journal(config, config.journal.clone(), moves.cluster_id),
    }
}

/// The settings of this member for another journal.
pub(in crate::start) fn with_journal(
    config: &Config,
    place: JournalPlace,
    cluster_id: u64,
) -> Result<Config, StartError> {
    let mut moved = config.clone();
    moved.identity.cluster_id = cluster_id;
    if place.is_shared() && !config.journal.is_shared() {
        moved.peer_tls = config.peer_tls_if_shared.clone().map_err(StartError::flags)?;

        // A single server founds the cluster with the id that it has, whatever its flags derive.
        let ids = DataDir::at(&config.data_dir).record()?.ids().unwrap_or(config.identity);
        let peer_urls = config.initial_advertise_peer_urls.clone();
        moved.initial_members = vec![InitialMember { member_id: ids.member_id, peer_urls }];
    }

    let flag = config.moved_from.as_ref().unwrap_or(&config.journal);
    moved.moved_from = (flag.to_string() != place.to_string()).then(|| flag.clone());
    moved.journal = place;
    Ok(moved)
}

/// Notes that the store has left the journal `from` for the one at `address`.
pub(super) fn note_move(
    dir: &Path,
    cluster_id: u64,
    from: &JournalPlace,
    address: &str,
) -> Result<(), StartError> {
    let data_dir = DataDir::at(dir);
    let to = JournalPlace::parse(address).map_err(StartError::flags)?.to_string();
    let mut former = data_dir.moves()?.unwrap_or_default().former;
    let from = from.to_string();
    former.retain(|former| *former != from);
    former.push(from);
    former.retain(|former| *former != to);
    Ok(data_dir.set_moves(Some(&Moves {
        cluster_id,
        journal: Some(address.to_owned()),
        former,
        seen_by: data_dir.fingerprint(),
    }))?)
}

/// Notes the cluster id that the store has brought along from a file.
pub(super) fn note_cluster_id(dir: &Path, cluster_id: u64) -> Result<(), StartError> {
    let data_dir = DataDir::at(dir);
    let moves = Moves { cluster_id, ..data_dir.moves()?.unwrap_or_default() };
    Ok(data_dir.set_moves(Some(&moves))?)
}

/// Forgets what a refused start has noted in a directory that has never had a member. Corrected
/// flags may mean another store, which must not be looked for where this one has gone.
pub(in crate::start) fn forget_unless_member(dir: &Path) {
    let data_dir = DataDir::at(dir);
    if !data_dir.has_role() {
        drop(data_dir.set_moves(None));
    }
}

/// Adds to the error of a start why it has used another journal than `--journal`, or why not.
pub(crate) fn explain(config: &Config, why: StartError) -> StartError {
    if !matches!(why, StartError::Journal { .. } | StartError::Directory { .. }) {
        return why;
    }
    match (&config.moved_from, &why, after_any_moves(config)) {
        (Some(flag), StartError::Journal { .. }, _) => StartError::Redirected {
            cause: Box::new(why),
            flag: flag.to_string(),
            data_dir: config.data_dir.clone(),
        },
        (None, _, Ok(moved)) if moved.moved_from.is_some() => StartError::NotRedirected {
            cause: Box::new(why),
            copy: copied_directory(config, &moved.journal),
        },
        _ => why,
    }
}
