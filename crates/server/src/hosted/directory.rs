//! The data directory of a host: its record, its lock and a folder for each store.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use config::{Config, JournalPlace};
use journal::file::lacks_descriptors;
use journal::stored;
use offline::data_dir::{DataDir, Intent, Layout, Part, Role, Service, Start, decide, unusable};

use super::tenant::StoreName;
use crate::start::StartError;

const ACCOUNTS: &str = "accounts";

/// The locked data directory of a host.
pub(super) struct HostDirectory {
    path: PathBuf,
    _lock: File,
}

impl HostDirectory {
    /// Refuses a directory that is not this host's, and writes nothing.
    pub(super) fn examine(config: &Config, name: &str) -> Result<Start, StartError> {
        let data_dir = DataDir::at(&config.data_dir);
        let has_archive = config.archive.is_some();
        let mut facts = data_dir.survey()?;

        // A garbled record does not say whose it is, but only a host has a catalogue.
        let catalogue = DataDir::at(&catalogue_folder(&config.data_dir));
        if facts.record.damaged == Some(Part::Ids) && catalogue.has_role() {
            facts.record.damaged = Some(Part::Host);
        }

        // After a move, the catalogue's folder tells which journal is the right one. If that was
        // lost before a restart, only a file journal that is still here speaks against a shared
        // one.
        let has_files =
            entries(&config.data_dir.join(ACCOUNTS)).any(|it| DataDir::at(&it).has_segments());
        let may_have_moved = config.journal.is_shared() && !catalogue.has_role() && !has_files;
        let mut service = service(config, name);
        if let Some(Role::Host(found)) = &facts.record.role
            && (may_have_moved || catalogue.moves()?.is_some())
        {
            service.journal.clone_from(&found.journal);
        }
        let has_catalogue = config.journal.is_shared() || catalogue.has_role();
        let intent = Intent::Host { service, has_archive, has_catalogue };
        Ok(decide(&facts, &intent).map_err(|refusal| data_dir.explain(&refusal))?)
    }

    /// Creates or opens the directory, and locks it.
    pub(super) fn open(config: &Config, name: &str) -> Result<Self, StartError> {
        let data_dir = DataDir::at(&config.data_dir);
        if Self::examine(config, name)? == Start::Create {
            data_dir.create()?;
        }
        // A server whose first start has failed leaves the other layout.
        let _arranged =
            (!data_dir.is_flat()).then(|| data_dir.arrange(Layout::Flat)).transpose()?;
        let lock = data_dir.lock()?;

        // Another process may have taken the directory before this one had the lock.
        Self::examine(config, name)?;
        data_dir.set_role(&Role::Host(service(config, name)))?;
        DataDir::at(&config.data_dir.join(ACCOUNTS)).create()?;

        let opened = Self { path: config.data_dir.clone(), _lock: lock };
        opened.finish_removals();
        Ok(opened)
    }

    /// Notes the host's archive, if it has one. Call it once that has proved to be the service's.
    pub(super) fn remember_archive(&self, config: &Config) {
        let Some(archive) = &config.archive else { return };
        // A host must also start on a full disk.
        if let Err(error) = DataDir::at(&self.path).set_archive(&archive.url.to_string()) {
            tracing::warn!(%error, "cannot record the archive in the data directory");
        }
    }

    /// Writes a block to the disk, in a file that has no name.
    pub(super) fn try_writing(&self) -> io::Result<()> {
        let written = tempfile::tempfile_in(&self.path).and_then(|mut file| {
            file.write_all(&[0; 512])?;
            file.sync_data()
        });
        // A lack of descriptors comes from the load, which would follow the accounts to any host.
        written.or_else(|error| if lacks_descriptors(&error) { Ok(()) } else { Err(error) })
    }

    /// The data directory of a store's member.
    pub(super) fn folder(&self, store: StoreName) -> PathBuf {
        match store {
            StoreName::Catalogue => catalogue_folder(&self.path),
            StoreName::Account(_) => self.path.join(ACCOUNTS).join(store.to_string()),
        }
    }

    /// The stores that have a folder, in order.
    pub(super) fn stores(&self) -> Vec<StoreName> {
        let account = |path: PathBuf| {
            let name = path.file_name()?.to_str()?;
            let store = StoreName::Account(u64::from_str_radix(name, 16).ok()?);
            (store.to_string() == name).then_some(store)
        };
        let mut stores: Vec<_> = entries(&self.path.join(ACCOUNTS)).filter_map(account).collect();
        if self.folder(StoreName::Catalogue).exists() {
            stores.push(StoreName::Catalogue);
        }
        stores.sort_unstable();
        stores
    }

    /// Removes what a crash during [`remove`] has left.
    fn finish_removals(&self) {
        for path in entries(&self.path).chain(entries(&self.path.join(ACCOUNTS))) {
            if path.to_string_lossy().ends_with(stored::REMOVED) && is_store_folder(&path) {
                drop(fs::remove_dir_all(path));
            }
        }
    }
}

/// The folder of the catalogue's member in the data directory of a host.
pub(super) fn catalogue_folder(data_dir: &Path) -> PathBuf {
    data_dir.join(StoreName::Catalogue.to_string())
}

fn service(config: &Config, name: &str) -> Service {
    let journal = match config.journal {
        JournalPlace::File => "file",
        JournalPlace::Postgres(_) => "postgres",
        JournalPlace::Cosmos(_) => "cosmos",
        JournalPlace::Bucket(_) => "bucket",
    };
    Service { name: name.to_owned(), journal: journal.to_owned() }
}

/// True if the folder of the store that `config` describes was written by another. A hosted store's
/// cluster id follows from its token, and so from its service and its id.
pub fn is_foreign(config: &Config) -> bool {
    let record = DataDir::at(&config.data_dir).record().unwrap_or_default();
    record.ids().is_some_and(|ids| ids.cluster_id != config.identity.cluster_id)
}

/// Removes a store's folder, if it exists. It is renamed first, so that a crash leaves no part of
/// it where a member would start.
///
/// # Errors
/// If the disk refuses.
pub fn remove(folder: &Path) -> Result<(), StartError> {
    let removed = stored::beside(folder, stored::REMOVED);
    let unless_missing = |result: io::Result<()>| match result {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(unusable(folder, &error).into())
        }
        _ => Ok(()),
    };
    unless_missing(fs::remove_dir_all(&removed))?;
    unless_missing(fs::rename(folder, &removed))?;
    unless_missing(fs::remove_dir_all(&removed))
}

fn is_store_folder(path: &Path) -> bool {
    let name = path.file_stem().and_then(|name| name.to_str()).unwrap_or_default();
    name == StoreName::Catalogue.to_string() || u64::from_str_radix(name, 16).is_ok()
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}
