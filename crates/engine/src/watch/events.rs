//! The events of one response, read from history by the stream that sends them.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use state::{DamagedValue, KeyValue, KvRef, Pause, Turn, View};

use super::batch::{Batch, Run};
use super::watcher::WatchSpec;
use crate::held_views::HeldView;

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EventKind {
    /// The key was created or updated.
    Put,
    /// The key was deleted.
    Delete,
}

/// One change to one key, borrowed from history.
#[derive(Clone, Copy, Debug)]
pub struct EventRef<'a> {
    /// The new version. For a delete it is a tombstone, which has only a key and a revision.
    pub kv: KvRef<'a>,
    /// The previous version, if it was requested, existed and is not compacted.
    pub prev_kv: Option<KvRef<'a>>,
}

/// A copy of an [`EventRef`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Put or delete.
    pub kind: EventKind,
    /// The new version.
    pub kv: KeyValue,
    /// The previous version.
    pub prev_kv: Option<KeyValue>,
}

/// The reason for which events cannot be copied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EventsLost {
    /// They were compacted while they waited; see [`HeldView`].
    #[error("the events were compacted before they were read")]
    Compacted,
    /// One has a value that cannot be read.
    #[error("{0}")]
    Unreadable(Box<DamagedValue>),
}

/// A reader of the events of one response, of which there is at least one. A clone goes on from the
/// same place.
#[derive(Clone, Debug)]
pub struct Events {
    batch: Arc<Batch>,
    spec: WatchSpec,
    fragment_bytes: Option<usize>,
    /// The rest of the run that is being read.
    run: Run,
    /// The index of the run after it.
    next_run: usize,
}

impl Events {
    pub(super) fn new(batch: Arc<Batch>, spec: WatchSpec, max_response_bytes: usize) -> Self {
        let run = batch.changes.runs[0];
        let fragment_bytes = spec.fragment.then_some(max_response_bytes);
        Self { batch, spec, fragment_bytes, run, next_run: 1 }
    }

    /// The number of all events, read or not.
    #[must_use]
    pub fn count(&self) -> usize {
        self.batch.len_for(&self.spec)
    }

    /// The size below which the response must stay by being split into fragments, if the watcher
    /// allows that.
    #[must_use]
    pub const fn fragment_bytes(&self) -> Option<usize> {
        self.fragment_bytes
    }

    /// The place for the encoding of all events, if they are few and other watchers get exactly the
    /// same.
    #[must_use]
    pub fn shared_encoding(&self) -> Option<&OnceLock<Bytes>> {
        let encodings = self.batch.encodings.as_ref()?;
        let may_be_split = self.fragment_bytes.is_some_and(|bytes| bytes <= self.batch.size());
        if may_be_split || self.count() < self.batch.len() {
            return None;
        }
        Some(if self.spec.prev_kv { &encodings.with_prev_kv } else { &encodings.without_prev_kv })
    }

    /// The source of the views for [`Events::visit`].
    #[must_use]
    pub fn view(&self) -> &HeldView {
        &self.batch.view
    }

    /// Passes the remaining events to `take`, in their order. An event for which `take` fails is
    /// the first of the next call.
    ///
    /// # Errors
    /// The error of `take`, or [`Pause::TurnOver`].
    pub fn visit<'v, E: From<Pause>>(
        &mut self,
        view: &'v View,
        turn: &mut Turn,
        mut take: impl FnMut(&EventRef<'v>, &mut Turn) -> Result<(), E>,
    ) -> Result<(), E> {
        loop {
            for kv in view.events_starting_at(self.run.first).take(self.run.count) {
                let is_filtered = if kv.tombstone { self.spec.no_delete } else { self.spec.no_put };
                if !is_filtered {
                    let prev_kv = if self.spec.prev_kv { view.previous_of(&kv) } else { None };
                    take(&EventRef { kv, prev_kv }, turn)?;
                }
                self.run = Run { first: kv.at().successor(), count: self.run.count - 1 };
                turn.spend(1)?;
            }

            let Some(run) = self.batch.changes.runs.get(self.next_run) else { return Ok(()) };
            self.run = *run;
            self.next_run += 1;
        }
    }

    /// Copies the remaining events, for a caller that knows them to be few. May wait for the disk.
    ///
    /// # Errors
    /// If they can no longer be read.
    pub fn to_vec(&self) -> Result<Vec<Event>, EventsLost> {
        let view = self.view().get().ok_or(EventsLost::Compacted)?;
        let mut events = Vec::new();
        let copied = self.clone().visit(&view, &mut Turn::endless(), |event, turn| {
            let kind = if event.kv.tombstone { EventKind::Delete } else { EventKind::Put };
            let prev_kv = event.prev_kv.map(|kv| turn.copy(&kv)).transpose()?;
            events.push(Event { kind, kv: turn.copy(&event.kv)?, prev_kv });
            Ok(())
        });
        match copied {
            Ok(()) => Ok(events),
            Err(Pause::Unreadable(record)) => Err(EventsLost::Unreadable(record)),
            Err(Pause::TurnOver) => unreachable!("an endless turn does not end"),
        }
    }
}
