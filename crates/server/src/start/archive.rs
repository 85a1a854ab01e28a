//! Binds the archive to the store, checks the start against it, and makes the archiver.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use backup::owner::{self, Owner};
use backup::{
    Archiver, Binding, Catalog, Clearance, Ends, Error, HeldJournal, KeyInventory, Options, Store,
};
use config::{ArchiveSettings, ArchiveUrl, Config};
use encryption::{ArchiveKeys, Encryption};
use engine::{Engine, StartCheck, StoreId};
use futures::FutureExt;
use futures::future::{BoxFuture, try_join3};
use journal::{Journal, Objects};
use offline::data_dir::Archive;
use state::View;
use storage::OpenError;

use super::StartError;
use super::clients::Clients;
use super::directory::Directory;
use super::remedy::ArchiveRemedies;
use crate::archive;

/// How long a start waits to learn whether the store is behind its archive.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// What a look at the archive may do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Look {
    /// It also tests that the archive can be written.
    Probing,
    /// It changes nothing. A bucket can be tested only by writing to it, and is left out.
    ReadOnly,
}

/// Adds to the facts whose backups a file journal's archive has, unless the directory is bound to
/// one. A wrong archive is thus refused before the journal is created, and the directory stays
/// empty for a restore.
pub(crate) async fn survey(
    directory: &mut Directory<'_>,
    clients: &Clients,
    look: Look,
) -> Result<(), StartError> {
    let config = directory.config;
    let Some(settings) = &config.archive else { return Ok(()) };
    let url = &settings.url;
    let is_bucket = matches!(url, ArchiveUrl::Bucket(_));
    if config.journal.is_shared() || (is_bucket && look == Look::ReadOnly) {
        return Ok(());
    }

    let token = &config.initial_cluster_token;
    let find = async {
        if let Some(local) = directory.data_dir.archive_objects() {
            let location = archive::location(url, token);
            if look == Look::ReadOnly && !owner::is_bound(&local, &location).await? {
                archive::check_creatable(url, token)?;
            }
            return Ok(Archive::Usable);
        }

        let store = Store::new(clients.backups(url, config)?, Encryption::default());
        let id = directory.data_dir.store_id();
        // An account runs without its backup, and says so.
        if directory.is_account() {
            return Ok(whose(directory, &store, id).await.unwrap_or_default());
        }
        archive::check_creatable(url, token)?;
        let found = whose(directory, &store, id).await?;
        if found == Archive::Usable && look == Look::Probing {
            archive::create(url, token)?;
            store.probe().await?;
        }
        Ok(found)
    };
    directory.facts.archive = find.await.map_err(|error| failed(settings, &error))?;
    Ok(())
}

/// Adds to the facts whose backups the archive has, after the store with this `id` has failed to
/// claim it. `id` is `None` for an empty journal.
pub(super) async fn survey_unclaimed(
    directory: &mut Directory<'_>,
    clients: &Clients,
    id: Option<StoreId>,
) {
    let config = directory.config;
    let Some(settings) = &config.archive else { return };
    let Ok(backups) = clients.backups(&settings.url, config) else { return };
    let store = Store::new(backups, Encryption::default());
    directory.facts.archive = whose(directory, &store, id).await.unwrap_or_default();
}

/// Whose backups an archive has, to which the store with this `id` has no claim.
async fn whose(
    directory: &Directory<'_>,
    store: &Store,
    id: Option<StoreId>,
) -> Result<Archive, Error> {
    if !owner::is_used(store).await? {
        return Ok(Archive::Usable);
    }
    let Some(id) = id else { return Ok(Archive::OfOther) };

    // An account's place in the archive is named after its random id.
    let is_own = directory.is_account() || store.catalog().await?.succession().has_writer(id);
    Ok(if is_own { Archive::OfLaterSelf } else { Archive::OfOther })
}

/// An archive that belongs to this cluster, before the engine is opened.
pub(super) struct BoundArchive {
    /// The member's journal, which is not trimmed past the archive.
    pub(super) journal: Arc<HeldJournal>,
    pub(super) binding: Binding,
    pub(super) remedies: ArchiveRemedies,
    pub(super) options: Options,
    is_folder: bool,
}

impl BoundArchive {
    /// `local` has the objects beside `journal`; `None` if that is a file.
    pub(super) async fn bind(
        directory: &Directory<'_>,
        settings: &ArchiveSettings,
        store: Store,
        journal: Arc<dyn Journal>,
        local: Option<Arc<dyn Objects>>,
        clearance: Clearance,
    ) -> Result<Self, Error> {
        let Directory { config, hosting, .. } = *directory;
        let local = match local {
            Some(objects) => objects,
            None => Arc::new(directory.data_dir.create_archive_objects()?),
        };
        let token = &config.initial_cluster_token;
        let location = archive::location(&settings.url, token);
        let was_bound = owner::is_bound(&*local, &location);
        let (owner, ends, was_bound) =
            try_join3(Owner::of_cluster(&*local), Ends::read(&*local), was_bound).await?;

        let service = hosting.and_then(|hosting| hosting.service.as_ref());
        if !was_bound {
            // A subfolder that disappears later indicates a missing mount, and is not created again
            // on the local disk. That of an account is created wherever its catalogue's is.
            if service.is_none() {
                archive::create(&settings.url, token)?;
            }
            match owner.bind(&store, &*local, &location).await {
                Err(Error::Unavailable(_) | Error::Full(_)) if service.is_some() => {}
                bound => bound?,
            }
        }

        let mut binding = Binding::new(store, owner, ends, clearance);
        if let Some(catalogue) = service {
            binding = binding.of_service(catalogue);
        }
        Ok(Self {
            journal: Arc::new(HeldJournal::new(journal)),
            binding,
            remedies: ArchiveRemedies::new(config, hosting),
            options: options(config, settings),
            is_folder: matches!(settings.url, ArchiveUrl::Folder(_)),
        })
    }

