//! What the members of one host share, and the start of one of them.

use std::collections::BTreeMap;
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use backup::{Binding, Clearance, RunningTime, TimelineId};
use boxed::boxed;
use config::backends::{Backends as Declared, JournalAddress};
use config::{AuthToken, Config, InitialClusterState};
use encryption::{Encryption, unblock};
use engine::{JournalContents, Readers};
use futures::FutureExt;
use journal::file::{Disk, RealDisk, Reserve};
use journal::{FailureSignal, StoreFailure};
use object_journal::Prefix;
use offline::data_dir::DataDir;
use parking_lot::Mutex;
use peers::Dialer;
use security::{Passwords, Tokens};
use services::{Authentication, RollbackLog};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tracing::{Instrument, Span};

use super::audit::Trails;
use super::backends::Backends;
use super::directory::{self, HostDirectory};
use super::diverged::Diverged;
use super::tenant::{self, Founding, StoreName, Tenant};
use super::threads::CommitThreads;
use crate::keys;
use crate::member::{ArchiveThreads, CommitThread, Committer, Member, MemberError};
use crate::start::archive::{self, Look};
use crate::start::journal::Opened;
use crate::start::moves::{self, Moves};
use crate::start::{
    self, Assembly, Buckets, Clients, Directory, Hosting, StartError, after_moves, remedy,
};

/// What the members of one host share. Cheap to clone. It must outlive its members, whose commit
/// loops run on its threads.
#[derive(Clone)]
pub struct Site(Arc<Shared>);

struct Shared {
    /// The host's settings, from which those of each member are made.
    template: Config,
    service: String,
    directory: HostDirectory,
    diverged: Diverged,
    /// The keys of `--encryption-config`.
    keys: Encryption,
    backends: Backends,
    clients: Clients,
    /// Those of each member that runs.
    moves: Mutex<BTreeMap<StoreName, Weak<Moves>>>,
    readers: Readers,
    trails: Trails,
    /// The threads for all accounts, so that their logins together cannot take every core.
    passwords: Passwords,
    /// The disk space that lets accounts delete and compact when the disk is full.
    reserve: Reserve,
    free_disk: Mutex<Option<u64>>,
    commit_threads: CommitThreads,
    /// `None` without an archive.
    archive_threads: Option<ArchiveThreads>,
    /// The right of this process to write the service's archive.
    clearance: Clearance,
    /// The catalogue's archive, once its member has started with one.
    catalogue_archive: Mutex<Option<Binding>>,
    running_times: Mutex<BTreeMap<StoreName, RunningTime>>,
    rollback_logs: Mutex<BTreeMap<StoreName, RollbackLog>>,
}

impl Site {
    /// Locks the data directory, loads the keys and connects to the database. `config` is the
    /// template of every member's settings.
    ///
    /// # Errors
    /// If a setting is wrong, or the directory belongs to a single server or another service. In
    /// these cases nothing is created.
    pub async fn open(
        config: &Config,
        service: &str,
        declared: Declared,
    ) -> Result<Self, MemberError> {
        Self::open_on(config, service, declared, Arc::new(Prefix::open)).await
    }

