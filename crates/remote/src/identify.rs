//! Finds out what is at an address where a gRPC call has failed or gets no answer.
//!
//! gRPC tells little: a wrong port, a missing `https://` and a refused certificate all end as a
//! closed connection, and a member that is starting stays silent on purpose. Each of them gives
//! itself away to a plain HTTP request.

use config::Url;

use super::dial::Dialer;
use super::failure::{Failure, Port};
use super::page::Page;

/// The part of `/readyz` that needs no journal, so that it is answered while the database hangs.
const QUICK_CHECK: &str = "/readyz/serializable_read";

/// Returns why `url` does not serve the client API, supposing that it does not.
pub async fn identify(dialer: &Dialer<'_>, url: &Url) -> Failure {
    let page = match dialer.page(url, QUICK_CHECK).await {
        Ok(page) => page,
        Err(failure) => return failure,
    };
    if let Some(step) = page.starting_step() {
        return Failure::Starting(step.to_owned());
    }
    if page.body == "ok\n" || page.failed_checks().next().is_some() {
        return Failure::WrongPort(Port::Pages);
    }
    if let Some(port) = port_named_by(&page) {
        return Failure::WrongPort(port);
    }

    // Older releases of etcd have no /readyz, but /health. A peer port has only /version.
    let (health, version) = tokio::join!(dialer.page(url, "/health"), dialer.page(url, "/version"));
    let has = |page: Result<Page, Failure>, key| page.is_ok_and(|page| page.body.contains(key));
    Failure::WrongPort(if has(health, "\"health\":") {
        Port::Pages
    } else if has(version, "\"etcdserver\":") {
        Port::Peers
    } else {
        Port::Foreign
    })
}

/// The port that a page of status 404 says it is from. The server may be of any release, and these
/// words are all by which the older ones give themselves away.
fn port_named_by(page: &Page) -> Option<Port> {
    [("serves the dashboard", Port::Dashboard), ("the admin API of Meridian", Port::Admin)]
        .into_iter()
        .find_map(|(words, port)| page.body.contains(words).then_some(port))
}
