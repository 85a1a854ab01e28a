//! The client with which commands call the API, and the reason why a host does not answer.

use std::time::{Duration, Instant};

use basics::without_controls;
use config::Url;
use remote::{Dialer, ExchangeError, Failure, Limits, Protocol, authority, block_on};
use security::{ClientTls, SettingNames};
use serde::de::DeserializeOwned;
use tls::Cause;
use wire::grpc::ByteStream;

use crate::error::ApiError;
use crate::request::{Answer, MAX_REQUEST_BYTES, Request};
use crate::transfer::{Download, Transfer};

/// As with etcdctl, a refused connection is tried again for this long. A script may have started
/// the host in the line before.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const DIAL_PAUSE: Duration = Duration::from_millis(20);

const SETTING_NAMES: SettingNames = SettingNames {
    authorities: "--admin-cacert or MERIDIAN_ADMIN_CACERT",
    certificate: "--admin-cert or MERIDIAN_ADMIN_CERT",
    key: "--admin-key or MERIDIAN_ADMIN_KEY",
};

/// Sends requests to one host.
#[derive(Debug)]
pub struct AdminClient {
    url: Url,
    tls: ClientTls,
    timeout: Duration,
    /// Empty if it has come from variables alone, which reach a pasted command too.
    flags: String,
}

/// Why a request has no result. It is displayed ready to be printed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The API has answered with an error.
    #[error("{}", without_controls(&.0.message))]
    Refused(ApiError),
    /// There is no answer of the API.
    #[error("{}", without_controls(.0))]
    Unanswered(String),
}

impl AdminClient {
    /// `timeout` is the least time that an answer may take. `flags` is what [`Self::flags`] gives.
    pub const fn new(url: Url, tls: ClientTls, timeout: Duration, flags: String) -> Self {
        Self { url, tls, timeout, flags }
    }

    /// The admin URL of the host.
    pub fn url(&self) -> &str {
        self.url.as_str()
    }

    /// The flags with which a printed command reaches the same service, each after a space.
    pub fn flags(&self) -> &str {
        &self.flags
    }

    /// Sends a request, and waits for its JSON. It must not be called within a runtime.
    pub fn call<T: DeserializeOwned>(&self, request: Request) -> Result<T, ClientError> {
        block_on(async { Ok(self.send(request).await) }).map_err(ClientError::Unanswered)?
    }

    /// Like [`Self::call`], within a runtime.
    pub async fn send<T: DeserializeOwned>(&self, request: Request) -> Result<T, ClientError> {
        if request.size() > MAX_REQUEST_BYTES {
            return Err(ClientError::Unanswered(format!(
                "the request is larger than {} MiB: apply fewer accounts at a time",
                MAX_REQUEST_BYTES >> 20
            )));
        }

        let exchange = |stream| request.exchange(stream, authority(&self.url));
        self.read(&self.exchange(&request, exchange).await?)
    }

    /// Like [`Self::send`], with `file` as the body.
    pub async fn upload<T: DeserializeOwned>(
        &self,
        request: Request,
        file: Transfer,
    ) -> Result<T, ClientError> {
        let exchange = |stream| request.upload(stream, authority(&self.url), file);
        self.read(&self.exchange(&request, exchange).await?)
    }

    /// Like [`Self::send`], for a request that is answered by a snapshot.
    pub async fn download(&self, request: Request) -> Result<Download, ClientError> {
        let exchange = |stream| request.download(stream, authority(&self.url));
        self.exchange(&request, exchange).await?.map_err(|answer| self.refusal(&answer))
    }

    fn read<T: DeserializeOwned>(&self, answer: &Answer) -> Result<T, ClientError> {
        if !answer.status.is_success() {
            return Err(self.refusal(answer));
        }
        serde_json::from_slice(&answer.body).map_err(|why| {
            self.unanswered(&format!(
                "The answer cannot be read ({why}). Give the admin URL of a host of this release."
            ))
        })
    }

    fn refusal(&self, answer: &Answer) -> ClientError {
        match answer.error() {
            Some(error) => ClientError::Refused(error),
            None => self.unanswered(&format!("It answers {}. {OTHER_PORT}", answer.status)),
        }
    }

    /// Connects, and has `exchange` make the request within its time limit.
    async fn exchange<T, F: Future<Output = Result<T, ExchangeError>>>(
        &self,
        request: &Request,
        exchange: impl FnOnce(Box<dyn ByteStream>) -> F,
    ) -> Result<T, ClientError> {
        let limits = Limits { connect: DIAL_TIMEOUT, answer: self.timeout };
        let urls = std::slice::from_ref(&self.url);
        let dialer = Dialer::with_names(&self.tls, SETTING_NAMES, limits, urls);
        let dialer = dialer.map_err(|why| ClientError::Unanswered(why.to_string()))?;
        let stream = self.connect(&dialer).await.map_err(|failure| self.explain(&failure))?;

        let limit = request.limit().unwrap_or_default().max(self.timeout);
        let failure = match tokio::time::timeout(limit, exchange(stream)).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(ExchangeError::NotHttp)) => {
                return Err(self.unanswered(&format!("It does not speak HTTP/1. {OTHER_PORT}")));
            }
            Ok(Err(ExchangeError::NeedsTls)) => return Err(self.explain(&Failure::NeedsTls)),
            Ok(Err(error)) => dialer.explain_exchange(&error),
            Err(_) => Failure::Silent(limit),
        };

        let error = self.explain(&failure);
        if request.may_change() && !matches!(failure, Failure::ClientCertificate(_)) {
            let doubt = "The change may have been made all the same.";
            return Err(ClientError::Unanswered(format!("{error} {doubt}")));
        }
        Err(error)
    }

    async fn connect(&self, dialer: &Dialer<'_>) -> Result<Box<dyn ByteStream>, Failure> {
        let begun = Instant::now();
        loop {
            match dialer.connect(&self.url, Protocol::Http1).await {
                Err(Failure::NotListening) if begun.elapsed() < DIAL_TIMEOUT => {
                    tokio::time::sleep(DIAL_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// The remedies of [`Failure`] are those for a member, and name other flags.
    fn explain(&self, failure: &Failure) -> ClientError {
        let remedy = match failure {
            Failure::NotListening => {
                "Start a host with `meridian host`, or give one's --listen-admin-urls as --admin."
            }
            Failure::Silent(_) => "Look at the host's log, or raise --admin-timeout.",
            Failure::NeedsTls => {
                "Give the host's admin URL, whose port is usually 2383. If this is the one, write \
                 https:// and give --admin-cacert, --admin-cert and --admin-key."
            }
            Failure::LacksTls => "Write http://.",
            Failure::ServerCertificate(refusal) if refusal.cause == Cause::UnknownAuthority => {
                "Give the CA of the host's --admin-cert-file as --admin-cacert."
            }
            Failure::ServerCertificate(_) => "Check the URL and the host's --admin-cert-file.",
            Failure::ClientCertificate(_) => {
                "Give an --admin-cert and --admin-key that the host's --admin-trusted-ca-file and \
                 --admin-allowed-cn admit."
            }
            _ => "Check the address, the network and the host's log.",
        };
        self.unanswered(&format!("{} {remedy}", failure.problem()))
    }

    fn unanswered(&self, why: &str) -> ClientError {
        ClientError::Unanswered(format!("{}: {why}", self.url))
    }
}

const OTHER_PORT: &str =
    "This is no admin API: give one of a host's --listen-admin-urls, whose port is usually 2383.";

/// For commands, which only print it.
impl From<ClientError> for String {
    fn from(error: ClientError) -> Self {
        error.to_string()
    }
}