    /// As [`Site::open`], with the buckets of the simulation.
    ///
    /// # Errors
    /// As [`Site::open`].
    #[boxed]
    pub async fn open_on(
        config: &Config,
        service: &str,
        declared: Declared,
        buckets: Buckets,
    ) -> Result<Self, MemberError> {
        start::check_request_limit(config)?;
        check_tokens(config)?;
        let trails = Trails::load(config)?;
        HostDirectory::examine(config, service)?;

        let path = config.flags.encryption_config.clone();
        let loaded = unblock(move || keys::load(path.as_deref())).await;
        let keys = loaded.map_err(StartError::part)?.map_err(StartError::part)?;
        let catalogue = after_moves(&catalogue_at_flag(config, service))?;
        let default = JournalAddress::of(&catalogue).of_service(&catalogue.initial_cluster_token);
        let backends = Backends::open(config, service, declared, default, buckets).await;
        let backends = backends.map_err(|why| moves::explain(&catalogue, why))?;
        let clients = Clients::of_host(config, &backends.connections)?;
        let archive_threads = config.archive.as_ref().map(|_| ArchiveThreads::start()).transpose();
        let directory = HostDirectory::open(config, service)?;

        Ok(Self(Arc::new(Shared {
            template: config.clone(),
            service: service.to_owned(),
            diverged: Diverged::find(&directory),
            directory,
            keys,
            backends,
            clients,
            moves: Mutex::default(),
            trails,
            passwords: Passwords::new(config.bcrypt_cost),
            reserve: Reserve::for_many(Arc::new(RealDisk), &config.data_dir),
            archive_threads: archive_threads.map_err(no_thread)?,
            clearance: Clearance::default(),
            free_disk: Mutex::default(),
            catalogue_archive: Mutex::default(),
            running_times: Mutex::default(),
            rollback_logs: Mutex::default(),
            readers: Readers::new(start::values::options(config).memory_limit),
            commit_threads: CommitThreads::start().map_err(no_thread)?,
        })))
    }

    /// Starts a member of the tenant's store. It binds no socket: see [`Member::door`]. Dropping
    /// the future ends the start at its next wait.
    ///
    /// # Errors
    /// The first failure, with its remedy. Other members are not affected.
    #[boxed]
    pub async fn start(&self, tenant: &Tenant) -> Result<Member, MemberError> {
        let site = self.clone();
        let tenant = tenant.clone();
        let runtime = Handle::current();
        let (mut result, started) = oneshot::channel();

        // A start reads files and applies entries, so it gets a thread that may block.
        spawn_blocking(move || {
            runtime.block_on(async {
                let assembly = Box::pin(site.assemble(&tenant).instrument(tenant.span()));
                let assembly = AssertUnwindSafe(assembly).catch_unwind();
                let outcome = tokio::select! {
                    outcome = assembly => outcome,
                    () = result.closed() => return,
                };
                drop(result.send(outcome.unwrap_or_else(|panic| {
                    Err(MemberError::Failed(StoreFailure::of_panic("the start", &*panic)))
                })));
            });
        });
        started.await.unwrap_or_else(|_| Err(MemberError::refused("the host stops")))
    }

    async fn assemble(&self, tenant: &Tenant) -> Result<Member, MemberError> {
        let started = self.assemble_after_moves(tenant).await;
        if matches!(started, Err(MemberError::Refused(_))) && self.is_replaced(tenant.store).await {
            tracing::info!("removing the folder from before the account was restored");
            self.remove_folder(tenant.store).await?;
            return self.assemble_after_moves(tenant).await;
        }

        let Shared { diverged, directory, .. } = &*self.0;
        match &started {
            Err(MemberError::Diverged(_)) => diverged.mark(directory, tenant.store),
            Ok(_) => diverged.unmark(directory, tenant.store),
            Err(_) => {}
        }
        if let (Ok(member), StoreName::Catalogue) = (&started, tenant.store) {
            self.0.directory.remember_archive(&self.0.template);
            self.0.catalogue_archive.lock().clone_from(&member.extras.binding);
        }
        started
    }

    /// Gives an error of the catalogue's member the remedy for a host.
    #[must_use]
    pub fn explain_for_catalogue(&self, error: MemberError) -> MemberError {
        let MemberError::Diverged(why) = error else { return error };
        let remedy = remedy::for_old_catalogue(&self.store_config(StoreName::Catalogue));
        MemberError::Outdated(format!("{why}. {remedy}"))
    }

    /// The command that gives up a timeline of a store's archive, in quotes.
    #[must_use]
    pub fn command_to_abandon(&self, store: StoreName, timeline: TimelineId) -> String {
        remedy::abandon(&remedy::backups(&self.store_config(store)), &[timeline])
    }

