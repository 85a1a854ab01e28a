//! What a member's `/readyz`, `/health` and `/metrics` tell. They need no user, and etcd and older
//! releases have them too, so they stand in for a diagnosis that cannot be had.

use config::Url;
use remote::{Dialer, Failure, Page, Port};
use wire::doctor::Severity::{Critical, Warning};
use wire::doctor::{Backup, Detail, Finding, Journal, Severity, Summary};

use super::series::Series;
use crate::findings::Findings;

const ASK_DOCTOR: &str = "Run `meridian doctor` with a client URL and, if authentication is \
                          enabled, a user with the root role.";
const START_DATABASE: &str = "Start the database, or fix the connection to it. The member's log \
                              has the error, and so has `meridian doctor --local SERVER_FLAGS` on \
                              its machine, which needs no login.";

/// The program that serves the pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Product {
    /// Any release of Meridian.
    Meridian,
    /// etcd itself.
    Etcd,
}

/// The contents of one member's pages.
pub struct Pages {
    /// The program.
    pub product: Product,
    /// Its own version.
    pub version: String,
    /// `None` if the metrics lack it.
    pub member_id: Option<u64>,
    /// Lacks the places of journal and archive, and the leader unless it is this member.
    pub summary: Summary,
    /// Without subjects.
    pub(crate) findings: Vec<Finding>,
    /// True if the metrics name all of the member's findings, so that they give its verdict.
    pub(crate) has_verdict: bool,
}

impl Pages {
    /// `prefix` is put before the paths of the pages.
    pub(super) async fn fetch(
        dialer: &Dialer<'_>,
        url: &Url,
        prefix: &str,
    ) -> Result<Self, Failure> {
        let get = async |path: &str| dialer.page(url, &format!("{prefix}{path}")).await;
        let (readyz, health, metrics) =
            tokio::join!(get("/readyz?verbose"), get("/health?serializable=true"), get("/metrics"));

        // /readyz waits for a read, which takes longer than its time limit if the database hangs.
        Self::read(readyz.ok().as_ref(), health.ok().as_ref(), &metrics?)
    }

    /// A page is `None` if it could not be fetched. Fails for a member that is still starting, and
    /// for the metrics of another program.
    pub fn read(
        readyz: Option<&Page>,
        health: Option<&Page>,
        metrics: &Page,
    ) -> Result<Self, Failure> {
        if let Some(step) = readyz.and_then(Page::starting_step) {
            return Err(Failure::Starting(step.to_owned()));
        }
        let series = Series::read(&metrics.body);
        let meridian = series.label("meridian_build_info", "version");
        let (product, version) = match series.label("etcd_server_version", "server_version") {
            Some(etcd) => meridian.map_or((Product::Etcd, etcd), |own| (Product::Meridian, own)),
            None => return Err(Failure::WrongPort(Port::Foreign)),
        };
        let member_id = series.label("etcd_server_id", "server_id");
        let member_id = member_id.and_then(|id| u64::from_str_radix(id, 16).ok());

        let mut summary = figures(&series, product);
        summary.ready = match readyz {
            // Older releases of etcd have only /health.
            Some(page) if page.status == 404 => health.is_some_and(Page::is_ok),
            page => page.is_some_and(Page::is_ok),
        };
        if series.count("etcd_server_is_leader") == 1 {
            summary.leader_id = member_id.unwrap_or_default();
        }
        summary.alarms = health.map(alarms).unwrap_or_default();
        if product == Product::Meridian {
            let notes = readyz.map_or("", |page| &page.body);
            summary.journal = Some(journal(notes, &series));
            summary.encryption = notes_named(notes, &["encryption", "rotation", "key", "warning"]);
            summary.backup = backup(&series);
        }

        // A member's own findings are exact, and those from the other pages only a symptom.
        let has_verdict = series.value("meridian_verdict").is_some();
        let mut findings = published_findings(&series);
        if findings.iter().all(|finding| finding.severity() != Critical) {
            findings.extend(symptoms(readyz, &summary));
        }
        Ok(Self { product, version: version.to_owned(), member_id, summary, findings, has_verdict })
    }
}

fn figures(series: &Series<'_>, product: Product) -> Summary {
    // Each counts another of the two sizes against its quota.
    let size = match product {
        Product::Meridian => "etcd_mvcc_db_total_size_in_use_in_bytes",
        Product::Etcd => "etcd_mvcc_db_total_size_in_bytes",
    };
    Summary {
        since_ms: series.count("process_start_time_seconds").saturating_mul(1000).cast_signed(),
        revision: series.count("etcd_debugging_mvcc_current_revision").cast_signed(),
        compact_revision: series.count("etcd_debugging_mvcc_compact_revision").cast_signed(),
        keys: series.count("etcd_debugging_mvcc_keys_total"),
        leases: series.count("meridian_leases"),
        size_bytes: series.count(size),
        quota_bytes: series.count("etcd_server_quota_backend_bytes"),
        ..Summary::default()
    }
}

