//! The status and the metrics of a journal in Azure Cosmos DB.

use cosmos_journal::{CosmosJournal, Purpose, Throughput};
use journal::remote::Outage;
use observe::exposition::Exposition;
use observe::journal::{SharedJournal, Spending};
use observe::latencies::Latencies;
use observe::series;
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

    fn spending(&self) -> Option<Spending> {
        let stats = self.0.stats();
        Some(Spending {
            requests: Purpose::ALL.into_iter().map(|purpose| stats.requests(purpose)).sum(),
            units: Purpose::ALL.into_iter().map(|purpose| stats.charge(purpose)).sum(),
            units_per_second: stats.spent_recently(),
        })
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
    out.write_histogram(series::COSMOS_APPEND_DURATION_SECONDS, &stats.append);
    out.write_histogram(series::COSMOS_TAIL_DURATION_SECONDS, &stats.tail);
}

fn charges(journal: &CosmosJournal, out: &mut Exposition) {
    let stats = journal.stats();
    out.begin(series::COSMOS_REQUESTS_TOTAL);
    for purpose in Purpose::ALL {
        out.sample(series::COSMOS_REQUESTS_TOTAL, [purpose.name()], stats.requests(purpose));
    }
    out.begin(series::COSMOS_REQUEST_UNITS_TOTAL);
    for purpose in Purpose::ALL {
        out.sample(series::COSMOS_REQUEST_UNITS_TOTAL, [purpose.name()], stats.charge(purpose));
    }
    out.write(series::COSMOS_THROTTLED_TOTAL, stats.throttles());
    out.write(series::COSMOS_APPENDED_BYTES_TOTAL, stats.appended_bytes());
    out.write(series::COSMOS_UNKNOWN_OUTCOMES_TOTAL, stats.unknown_outcomes());
    out.write(series::COSMOS_THROTTLED_SECONDS_TOTAL, stats.throttled_for().as_secs_f64());
}

fn limits(journal: &CosmosJournal, out: &mut Exposition) {
    out.write(series::COSMOS_SPENT_REQUEST_UNITS, journal.stats().spent_recently());
    let throughput = journal.throughput();
    let Some(most) = throughput.max_rate() else { return };
    out.begin(series::COSMOS_THROUGHPUT_REQUEST_UNITS);
    out.sample(series::COSMOS_THROUGHPUT_REQUEST_UNITS, [kind(throughput)], most);
}

const fn kind(throughput: Throughput) -> &'static str {
    if matches!(throughput, Throughput::Autoscale(_)) { "autoscale" } else { "manual" }
}
