//! Converts the data directory of an etcd at the start of a single server
//! (docs/operate/migrate.md).

use std::time::{Duration, Instant};

use backup::owner::Owner;
use backup::{Catalog, Ends, Heritage, Store};
use basics::shell_word;
use config::{Config, Identity};
use encryption::{Encryption, unblock};
use engine::{StoreId, SystemClock};
use journal::stored::ETCD_ORIGINAL;
use observe::jobs::Estimate;
use offline::conversion::Conversion;
use offline::data_dir::DataDir;
use offline::restore::{Loaded, Member, StoreError};
use recovery::targets::Directory;
use recovery::{Content, Present, Revisions, Source};
use state::{Command, MemberId, State};
use tokio::runtime::Handle;

use super::StartError;
use super::clients::Clients;
use crate::etcd_log;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The archive of a store that was converted here before, and has gone back to etcd since.
pub(super) struct EarlierArchive {
    owner: Owner,
    catalog: Catalog,
    /// The stores that earlier conversions have made here.
    former: Vec<StoreId>,
}

impl EarlierArchive {
    /// `None` unless the files that `meridian revert` has left know `--archive` as theirs.
    pub(super) async fn find(config: &Config) -> Option<Self> {
        let backups = Clients::default().backups(&config.archive.as_ref()?.url, config).ok()?;
        let store = Store::new(backups, Encryption::default());
        let owner = Owner::of(&store).await.ok()??;
        let reverted = Vec::from_iter(DataDir::at(&config.data_dir).reverted());
        for local in Vec::from_iter(reverted.iter().filter_map(DataDir::archive_objects)) {
            if Owner::known_to(&local).await.is_ok_and(|known| known.as_ref() == Some(&owner)) {
                let former = reverted.iter().filter_map(DataDir::store_id).collect();
                return Some(Self { owner, catalog: store.catalog().await.ok()?, former });
            }
        }
        None
    }

    /// The claim of a store with this `revision`.
    fn heritage(self, revision: state::Revision) -> Heritage {
        let ends = Ends::after(&self.catalog, &self.former, revision);
        Heritage { owner: Some(self.owner), ends }
    }
}

/// Refuses what [`convert`] would refuse before it reads the keys.
pub(super) fn foresee(config: &Config) -> Result<(), StartError> {
    if Member::is_at(&config.data_dir) {
        open_sole_member(config)?;
    }
    Ok(())
}

/// Replaces etcd's files by Meridian's. It may be interrupted at any point.
pub(super) async fn convert(
    config: &Config,
    keys: &Encryption,
    archive: Option<EarlierArchive>,
) -> Result<(), StartError> {
    let config = config.clone();
    let keys = keys.clone();
    let runtime = Handle::current();
    let converted = unblock(move || convert_blocking(&config, &keys, archive, &runtime)).await;
    Ok(converted.map_err(StartError::part)??)
}

fn convert_blocking(
    config: &Config,
    keys: &Encryption,
    archive: Option<EarlierArchive>,
    runtime: &Handle,
) -> Result<(), StoreError> {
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
    let Loaded { mut state, notes } =
        etcd.load(&mut |request| Ok(etcd_log::command(request)?), reading)?;
    notes.iter().for_each(|note| tracing::info!(note, "read the data of etcd"));
    if !config.membership.names_peer_urls {
        keep_peer_urls(&etcd, &mut state);
    }

    let expected = state.sizes().in_use;
    let heritage = archive.map(|archive| archive.heritage(state.revision()));
    let source = Source { heritage, ..Source::of(Content::Whole(state)) };
    let plan = recovery::plan(source, Present::Nothing, Revisions::Kept)?;

    let owner = etcd.owner();
    let identity = Identity { member_id: owner.member, cluster_id: owner.cluster };
    let directory = Directory { destination: conversion.destination(keys)?, identity };
    let writing = &mut report("writing the checkpoint");
    let installed =
        runtime.block_on(recovery::install(plan, directory, &SystemClock::new(), writing));
    let installed = installed.map_err(|error| {
        StoreError(format!(
            "the conversion has failed, and etcd's data is untouched: {error}. It needs room for \
             about {} of data and for a journal. Start again when the cause is removed",
            basics::human_size(expected)
        ))
    })?;
    conversion.switch()?;

    tracing::info!(
        revision = %installed.revision,
        hash = installed.receipt.digest.keys,
        original = %dir.join(ETCD_ORIGINAL).display(),
        way_back = format!("meridian revert {}", shell_word(&dir.to_string_lossy())),
        "converted the data directory of etcd"
    );
    Ok(())
}

/// etcd needs its peer URLs only at its first start, so its flags may lack them by now. They are
/// stored as `etcdctl member update` would store them.
fn keep_peer_urls(etcd: &Member, state: &mut State) {
    let Some(description) = etcd.description() else { return };
    let peer_urls = serde_json::from_slice::<serde_json::Value>(description)
        .and_then(|member| serde_json::from_value(member["peerURLs"].clone()));

    match peer_urls {
        Ok(peer_urls) => {
            let update = Command::MemberUpdate { member: MemberId(etcd.owner().member), peer_urls };
            state.apply_alone(update.by(state::Identity::Server));
        }
        Err(error) => {
            tracing::warn!(%error, "cannot read the peer URLs; set --initial-advertise-peer-urls");
        }
    }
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
