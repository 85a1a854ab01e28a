//! Finds a cluster's backups below an archive URL.
//!
//! A bucket prefix belongs to one cluster, whose backups are in `backup/`. A folder can be shared by clusters with
//! different tokens; each has `TOKEN.backup/`, beside the `TOKEN/` of its shared checkpoints.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backup::Error;
use journal::{FolderObjects, Objects};
use object_journal::{Address, BucketObjects};

use crate::config::ArchiveUrl;

const BACKUP: &str = "backup";

/// Opens the backups of the cluster with `token`, without a request.
pub(crate) fn open(url: &ArchiveUrl, token: &str) -> Result<Arc<dyn Objects>, Error> {
    match url {
        ArchiveUrl::Bucket(address) => bucket(address),
        ArchiveUrl::Folder(folder) => {
            let own = FolderObjects::subfolder(folder, &format!("{token}.{BACKUP}"))?;
            Ok(Arc::new(FolderObjects::at(own)))
        }
    }
}

/// Creates the cluster's subfolder if the archive is a folder.
pub(crate) fn create(url: &ArchiveUrl, token: &str) -> Result<(), Error> {
    if let ArchiveUrl::Folder(folder) = url {
        let remedy = |error| {
            Error::Refused(format!("{}; the folder must exist and be writable", Error::from(error)))
        };
        FolderObjects::open(folder, &format!("{token}.{BACKUP}")).map_err(remedy)?;
    }
    Ok(())
}

/// Opens the backups of the only cluster that has any below `url`. Changes nothing.
pub(crate) fn find(url: &ArchiveUrl) -> Result<Arc<dyn Objects>, Error> {
    match url {
        ArchiveUrl::Bucket(address) => bucket(address),
        ArchiveUrl::Folder(folder) => Ok(Arc::new(FolderObjects::at(only_cluster(folder)?))),
    }
}

fn bucket(address: &Address) -> Result<Arc<dyn Objects>, Error> {
    Ok(Arc::new(BucketObjects::open(&address.join(BACKUP))?))
}

/// The one subfolder with backups; `folder` itself if it has none.
fn only_cluster(folder: &Path) -> Result<PathBuf, Error> {
    let entries = fs::read_dir(folder)
        .map_err(|error| Error::Refused(format!("cannot list the folder: {error}")))?;
    let mut found: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    found.retain(|path| {
        path.extension().is_some_and(|extension| extension == BACKUP) && path.is_dir()
    });
    if found.len() > 1 {
        found.sort();
        let urls: String =
            found.iter().map(|path| format!("\n  file://{}", path.display())).collect();
        return Err(Error::Refused(format!(
            "the folder has backups of several clusters; name one:{urls}"
        )));
    }
    Ok(found.pop().unwrap_or_else(|| folder.to_owned()))
}
