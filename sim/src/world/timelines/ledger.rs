//! The oracle: all that anyone was told about each revision, in any timeline of any site.

use std::collections::BTreeMap;
use std::fmt::Debug;

use engine::Engine;
use parking_lot::Mutex;
use state::{Revision, StoredValues, View};

use crate::runtime::capture;
use crate::runtime::trace::Trace;

/// The keys that clients write.
pub(super) const KEYS: [&str; 8] = ["/a/1", "/a/2", "/a/3", "/a/4", "/b/1", "/b/2", "/b/3", "/b/4"];

/// The keys of a store and their values. No two puts of a run have the same value.
pub(super) type Content = BTreeMap<String, String>;

/// What one revision has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) key: String,
    /// `None` for a delete.
    pub(super) value: Option<String>,
}

/// Reports a finding when it is told two different things about one revision.
pub(super) struct Ledger {
    contents: Mutex<BTreeMap<Revision, Statement<Content>>>,
    changes: Mutex<BTreeMap<Revision, Statement<Change>>>,
    trace: Trace,
}

struct Statement<T> {
    what: T,
    source: String,
}

impl Ledger {
    pub(super) fn new(trace: &Trace) -> Self {
        Self { contents: Mutex::default(), changes: Mutex::default(), trace: trace.clone() }
    }

    /// Notes that `source` gives the store this content at `revision`.
    pub(super) fn note_content(&self, revision: Revision, content: &Content, source: &str) {
        self.note(&mut self.contents.lock(), revision, content, source);
    }

    /// Notes that `source` gives `revision` to this change.
    pub(super) fn note_change(&self, revision: Revision, change: &Change, source: &str) {
        self.note(&mut self.changes.lock(), revision, change, source);
    }

    /// Notes what a client can read from `view`: the newest revision, and the oldest, with which a
    /// timeline begins.
    pub(super) fn note_view(&self, view: &View, source: &str) {
        for revision in [view.compact_revision().max(Revision::FIRST), view.revision()] {
            self.note_content(revision, &content_at(view, revision), source);
        }

        for record in KEYS.iter().filter_map(|key| view.get(key.as_bytes())) {
            let record = record.to_owned();
            let change = Change { key: text(&record.key), value: Some(text(&record.value)) };
            self.note_change(record.mod_revision, &change, source);
        }
    }

    /// The content at `revision`, if anyone has seen it.
    pub(super) fn content_of(&self, revision: Revision) -> Option<Content> {
        self.contents.lock().get(&revision).map(|statement| statement.what.clone())
    }

    /// The revisions whose content is known, up to `last`.
    pub(super) fn known_up_to(&self, last: Revision) -> Vec<Revision> {
        self.contents.lock().range(..=last).map(|(revision, _)| *revision).collect()
    }

    fn note<T: Clone + Debug + PartialEq>(
        &self,
        known: &mut BTreeMap<Revision, Statement<T>>,
        revision: Revision,
        what: &T,
        source: &str,
    ) {
        self.trace.sum(&[revision.0.cast_unsigned()], source.as_bytes());
        let statement = || Statement { what: what.clone(), source: source.to_owned() };
        let first = known.entry(revision).or_insert_with(statement);
        if first.what != *what {
            capture::fail(format!(
                "revision {revision} has two contents: {} had {:?}, and {source} has {what:?}",
                first.source, first.what
            ));
        }
    }
}

/// True if a read of `view` fails because its member cannot get a value file that it has started
/// without. Any other value that cannot be read is a finding.
pub(super) fn lacks_values(engine: &Engine, view: &View) -> bool {
    // A file whose pack is gone counts as awaited until its values are healed.
    let is_awaiting = engine.status().values.awaited > 0;
    StoredValues::of(view).damaged().any(|value| value.is_passing || is_awaiting)
}

/// The content of `view` at its newest revision.
pub(super) fn content(view: &View) -> Content {
    content_at(view, view.revision())
}

fn content_at(view: &View, revision: Revision) -> Content {
    let read = |key: &str| view.get_at(key.as_bytes(), revision).expect("a revision of the view");
    let records = KEYS.into_iter().filter_map(read).map(|record| record.to_owned());
    records.map(|record| (text(&record.key), text(&record.value))).collect()
}

/// A key or a value without its padding.
pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.trim_ascii_end()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_second_content_of_one_revision_is_a_finding() {
        let ledger = Ledger::new(&Trace::new(false));
        let with = |value: &str| Content::from([("/a/1".to_owned(), value.to_owned())]);
        ledger.note_content(Revision(5), &with("one"), "a read");
        ledger.note_content(Revision(5), &with("one"), "a watch");
        ledger.note_content(Revision(6), &with("other"), "a read");
        assert!(capture::take_failures().is_empty());

        ledger.note_content(Revision(5), &with("other"), "a restore");
        assert!(capture::take_failures()[0].starts_with("revision 5 has two contents: a read had"));
    }
}
