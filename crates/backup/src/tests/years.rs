//! An archive with the objects of a long time.

use std::time::Duration;

use bytes::Bytes;
use journal::Slot;
use state::{Revision, Timestamp};

use super::heap::peak_of;
use super::support::{pass, simulate};
use crate::name::{Content, Name};
use crate::note::{Note, Sighting};
use crate::{Link, Point, Retention, Store, TimelineId, store};

/// The time between two checkpoints of [`add_history`].
pub(crate) const SPACING: Duration = Duration::from_hours(6);
/// The objects that [`add_history`] writes for each checkpoint.
const OBJECTS_PER_CHECKPOINT: u32 = 7;

/// Fills the archive with a timeline that has ended long ago. Only the names of its objects are
/// right.
pub(crate) async fn add_history(store: &Store, checkpoints: u32) {
    let link = |slot| Link { slot: Slot(slot), tag: slot };
    let mut names = Vec::new();
    for number in 1..=checkpoints {
        let running = SPACING * number;
        let time = Timestamp(running.as_millis() as u64);
        let point = |slot: u64| Point {
            timeline: TimelineId(1),
            link: link(slot),
            time,
            revision: Revision(slot.cast_signed()),
        };
        let name = |slot, content| Name { end: point(slot), content, key: store.key() }.to_string();

        let last = u64::from(number) * 3;
        for after in last - 3..last {
            names.push(name(after + 1, Content::Segment { after: link(after) }));
        }
        let contents = [Content::Pack(0), Content::Part(0), Content::Checkpoint { parts: 1 }];
        names.extend(contents.map(|content| name(last, content)));
        names.push(Note::Sighting(Sighting::of(point(last), running)).to_string());
    }

    for name in names {
        store::put(store.objects(), &name, Bytes::from_static(b"unread")).await.unwrap();
    }
}

/// The most memory that a member needs from its start until its first restore test, in which time
/// half of the `checkpoints` expire.
fn peak_with(checkpoints: u32) -> usize {
    let mut peak = 0;
    simulate(async |mut world| {
        world.options.proof_interval = Some(Duration::from_hours(1));
        world.options.retention = Retention::Age(SPACING * checkpoints / 2);
        add_history(&world.store, checkpoints).await;

        let world = world.restored(2).await;
        peak = peak_of(async {
            let member = world.start().await;
            member.write("a", 1).await;
            pass(20).await;
            assert!(member.archiver.stats().proof.is_some());
        })
        .await;
        let oldest = world.catalog().await.timelines().next().unwrap().start();
        assert_eq!(oldest.link.slot, Slot(u64::from(checkpoints) / 2 * 3));
    });
    peak
}

#[test]
fn a_year_of_objects_takes_less_than_half_of_a_small_memory_limit() {
    const YEAR: usize = 242_000;
    const CHECKPOINTS: u32 = 1080;

    let objects = (CHECKPOINTS * OBJECTS_PER_CHECKPOINT) as usize;
    let per_object = (peak_with(CHECKPOINTS) - peak_with(2)) / objects;
    assert!(per_object * YEAR < 64 << 20, "{per_object} bytes for each object");
}