    /// True if the store's folder may have the only copy of entries that the database has lost:
    /// its member has saved its state for that reason, or could not start for it.
    #[must_use]
    pub fn keeps_lost_entries(&self, store: StoreName) -> bool {
        let folder = self.0.directory.folder(store);
        let saved = DataDir::at(&folder).checkpoints().join(storage::checkpoint::PRESERVED);
        self.0.diverged.contains(store) || saved.exists()
    }

    /// The stores whose last start here has found that the database lacks entries of their folder.
    #[must_use]
    pub fn diverged_stores(&self) -> Vec<StoreName> {
        self.0.diverged.all()
    }

    /// True if the account's journal has been filled anew since this host's folder was last used,
    /// which `meridian account restore` does. The folder is then a cache of a store that is gone.
    async fn is_replaced(&self, store: StoreName) -> bool {
        if store == StoreName::Catalogue || !self.0.backends.is_shared(store) {
            return false;
        }
        let record = DataDir::at(&self.folder(store)).record().unwrap_or_default();
        let Some(known) = record.store else { return false };
        let Ok(Opened { journal, objects: Some(objects), .. }) = self.open_journal(store).await
        else {
            return false;
        };
        let contents = JournalContents::of(&*journal, &*objects).await;
        matches!(contents, Ok(JournalContents::Store(found)) if found != known.id)
    }

    /// Starts the member where the store is listed, and again wherever a seal there leads.
    async fn assemble_after_moves(&self, tenant: &Tenant) -> Result<Member, MemberError> {
        let listed = self.config(tenant).await?;
        let data_dir = DataDir::at(&listed.data_dir);
        data_dir.adapt_to_moves().map_err(StartError::from)?;

        // The folder knows only of the moves that this host has seen, and the catalogue of all. But
        // a file that has been left is gone with its seal.
        if tenant.store != StoreName::Catalogue
            && listed.journal.is_shared()
            && data_dir.moves().map_err(StartError::from)?.is_some()
        {
            data_dir.set_moves(None).map_err(StartError::from)?;
        }

        let after_moves = match tenant.store {
            StoreName::Catalogue => after_moves,
            StoreName::Account(_) => moves::after_any_moves,
        };
        let mut config = after_moves(&listed)?;
        let (member, its_moves) = loop {
            if tenant.store != StoreName::Catalogue && config.moved_from.is_some() {
                self.0.backends.reach_journal(tenant.store, &config.journal).await?;
            }
            let error = match self.assemble_in_folder(tenant, &config).await {
                Ok(assembled) => break assembled,
                Err(error) => error,
            };
            match after_moves(&listed) {
                Ok(next) if next != config => config = next,
                _ => return Err(error),
            }
            data_dir.adapt_to_moves().map_err(StartError::from)?;
        };

        if tenant.store == StoreName::Catalogue {
            self.0.backends.follow(Weak::clone(&its_moves));
            self.0.backends.refuse_copy().await?;
        }
        let mut moves = self.0.moves.lock();
        moves.retain(|_, moves| moves.strong_count() > 0);
        moves.insert(tenant.store, its_moves);
        Ok(member)
    }

