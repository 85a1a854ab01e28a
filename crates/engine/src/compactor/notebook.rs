//! Remembers across starts which revision the store had at some earlier times.
//!
//! A checkpoint has only the time of its last entry. A store that starts again more often than its
//! retention lasts, each time from a young checkpoint, would thus never know a revision to be old
//! enough. So the compactor keeps a few notes in a file beside the checkpoints.
//!
//! The file is not synced, and does not move with the store. Without it, a compaction comes later.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use state::{Revision, Timestamp};
use storage::Spawner;
use storage::checkpoint::REVISION_TIMES;
use tokio::sync::oneshot;

/// At most this many notes span the retention.
const MAX_NOTES: u64 = 64;

/// Says that the store had reached `revision` at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Note {
    pub(super) at: Timestamp,
    pub(super) revision: Revision,
}

/// The notes of one member, the oldest first. The compactor owns it.
pub(crate) struct Notebook {
    /// `None` for a member without a data directory.
    path: Option<PathBuf>,
    spawner: Arc<dyn Spawner>,
    /// `None` until the file has been read.
    notes: Option<Vec<Note>>,
}

impl Notebook {
    pub(crate) fn new(folder: Option<&Path>, spawner: Arc<dyn Spawner>) -> Self {
        Self { path: folder.map(|folder| folder.join(REVISION_TIMES)), spawner, notes: None }
    }

    /// Notes the `present`, and returns the newest revision that was noted before `limit`.
    pub(super) async fn turn(&mut self, present: Note, limit: Timestamp) -> Option<Revision> {
        let before = match self.notes.take() {
            Some(notes) => notes,
            None => self.with_file(read).await.unwrap_or_default(),
        };

        let notes = updated(&before, present, limit);
        if notes != before {
            let text = text(&notes);
            self.with_file(move |path| write(path, &text)).await;
        }

        let oldest = self.notes.insert(notes).first()?;
        (oldest.at < limit).then_some(oldest.revision)
    }

    /// Runs `work` on another thread. `None` if there is no folder or no thread.
    async fn with_file<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> T + Send + 'static,
    ) -> Option<T> {
        let path = self.path.clone()?;
        let (done, result) = oneshot::channel();
        self.spawner.run("notebook", Box::new(move || drop(done.send(work(&path))))).ok()?;
        result.await.ok()
    }
}

/// The notes that are still of use, of which only the first may be older than `limit`.
fn updated(notes: &[Note], present: Note, limit: Timestamp) -> Vec<Note> {
    // A note from the future is of a history that has been undone, or of a clock that was wrong.
    let is_past = |note: &Note| note.at <= present.at && note.revision <= present.revision;
    let mut notes: Vec<_> = notes.iter().copied().filter(is_past).collect();

    let old = notes.partition_point(|note| note.at < limit);
    notes.drain(..old.saturating_sub(1));

    let spacing = (present.at.0 - limit.0) / MAX_NOTES;
    let is_news =
        |last: &Note| present.revision > last.revision && present.at.0 - last.at.0 > spacing;
    if notes.last().is_none_or(is_news) {
        notes.push(present);
    }
    notes
}

fn read(path: &Path) -> Vec<Note> {
    fs::read_to_string(path).ok().and_then(|text| parse(&text)).unwrap_or_default()
}

fn write(path: &Path, text: &str) {
    // The folder does not exist before the first checkpoint. Its parent is not made here, because
    // the store may just have been removed.
    drop(path.parent().map(fs::create_dir));
    if let Err(error) = fs::write(path, text) {
        tracing::debug!(file = %path.display(), %error, "cannot note the times of revisions");
    }
}

fn text(notes: &[Note]) -> String {
    let line = |note: &Note| format!("{} {}\n", note.at.0, note.revision.0);
    let lines: String = notes.iter().map(line).collect();
    format!("{lines}checksum {:08x}\n", crc32c::crc32c(lines.as_bytes()))
}

fn parse(text: &str) -> Option<Vec<Note>> {
    let note = |line: &str| {
        let (at, revision) = line.split_once(' ')?;
        Some(Note { at: Timestamp(at.parse().ok()?), revision: Revision(revision.parse().ok()?) })
    };
    let notes: Vec<_> = text.lines().map_while(note).collect();
    // Writing the text again tests its checksum and its exact form at once.
    (self::text(&notes) == text).then_some(notes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(at: u64, revision: i64) -> Note {
        Note { at: Timestamp(at), revision: Revision(revision) }
    }

    #[test]
    fn a_stored_file_is_read_and_a_damaged_one_is_not() {
        let stored = "1767225600000 7\n1767229200000 912\nchecksum b292d292\n";
        let notes = vec![note(1_767_225_600_000, 7), note(1_767_229_200_000, 912)];
        assert_eq!(parse(stored), Some(notes));
        assert_eq!(parse(&stored.replace("912", "913")), None);
        assert_eq!(parse(&stored[..16]), None);
    }

    #[test]
    fn the_notes_stay_few_and_reach_back_to_the_limit() {
        let mut notes = Vec::new();
        for now in 10_000..30_000 {
            notes = updated(&notes, note(now, now as i64), Timestamp(now - 6_400));
            assert!(notes.len() as u64 <= MAX_NOTES + 1);
        }
        assert!((23_499..23_599).contains(&notes[0].at.0), "{notes:?}");

        let after_a_restore = note(30_000, 5);
        assert_eq!(updated(&notes, after_a_restore, Timestamp(23_600)), [after_a_restore]);
    }
}
