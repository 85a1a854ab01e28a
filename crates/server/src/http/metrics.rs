//! The body of `/metrics`. The metrics themselves are in the crate `observe`.

use diagnosis::Asker;
use observe::exposition::Exposition;
use observe::{gauges, process};
use services::{ETCD_VERSION, Services};

pub(super) async fn of_member(services: &Services) -> String {
    let found = services.diagnose(Asker::Scrape).await;
    let journal = services.journal();
    let sources = gauges::Sources {
        engine: &services.engine,
        metrics: &services.metrics,
        shared_journal: journal.as_deref(),
        member_id: services.identity.member_id,
        etcd_version: ETCD_VERSION,
        cluster_version: services.cluster_version(),
        shows_machine: services.audience().sees_host(),
    };

    let mut out = Exposition::default();
    gauges::expose(&sources, &mut out);
    services.metrics.expose(&mut out);
    if let Some(log) = services.audit_log() {
        log.expose(&mut out);
    }
    if let Some(archiver) = services.archiver() {
        diagnosis::expose_archive(&archiver, &mut out);
    }
    diagnosis::expose(&found.findings, &mut out);
    diagnosis::expose_place(&found, &mut out);
    if sources.shows_machine {
        process::expose(&mut out, services.metrics.started);
    }
    out.finish()
}

pub(super) fn while_starting(started: process::Started) -> String {
    let mut out = Exposition::default();
    gauges::expose_while_starting(ETCD_VERSION, &mut out);
    diagnosis::expose_while_starting(&mut out);
    process::expose(&mut out, started);
    out.finish()
}
