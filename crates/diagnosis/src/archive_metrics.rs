//! The metrics of the archive.

use backup::Archiver;
use observe::exposition::Exposition;
use observe::exposition::Type::{Counter, Gauge};

/// Writes the archiver's numbers. A member without an archive has none of these series.
pub fn expose_archive(archiver: &Archiver, out: &mut Exposition) {
    let stats = archiver.stats();
    let lag = archiver.lag().as_secs_f64();
    let help = "For how long entries have been waiting to be archived; 0 on a follower.";
    out.single("meridian_archive_lag_seconds", Gauge, help, lag);
    let help = "The newest revision that this member has archived as the leader.";
    out.single("meridian_archive_revision", Gauge, help, stats.archived.revision);
    let help = "The size of the archive when this member last listed it.";
    out.single("meridian_archive_size_bytes", Gauge, help, stats.stored_bytes);
    let help = "Bytes written to the archive.";
    out.single("meridian_archive_uploaded_bytes_total", Counter, help, stats.uploaded_bytes);
    let help = "Failed operations on the archive.";
    out.single("meridian_archive_failures_total", Counter, help, stats.failures);

    let proved = stats.proof.map_or(0.0, |proof| proof.time.0 as f64 / 1000.0);
    let help = "When the newest backup was last restored and found equal to the store; 0 if never.";
    out.single("meridian_archive_proof_time_seconds", Gauge, help, proved);
    let interval = archiver.options().proof_interval.unwrap_or_default().as_secs_f64();
    let help = "The pause between two restore tests; 0 if there are none.";
    out.single("meridian_archive_proof_interval_seconds", Gauge, help, interval);
    let help = "Restore tests that have failed or could not be made.";
    out.single("meridian_archive_proof_failures_total", Counter, help, stats.proof_failures);
}