/// etcd's `/health` has an alarm only within its `reason`, as in `ALARM NOSPACE`.
fn alarms(health: &Page) -> Vec<String> {
    let is_raised = |alarm: &&str| health.body.contains(alarm);
    ["NOSPACE", "CORRUPT"].into_iter().filter(is_raised).map(Into::into).collect()
}

/// `/readyz` has etcd's format, in which a failed check has no code, only the text of its error.
/// etcd and every release of Meridian send `etcdserver: no leader`, on which etcd's clients match
/// too.
fn lacks_leader(reason: &str) -> bool {
    reason.contains("no leader")
}

/// The lines `[i]NAME: TEXT` of `/readyz?verbose` that have one of these names.
fn notes_named(notes: &str, names: &[&str]) -> Vec<Detail> {
    let notes = notes.lines().filter_map(|line| line.strip_prefix("[i]")?.split_once(": "));
    let notes = notes.filter(|(name, _)| names.contains(name));
    notes.map(|(name, text)| detail(name, text)).collect()
}

fn detail(name: &str, text: impl Into<String>) -> Detail {
    Detail { name: name.to_owned(), text: text.into() }
}

fn journal(notes: &str, series: &Series<'_>) -> Journal {
    let backends = [
        ("meridian_postgres_append_duration_seconds_count", "PostgreSQL"),
        ("meridian_cosmos_append_duration_seconds_count", "Cosmos DB"),
        ("meridian_bucket_append_duration_seconds_count", "bucket"),
    ];
    let backend = backends.into_iter().find(|(metric, _)| series.value(metric).is_some());

    let appends = series.count("meridian_journal_append_duration_seconds_count");
    let seconds = series.value("meridian_journal_append_duration_seconds_sum").unwrap_or_default();

    let mut details = notes_named(notes, &["journal", "level"]);
    if let Some(note) = details.iter_mut().find(|note| note.name == "journal") {
        note.name = "durability".to_owned();
    }
    details.extend(request_charges(series));
    Journal {
        backend: backend.map_or("file", |(_, name)| name).to_owned(),
        append_seconds: (appends > 0).then(|| seconds / appends as f64),
        details,
        ..Journal::default()
    }
}

/// What this member has spent in Cosmos DB. Nothing for other backends.
fn request_charges(series: &Series<'_>) -> Vec<Detail> {
    let Some(spent) = series.value("meridian_cosmos_spent_request_units") else {
        return Vec::new();
    };
    let throughput = series.all("meridian_cosmos_throughput_request_units").next();
    let share = throughput.map_or_else(String::new, |most| {
        let kind = most.label("kind").unwrap_or_default();
        format!(" of {} ({kind}), {:.0} %", most.value, spent * 100.0 / most.value.max(1.0))
    });
    let mut details = vec![detail("spending", format!("{spent:.1} RU/s{share}, by this member"))];

    for requests in series.all("meridian_cosmos_requests_total").filter(|it| it.value > 0.0) {
        let purpose = requests.label("for");
        let mut charges = series.all("meridian_cosmos_request_units_total");
        let charge = charges.find(|it| it.label("for") == purpose).map_or(0.0, |it| it.value);
        let each = charge / requests.value;
        let text = format!("{} requests, {charge:.1} RU, {each:.2} each", requests.value);
        details.push(detail(purpose.unwrap_or_default(), text));
    }

    let throttled = series.count("meridian_cosmos_throttled_total");
    let waited = series.value("meridian_cosmos_throttled_seconds_total").unwrap_or_default();
    details.push(detail("throttled", format!("{throttled} times, for {waited:.1} s in all")));
    details
}

/// Only the leader's metrics describe the archive. Those of the others stay at 0.
fn backup(series: &Series<'_>) -> Option<Backup> {
    let lag_seconds = series.value("meridian_archive_lag_seconds")?;
    if series.count("etcd_server_is_leader") != 1 {
        return Some(Backup::default());
    }
    let proven_seconds = series.count("meridian_archive_proof_time_seconds");
    Some(Backup {
        lag_seconds: Some(lag_seconds),
        proven_ms: proven_seconds.saturating_mul(1000).cast_signed(),
        ..Backup::default()
    })
}

/// The metrics have the check and the severity of each finding, but not its text. Notices are left
/// out, because they do not change the verdict and say nothing without their text.
fn published_findings(series: &Series<'_>) -> Vec<Finding> {
    let mut out = Findings::default();
    for sample in series.all("meridian_findings").filter(|sample| sample.value > 0.0) {
        let severity = sample.label("severity").map(str::to_ascii_uppercase);
        let severity = severity.and_then(|name| Severity::from_str_name(&name));
        if severity == Some(Severity::Notice) {
            continue;
        }

        let check = sample.label("check").unwrap_or_default();
        let (problem, remedy) = match check {
            // A login needs the database too, so a user would be of no help.
            "database" => ("The member cannot use the journal's database.", START_DATABASE),
            _ => ("The member's metrics name this finding, but not its cause.", ASK_DOCTOR),
        };
        out.add(severity.unwrap_or(Warning), check, problem, remedy);
    }
    out.all
}

