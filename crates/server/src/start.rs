//! Assembles a member from a [`Config`]: data directory, journal, engine and listeners.

pub(crate) mod archive;
mod assembly;
pub(crate) mod audit;
mod authorities;
pub(crate) mod backend;
mod bucket;
mod clients;
mod cluster;
mod connections;
mod conversion;
mod cosmos;
mod directory;
mod hosting;
pub(crate) mod journal;
mod listen;
pub(crate) mod moves;
mod postgres;
mod preflight;
pub(crate) mod remedy;
mod renamed;
mod rotation;
mod stopped;
mod storage;
mod store;
mod supplier;
pub(crate) mod values;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use ::journal::file::{Disk, RealDisk, UnsyncedDisk};
use ::journal::{FailureSignal, StoreFailure};
use backup::Clearance;
use boxed::boxed;
use config::{Config, Url};
use encryption::{Encryption, unblock};
use futures::FutureExt;
use observe::store::StoreMetrics;
use offline::data_dir::{DataDir, Start};
use offline::restore::EmptyJournal;
use peers::Dialer;
use security::{Passwords, Tokens};
use services::{Authentication, Limits};

use self::archive::Look;
pub(crate) use self::assembly::Assembly;
pub(crate) use self::clients::Clients;
pub(crate) use self::connections::Connections;
use self::conversion::EarlierArchive;
pub(crate) use self::directory::Directory;
pub(crate) use self::hosting::{Hosting, Tenancy};
use self::journal::Context;
pub use self::listen::bind_listener;
pub use self::moves::{SuppliedJournal, after_moves};
pub use self::preflight::{journal_exists, preflight};
pub use self::remedy::way_back;
pub use self::renamed::Renamed;
pub(crate) use self::rotation::AccountKey;
pub use self::rotation::Encrypted;
pub(crate) use self::stopped::{Around, archive_owner, temporary_beside};
pub use self::stopped::{StoppedMember, erase_journal, repair, shared_store};
pub use self::storage::{CHECKPOINT_ENTRIES, Storage};
pub use self::supplier::{Buckets, Supplied, Supplier};
use crate::http::{Access, WaitsFor};
use crate::keys;
use crate::member::{CommitThread, Committer, Member, MemberError};
pub use crate::move_error::MoveError;
use crate::serve::Lobby;
pub use crate::start_error::StartError;

/// A larger request, with its framing, would exceed the maximum journal entry.
const MAX_REQUEST_BYTES: u64 = 60 << 20;
/// The same limit for shared journals, whose maximum entry is smaller.
const MAX_SHARED_REQUEST_BYTES: u64 = 56 << 20;

/// At each tick of the commit loop. Only a loss of the entries of this last moment escapes a killed
/// member.
pub const RECORD_APPLIED_EVERY: std::time::Duration = std::time::Duration::from_millis(200);

/// Opens the listeners, data directory, journal and engine that `config` names. Probes are answered
/// meanwhile, by other tasks of the runtime. A member that has stopped, or whose start has failed,
/// can be started again.
///
/// # Errors
/// The first failure, with the file or address and the remedy.
pub async fn start(config: &Config, keys: &Encryption) -> Result<Member, MemberError> {
    start_on(disk(config), config, keys).await
}

/// What a process keeps from one start of its member to the next.
#[derive(Default)]
pub struct Kept {
    /// Loaded by the first start, so that a later one does not depend on the KMS.
    keys: Option<Encryption>,
    clearance: Clearance,
    continuity: dashboard::Continuity,
    rollbacks: services::RollbackLog,
    /// The settings with which a start was refused, if the data directory does not record them.
    pub refused_at: Option<Config>,
}

/// As [`start`], for a process that starts its member again by itself. `on_recovery` is called
/// before the checkpoint is loaded, which blocks the calling thread.
///
/// # Errors
/// As [`start`].
pub async fn start_keeping(
    config: &Config,
    kept: &mut Kept,
    on_recovery: impl FnOnce() + Send,
) -> Result<Member, MemberError> {
    start_behind_lobby(disk(config), config, kept, Box::new(on_recovery)).await
}

/// The file system of a file journal.
pub(crate) fn disk(config: &Config) -> Arc<dyn Disk> {
    if config.flags.unsafe_no_fsync { Arc::new(UnsyncedDisk) } else { Arc::new(RealDisk) }
}

