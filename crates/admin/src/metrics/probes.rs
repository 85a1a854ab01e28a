//! `/livez`, `/readyz` and `/health` of a host, with the bodies that a member's have.
//!
//! No account counts here. A host that failed a probe for one of them would be restarted, or taken
//! out of a load balancer, with all the others. Probes need no credentials on the listeners for
//! metrics, so no reason names an address.

use std::time::Duration;

use http::StatusCode;
use serde::Serialize;
use tokio::time::timeout;

use crate::api::Api;
use crate::call::Reply;

const PLAIN: &str = "text/plain; charset=utf-8";
/// The diagnosis, too, counts a read that takes this long as failed.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// A check of `/readyz` that has failed.
struct Unready {
    check: &'static str,
    reason: &'static str,
}

/// The body of `/health`.
#[derive(Serialize)]
struct Health {
    /// `"true"` or `"false"`. It is a string, as in etcd.
    health: &'static str,
    /// Empty if the host is healthy.
    reason: &'static str,
}

/// A restart mends none of what makes a host unready, so an answer is all that this takes.
pub(super) fn livez() -> Reply {
    Reply::text(PLAIN, "ok\n")
}

pub(super) async fn readyz(api: Option<&Api>) -> Reply {
    let Err(Unready { check, reason }) = check(api).await else {
        return Reply::text(PLAIN, "ok\n");
    };
    let report = format!("[-]{check} failed: {reason}\n");
    Reply::text(PLAIN, report).with_status(StatusCode::SERVICE_UNAVAILABLE)
}

pub(super) async fn health(api: Option<&Api>) -> Reply {
    match check(api).await {
        Ok(()) => Reply::json(&Health { health: "true", reason: "" }),
        Err(Unready { reason, .. }) => Reply::json(&Health { health: "false", reason })
            .with_status(StatusCode::SERVICE_UNAVAILABLE),
    }
}

/// The read of the catalogue stands for those of the accounts in its backend.
async fn check(api: Option<&Api>) -> Result<(), Unready> {
    let Some(Api { host, site, .. }) = api else {
        let reason = "the host is waiting for its journal, its archive or its keys";
        return Err(Unready { check: "serving", reason });
    };
    let Some(door) = host.catalogue_door() else {
        return Err(Unready { check: "serving", reason: "the catalogue is not open" });
    };
    if !host.is_serving() {
        return Err(Unready { check: "serving", reason: "the host is starting or stopping" });
    }

    if host.may_have_missed_changes() {
        let reason = "the host reaches neither the catalogue nor all other hosts";
        return Err(Unready { check: "catalogue", reason });
    }

    // Otherwise the outage of one backend would take all hosts out of their load balancer.
    if site.backends().has_other_available() && !host.lacks_registration() {
        return Ok(());
    }

    let engine = &door.services().engine;
    let failed = |reason| Err(Unready { check: "catalogue", reason });

    if engine.cluster().awaits_leader() {
        return failed("the catalogue has no leader");
    }
    if host.lacks_registration() {
        return failed("the host could not register, because the journal takes no write");
    }
    match timeout(READ_TIMEOUT, engine.linearizable_view()).await {
        // The read also succeeds through the leader.
        Ok(Ok(_)) if !host.lacks_backend(account::place::DEFAULT) => Ok(()),
        _ => failed("the catalogue cannot be read from the journal"),
    }
}
