//! Shows this member to its examiner, for the Doctor service, the dashboard and `/metrics`.

use audit::AuditLog;
use diagnosis::Running;

use super::ServerState;

pub(super) fn running<'a>(server: &'a ServerState, audit_log: Option<&'a AuditLog>) -> Running<'a> {
    Running {
        engine: &server.engine,
        metrics: &server.metrics,
        journal: server.journal(),
        archiver: server.archiver.get().cloned().unwrap_or_default(),
        audit_blocked: Box::new(move || audit_log?.blocked()),
        cluster_id: server.identity.cluster_id,
        name: &server.identity.name,
        client_urls: &server.identity.client_urls,
    }
}
