//! The examination that `meridian status` and `meridian doctor` share, so that the two cannot
//! disagree.
//!
//! `endpoints/` asks the members, `rules/endpoints.rs` adds what only the caller can know, and
//! `report.rs` holds the findings and their verdict.

use std::path::Path;

use config::Url;
use futures::future::join_all;
use remote::Client;
use wire::doctor::Finding;

use crate::check::Check;
use crate::clock::now_ms;
use crate::endpoints::{Attempt, Scope};
use crate::findings::Findings;
use crate::gather::certificate;
use crate::report::Report;
use crate::rules::{check_certificate, endpoints};

/// What the endpoints have answered, and what follows from it.
pub struct Examination {
    /// One for each endpoint that was asked.
    pub attempts: Vec<Attempt>,
    /// The findings of all of them.
    pub report: Report,
}

impl Examination {
    /// Asks all endpoints at once, through a `client` for `scope.remote`. Their failures are
    /// findings.
    pub async fn run(client: &Client<'_>, scope: &Scope) -> Self {
        let ask = async |urls: &[Url]| {
            join_all(urls.iter().map(|url| Attempt::make(client, scope, url))).await
        };

        let mut attempts = ask(&scope.remote.endpoints).await;
        if scope.whole_cluster {
            let others = endpoints::unexamined(&attempts).into_iter().filter_map(|member| {
                let urls = member.client_urls.iter().filter_map(|url| Url::parse(url).ok());
                urls.min_by_key(|url| (!url.is_tcp(), !url.scheme().is_secure()))
            });
            let others: Vec<Url> = others.collect();
            attempts.extend(ask(&others).await);
        }

        let mut own = Findings::default();
        if let Some((path, key)) = &scope.remote.tls.identity {
            let file = certificate("--cert", path, Some(key));
            let now = now_ms() / 1000;
            check_certificate(&file, now, own.about(&endpoints::own_certificate()));
            if !own.all.is_empty() {
                forget_client_certificate(path, &mut attempts);
            }
        }
        Self::of(attempts, own)
    }

    /// `own` are the findings about this command's certificate.
    pub fn of(attempts: Vec<Attempt>, own: Findings) -> Self {
        let report = endpoints::evaluate(&attempts, own);
        Self { attempts, report }
    }
}

/// Drops what members say about the client certificate at `path`. They report the expiry of every
/// client's, but only this command can name its file.
fn forget_client_certificate(path: &Path, attempts: &mut [Attempt]) {
    let Some(own) = subject_of(path) else { return };
    let is_own = |it: &Finding| Check::ClientCertificate.has_found(it) && it.subject_name == own;
    for diagnosis in attempts.iter_mut().filter_map(|attempt| attempt.result.as_mut().ok()) {
        diagnosis.findings.retain(|finding| !is_own(finding));
    }
}

fn subject_of(certificate: &Path) -> Option<String> {
    let chain = tls::certificates(&std::fs::read(certificate).ok()?).ok()?.all;
    let leaf = tls::Certificate::parse(chain.first()?).ok()?;
    Some(leaf.subject().to_string())
}
