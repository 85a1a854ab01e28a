//! Opens the journals that a member moves to.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use config::{Config, JournalPlace};
use encryption::unblock;
use engine::Incarnation;
use journal::{JournalError, Objects, Slot, Successor};
use offline::data_dir::DataDir;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::marks;
use crate::start::journal::{Context, Opened, file_from};
use crate::start::{MoveError, StartError, backend};

/// A backend would wait a minute for a database that does not answer.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
const FILE: &str = "file";

/// One journal of a store, open.
pub(super) struct Backend {
    pub(super) place: JournalPlace,
    /// As `--journal` would name it. Empty for the one that the member has started with.
    pub(super) address: String,
    pub(super) opened: Opened,
    /// The incarnation that the move to it has recorded.
    pub(super) moved_to: Mutex<Option<Incarnation>>,
    /// This member has seen its seal.
    pub(super) is_sealed: AtomicBool,
    /// It has reported lost entries, and no seal explains them.
    pub(super) has_lost_entries: AtomicBool,
}

impl Backend {
    pub(super) fn new(place: JournalPlace, opened: Opened) -> Self {
        let address = String::new();
        Self {
            place,
            address,
            opened,
            moved_to: Mutex::default(),
            is_sealed: AtomicBool::new(false),
            has_lost_entries: AtomicBool::new(false),
        }
    }

    pub(super) fn objects(&self) -> Option<&Arc<dyn Objects>> {
        self.opened.objects.as_ref()
    }

    /// The content of [`marks::ORIGIN`]; `None` unless this is a bucket.
    pub(super) fn origin(&self) -> Option<String> {
        let JournalPlace::Bucket(bucket) = &self.place else { return None };
        let parameters = ["account", "endpoint"].map(|it| bucket.parameter(it).unwrap_or_default());
        Some(format!("{bucket} {}", parameters.join(" ")))
    }

    /// Lets members start on a target whose copy is complete.
    pub(super) async fn release(&self) -> Result<(), StartError> {
        match self.objects() {
            Some(objects) => Ok(marks::release(&**objects).await?),
            None => Ok(()),
        }
    }

    /// False for a file, because only the member that is moving into it follows a seal there.
    pub(super) async fn is_released(&self) -> Result<bool, JournalError> {
        match self.objects() {
            Some(objects) => Ok(!objects.holds(marks::PREVIOUS).await?),
            None => Ok(false),
        }
    }
}

/// What a member needs in order to open any journal.
pub(super) struct Opener {
    pub(super) config: Config,
    pub(super) context: Context,
}

impl Opener {
    pub(super) fn data_dir(&self) -> DataDir {
        DataDir::at(&self.config.data_dir)
    }

    /// The text of the seal that leads to `address`. A file is that of one member only.
    pub(super) fn successor(&self, address: &str) -> Successor {
        match self.data_dir().record().ok().and_then(|record| record.ids()) {
            Some(ids) if address == FILE => Successor(format!("{FILE} {:x}", ids.member_id)),
            _ => Successor(address.to_owned()),
        }
    }

    /// Opens the journal that a seal names.
    pub(super) async fn open_successor(
        &self,
        successor: &Successor,
    ) -> Result<Backend, StartError> {
        let Some(owner) = successor.0.strip_prefix("file ") else {
            return self.open(&successor.0).await;
        };
        if *successor != self.successor(FILE) || !self.data_dir().has_segments() {
            return Err(MoveError::MovedIntoFile { owner: owner.to_owned() }.into());
        }
        self.open_file(Slot(1)).await
    }

    /// Opens a shared journal.
    pub(super) async fn open(&self, address: &str) -> Result<Backend, StartError> {
        let place = JournalPlace::parse(address).map_err(StartError::flags)?;
        Ok(Backend { address: address.to_owned(), ..self.open_place(place).await? })
    }

    pub(super) async fn open_place(&self, place: JournalPlace) -> Result<Backend, StartError> {
        let config = Config { journal: place.clone(), ..self.config.clone() };
        let opening = timeout(OPEN_TIMEOUT, backend::open(&config, self.context.clone()));
        let silent = |_| MoveError::Silent { place: place.to_string(), limit: OPEN_TIMEOUT };
        let opened = opening.await.map_err(silent)??;
        Ok(Backend::new(place, opened))
    }

    /// Creates a file journal that begins at `first`, in place of one from an earlier attempt.
    pub(super) async fn create_file(&self, first: Slot) -> Result<Backend, StartError> {
        self.data_dir().remove_segments()?;
        self.open_file(first).await
    }

    async fn open_file(&self, first: Slot) -> Result<Backend, StartError> {
        let config = self.config.clone();
        let context = self.context.clone();
        let opened = unblock(move || file_from(first, &config, context)).await;
        let opened = opened.map_err(StartError::part)??;
        Ok(Backend { address: FILE.to_owned(), ..Backend::new(JournalPlace::File, opened) })
    }
}
