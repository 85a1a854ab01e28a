//! Finds a cluster's backups below an archive URL.
//!
//! A bucket prefix belongs to one cluster, whose backups are in `backup/`. A folder can be shared
//! by clusters with different tokens; each has `TOKEN.backup/`.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backup::Error;
use basics::shell_word;
use config::ArchiveUrl;
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{FolderObjects, JournalError, Object, Objects, Pieces, Visitor};
use object_journal::{Address, BucketObjects};

/// The name under which a store's backups are kept in its part of an archive.
pub const BACKUP: &str = "backup";
/// A service has a subfolder for each account, so a log line names only so many.
const NEIGHBOURS_SHOWN: usize = 5;

/// Opens the backups of the cluster with this `token`, without a request. `catalogue` is the token
/// of an account's catalogue.
pub(crate) fn open(
    url: &ArchiveUrl,
    token: &str,
    catalogue: Option<&str>,
) -> Result<Arc<dyn Objects>, Error> {
    let mounted = match url {
        ArchiveUrl::Bucket(address) => return bucket(address),
        ArchiveUrl::Folder(mounted) => mounted.clone(),
    };

    let name = format!("{token}.{BACKUP}");
    let path = FolderObjects::subfolder(&mounted, &name)?;
    let witness = witness(&mounted, token, catalogue)?;
    let objects = FolderObjects::at(path.clone());
    Ok(Arc::new(OwnFolder { objects, mounted, name, path, witness }))
}

/// Opens the backups of the store with this `token` in the archive of a service. Changes nothing.
pub fn of_hosted(url: &ArchiveUrl, token: &str) -> Result<Arc<dyn Objects>, Error> {
    match url {
        ArchiveUrl::Bucket(address) => bucket(&address.join(token)),
        ArchiveUrl::Folder(folder) => {
            let own = FolderObjects::subfolder(folder, &format!("{token}.{BACKUP}"))?;
            Ok(Arc::new(FolderObjects::at(own)))
        }
    }
}

/// The text by which a cluster remembers that it has used an archive before.
pub(crate) fn location(url: &ArchiveUrl, token: &str) -> String {
    format!("{url} {token}")
}

/// A cluster's subfolder, whose errors give the remedy if it is gone.
///
/// An empty mount point looks like a new disk. Backups on the former would be lost with the
/// machine, so only the operator creates the subfolder a second time. That of an account comes and
/// goes by itself, wherever that of its catalogue is.
struct OwnFolder {
    objects: FolderObjects,
    mounted: PathBuf,
    name: String,
    path: PathBuf,
    /// The subfolder that shows the volume to be mounted.
    witness: PathBuf,
}

impl OwnFolder {
    /// True if the volume is mounted, and nothing has been written for this account.
    fn is_unused(&self) -> bool {
        matches!(self.path.try_exists(), Ok(false)) && self.witness.exists()
    }

    fn explain(&self, error: JournalError) -> JournalError {
        if !matches!(self.witness.try_exists(), Ok(false)) {
            return error;
        }
        JournalError::Unavailable(format!(
            "{} does not exist: mount the backup volume or, if an empty one has replaced it, run \
             `mkdir -p {}` as the server's user",
            self.witness.display(),
            shell_word(&self.witness.to_string_lossy())
        ))
    }
}

impl Objects for OwnFolder {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        let put = self.objects.put(name, pieces);
        async move {
            if self.is_unused() {
                FolderObjects::open(&self.mounted, &self.name)?;
            }
            put.await.map_err(|error| self.explain(error))
        }
        .boxed()
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        self.objects.get(name)
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        self.objects.get_range(name, range)
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        async move {
            if self.is_unused() {
                return Ok(Vec::new());
            }
            self.objects.list().await.map_err(|error| self.explain(error))
        }
        .boxed()
    }

    fn scan<'a>(&'a self, visit: Visitor<'a>) -> BoxFuture<'a, Result<(), JournalError>> {
        async move {
            if self.is_unused() {
                return Ok(());
            }
            self.objects.scan(visit).await.map_err(|error| self.explain(error))
        }
        .boxed()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        self.objects.delete(name)
    }
}

/// Where a server finds the backups that [`find`] opens for a folder.
pub struct FolderPlace {
    /// The folder for `--archive`.
    pub mounted: PathBuf,
    /// The `--initial-cluster-token` that selects the subfolder.
    pub token: String,
}

