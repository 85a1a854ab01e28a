//! The status and the metrics of a journal in PostgreSQL.

use journal::remote::Outage;
use observe::exposition::{Exposition, Type};
use observe::journal::SharedJournal;
use observe::latencies::Latencies;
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
        for (name, help, latency) in [
            (
                "meridian_postgres_append_duration_seconds",
                "From sending an append to the database's answer.",
                &stats.append,
            ),
            (
                "meridian_postgres_barrier_duration_seconds",
                "From sending a round of reads to the end of its barrier.",
                &stats.barrier,
            ),
        ] {
            out.lone_histogram(name, help, latency);
        }
        let counters = [
            (
                "meridian_postgres_appended_bytes_total",
                "Bytes of entries that this member has appended.",
                stats.appended_bytes(),
            ),
            (
                "meridian_postgres_reconnects_total",
                "Connections to the database that had to be made again.",
                stats.reconnects(),
            ),
            (
                "meridian_postgres_reads_without_write_total",
                "Rounds of linearizable reads that have written nothing to the database's log.",
                stats.witnessed(),
            ),
            (
                "meridian_postgres_doubts_total",
                "Warnings of the server that an answer is not to be relied on.",
                stats.warnings(),
            ),
            (
                "meridian_postgres_unknown_outcomes_total",
                "Appends whose outcome was unknown at first.",
                stats.unknown_outcomes(),
            ),
            (
                "meridian_postgres_weakened_total",
                "Times the database stopped keeping acknowledged writes on a second machine.",
                stats.weakenings(),
            ),
        ];
        for (name, help, value) in counters {
            out.single(name, Type::Counter, help, value);
        }
    }
}
