//! `meridian restore --replace`: begins a timeline with the restored state in a cluster that
//! exists.

use std::path::Path;

use config::Config;
use encryption::Encryption;
use engine::timeline::Difference;
use offline::restore::StoreError;
use offline::timeline::OpenStore;
use server::start;
use state::Slot;
use tokio::runtime::Runtime;

use super::contents::Contents;
use super::outcome::Outcome;
use crate::commands::changes;
use crate::commands::progress::Lines;

/// Reads the cluster whose state is to be replaced. `scratch` is a folder for temporary files.
pub(super) async fn open(
    config: &Config,
    keys: &Encryption,
    scratch: &Path,
) -> Result<OpenStore, StoreError> {
    let store = start::shared_store(config, keys).await;
    let store = OpenStore::open(store.map_err(|why| StoreError(why.to_string()))?, scratch).await?;
    if store.state().slot() == Slot(0) {
        return Err(StoreError(format!(
            "the journal has no cluster with the token {:?}: check --journal and \
             --initial-cluster-token, or leave out --replace to create one",
            config.initial_cluster_token
        )));
    }
    Ok(store)
}

pub(super) fn carry_out(
    runtime: &Runtime,
    store: OpenStore,
    Contents { state, archive, .. }: Contents,
    lines: &mut Lines<'_>,
) -> Result<Outcome, StoreError> {
    let keys = state.view();
    let objects = store.objects();
    let highest_known = archive.as_ref().map(|it| it.highest_revision).unwrap_or_default();
    lines.say("storing the state beside the journal");
    let begun = runtime.block_on(store.begin_timeline(Some(state), highest_known))?;

    // An outdated store must not get this, so it comes after the new state.
    if let Some(archive) = archive {
        runtime.block_on(archive.heritage.give_to(&*objects)).map_err(|error| {
            StoreError(format!(
                "the new timeline has begun, but the archive may refuse it: {error}; run the \
                 command again"
            ))
        })?;
    }

    let difference = Difference::between(&begun.before, &keys);
    let table = changes::table(&difference);
    let last = begun.before.revision();
    lines.say(&format!("The cluster's keys, as of revision {last}, have changed so:\n{table}"));
    if begun.is_clock_wrong {
        lines.warn(changes::WRONG_CLOCK);
    }
    lines.say(&format!(
        "ready: the cluster goes on at revision {}; running members follow by themselves, and \
         stopped ones when they start",
        begun.revision
    ));
    Ok(Outcome::Replaced { revision: begun.revision, changes: changes::json(&difference) })
}