    async fn assemble_in_folder(
        &self,
        tenant: &Tenant,
        config: &Config,
    ) -> Result<(Member, Weak<Moves>), MemberError> {
        let keys = &tenant.keys.encryption(self.service_keys())?;
        let authentication = Authentication {
            tokens: Tokens::open(&config.auth_token).map_err(StartError::part)?,
            passwords: self.0.passwords.with_own_queue(),
            certificates: true,
        };
        let hosting = Hosting {
            is_account: tenant.store != StoreName::Catalogue,
            label: tenant.label.clone(),
            clients: self.clients(tenant.store),
            key: tenant.keys.account_key(),
            archive_threads: match tenant.store {
                StoreName::Catalogue => None,
                StoreName::Account(_) => self.0.archive_threads.clone(),
            },
            service: match tenant.store {
                StoreName::Catalogue => None,
                StoreName::Account(_) => self.catalogue_archive(),
            },
            running_time: self.running_time(tenant.store),
            budget: tenant.budget.clone(),
            readers: self.0.readers.clone(),
            auto_compaction: tenant.auto_compaction,
            may_rest: tenant.may_rest.clone(),
            verdicts: tenant.verdicts.clone(),
            level_limit: tenant.level_limit.clone(),
            expected: tenant.expected.clone(),
            // The accounts cannot use up the space with which the catalogue deletes one of them.
            reserve: match tenant.store {
                StoreName::Catalogue => Reserve::new(Arc::new(RealDisk), &config.data_dir),
                StoreName::Account(_) => self.0.reserve.share(),
            },
            defers: tenant.defers,
            may_found: self.may_found(tenant),
        };

        let mut directory = Directory::survey(config, Some(&hosting))?;
        directory.decide()?;
        archive::survey(&mut directory, &hosting.clients, Look::Probing).await?;
        directory.decide()?;
        directory.open()?;

        // The catalogue has a thread of its own, so that it never waits behind accounts. An account
        // is compared with its archive at each load.
        let (committer, clearance) = match tenant.store {
            StoreName::Catalogue => {
                let thread = CommitThread::start().map_err(no_thread)?;
                (Committer::Own(thread), self.0.clearance.clone())
            }
            StoreName::Account(_) => {
                (Committer::Shared(self.0.commit_threads.handle()), Clearance::default())
            }
        };
        let failure = FailureSignal::within(Span::current());
        let assembly = Assembly {
            keys,
            disk: start::disk(config),
            directory,
            clearance: &clearance,
            audit_log: self.0.trails.open(tenant, &failure)?,
            failure,
            authentication,
            dialer: Dialer::on(Arc::clone(&tenant.network)),
            committer,
            continuity: tenant.continuity.clone(),
            rollbacks: self.rollback_log(tenant.store),
        };
        assembly.finish(&|_| {}, Box::new(|| {})).await
    }

    fn may_found(&self, tenant: &Tenant) -> bool {
        // The founder of a store is its first leader.
        if tenant.founding == Founding::Refused || self.0.template.is_observer {
            return false;
        }
        if tenant.store != StoreName::Catalogue {
            return true;
        }

        // Folders of accounts show that there was a catalogue. A new one would know none of them.
        let has_accounts = self.local_stores().iter().any(|store| *store != StoreName::Catalogue);
        !has_accounts && self.0.template.initial_cluster_state == InitialClusterState::New
    }

    /// Removes the folder of a stopped member of a shared journal, which is only a cache. The
    /// folder of a file journal is the store itself, and stays.
    ///
    /// # Errors
    /// If the folder cannot be removed, or the backend is not known to have all of the store.
    #[boxed]
    pub async fn forget(&self, store: StoreName) -> Result<(), MemberError> {
        if !self.0.backends.is_shared(store) {
            return Ok(());
        }
        let has_checkpoints = DataDir::at(&self.folder(store)).checkpoints().exists();
        if has_checkpoints && !self.is_whole_in_backend(store).await? {
            let why =
                "it may be the only copy, because the backend lacks a checkpoint of the store";
            return Err(MemberError::refused(why));
        }
        self.remove_folder(store).await
    }

    /// Removes the folder of a store that is erased.
    ///
    /// # Errors
    /// If the folder cannot be removed.
    pub async fn forget_erased(&self, store: StoreName) -> Result<(), MemberError> {
        if self.0.backends.is_shared(store) { self.remove_folder(store).await } else { Ok(()) }
    }

