//! A disk that another program fills and keeps full, while a client deletes and compacts.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use super::filler::{Answer, Filler, Lengths, Stage};
use crate::machine::volume::{Neighbour, Volume};

/// The data on the disk when it fills up. Deleting it frees more than the 4 MiB that a server wants
/// to see free.
const BALLAST_BYTES: u64 = 8 << 20;
const LARGE: Lengths = Lengths { key: 0, value: 64 << 10 };
/// The server sizes its reserve in the background, and can only do that while there is space.
const RESERVE_TIME: Duration = Duration::from_secs(3);

/// The puts that are tried on the full disk. If they got through, they would use up the journal's
/// part of the reserve.
const INSISTENT_PUTS: u64 = 48;
/// The deletes that precede the one that frees space. They take more than the journal's part of the
/// reserve.
const LONG_DELETES: u64 = 48;
const LONG_KEY: usize = 64 << 10;
/// The pause between them. A simulated checkpoint takes up to a second to give the journal its next
/// piece.
const DELETE_PAUSE: Duration = Duration::from_millis(200);

/// A second time shows whether the reserve was restored after the first.
const ROUNDS: u64 = 2;
const POLL: Duration = Duration::from_millis(100);

/// Has the disk filled and freed, and again while the faults of the run last.
pub(crate) async fn run(mut filler: Filler, volume: Volume) {
    for _ in 0..ROUNDS {
        fill(&mut filler, &volume).await;
        free(&mut filler, &volume).await;
        if filler.worker.workload.healed.load(Ordering::Relaxed) {
            break;
        }
    }
    filler.enter(Stage::Done);
}

async fn fill(filler: &mut Filler, volume: &Volume) {
    filler.enter(Stage::Filling);
    for _ in 0..BALLAST_BYTES / LARGE.value as u64 {
        while filler.put(LARGE).await != Answer::Accepted {}
    }
    // A crash or a pause may fall into this time, so only the time between two answers counts.
    for _ in 0..RESERVE_TIME.as_millis() / POLL.as_millis() {
        sleep(POLL).await;
        while filler.put(Lengths { key: 0, value: 0 }).await != Answer::Accepted {}
    }

    filler.enter(Stage::Refusal);
    volume.set_neighbour(Neighbour::Greedy);
    while filler.put(LARGE).await != Answer::NoSpace {}
    filler.worker.workload.net.0.lock().counts.disks_filled += 1;
    for _ in 0..INSISTENT_PUTS {
        filler.put(LARGE).await;
    }
}

async fn free(filler: &mut Filler, volume: &Volume) {
    if filler.worker.rng.chance(500) {
        filler.enter(Stage::Deletes);
        for _ in 0..LONG_DELETES {
            filler.delete_nothing(LONG_KEY).await;
            sleep(DELETE_PAUSE).await;
        }
    }

    let stays_greedy = filler.worker.rng.chance(500);
    if !stays_greedy {
        volume.set_neighbour(Neighbour::Stopped);
    }
    let before = volume.used();
    filler.delete_and_compact().await;

    // The rest may go to restore the reserve, or stay in the journal's newest segment.
    filler.enter(Stage::FreedSpace);
    while volume.used() + BALLAST_BYTES / 2 > before {
        sleep(POLL).await;
    }

    // A greedy neighbour has taken what was freed, so no put fits until it leaves.
    if stays_greedy {
        volume.set_neighbour(Neighbour::Absent);
    }
    filler.write_again().await;
    filler.worker.workload.net.0.lock().counts.disks_freed += 1;
    volume.set_neighbour(Neighbour::Absent);
}
