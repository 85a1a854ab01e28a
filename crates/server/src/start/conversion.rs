//! Converts the data directory of an etcd at the start of a single server
//! (docs/operate/migrate.md).

use std::time::{Duration, Instant};

use config::{Config, Identity};
use encryption::{Encryption, unblock};
use observe::jobs::Estimate;
use offline::conversion::{self, Conversion, ORIGINAL};
use offline::restore::{Loaded, Member, StoreError};

use super::{IDENTITY, StartError, write_identity};
use crate::archive::shell_word;
use crate::etcd_log;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// True if the start has to convert the data directory, or to complete a conversion.
pub(super) fn is_due(config: &Config) -> Result<bool, StartError> {
    let dir = &config.data_dir;
    if dir.join("snap/db").exists() && !dir.join(IDENTITY).exists() {
        return Err(StartError(format!(
            "{} holds etcd's own files, as the folder `member` of its data directory does: give \
             the folder above it as --data-dir",
            dir.display()
        )));
    }
    Ok(!config.journal.is_shared() && conversion::is_due(&config.data_dir)?)
}

/// Refuses what [`convert`] would refuse before it reads the keys.
pub(super) fn foresee(config: &Config) -> Result<(), StartError> {
    if Member::is_at(&config.data_dir) {
        open_sole_member(config)?;
    }
    Ok(())
}

/// Replaces etcd's files by Meridian's. It may be interrupted at any point.
pub(super) async fn convert(config: &Config, keys: &Encryption) -> Result<(), StartError> {
    let config = config.clone();
    let keys = keys.clone();
    let converted = unblock(move || convert_blocking(&config, &keys)).await;
    Ok(converted.map_err(|error| StartError(error.to_string()))??)
}

fn convert_blocking(config: &Config, keys: &Encryption) -> Result<(), StoreError> {
    let dir = &config.data_dir;
    let conversion = Conversion::lock(dir)?;
    if !conversion.needs_building() {
        return conversion.complete();
    }

    // `etcd` holds the lock of the database until etcd's files are out of its reach. An etcd that
    // started in between would take writes that the new files lack.
    let etcd = open_sole_member(config)?;
    tracing::info!(dir = %dir.display(), "converting the data directory of an etcd");
    let reading = &mut report("reading the database");
    let Loaded { state, notes } = etcd.load(&mut etcd_log::command, reading)?;
    notes.iter().for_each(|note| tracing::info!(note, "read the data of etcd"));

    let destination = conversion.destination(keys)?;
    let expected = state.sizes().in_use;
    let mut writing = report("writing the checkpoint");
    let unfinished = |error: StoreError| {
        StoreError(format!(
            "the conversion has failed, and etcd's data is untouched: {error}. It needs room for \
             about {} of data and for a journal. Start again when the cause is removed",
            basics::human_size(expected)
        ))
    };
    let saved = destination
        .write(&state, &mut |bytes| writing(bytes, expected.max(bytes)))
        .map_err(unfinished)?;

    let owner = etcd.owner();
    let ids = Identity { member_id: owner.member, cluster_id: owner.cluster };
    let file = conversion.folder().join(IDENTITY);
    write_identity(&file, ids)
        .map_err(|error| StoreError(format!("cannot write {}: {error}", file.display())))?;
    destination.finish().map_err(unfinished)?;
    conversion.switch()?;

    tracing::info!(
        revision = %state.revision(),
        hash = saved.digest.keys,
        original = %dir.join(ORIGINAL).display(),
        way_back = format!("meridian revert {}", shell_word(&dir.to_string_lossy())),
        "converted the data directory of etcd"
    );
    Ok(())
}

/// Opens etcd's files, unless its cluster has other members. They would go on without this one, and
/// give the same revisions to other writes.
fn open_sole_member(config: &Config) -> Result<Member, StoreError> {
    let dir = &config.data_dir;
    let reading = &mut report("reading the write-ahead log");
    let etcd = Member::open(dir, config.flags.wal_dir.as_deref(), reading)?;

    let others = etcd.other_voters()?;
    if others > 0 && !config.flags.force_new_cluster {
        return Err(StoreError(format!(
            "{} belongs to an etcd cluster with {others} other voting members, and was left \
             untouched. Start etcd here again, and take the cluster over with `meridian import`. \
             If the other members are gone for good, add --force-new-cluster",
            dir.display()
        )));
    }
    Ok(etcd)
}

/// Logs the progress of a step that takes long.
fn report(step: &'static str) -> impl FnMut(u64, u64) {
    let mut estimate = Estimate::default();
    let mut reported = Instant::now();
    move |done, total| {
        let now = Instant::now();
        estimate.update(now, done, total);
        if now - reported >= REPORT_INTERVAL {
            reported = now;
            let seconds_left = estimate.left(now).map(|left| left.as_secs() + 1);
            tracing::info!(step, percent = estimate.percent(), seconds_left, "converting");
        }
    }
}
