//! Gives a new account the state of an etcd snapshot, and writes that of any account as one.
//!
//! Such an account is `Filling` from its creation on, so no client ever finds it empty.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, Change, Contents, Phase};
use backup::Selection;
use basics::human_size;
use boxed::boxed;
use budget::Seat;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use offline::restore::Loaded;
use recovery::snapshot::Snapshot;
use recovery::sources::load_snapshot;
use recovery::{Present, Revisions, Source};
use state::{Checkpoint, Revision, State};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::claim::{Claim, superseded};
use super::{branch, common};
use crate::life::context::{Hosts, Life};
use crate::life::error::LifeError;
use crate::life::jobs::Step;
use crate::life::schedule::Task;
use crate::life::store::stopped::HistoryError;

/// A client that sends or takes nothing for this long is given up.
const SILENCE: Duration = Duration::from_secs(60);
/// The pieces of a snapshot that may wait for the client.
const PIECES_AHEAD: usize = 2;

/// A snapshot as it arrives from a client.
pub struct Upload {
    /// Its announced size.
    pub bytes: u64,
    /// Fails if the client leaves before the end.
    pub pieces: BoxStream<'static, io::Result<Bytes>>,
}

/// The state that an account has got from a snapshot.
pub struct Imported {
    /// The revision of the snapshot.
    pub revision: Revision,
    /// That at which the account goes on.
    pub continues_at: Revision,
    /// Reasons to check the result.
    pub warnings: Vec<String>,
}

/// A snapshot on its way to a client.
pub struct Download {
    /// Its revision.
    pub revision: Revision,
    /// Its size. If the pieces end before that, the host's log says why.
    pub bytes: u64,
    /// Dropping this ends the job.
    pub pieces: mpsc::Receiver<Bytes>,
}

/// Fills an account that waits for its first state, and lets it serve.
#[boxed]
pub async fn import(
    life: &Arc<Life>,
    hosts: &dyn Hosts,
    account: Arc<Account>,
    upload: Upload,
) -> Result<Imported, LifeError> {
    check_import(&account, upload.bytes)?;
    let claim = Claim::take(life, hosts, account.name(), Task::Import).await?;
    let job = async move |claim: &Claim| {
        let room = claim.reserve_snapshot(upload.bytes)?;
        let Loaded { state, notes: mut warnings } = receive(claim, upload).await?;
        let revision = state.revision();

        // The clients of the etcd that it comes from have seen later revisions than it has.
        let plan = recovery::plan(Source::copy_of(state), Present::Nothing, Revisions::NewTimeline);
        let plan = plan.map_err(HistoryError::from)?;
        warnings.extend_from_slice(plan.warnings());

        take_over(claim, &account).await?;
        let store = common::store_of(&claim.life, &account)?;
        let continues_at = store.fill_as_new(plan, &mut claim.step(Step::Writing)).await?;
        drop(room);

        common::activate(claim, account.id).await?;
        warnings.extend(common::load_anew(claim, &account, continues_at.0).await);
        Ok(Imported { revision, continues_at, warnings })
    };
    claim.run(job).await
}

fn check_import(account: &Account, bytes: u64) -> Result<(), LifeError> {
    let name = account.name();
    if !branch::is_unfinished(account) {
        return Err(LifeError::conflict(format!(
            "the account {name} does not wait for a snapshot: create a new one with \
             'meridian account create NAME --from FILE'"
        )));
    }
    if bytes > account.document.quota_bytes {
        return Err(LifeError::conflict(format!(
            "the snapshot has {}, which is more than the quota of {name}: give a larger --quota",
            human_size(bytes)
        )));
    }
    Ok(())
}