    /// Refuses a store that is behind the archive. `journal` is the member's without its
    /// encryption: before the key rotation exists, reading an old entry changes the write key.
    pub(super) fn start_check(&self, journal: &Arc<dyn Journal>) -> Arc<dyn StartCheck> {
        Arc::new(ArchiveCheck {
            binding: self.binding.clone(),
            journal: Arc::downgrade(journal),
            remedies: self.remedies.clone(),
            is_folder: self.is_folder,
        })
    }

    /// Lets the engine heal damaged values from the archive.
    pub(super) fn copy(&self) -> Arc<dyn storage::Archive> {
        let store = self.binding.store.clone();
        Arc::new(backup::ArchiveCopy::new(store, tokio::runtime::Handle::current()))
    }

    /// Tells the key rotation which keys the archive needs.
    pub(super) fn keys(&self) -> Arc<dyn ArchiveKeys> {
        Arc::new(KeyInventory::new(self.binding.store.clone(), self.options.retention))
    }

    pub(super) fn archiver(&self, engine: &Engine, options: Options) -> Archiver {
        Archiver::new(engine.clone(), Arc::clone(&self.journal), self.binding.clone(), options)
    }
}

struct ArchiveCheck {
    binding: Binding,
    /// Weak, because the engine's options outlive the member, and a file journal is its lock.
    journal: Weak<dyn Journal>,
    remedies: ArchiveRemedies,
    is_folder: bool,
}

impl ArchiveCheck {
    async fn list_in_time(&self) -> Result<Catalog, Error> {
        let late = |_| Error::Unavailable(format!("no response within {LOOKUP_TIMEOUT:?}"));
        tokio::time::timeout(LOOKUP_TIMEOUT, self.list()).await.map_err(late)?
    }

    async fn list(&self) -> Result<Catalog, Error> {
        if !self.is_folder {
            return self.binding.catalog().await;
        }

        // A hanging mount blocks the thread that asks. That thread must not keep the journal
        // locked.
        let binding = self.binding.clone();
        let runtime = tokio::runtime::Handle::current();
        let (sender, listed) = tokio::sync::oneshot::channel();
        let list = move || drop(sender.send(runtime.block_on(binding.catalog())));

        let thread = std::thread::Builder::new().name("archive-lookup".to_owned());
        thread.spawn(list).map_err(|error| Error::Unavailable(error.to_string()))?;
        listed.await.map_err(|error| Error::Unavailable(error.to_string()))?
    }
}

impl StartCheck for ArchiveCheck {
    fn check<'a>(&'a self, recovered: &'a View) -> BoxFuture<'a, Result<(), OpenError>> {
        async move {
            // A member that starts again within its process has served beside the archive as it is.
            if !self.binding.clearance().is_unchecked() {
                return Ok(());
            }
            let Some(journal) = self.journal.upgrade() else { return Ok(()) };

            let lookup = async {
                match self.list_in_time().await {
                    Ok(catalog) => self.binding.check_start(&catalog, &*journal, recovered).await,
                    Err(error) => {
                        let refusal = self.binding.check_foreign(&error, recovered.revision());
                        refusal.await.map(Some).ok_or(error)
                    }
                }
            };
            match lookup.await {
                Ok(Some(refusal)) => {
                    return Err(OpenError::Outdated(self.remedies.explain(&refusal)));
                }
                Ok(None) => {}
                Err(error) => tracing::warn!(
                    %error,
                    "cannot tell whether the store is behind its archive; starting with its own \
                     revision, and checking when the archive is back"
                ),
            }
            Ok(())
        }
        .boxed()
    }

    fn finds_lost_entries<'a>(&'a self, present: &'a View) -> BoxFuture<'a, bool> {
        async move {
            let Some(journal) = self.journal.upgrade() else { return false };
            let lookup = async {
                self.binding.check_loss(&self.list_in_time().await?, &*journal, present).await
            };
            lookup.await.unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot tell whether the archive has entries that are lost");
                false
            })
        }
        .boxed()
    }
}

impl fmt::Debug for ArchiveCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ArchiveCheck").finish_non_exhaustive()
    }
}

fn options(config: &Config, settings: &ArchiveSettings) -> Options {
    let usual = Options::default();
    // Copying, a checkpoint and a proof each hold a few objects in memory, so a small limit needs
    // small objects.
    let share = super::values::options(config).memory_limit.map(|limit| limit / 64);
    let share = share.and_then(|share| usize::try_from(share).ok()).unwrap_or(usize::MAX);
    Options {
        retention: settings.retention,
        level: config.level,
        compression: config.compression,
        proof_interval: settings.proof_interval,
        lag: config.archive_lag,
        object_bytes: usual.object_bytes.min(share),
        checkpoint_after: usual.checkpoint_after.min(config.checkpoint_bytes.unwrap_or(u64::MAX)),
        ..usual
    }
}

pub(super) fn failed(settings: &ArchiveSettings, error: &Error) -> StartError {
    StartError::of_archive(&settings.url, error)
}
