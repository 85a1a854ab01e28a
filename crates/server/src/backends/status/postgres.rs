//! The status and the metrics of a journal in PostgreSQL.

use journal::remote::Outage;
use observe::exposition::Exposition;
use observe::journal::SharedJournal;
use observe::latencies::Latencies;
use observe::series;
use postgres_journal::PostgresJournal;

use super::Status;

impl SharedJournal for Status<PostgresJournal> {
    fn guarantee(&self) -> String {
        self.0.guarantee().to_string()
    }

    fn tail_latencies(&self) -> Latencies {
        Latencies::read([&self.0.stats().tail])
    }

    fn outage(&self) -> Option<Outage> {
        self.0.stats().outage()
    }

    fn expose(&self, out: &mut Exposition) {
        let stats = self.0.stats();
        out.write_histogram(series::POSTGRES_APPEND_DURATION_SECONDS, &stats.append);
        out.write_histogram(series::POSTGRES_BARRIER_DURATION_SECONDS, &stats.barrier);
        out.write(series::POSTGRES_APPENDED_BYTES_TOTAL, stats.appended_bytes());
        out.write(series::POSTGRES_RECONNECTS_TOTAL, stats.reconnects());
        out.write(series::POSTGRES_READS_WITHOUT_WRITE_TOTAL, stats.witnessed());
        out.write(series::POSTGRES_DOUBTS_TOTAL, stats.warnings());
        out.write(series::POSTGRES_UNKNOWN_OUTCOMES_TOTAL, stats.unknown_outcomes());
        out.write(series::POSTGRES_WEAKENED_TOTAL, stats.weakenings());
    }
}
