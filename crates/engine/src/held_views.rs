//! Bounds what slow readers keep from being freed.
//!
//! A response is made from a view while its client reads it. Meanwhile values move to disk and
//! history is compacted, and the view alone keeps the old records. A client that stops reading
//! would keep them for ever. So a response does not own its view: it has a [`HeldView`], which the
//! commit loop may exchange for the newest one. That shows the same records until they are
//! compacted. Only then can a reader lose its view.

use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use state::{Retained, Revision, View};

/// The list is pruned of dropped readers when it has grown by this many since the last time.
const PRUNE_AFTER: usize = 1024;

/// The view of one reader, or of several that were started together. Clones share it.
#[derive(Clone)]
pub struct HeldView(Arc<Hold>);

/// What a reader shares with the commit loop. The loop's reference is weak, so a reader that ends
/// frees its view at once.
struct Hold {
    /// `None` once it has been taken away.
    view: Mutex<Option<Arc<View>>>,
    /// The oldest revision that the reader needs; `None` if it can use no other view.
    oldest: Option<Revision>,
    /// Set by the reader, and cleared by [`HeldViews::limit`].
    used: AtomicBool,
    /// Tells a reader that does not come back by itself that its view was taken.
    on_release: Option<Box<dyn Fn() + Send + Sync>>,
}

impl HeldView {
    /// The view for the reader's next turn; `None` if it was taken away. Do not keep it while
    /// waiting for a client.
    #[must_use]
    pub fn get(&self) -> Option<Arc<View>> {
        self.0.used.store(true, Relaxed);
        self.0.view.lock().clone()
    }
}

impl fmt::Debug for HeldView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HeldView").field("oldest", &self.0.oldest).finish_non_exhaustive()
    }
}

/// What readers may retain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tolerance {
    /// The bytes of memory, for all of them together.
    pub(crate) memory: u64,
    /// The time for which one that does not read may keep replaced value files on the disk.
    pub(crate) idle: Duration,
}

/// All held views of one store. Clones share them.
#[derive(Clone, Default)]
pub struct HeldViews(Arc<Mutex<List>>);

#[derive(Default)]
struct List {
    entries: Vec<Entry>,
    prune_at: usize,
    /// At the last look, readers kept replaced value files.
    keeps_files: bool,
}

struct Entry {
    hold: Weak<Hold>,
    /// When the reader was last seen to have used its view.
    used_at: Option<Duration>,
}

/// A reader as [`HeldViews::limit`] sees it.
struct Reader {
    hold: Arc<Hold>,
    view: Arc<View>,
    idle: Duration,
}

impl HeldViews {
    /// Holds `view` for a reader that needs the revisions from `oldest` on.
    #[must_use]
    pub fn hold(&self, view: Arc<View>, oldest: Revision) -> HeldView {
        self.add(view, Some(oldest), None)
    }

    /// Accounts for a reader that keeps `view` by itself and cannot change to another. `on_release`
    /// must make it give up.
    #[must_use]
    pub fn hold_fixed(
        &self,
        view: Arc<View>,
        on_release: impl Fn() + Send + Sync + 'static,
    ) -> HeldView {
        self.add(view, None, Some(Box::new(on_release)))
    }

    fn add(
        &self,
        view: Arc<View>,
        oldest: Option<Revision>,
        on_release: Option<Box<dyn Fn() + Send + Sync>>,
    ) -> HeldView {
        let used = AtomicBool::new(true);
        let hold = Arc::new(Hold { view: Mutex::new(Some(view)), oldest, used, on_release });

        let mut list = self.0.lock();
        if list.entries.len() >= list.prune_at {
            list.entries.retain(|entry| entry.hold.strong_count() > 0);
            list.prune_at = 2 * list.entries.len() + PRUNE_AFTER;
        }
        list.entries.push(Entry { hold: Arc::downgrade(&hold), used_at: None });
        HeldView(hold)
    }

    /// Brings what readers retain beside the `newest` view within the tolerance. Returns the
    /// memory that they still retain.
    pub(crate) fn limit(&self, newest: &Arc<View>, tolerance: Tolerance, now: Duration) -> u64 {
        let mut readers = self.readers(now);
        let total = sum(&retained(&readers, newest));
        self.0.lock().keeps_files = total.disk > 0;

        if basics::planted("slow-readers-keep-views") {
            return total.memory;
        }

        // A new view costs a reader some repeated work, so none gets one without need.
        if total.memory <= tolerance.memory / 2 && total.disk == 0 {
            return total.memory;
        }

        readers.retain(|reader| !reader.move_to(newest));

        // The oldest go first: what they retain beside the next one is all that taking their view
        // frees.
        let shares = retained(&readers, newest);
        let mut left = sum(&shares);
        for (reader, share) in readers.iter().zip(shares) {
            let keeps_files = reader.idle >= tolerance.idle && left.disk > 0;
            if left.memory > tolerance.memory || keeps_files {
                reader.release(left);
                left.memory -= share.memory;
            }
            left.disk -= share.disk;
        }
        left.memory
    }

    /// True if [`HeldViews::limit`] must be called again even if the store does not change, because
    /// a reader may turn out to be idle.
    pub(crate) fn keeps_files(&self) -> bool {
        self.0.lock().keeps_files
    }

