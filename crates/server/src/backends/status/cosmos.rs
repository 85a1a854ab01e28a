//! The status and the metrics of a journal in Azure Cosmos DB.

use cosmos_journal::{CosmosJournal, Purpose, Throughput};
use journal::remote::Outage;
use observe::exposition::{Exposition, Type};
use observe::journal::SharedJournal;
use observe::latencies::Latencies;
use wire::doctor::Detail;

use super::Status;

impl SharedJournal for Status<CosmosJournal> {
    fn guarantee(&self) -> String {
        let stats = self.0.stats();
        format!(
            "Azure Cosmos DB: {}; throughput {}, of which this member spends {:.1} RU/s",
            self.0.guarantee(),
            self.0.throughput(),
            stats.spent_recently()
        )
    }

    fn tail_latencies(&self) -> Latencies {
        Latencies::read([&self.0.stats().tail])
    }

    fn outage(&self) -> Option<Outage> {
        self.0.stats().outage()
    }

    fn throttled_requests(&self) -> u64 {
        self.0.stats().throttles()
    }

    fn details(&self) -> Vec<Detail> {
        let stats = self.0.stats();
        let detail = |name: &str, text| Detail { name: name.to_owned(), text };

        let spent = stats.spent_recently();
        let throughput = self.0.throughput();
        let share = throughput.max_rate().map_or_else(String::new, |most| {
            let percent = spent * 100.0 / most.max(1) as f64;
            format!(" of {most} ({}), {percent:.0} %", kind(throughput))
        });
        let spending = format!("{spent:.1} RU/s{share}, by this member");
        let mut details = vec![detail("spending", spending)];

        for purpose in Purpose::ALL.into_iter().filter(|purpose| stats.requests(*purpose) > 0) {
            let requests = stats.requests(purpose);
            let charge = stats.charge(purpose);
            let each = charge / requests as f64;
            let text = format!("{requests} requests, {charge:.1} RU, {each:.2} each");
            details.push(detail(purpose.name(), text));
        }

        let waited = stats.throttled_for().as_secs_f64();
        let throttled = format!("{} times, for {waited:.1} s in all", stats.throttles());
        details.push(detail("throttled", throttled));
        details
    }

    fn expose(&self, out: &mut Exposition) {
        latencies(&self.0, out);
        charges(&self.0, out);
        limits(&self.0, out);
    }
}

fn latencies(journal: &CosmosJournal, out: &mut Exposition) {
    let stats = journal.stats();
    for (name, help, latency) in [
        (
            "meridian_cosmos_append_duration_seconds",
            "From sending an append to the service's answer.",
            &stats.append,
        ),
        (
            "meridian_cosmos_tail_duration_seconds",
            "From asking where the log ends to the answer, which linearizable reads wait for.",
            &stats.tail,
        ),
    ] {
        out.lone_histogram(name, help, latency);
    }
}

fn charges(journal: &CosmosJournal, out: &mut Exposition) {
    let stats = journal.stats();
    let name = "meridian_cosmos_requests_total";
    out.head(name, Type::Counter, "Requests to the service, by what they were for.");
    for purpose in Purpose::ALL {
        out.value(name, &[("for", purpose.name())], stats.requests(purpose));
    }
    let name = "meridian_cosmos_request_units_total";
    out.head(name, Type::Counter, "Request units that the service charged for them.");
    for purpose in Purpose::ALL {
        out.value(name, &[("for", purpose.name())], stats.charge(purpose));
    }
    let counters = [
        (
            "meridian_cosmos_throttled_total",
            "Answers that the container's throughput is spent (429).",
            stats.throttles(),
        ),
        (
            "meridian_cosmos_appended_bytes_total",
            "Bytes of entries that this member has appended.",
            stats.appended_bytes(),
        ),
        (
            "meridian_cosmos_unknown_outcomes_total",
            "Appends whose outcome was unknown at first.",
            stats.unknown_outcomes(),
        ),
    ];
    for (name, help, value) in counters {
        out.single(name, Type::Counter, help, value);
    }
    out.single(
        "meridian_cosmos_throttled_seconds_total",
        Type::Counter,
        "Total wait that responses 429 asked for.",
        stats.throttled_for().as_secs_f64(),
    );
}

fn limits(journal: &CosmosJournal, out: &mut Exposition) {
    out.single(
        "meridian_cosmos_spent_request_units",
        Type::Gauge,
        "Request units a second that this member has spent over the last seconds.",
        journal.stats().spent_recently(),
    );
    let throughput = journal.throughput();
    let Some(most) = throughput.max_rate() else { return };
    let name = "meridian_cosmos_throughput_request_units";
    out.head(name, Type::Gauge, "Request units a second that the container may spend.");
    out.value(name, &[("kind", kind(throughput))], most);
}

const fn kind(throughput: Throughput) -> &'static str {
    if matches!(throughput, Throughput::Autoscale(_)) { "autoscale" } else { "manual" }
}
