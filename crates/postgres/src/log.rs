//! The state of one journal that does not depend on a connection: its name, the server that it may
//! append to, and its trim progress.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::continuity::Seen;
use crate::failure::{Failure, FailureKind};
use crate::lifetime::Lifetime;
use crate::link::Link;
use crate::pace::Pace;
use crate::query::{SqlResult, Value};
use crate::stats::Stats;
use crate::stillness::Stillness;

/// Longest name of a log.
const MAX_NAME: usize = 200;

/// How far a log was trimmed, and how much of it was removed since the last vacuum.
#[derive(Default)]
pub(crate) struct Removal {
    /// The first slot that is kept.
    pub(crate) first: AtomicU64,
    /// Slots below have been removed.
    pub(crate) cleared: AtomicU64,
    /// The number of rows that were deleted since the last vacuum.
    pub(crate) removed: AtomicU64,
}

/// A log as one journal sees it.
pub(crate) struct Log {
    pub(crate) name: Arc<str>,
    pub(crate) stats: Arc<Stats>,
    pub(crate) seen: Arc<Seen>,
    /// If set, appends go only to a server with these tables and this timeline.
    pub(crate) admitted: watch::Sender<Option<Lifetime>>,
    pub(crate) stillness: Mutex<Stillness>,
    pub(crate) removal: Removal,
    pub(crate) pace: Pace,
}

impl Log {
    pub(crate) fn new(name: &str, stats: Arc<Stats>) -> Result<Self, Failure> {
        if name.is_empty() || name.len() > MAX_NAME || name.contains('\0') {
            let why = format!("a log's name has 1 to {MAX_NAME} bytes and no zero among them");
            return Err(Failure::new(FailureKind::Local, why));
        }
        let name: Arc<str> = name.into();
        Ok(Self {
            seen: Arc::new(Seen::new(Arc::clone(&name))),
            name,
            stats,
            admitted: watch::Sender::new(None),
            stillness: Mutex::default(),
            removal: Removal::default(),
            pace: Pace::new(),
        })
    }

    /// The log's name, as the first parameter of most statements.
    pub(crate) fn text(&self) -> Value {
        Value::Text(Arc::clone(&self.name))
    }

    /// Fails if appends may not go to the server of `link` yet.
    ///
    /// A promoted or restored server may lack entries that no member remembers. An append there
    /// would give out their revisions again, so the member must first decide whether a new timeline
    /// begins. A mere restart does not hold appends back.
    pub(crate) fn check_admitted(&self, link: &Link) -> SqlResult<()> {
        let history = |lifetime: Lifetime| (lifetime.tables, lifetime.timeline);
        match (*self.admitted.borrow(), link.lifetime) {
            (Some(admitted), Some(found)) if history(admitted) != history(found) => {
                let why = "the server was promoted or restored; appends wait until the member has \
                           checked it";
                Err(Failure::new(FailureKind::Unreachable, why))
            }
            _ => Ok(()),
        }
    }

    /// Completes once [`Self::check_admitted`] passes.
    pub(crate) async fn admission(&self, link: &Link) {
        let mut admitted = self.admitted.subscribe();
        while self.check_admitted(link).is_err() && admitted.changed().await.is_ok() {}
    }
}

/// The failure of a request for a log that was erased.
pub(crate) fn gone() -> Failure {
    Failure::new(FailureKind::Schema, "the log is no longer in the database")
}