impl FolderPlace {
    /// `None` if the backups are not in a subfolder that is named after a token.
    pub fn of(folder: &Path) -> Option<Self> {
        let own = only_cluster(folder).ok()?;
        let name = FolderObjects::name_of(&own)?;
        let token = name.strip_suffix(BACKUP)?.strip_suffix('.')?.to_owned();
        Some(Self { mounted: own.parent()?.to_owned(), token })
    }
}

/// Creates the cluster's subfolder if the archive is a folder.
pub(crate) fn create(url: &ArchiveUrl, token: &str) -> Result<(), Error> {
    if let ArchiveUrl::Folder(folder) = url {
        FolderObjects::open(folder, &format!("{token}.{BACKUP}")).map_err(cannot_create)?;
    }
    Ok(())
}

/// Creates the subfolder in which a release below level 6 keeps the shared checkpoints of the store
/// with this `token`. Such a release does not create it for a store that already has a backup.
pub(crate) fn create_for_old_checkpoints(
    url: &ArchiveUrl,
    token: &str,
    catalogue: Option<&str>,
) -> Result<(), Error> {
    if let ArchiveUrl::Folder(mounted) = url
        && witness(mounted, token, catalogue)?.exists()
    {
        FolderObjects::open(mounted, token).map_err(cannot_create)?;
    }
    Ok(())
}

/// The subfolder that shows the volume to be mounted.
fn witness(mounted: &Path, token: &str, catalogue: Option<&str>) -> Result<PathBuf, Error> {
    Ok(FolderObjects::subfolder(mounted, &format!("{}.{BACKUP}", catalogue.unwrap_or(token)))?)
}

/// Tells whether [`create`] would succeed, and creates nothing.
pub(crate) fn check_creatable(url: &ArchiveUrl, token: &str) -> Result<(), Error> {
    if let ArchiveUrl::Folder(folder) = url {
        FolderObjects::check(folder, &format!("{token}.{BACKUP}")).map_err(cannot_create)?;
    }
    Ok(())
}

/// The error for a subfolder that cannot be created in the operator's folder.
fn cannot_create(error: JournalError) -> Error {
    Error::Refused(format!("{}; the folder must exist and be writable", Error::from(error)))
}

/// Opens the backups of the only cluster that has any below `url`. Changes nothing.
pub fn find(url: &ArchiveUrl) -> Result<Arc<dyn Objects>, Error> {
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
    let mut found = clusters_in(folder)?;
    if found.len() > 1 {
        let urls: String =
            found.iter().map(|path| format!("\n  file://{}", path.display())).collect();
        let is_catalogue = |path: &PathBuf| path.to_string_lossy().ends_with(".catalogue.backup");
        let of_service = if found.iter().any(is_catalogue) {
            "\nThese are the backups of a service. To recover it, run `meridian recover host` with \
             the flags of a host"
        } else {
            ""
        };
        return Err(Error::Refused(format!(
            "the folder has backups of several clusters; name one:{urls}{of_service}"
        )));
    }
    Ok(found.pop().unwrap_or_else(|| folder.to_owned()))
}

/// The subfolders with backups, in order.
fn clusters_in(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = fs::read_dir(folder)
        .map_err(|error| Error::Refused(format!("cannot list the folder: {error}")))?;
    let mut found: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    found.retain(|path| {
        path.extension().is_some_and(|extension| extension == BACKUP) && path.is_dir()
    });
    found.sort();
    Ok(found)
}

/// Tells the founder of a store with this `token` that the folder has backups under other tokens.
/// Clusters may share a folder, so a mistyped token cannot be refused.
pub(crate) fn report_neighbours(url: &ArchiveUrl, token: &str) {
    let ArchiveUrl::Folder(folder) = url else { return };
    let clusters = clusters_in(folder).unwrap_or_default();
    let tokens = clusters.iter().filter_map(|path| Some(FolderPlace::of(path)?.token));
    let others = Vec::from_iter(tokens.filter(|other| other != token).take(NEIGHBOURS_SHOWN));
    if !others.is_empty() {
        tracing::warn!(
            token,
            others = others.join(", "),
            remedy = "if one of them was meant, stop this store, and bring that one back with \
                      `meridian restore`",
            "creating an empty store beside the backups of other clusters"
        );
    }
}