    /// True if a member without a folder could load the store from its shared journal alone.
    ///
    /// # Errors
    /// If the backend does not answer.
    #[boxed]
    pub async fn is_whole_in_backend(&self, store: StoreName) -> Result<bool, MemberError> {
        let Opened { journal, objects, .. } = self.open_journal(store).await?;
        let objects = objects.expect("a shared journal stores objects");
        let is_whole = storage::checkpoint::can_rebuild(&*journal, &*objects).await;
        Ok(is_whole.map_err(StartError::from)?)
    }

    /// True if the service has had a folder as its archive, in which earlier releases have kept
    /// shared checkpoints.
    ///
    /// # Errors
    /// If the backend does not answer.
    #[boxed]
    pub async fn has_had_archive_folder(&self) -> Result<bool, MemberError> {
        if !self.0.backends.is_shared(StoreName::Catalogue) {
            return Ok(false);
        }
        let opened = self.open_journal(StoreName::Catalogue).await?;
        let objects = opened.objects.expect("a shared journal stores objects");
        let urls = backup::owner::bound_urls(&*objects).await;
        let urls = urls.map_err(MemberError::refused)?;
        Ok(urls.iter().any(|url| url.starts_with("file:")))
    }

    /// The catalogue's archive, once its member has started with one.
    #[must_use]
    pub fn catalogue_archive(&self) -> Option<Binding> {
        self.0.catalogue_archive.lock().clone()
    }

    /// The time by which the backups of a store age.
    #[must_use]
    pub fn running_time(&self, store: StoreName) -> RunningTime {
        self.0.running_times.lock().entry(store).or_default().clone()
    }

    /// The rollbacks that this host has done to a store. The log stays when the store is unloaded.
    #[must_use]
    pub fn rollback_log(&self, store: StoreName) -> RollbackLog {
        self.0.rollback_logs.lock().entry(store).or_default().clone()
    }

    /// Forgets the running times and the rollbacks of the stores that no longer exist.
    pub fn retain_stores(&self, exists: impl Fn(StoreName) -> bool) {
        self.0.running_times.lock().retain(|store, _| exists(*store));
        self.0.rollback_logs.lock().retain(|store, _| exists(*store));
    }

    /// The stores that have a folder on this host.
    #[must_use]
    pub fn local_stores(&self) -> Vec<StoreName> {
        self.0.directory.stores()
    }

    /// The settings of the tenant's member, with the journal that `--journal` or the catalogue
    /// names.
    async fn config(&self, tenant: &Tenant) -> Result<Config, MemberError> {
        let backend = match tenant.store {
            StoreName::Catalogue => JournalAddress::of(&self.0.template),
            account => self.0.backends.reach(&self.0.backends.of(account)?).await?,
        };
        let mut config = self.config_in(tenant.store, &backend);
        if tenant.store == StoreName::Catalogue {
            // With `existing`, the operator has forbidden this host to create a service.
            config.initial_cluster_state = self.0.template.initial_cluster_state;
            // The catalogue's heartbeats are most of what idle hosts do, and they are not what
            // shows that a host has died.
            config.heartbeat_interval = config.heartbeat_interval.max(config.election_timeout / 4);
        }
        tenant.adjust(&mut config)?;
        Ok(config)
    }

    /// The settings that say where a store's folder and archive are, with its token and its ids.
    /// The journal is that of the default backend, so ask [`Site::backends`] for an account's.
    #[must_use]
    pub fn store_config(&self, store: StoreName) -> Config {
        self.config_in(store, &self.0.backends.default_address())
    }

    pub(super) fn config_in(&self, store: StoreName, backend: &JournalAddress) -> Config {
        let mut config = self.0.template.clone();
        config.data_dir = self.0.directory.folder(store);
        tenant::name_store(&mut config, store.token(&self.0.service), backend);
        config
    }

    /// Removes a store's folder, whatever it holds. Its member must have stopped.
    ///
    /// # Errors
    /// If the folder cannot be removed.
    pub async fn remove_folder(&self, store: StoreName) -> Result<(), MemberError> {
        let folder = self.0.directory.folder(store);
        let removed = spawn_blocking(move || directory::remove(&folder)).await;
        removed.map_err(|error| StartError::part(format!("cannot remove a folder: {error}")))??;
        self.0.diverged.forget(store);
        Ok(())
    }