    /// The readers that still have a view, the oldest view first.
    fn readers(&self, now: Duration) -> Vec<Reader> {
        let mut readers = Vec::new();
        self.0.lock().entries.retain_mut(|entry| {
            let Some(hold) = entry.hold.upgrade() else { return false };
            let Some(view) = hold.view.lock().clone() else { return false };
            if hold.used.swap(false, Relaxed) {
                entry.used_at = Some(now);
            }
            let idle = now.saturating_sub(entry.used_at.unwrap_or(now));
            readers.push(Reader { hold, view, idle });
            true
        });
        readers.sort_by_key(|reader| reader.view.revision());
        readers
    }
}

impl Reader {
    /// Gives the reader the newest view if that has all that it needs.
    fn move_to(&self, newest: &Arc<View>) -> bool {
        // The reader's own view may be compacted just as far and still have the records, because
        // they are removed later.
        let moves = self.hold.oldest.is_some_and(|oldest| newest.compact_revision() <= oldest);
        if moves {
            *self.hold.view.lock() = Some(Arc::clone(newest));
        }
        moves
    }

    /// Takes the reader's view away, which ends its response.
    fn release(&self, retained: Retained) {
        tracing::warn!(
            revision = %self.view.revision(),
            memory = retained.memory,
            disk = retained.disk,
            idle = ?self.idle,
            "ending a response that is read too slowly and keeps old data from being freed"
        );
        *self.hold.view.lock() = None;
        if let Some(on_release) = &self.hold.on_release {
            on_release();
        }
    }
}

/// What each reader retains beside the next one. A segment exists for one stretch of time, so this
/// counts it once.
fn retained(readers: &[Reader], newest: &Arc<View>) -> Vec<Retained> {
    let newer = readers.iter().skip(1).map(|reader| &reader.view).chain([newest]);
    let beside = |(reader, newer): (&Reader, &Arc<View>)| {
        if Arc::ptr_eq(&reader.view, newer) {
            return Retained::default();
        }
        reader.view.retained_beside(newer)
    };
    readers.iter().zip(newer).map(beside).collect()
}

fn sum(shares: &[Retained]) -> Retained {
    Retained {
        memory: shares.iter().map(|share| share.memory).sum(),
        disk: shares.iter().map(|share| share.disk).sum(),
    }
}

#[cfg(test)]
mod tests {
    use state::{LeaseId, Mvcc};

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Overwrites one key with `mebibytes` of values.
    fn write(mvcc: &mut Mvcc, mebibytes: u64) -> Arc<View> {
        for _ in 0..mebibytes {
            mvcc.put(b"key", &vec![0; MIB as usize], LeaseId::NONE);
            mvcc.commit();
        }
        Arc::new(mvcc.view())
    }

    fn compact(mvcc: &mut Mvcc, revision: Revision) -> Arc<View> {
        mvcc.compact(revision).unwrap();
        while mvcc.maintain(usize::MAX) {}
        Arc::new(mvcc.view())
    }

    fn limit(views: &HeldViews, newest: &Arc<View>, mebibytes: u64) {
        let tolerance = Tolerance { memory: mebibytes * MIB, idle: Duration::MAX };
        views.limit(newest, tolerance, Duration::ZERO);
    }

    #[test]
    fn a_reader_gets_the_newest_view_if_that_has_its_revision() {
        let mut mvcc = Mvcc::new();
        let views = HeldViews::default();
        let old = write(&mut mvcc, 10);
        let held = views.hold(Arc::clone(&old), old.revision());
        let newest = compact(&mut mvcc, old.revision());

        limit(&views, &newest, 100);
        assert!(Arc::ptr_eq(&held.get().unwrap(), &old), "there is no need");
        limit(&views, &newest, 4);
        assert!(Arc::ptr_eq(&held.get().unwrap(), &newest));
    }

    #[test]
    fn a_reader_keeps_records_that_are_compacted_but_not_yet_removed() {
        let mut mvcc = Mvcc::new();
        let views = HeldViews::default();
        let needed = write(&mut mvcc, 1).revision();
        let last = write(&mut mvcc, 9).revision();
        mvcc.compact(last).unwrap();
        let own = Arc::new(mvcc.view());
        let held = views.hold(Arc::clone(&own), needed);

        while mvcc.maintain(usize::MAX) {}
        limit(&views, &Arc::new(mvcc.view()), 12);
        assert!(Arc::ptr_eq(&held.get().unwrap(), &own));
    }

    #[test]
    fn only_as_many_compacted_readers_lose_their_view_as_the_tolerance_demands() {
        let mut mvcc = Mvcc::new();
        let views = HeldViews::default();
        let mut held = Vec::new();
        for _ in 0..3 {
            let view = write(&mut mvcc, 10);
            held.push(views.hold(Arc::clone(&view), view.revision()));
            compact(&mut mvcc, view.revision());
        }
        let newest = write(&mut mvcc, 2).revision();
        let newest = compact(&mut mvcc, newest);

        let have_views = || held.iter().map(|held| held.get().is_some()).collect::<Vec<_>>();
        limit(&views, &newest, 40);
        assert_eq!(have_views(), [true, true, true]);
        limit(&views, &newest, 25);
        assert_eq!(have_views(), [false, true, true]);
        limit(&views, &newest, 5);
        assert_eq!(have_views(), [false, false, false]);
    }

    #[test]
    fn a_fixed_reader_is_told_to_give_up() {
        let mut mvcc = Mvcc::new();
        let views = HeldViews::default();
        let old = write(&mut mvcc, 10);
        let told = Arc::new(AtomicBool::new(false));
        let tell = Arc::clone(&told);
        let _held = views.hold_fixed(Arc::clone(&old), move || tell.store(true, Relaxed));

        limit(&views, &compact(&mut mvcc, old.revision()), 4);
        assert!(told.load(Relaxed));
    }
}
