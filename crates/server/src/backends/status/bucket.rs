//! The status and the metrics of a journal in a bucket.

use journal::remote::Outage;
use object_journal::{BucketJournal, Operation};
use observe::exposition::{Exposition, Type};
use observe::journal::SharedJournal;
use observe::latencies::Latencies;

use super::Status;

impl SharedJournal for Status<BucketJournal> {
    fn guarantee(&self) -> String {
        format!("object store at {}: a write is as durable as the bucket", self.0.store_name())
    }

    fn tail_latencies(&self) -> Latencies {
        Latencies::read([&self.0.stats().client.tail])
    }

    fn outage(&self) -> Option<Outage> {
        self.0.stats().client.outage()
    }

    fn expose(&self, out: &mut Exposition) {
        let stats = self.0.stats();
        for (name, help, latency) in [
            (
                "meridian_bucket_append_duration_seconds",
                "Time to append an entry.",
                &stats.client.append,
            ),
            (
                "meridian_bucket_tail_duration_seconds",
                "Time to find the end of the journal for linearizable reads.",
                &stats.client.tail,
            ),
        ] {
            out.lone_histogram(name, help, latency);
        }
        let name = "meridian_bucket_requests_total";
        out.head(name, Type::Counter, "Requests to the bucket of the journal.");
        for operation in Operation::ALL {
            out.value(name, &[("operation", operation.name())], stats.requests(operation));
        }
        for (name, help, value) in [
            ("meridian_bucket_failed_requests_total", "Requests that failed.", stats.failures()),
            (
                "meridian_bucket_appended_bytes_total",
                "Bytes of entries that this member has appended.",
                stats.client.appended_bytes(),
            ),
            (
                "meridian_bucket_unknown_outcomes_total",
                "Appends whose outcome was unknown at first.",
                stats.client.unknown_outcomes(),
            ),
        ] {
            out.single(name, Type::Counter, help, value);
        }
    }
}
