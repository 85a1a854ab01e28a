//! Fetches one health page as the check of a container, and finds out why if that fails.

use std::time::Duration;

use config::Url;

use super::dial::{Dialer, Limits, TlsFilesError};
use super::failure::{Failure, Port};
use super::identify::identify;
use super::page::Page;
use super::runtime::NoRuntime;
use super::settings::Remote;

/// The time limit of the requests that only look for the reason of a failure.
const EXPLAINING: Duration = Duration::from_secs(1);
const ASK_STATUS: &str = "`meridian status` shows the cause and the remedy.";

/// Why a probe has failed.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// Nothing was asked, for want of a runtime.
    #[error(transparent)]
    Runtime(#[from] NoRuntime),
    /// Nothing was asked, for want of certificates.
    #[error(transparent)]
    Files(#[from] TlsFilesError),
    /// There is no response.
    #[error("{0}")]
    Unanswered(Failure),
    /// The member answers other requests, but not this one within the limit.
    #[error("The member is alive, but has not finished this page within {0:?}. {ASK_STATUS}")]
    Unfinished(Duration),
    /// The page is that of a member that is starting, or of the wrong port.
    #[error("{1}")]
    NotServing(Page, Failure),
    /// The page reports a failed check.
    #[error("The member fails this check. {ASK_STATUS}")]
    Unhealthy(Page),
    /// The page is a refusal of the path.
    #[error("The server does not give this page. Ask for /readyz, /livez, /health or /metrics.")]
    NoSuchPage(Page),
}

impl ProbeError {
    /// The response, if there was one. Its status is not 200.
    pub const fn page(&self) -> Option<&Page> {
        match self {
            Self::NotServing(page, _) | Self::Unhealthy(page) | Self::NoSuchPage(page) => {
                Some(page)
            }
            Self::Runtime(_) | Self::Files(_) | Self::Unanswered(_) | Self::Unfinished(_) => None,
        }
    }
}

/// Returns the page at `path` if its status is 200.
pub async fn probe(remote: &Remote, endpoint: &Url, path: &str) -> Result<Page, ProbeError> {
    let limits = Limits { connect: remote.dial_timeout, answer: remote.command_timeout };
    let mut dialer = Dialer::new(&remote.tls, limits, &remote.endpoints)?;
    let answer = dialer.page(endpoint, path).await;

    dialer.limits.answer = EXPLAINING;
    match answer {
        Ok(page) if page.is_ok() => Ok(page),
        Ok(page) => Err(explain(&dialer, endpoint, page).await),
        // A check that reads waits for the journal, and so is silent while the database hangs.
        Err(Failure::Silent(limit)) if dialer.page(endpoint, "/livez").await.is_ok() => {
            Err(ProbeError::Unfinished(limit))
        }
        Err(failure) => Err(ProbeError::Unanswered(failure)),
    }
}

/// Says what a status other than 200 means.
async fn explain(dialer: &Dialer<'_>, endpoint: &Url, page: Page) -> ProbeError {
    if let Some(step) = page.starting_step() {
        let failure = Failure::Starting(step.to_owned());
        return ProbeError::NotServing(page, failure);
    }
    if page.failed_checks().next().is_some() || page.body.contains(r#""health":"false""#) {
        return ProbeError::Unhealthy(page);
    }

    match identify(dialer, endpoint).await {
        failure @ Failure::WrongPort(Port::Peers | Port::Dashboard | Port::Foreign) => {
            ProbeError::NotServing(page, failure)
        }
        _ => ProbeError::NoSuchPage(page),
    }
}