/// The reasons why the member refuses requests, as far as its health pages show them.
fn symptoms(readyz: Option<&Page>, summary: &Summary) -> Vec<Finding> {
    let mut out = Findings::default();
    for alarm in &summary.alarms {
        let (check, remedy) = match alarm.as_str() {
            "NOSPACE" => ("quota", "Make room on its disk, or raise --quota-backend-bytes."),
            _ => ("corruption", "`etcdctl alarm list` names the member whose data differs."),
        };
        out.add(Critical, check, format!("The member refuses writes with alarm {alarm}."), remedy);
    }

    let remedy = "Check the journal's database or disk, and the member's log.";
    let Some(readyz) = readyz else {
        out.add(Critical, "read", "The member is alive, but cannot finish a read.", remedy);
        return out.all;
    };
    for failed in readyz.failed_checks().filter(|failed| failed.name.ends_with("_read")) {
        if lacks_leader(failed.reason) {
            out.add(Critical, "leader", "The member has no leader, so requests wait.", remedy);
        } else {
            out.add(Critical, "read", format!("A read has failed: {}.", failed.reason), remedy);
        }
    }
    out.all
}

#[cfg(test)]
mod tests {
    use super::*;

    const MERIDIAN: &str = "# HELP x y\netcd_server_version{server_version=\"3.7.1\"} 1\n\
                            meridian_build_info{version=\"0.1.0\"} 1\n";

    fn page(status: u16, body: &str) -> Page {
        Page { status, body: body.to_owned() }
    }

    fn checks(pages: &Pages) -> Vec<&str> {
        pages.findings.iter().map(|finding| finding.check.as_str()).collect()
    }

    #[test]
    fn notes_and_request_charges_become_details_of_the_journal() {
        let readyz = page(200, "[+]data_corruption ok\n[i]journal: strong\n[i]writer: 8e9e\nok\n");
        let metrics = format!(
            "{MERIDIAN}meridian_journal_append_duration_seconds_sum 0.5\n\
             meridian_journal_append_duration_seconds_count 100\n\
             meridian_cosmos_append_duration_seconds_count 100\n\
             meridian_cosmos_spent_request_units 42\n\
             meridian_cosmos_throughput_request_units{{kind=\"autoscale\"}} 4000\n\
             meridian_cosmos_requests_total{{for=\"trim\"}} 0\n\
             meridian_cosmos_requests_total{{for=\"append\"}} 10\n\
             meridian_cosmos_request_units_total{{for=\"trim\"}} 0\n\
             meridian_cosmos_request_units_total{{for=\"append\"}} 57.1\n\
             meridian_cosmos_throttled_total 2\nmeridian_cosmos_throttled_seconds_total 0.25\n"
        );
        let pages = Pages::read(Some(&readyz), None, &page(200, &metrics)).unwrap();

        let journal = pages.summary.journal.unwrap();
        assert_eq!((journal.backend.as_str(), journal.append_seconds), ("Cosmos DB", Some(0.005)));
        let expected = [
            detail("durability", "strong"),
            detail("spending", "42.0 RU/s of 4000 (autoscale), 1 %, by this member"),
            detail("append", "10 requests, 57.1 RU, 5.71 each"),
            detail("throttled", "2 times, for 0.2 s in all"),
        ];
        assert_eq!(journal.details, expected);
    }

    #[test]
    fn a_symptom_is_reported_only_where_the_member_names_no_cause() {
        let readyz = page(503, "[-]linearizable_read failed: etcdserver: no leader\n");
        let older = Pages::read(Some(&readyz), None, &page(200, MERIDIAN)).unwrap();
        assert_eq!((checks(&older), older.has_verdict), (vec!["leader"], false));

        let metrics = format!(
            "{MERIDIAN}meridian_verdict 2\n\
             meridian_findings{{check=\"quota\",severity=\"warning\"}} 0\n\
             meridian_findings{{check=\"database\",severity=\"critical\"}} 1\n"
        );
        let newer = Pages::read(Some(&readyz), None, &page(200, &metrics)).unwrap();
        assert_eq!((checks(&newer), newer.has_verdict), (vec!["database"], true));
    }

    #[test]
    fn a_member_whose_readyz_hangs_is_not_ready() {
        let pages = Pages::read(None, None, &page(200, MERIDIAN)).unwrap();
        assert_eq!((checks(&pages), pages.summary.ready), (vec!["read"], false));
    }

    #[test]
    fn etcd_is_told_from_meridian_and_from_other_programs() {
        let ok = page(200, "ok\n");
        let full = page(503, r#"{"health":"false","reason":"ALARM NOSPACE"}"#);
        let metrics = page(200, "etcd_server_version{server_version=\"3.7.1\"} 1\n");
        let etcd = Pages::read(Some(&ok), Some(&full), &metrics).unwrap();
        assert_eq!((etcd.product, checks(&etcd)), (Product::Etcd, vec!["quota"]));

        let other = Pages::read(Some(&ok), None, &page(200, "node_load1 0.5\n"));
        assert!(matches!(other, Err(Failure::WrongPort(Port::Foreign))));
    }
}
