//! The certificates of a host that its member of the catalogue does not know: the files of the
//! admin API and of the named backends, and what those backends, administrators and accounts'
//! clients have shown.

use std::sync::Arc;
use std::time::Duration;

use account::AccountId;
use config::backends::DEFAULT_BACKEND;
use config::{JournalPlace, Tls};
use diagnosis::{
    Asker, Cached, Findings, Subject, Visitors, check_certificate, check_client_certificate,
    journal_certificates, listener_certificates, now_ms,
};
use host::Host;
use security::Peer;
use server::backends::examine_certificates;
use server::hosted::Site;
use tokio::task::spawn_blocking;
use wire::doctor::Finding;

/// Examines the certificates that are the operator's to renew.
pub(crate) struct HostCertificates {
    admin_tls: Option<Tls>,
    administrators: Visitors,
    files: Cached<Vec<Finding>>,
    servers: Cached<Vec<Finding>>,
}

impl HostCertificates {
    pub(crate) fn new(admin_tls: Option<Tls>) -> Self {
        Self {
            admin_tls,
            administrators: Visitors::default(),
            files: Cached::default(),
            servers: Cached::default(),
        }
    }

    /// Notes a connection to one of the host's own listeners.
    pub(crate) fn note(&self, peer: &Peer) {
        if let Some(shown) = diagnosis::presented(peer) {
            self.administrators.note(&shown, now_ms() / 1000);
        }
    }

    /// The files are read anew. If that takes longer than `asker` waits, the last result counts.
    pub(crate) async fn examine(&self, site: &Arc<Site>, asker: Asker) -> Vec<Finding> {
        let fetch = || {
            let admin_tls = self.admin_tls.clone();
            let backends = named_backends(site);
            let read = spawn_blocking(move || check_files(admin_tls.as_ref(), &backends));
            async move { read.await.unwrap_or_default() }
        };
        let ask = || {
            examine_certificates(named_backends(site).into_iter().map(|(_, place)| place).collect())
        };
        let (files, servers) = tokio::join!(
            self.files.get(|_| Duration::ZERO, asker.patience(), fetch),
            self.servers.get(|_| asker.max_age(1, 60), asker.patience(), ask),
        );

        let now = now_ms() / 1000;
        let mut out = Findings::default();
        for shown in self.administrators.recent(now) {
            check_client_certificate(&shown, now, &mut out);
        }
        for found in [files.value, servers.value].into_iter().flatten() {
            out.all.extend(found.iter().cloned());
        }
        out.all
    }
}

fn named_backends(site: &Site) -> Vec<(String, JournalPlace)> {
    let backends = site.backends();
    let names = backends.addresses().into_keys().filter(|name| name != DEFAULT_BACKEND);
    let with_place = |name: String| {
        let place = backends.address(&name).ok()?.place().clone();
        Some((name, place))
    };
    names.filter_map(with_place).collect()
}

fn check_files(admin_tls: Option<&Tls>, backends: &[(String, JournalPlace)]) -> Vec<Finding> {
    let now = now_ms() / 1000;
    let mut out = Findings::default();
    for file in admin_tls.into_iter().flat_map(listener_certificates) {
        check_certificate(&file, now, out.about(&Subject::Other(file.flag.to_owned())));
    }

    for (name, place) in backends {
        out.about(&Subject::Other(format!("backend {name}")));
        for file in journal_certificates(place) {
            check_certificate(&file, now, &mut out);
        }
    }
    out.all
}

/// The findings about the clients of accounts that `host` has lately admitted.
pub(crate) fn of_visitors(host: &Host) -> Vec<(AccountId, Finding)> {
    let now = now_ms() / 1000;
    let mut all = Vec::new();
    for (account, shown) in host.counters().visitors.recent(now) {
        let mut out = Findings::default();
        check_client_certificate(&shown, now, &mut out);
        all.extend(out.all.into_iter().map(|finding| (account, finding)));
    }
    all
}
