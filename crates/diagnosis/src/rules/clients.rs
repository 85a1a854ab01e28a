//! Rules for clients: the limits that they run into, their watchers and their certificates.

use observe::connections::Presented;
use observe::limits::Reached;
use security::Validity;
use wire::doctor::Severity::{Notice, Warning};
use wire::grpc::Limit;

use super::files::Expiry;
use crate::check::Check;
use crate::facts::Runtime;
use crate::findings::Findings;
use crate::subject::Subject;

pub(super) fn check(runtime: &Runtime, member: &Subject, now: i64, out: &mut Findings) {
    if runtime.slow_watchers > 0 {
        let problem = format!("Watchers that are behind: {}.", runtime.slow_watchers);
        let remedy = "Those that began in the past catch up. If it lasts, make their clients read \
                      faster, or watch fewer keys.";
        out.about(member).add(Notice, Check::SlowWatchers, problem, remedy);
    }
    for certificate in &runtime.client_certificates {
        check_client_certificate(certificate, now, out);
    }
}

/// Reports a client whose certificate expires soon. That is never critical: the client may have a
/// renewed certificate already, which the member sees only on its next connection.
pub fn check_client_certificate(certificate: &Presented, now: i64, out: &mut Findings) {
    let Presented { not_after, not_before, subject, address } = certificate;
    let validity = Validity { not_before: *not_before, not_after: *not_after };
    let Some(expiry) = Expiry::of(validity, now) else { return };

    let name = subject.replace(char::is_control, " ");
    out.about(&Subject::Client { name, address: address.clone() });
    out.add(
        Warning,
        Check::ClientCertificate,
        format!("Its certificate {}. It cannot connect again after that.", expiry.when),
        "Renew the certificate, and restart the client so that it connects with the new one.",
    );
}

pub(super) fn check_limits(runtime: &Runtime, out: &mut Findings) {
    for reached in &runtime.limits {
        let (severity, check, remedy) = match reached.limit {
            Limit::Queue | Limit::Other => (
                Warning,
                Check::Overload,
                "Send fewer or smaller requests at a time, use faster storage, or raise \
                 --memory-limit if it is set.",
            ),
            Limit::Logins => {
                (Warning, Check::Logins, "Make the client log in once and keep its token.")
            }
            Limit::Snapshots => (Warning, Check::Snapshots, "Take fewer snapshots at a time."),
            Limit::HeldViews => (
                Warning,
                Check::SlowReader,
                "Make the client read faster or in pages, or raise --memory-limit.",
            ),
            Limit::RequestMemory => (
                Notice,
                Check::RequestMemory,
                "Split the request, compact if it deletes keys, or raise --memory-limit.",
            ),
            Limit::Level => (
                Warning,
                Check::Level,
                "Run all members on the new version and without --hold-level.",
            ),
        };
        let Reached { calls, status, .. } = reached;
        let problem =
            format!("A limit has ended {calls} of the recent requests: {}", status.message);
        out.add(severity, check, problem, remedy);
    }
}