    /// The clients through which a store reaches its backend and its archive.
    pub(super) fn clients(&self, store: StoreName) -> Clients {
        let clients = self.0.clients.of_store(&store.token(&self.0.service));
        let is_catalogue = store == StoreName::Catalogue;
        let has_witness = !is_catalogue && self.catalogue_archive().is_some();
        let catalogue = has_witness.then(|| StoreName::Catalogue.token(&self.0.service));
        Clients { reports_charges: is_catalogue, catalogue, ..clients }
    }

    /// The host's `--service`.
    #[must_use]
    pub fn service(&self) -> &str {
        &self.0.service
    }

    /// The data directory of a store's member.
    #[must_use]
    pub fn folder(&self, store: StoreName) -> PathBuf {
        self.0.directory.folder(store)
    }

    /// The keys of the host's `--encryption-config`.
    #[must_use]
    pub fn service_keys(&self) -> &Encryption {
        &self.0.keys
    }

    /// `--memory-limit`, or what follows from the container's limit.
    #[must_use]
    pub fn memory_limit(&self) -> Option<u64> {
        start::values::options(&self.0.template).memory_limit
    }

    /// Tests that the data directory has room and takes a write. If the disk hangs, so does this.
    ///
    /// # Errors
    /// What is wrong with the disk.
    pub async fn check_disk(&self) -> Result<(), DiskError> {
        let site = self.clone();
        let check = move || {
            let free = RealDisk.available(&site.0.template.data_dir);
            *site.0.free_disk.lock() = free;
            if site.0.reserve.looks_full() {
                return Err(DiskError::Full);
            }
            site.0.directory.try_writing().map_err(DiskError::NoWrite)
        };
        spawn_blocking(check).await.unwrap_or(Ok(()))
    }

    /// The free bytes of the disk at its last [check](Site::check_disk), if they are known.
    #[must_use]
    pub fn free_disk(&self) -> Option<u64> {
        *self.0.free_disk.lock()
    }

    /// The backends of the service.
    #[must_use]
    pub fn backends(&self) -> &Backends {
        &self.0.backends
    }

    pub(super) fn moves(&self) -> &Mutex<BTreeMap<StoreName, Weak<Moves>>> {
        &self.0.moves
    }
}

/// The settings of the catalogue's member, for a command. Changes nothing.
pub(crate) fn examine_catalogue(template: &Config, service: &str) -> Result<Config, StartError> {
    HostDirectory::examine(template, service)?;
    Ok(catalogue_at_flag(template, service))
}

/// Where the catalogue is by `--journal`, before the data directory is open.
fn catalogue_at_flag(template: &Config, service: &str) -> Config {
    let mut config = template.clone();
    config.data_dir = directory::catalogue_folder(&template.data_dir);
    let token = StoreName::Catalogue.token(service);
    tenant::name_store(&mut config, token, &JournalAddress::of(template));
    config
}

/// What is wrong with the disk of a host.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// It has no room.
    #[error("its disk is full")]
    Full,
    /// A write has failed.
    #[error("its data directory takes no write: {0}")]
    NoWrite(io::Error),
}

/// A simple token is valid only in the store that has its digest. A signed one names a user and no
/// store, so that of one account's root would be root's in all of them.
fn check_tokens(config: &Config) -> Result<(), StartError> {
    match config.auth_token {
        AuthToken::Off | AuthToken::Simple { .. } => Ok(()),
        AuthToken::Jwt(_) => Err(StartError::Flags(
            "a host cannot use --auth-token jwt, because a token of one account would open every \
             other: remove the flag"
                .to_owned(),
        )),
    }
}

const fn no_thread(cause: io::Error) -> StartError {
    StartError::Thread { thread: "a thread", cause }
}
