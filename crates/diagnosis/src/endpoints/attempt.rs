//! Asks one endpoint for as much as it will tell.

use config::Url;
use remote::{Client, Failure, Port};
use tokio::time::timeout;
use wire::doctor::{DiagnoseRequest, Diagnosis, Summary};

use super::pages::Pages;
use super::scope::Scope;
use crate::clock::now_ms;
use crate::subject::complete_subject;

/// The answers of one endpoint.
pub struct Attempt {
    /// Its URL, with the path of a proxy.
    pub endpoint: String,
    /// This machine's clock before the call for the diagnosis.
    pub sent_ms: i64,
    /// The same after the call.
    pub received_ms: i64,
    /// The outcome of that call.
    pub result: Result<Diagnosis, Failure>,
    /// Fetched only from a server that answers, but gives no summary.
    pub pages: Option<Pages>,
}

impl Attempt {
    pub(crate) async fn make(client: &Client<'_>, scope: &Scope, url: &Url) -> Self {
        let sent_ms = now_ms();
        let mut result = match scope.proxy_path {
            // A gRPC call has no room for a path.
            Some(_) => Err(Failure::WrongPort(Port::Pages)),
            None => diagnose(client, scope, url).await,
        };
        let received_ms = now_ms();

        let prefix = scope.proxy_path.as_deref().unwrap_or_default();
        let needs_pages = match &result {
            Ok(diagnosis) => diagnosis.summary.is_none(),
            Err(Failure::Status(..) | Failure::Late(_) | Failure::NoLogin(_)) => true,
            Err(Failure::WrongPort(Port::Pages)) => true,
            Err(_) => false,
        };
        let mut pages = None;
        if needs_pages {
            match Pages::fetch(&client.dialer, url, prefix).await {
                Ok(fetched) => pages = Some(fetched),
                Err(failure) if matches!(result, Err(Failure::WrongPort(_))) => {
                    result = Err(failure);
                }
                // With --listen-client-http-urls, the port for gRPC has no pages.
                Err(_) => {}
            }
        }
        Self { endpoint: format!("{}{prefix}", url.as_str()), sent_ms, received_ms, result, pages }
    }

    /// `None` if the member gave none.
    pub fn diagnosis(&self) -> Option<&Diagnosis> {
        self.result.as_ref().ok()
    }

    /// The member's own summary, or else what its pages give of one.
    pub fn summary(&self) -> Option<&Summary> {
        let own = self.diagnosis().and_then(|diagnosis| diagnosis.summary.as_ref());
        own.or(self.pages.as_ref().map(|pages| &pages.summary))
    }

    /// The id from the diagnosis, or else from the pages.
    pub fn member_id(&self) -> Option<u64> {
        let own = self.diagnosis().map(|diagnosis| diagnosis.member_id);
        own.or(self.pages.as_ref().and_then(|pages| pages.member_id))
    }

    /// True only if the member is known to pass `/readyz`.
    pub fn is_ready(&self) -> bool {
        self.summary().is_some_and(|summary| summary.ready)
    }
}

async fn diagnose(client: &Client<'_>, scope: &Scope, url: &Url) -> Result<Diagnosis, Failure> {
    let mut channel = client.open(url).await?;
    let limit = scope.remote.command_timeout;
    let call = channel.unary("meridian.doctor.v1.Doctor/Diagnose", &DiagnoseRequest {});
    let mut found: Diagnosis = timeout(limit, call).await.map_err(|_| Failure::Late(limit))??;
    found.findings.iter_mut().for_each(complete_subject);
    Ok(found)
}
