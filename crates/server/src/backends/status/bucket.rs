//! The status and the metrics of a journal in a bucket.

use journal::remote::Outage;
use object_journal::{BucketJournal, Operation};
use observe::exposition::Exposition;
use observe::journal::SharedJournal;
use observe::latencies::Latencies;
use observe::series;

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
        out.write_histogram(series::BUCKET_APPEND_DURATION_SECONDS, &stats.client.append);
        out.write_histogram(series::BUCKET_TAIL_DURATION_SECONDS, &stats.client.tail);
        out.begin(series::BUCKET_REQUESTS_TOTAL);
        for operation in Operation::ALL {
            out.sample(
                series::BUCKET_REQUESTS_TOTAL,
                [operation.name()],
                stats.requests(operation),
            );
        }
        out.write(series::BUCKET_FAILED_REQUESTS_TOTAL, stats.failures());
        out.write(series::BUCKET_APPENDED_BYTES_TOTAL, stats.client.appended_bytes());
        out.write(series::BUCKET_UNKNOWN_OUTCOMES_TOTAL, stats.client.unknown_outcomes());
    }
}