/// Loads the snapshot by way of a file that has no name, because a database is not read in order.
async fn receive(claim: &Claim, mut upload: Upload) -> Result<Loaded, LifeError> {
    let no_room = |error: io::Error| {
        LifeError::unavailable(format!("the host cannot keep the snapshot on its disk: {error}"))
    };
    let mut file = tempfile::tempfile_in(&claim.life.config.data_dir).map_err(no_room)?;

    let mut received = 0;
    while received < upload.bytes {
        let Ok(Some(Ok(piece))) = timeout(SILENCE, upload.pieces.next()).await else {
            return Err(LifeError::invalid("the snapshot has not arrived whole: send it again"));
        };
        file.write_all(&piece).map_err(no_room)?;
        received += piece.len() as u64;
    }

    let loaded = load_snapshot(&file, Path::new("the snapshot"), &mut claim.step(Step::Reading));
    loaded.map_err(|error| LifeError::invalid(error.0))
}

/// Makes this job the one that may write to the account's store.
async fn take_over(claim: &Claim, account: &Account) -> Result<(), LifeError> {
    let plan = |contents: &Contents| {
        let stored = contents.account_by_id(account.id).filter(|it| branch::is_unfinished(it));
        let stored = Account::clone(stored.ok_or_else(superseded)?);
        Ok((vec![Change::account(Account { filler: claim.filler, ..stored })], ()))
    };
    claim.life.host.catalogue().change(plan).await
}

/// Begins to write a snapshot of the account. The present state comes from its member, and any
/// other from its archive.
#[boxed]
pub async fn export(
    life: &Arc<Life>,
    hosts: &dyn Hosts,
    account: Arc<Account>,
    selection: Selection,
) -> Result<Download, LifeError> {
    if account.phase == Phase::Erasing || branch::is_unfinished(&account) {
        common::require_active(&account)?;
    }
    let claim = Claim::take(life, hosts, account.name(), Task::Export).await?;

    let (sender, begun) = oneshot::channel();
    let job = async move |claim: &Claim| {
        let (_room, state) = read(claim, &account, selection).await?;
        let revision = state.view().revision();
        let snapshot = Snapshot::of(state).map_err(|why| LifeError::conflict(why.to_string()))?;

        let (pieces, receiver) = mpsc::channel(PIECES_AHEAD);
        drop(sender.send(Download { revision, bytes: snapshot.bytes(), pieces: receiver }));
        let mut client = Client { pieces, runtime: Handle::current() };
        let writing =
            tokio::task::spawn_blocking(move || snapshot.write(&mut client, &mut |_, _| {}));
        if let Err(error) = writing.await.unwrap_or_else(|panic| Err(panic.into())) {
            tracing::warn!(account = %account.name(), %error, "a snapshot was not sent whole");
        }
        Ok(())
    };

    // The job has its own thread, and goes on when this future is dropped.
    tokio::select! {
        biased;
        Ok(download) = begun => Ok(download),
        Err(error) = claim.run(job) => Err(error),
        else => Err(LifeError::internal("the snapshot has ended before it began")),
    }
}

async fn read(
    claim: &Claim,
    account: &Account,
    selection: Selection,
) -> Result<(Option<Seat>, Checkpoint), LifeError> {
    if account.phase != Phase::Active || selection != Selection::default() {
        let (room, restored) = branch::read(claim, account, selection).await?;
        return Ok((Some(room), restored.state.checkpoint()));
    }

    let present = async {
        let visit = common::open(&claim.life, account).await.map_err(|why| why.to_string())?;
        let engine = &visit.door().services().engine;
        engine.linearizable_view().await.map_err(|why| why.to_string())?;
        engine.inspect(State::checkpoint).await.map_err(|why| why.to_string())
    };
    present.await.map(|state| (None, state)).map_err(|why: String| {
        LifeError::unavailable(format!("{why}. With --at, the snapshot is made from its backup"))
    })
}

/// Passes what is written on to the client, and blocks while that is behind.
struct Client {
    pieces: mpsc::Sender<Bytes>,
    runtime: Handle,
}

impl Write for Client {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sending = self.pieces.send_timeout(Bytes::copy_from_slice(bytes), SILENCE);
        let sent = self.runtime.block_on(sending);
        sent.map(|()| bytes.len()).map_err(|_| io::Error::other("the client has stopped reading"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
