//! The metrics of the archive.

use backup::Archiver;
use observe::exposition::Exposition;
use observe::series;

/// Writes the archiver's numbers. A member without an archive has none of these series.
pub fn expose_archive(archiver: &Archiver, out: &mut Exposition) {
    let stats = archiver.stats();
    let lag = archiver.lag().as_secs_f64();
    out.write(series::ARCHIVE_LAG_SECONDS, lag);
    out.write(series::ARCHIVE_REVISION, stats.archived.revision);
    out.write(series::ARCHIVE_SIZE_BYTES, stats.stored_bytes);
    out.write(series::ARCHIVE_UPLOADED_BYTES_TOTAL, stats.uploaded_bytes);
    out.write(series::ARCHIVE_FAILURES_TOTAL, stats.failures);

    let proved = stats.proof.map_or(0.0, |proof| proof.time.0 as f64 / 1000.0);
    out.write(series::ARCHIVE_PROOF_TIME_SECONDS, proved);
    let interval = archiver.options().proof_interval.unwrap_or_default().as_secs_f64();
    out.write(series::ARCHIVE_PROOF_INTERVAL_SECONDS, interval);
    out.write(series::ARCHIVE_PROOF_FAILURES_TOTAL, stats.proof_failures);
}