/// As [`start`], with a file journal on the given disk.
///
/// # Errors
/// As [`start`].
pub async fn start_on(
    disk: Arc<dyn Disk>,
    config: &Config,
    keys: &Encryption,
) -> Result<Member, MemberError> {
    let mut kept = Kept { keys: Some(keys.clone()), ..Kept::default() };
    start_behind_lobby(disk, config, &mut kept, Box::new(|| {})).await
}

#[boxed]
async fn start_behind_lobby(
    disk: Arc<dyn Disk>,
    config: &Config,
    kept: &mut Kept,
    on_recovery: Box<dyn FnOnce() + Send + '_>,
) -> Result<Member, MemberError> {
    let mut on_recovery = Some(on_recovery);
    let mut settings = after_moves(config)?;
    let knew_no_move = settings.moved_from.is_none();
    let error = loop {
        let on_recovery = || on_recovery.take().map_or((), |notify| notify());
        let error = match start_once(Arc::clone(&disk), &settings, kept, on_recovery).await {
            Ok(member) => return Ok(member),
            Err(error) => error,
        };

        // A start that finds its journal sealed notes where the store is now, and gives up. With
        // that journal it may need other listeners and another kind of directory.
        match after_moves(config) {
            Ok(next) if next != settings => settings = next,
            _ => break error,
        }
    };
    if knew_no_move {
        moves::forget_unless_member(&config.data_dir);
        kept.refused_at = settings.moved_from.is_some().then(|| settings.clone());
        return Err(match error {
            MemberError::Refused(why) if settings.moved_from.is_none() => {
                MemberError::Refused(moves::explain(&settings, why))
            }
            error => error,
        });
    }

    // The journal that the store has moved to may have been given the address of the one that it
    // has left. The directory's record and its last entry tell whether the store is there.
    let MemberError::Refused(why) = error else { return Err(error) };
    if let Some(of_flag) = renamed::back_at_flag(&settings) {
        let on_recovery = || on_recovery.take().map_or((), |notify| notify());
        let error = match start_once(disk, &of_flag, kept, on_recovery).await {
            Ok(member) => {
                renamed::note_return(&of_flag)?;
                return Ok(member);
            }
            Err(error) => error,
        };
        if let Some(Renamed { warning, config }) = Renamed::find(&settings).await {
            tracing::warn!("{warning}");
            kept.refused_at = Some(config);
            return Err(error);
        }
        tracing::info!(%error, "the store does not start at --journal either");
    }
    Err(MemberError::Refused(moves::explain(&settings, why)))
}

async fn start_once(
    disk: Arc<dyn Disk>,
    config: &Config,
    kept: &mut Kept,
    on_recovery: impl FnOnce() + Send,
) -> Result<Member, MemberError> {
    let mut lobby = Lobby::new(access(config));
    let assembly = Box::pin(assemble(disk, config, kept, &mut lobby, on_recovery));
    let started = AssertUnwindSafe(assembly).catch_unwind().await.unwrap_or_else(|panic| {
        Err(MemberError::Failed(StoreFailure::of_panic("the start", &*panic)))
    });

    match started {
        Ok(mut member) => {
            member.extras.lobby = Some(lobby);
            Ok(member)
        }
        Err(error) => {
            lobby.abandon().await;
            Err(error)
        }
    }
}

/// Returns `keys`, which are loaded first if this is the first start.
async fn load_keys<'a>(
    config: &Config,
    keys: &'a mut Option<Encryption>,
    lobby: &Lobby,
) -> Result<&'a Encryption, StartError> {
    if let Some(keys) = keys {
        return Ok(keys);
    }
    lobby.waits_for(WaitsFor::Keys);
    let path = config.flags.encryption_config.clone();
    let loaded = unblock(move || keys::load(path.as_deref())).await.map_err(StartError::part)?;
    Ok(keys.insert(loaded.map_err(StartError::part)?))
}

/// Steps that write to disk come last, so that a wrong setting leaves no files behind. A step that
/// can refuse the start belongs into [`preflight()`] too, as far as it only reads.
async fn assemble(
    disk: Arc<dyn Disk>,
    config: &Config,
    kept: &mut Kept,
    lobby: &mut Lobby,
    on_recovery: impl FnOnce() + Send,
) -> Result<Member, MemberError> {
    check_request_limit(config)?;
    let authentication = authentication(config)?;
    let audit_policy = audit::policy(config)?;
    let sockets = listen::Sockets::bind(config, lobby)?;
    if config.enable_pprof {
        tracing::info!(path = "/debug/pprof", "pprof is enabled");
    }
    let keys = load_keys(config, &mut kept.keys, lobby).await?;

    lobby.waits_for(WaitsFor::DataDirectory);
    DataDir::at(&config.data_dir).adapt_to_moves().map_err(StartError::from)?;
    let mut directory = Directory::survey(config, None)?;
    let decided = decide_start(&mut directory, Look::Probing, &|what| lobby.waits_for(what)).await;
    if let (Start::Convert, earlier_archive) = decided? {
        lobby.waits_for(WaitsFor::Conversion);
        conversion::convert(config, keys, earlier_archive).await?;
        directory = Directory::survey(config, None)?;
    }
    lobby.waits_for(WaitsFor::DataDirectory);
    directory.open()?;
    // --auto-tls writes to the data directory, so this comes after the directory is opened.
    let peer_credentials = cluster::credentials(config)?;
    let failure = FailureSignal::default();
    let audit_log = audit::open(audit_policy, &failure)?;
    let client_credentials = sockets.finish(peer_credentials.as_ref(), lobby)?;

    let commit_thread = CommitThread::start()
        .map_err(|cause| StartError::Thread { thread: "the commit thread", cause })?;
    let assembly = Assembly {
        keys,
        disk,
        directory,
        clearance: &kept.clearance,
        failure,
        audit_log,
        authentication,
        dialer: Dialer::new(peer_credentials),
        committer: Committer::Own(commit_thread),
        continuity: kept.continuity.clone(),
        rollbacks: kept.rollbacks.clone(),
    };
    let (mut member, _) =
        assembly.finish(&|what| lobby.waits_for(what), Box::new(on_recovery)).await?;
    let taken_over = listen::taken_over(config, client_credentials.as_ref(), member.engine())?;
    member.extras.further.late = taken_over;
    Ok(member)
}

/// Decides a single server's start as far as that is possible without opening its journal.
async fn decide_start(
    directory: &mut Directory<'_>,
    look: Look,
    waits_for: storage::Progress<'_>,
) -> Result<(Start, Option<EarlierArchive>), MemberError> {
    let start = directory.decide()?;
    waits_for(WaitsFor::Archive);
    if start == Start::Convert
        && let Some(earlier) = EarlierArchive::find(directory.config).await
    {
        return Ok((start, Some(earlier)));
    }
    archive::survey(directory, &Clients::default(), look).await?;
    Ok((directory.decide()?, None))
}

pub(crate) fn check_request_limit(config: &Config) -> Result<(), StartError> {
    let max = if config.journal.is_shared() { MAX_SHARED_REQUEST_BYTES } else { MAX_REQUEST_BYTES };
    if config.max_request_bytes.0 > max {
        return Err(StartError::Flags(format!(
            "--max-request-bytes {} does not fit a journal entry; the maximum is {max}",
            config.max_request_bytes.0
        )));
    }
    Ok(())
}

/// Opens the shared journal that `meridian restore` is to fill, and checks that it is empty.
#[boxed]
pub(crate) async fn restore_target(
    config: &Config,
    keys: &Encryption,
) -> Result<EmptyJournal, StartError> {
    let store = Arc::new(StoreMetrics::new(config.flags.warning_apply_duration));
    let opened = backend::open(config, Context::of_command(store)).await?;
    let objects = opened.objects.expect("a shared journal stores objects");
    EmptyJournal::check(opened.journal, objects, keys).await.map_err(StartError::from)
}

fn limits(config: &Config) -> Limits {
    let clamp = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
    Limits {
        max_request_bytes: clamp(config.max_request_bytes.0),
        max_txn_ops: clamp(config.flags.max_txn_ops),
        max_learners: config.max_learners,
        min_lease_ttl: config.min_lease_ttl_seconds,
        warn_request_after: config.flags.warning_unary_request_duration,
    }
}

fn texts(urls: &[Url]) -> Vec<String> {
    urls.iter().map(|url| url.as_str().to_owned()).collect()
}

/// Reads the token keys. Runs first, so that a bad key leaves no files behind.
fn authentication(config: &Config) -> Result<Authentication, StartError> {
    let tokens = Tokens::open(&config.auth_token).map_err(StartError::part)?;
    let certificates = config.tls.as_ref().is_some_and(|tls| tls.client_cert_auth);
    Ok(Authentication { tokens, passwords: Passwords::new(config.bcrypt_cost), certificates })
}

fn access(config: &Config) -> Access {
    Access::new(&config.flags.host_whitelist, &config.flags.cors).with_profiles(config.enable_pprof)
}
