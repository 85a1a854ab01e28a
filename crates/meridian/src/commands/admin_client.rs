//! The way of a subcommand to the admin API of a service: its flags, and a client.

use std::ffi::OsString;
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use admin::{Answer, ApiError, MAX_REQUEST_BYTES, Request};
use basics::{shell_word, without_controls};
use bytes::Bytes;
use clap::{Arg, ValueHint};
use config::Url;
use remote::{Dialer, ExchangeError, Failure, Limits, Protocol, authority, block_on};
use security::{ClientTls, SettingNames};
use serde::de::DeserializeOwned;
use tls::Cause;
use wire::grpc::ByteStream;

use super::contract::{Job, Sources, UsageError};
use super::output::Console;

const DEFAULT_URL: &str = "http://127.0.0.1:2383";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// As with etcdctl, a refused connection is tried again for this long. A script may have started
/// the host in the line before.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const DIAL_PAUSE: Duration = Duration::from_millis(20);
const FAILED: u8 = 1;

const SETTING_NAMES: SettingNames = SettingNames {
    authorities: "--admin-cacert or MERIDIAN_ADMIN_CACERT",
    certificate: "--admin-cert or MERIDIAN_ADMIN_CERT",
    key: "--admin-key or MERIDIAN_ADMIN_KEY",
};

/// The flags that name a host's admin API. etcdctl's variables do not apply, because in the same
/// shell they have the credentials of an account.
#[derive(clap::Args, Debug, Default, PartialEq)]
pub(crate) struct AdminFlags {
    /// Any host [default: http://127.0.0.1:2383]
    ///
    /// One of its --listen-admin-urls. The variable is MERIDIAN_ADMIN.
    #[arg(long, global = true, value_name = "URL", display_order = 800)]
    admin: Option<OsString>,

    /// The CAs of the admin API; also MERIDIAN_ADMIN_CACERT [default: the system's]
    #[arg(long, global = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(hide_short_help = true, display_order = 801)]
    admin_cacert: Option<OsString>,

    /// The operator's client certificate; also MERIDIAN_ADMIN_CERT
    #[arg(long, global = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(hide_short_help = true, display_order = 802)]
    admin_cert: Option<OsString>,

    /// Its private key; also MERIDIAN_ADMIN_KEY
    #[arg(long, global = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(hide_short_help = true, display_order = 803)]
    admin_key: Option<OsString>,

    /// The time limit for an answer; also MERIDIAN_ADMIN_TIMEOUT [default: 30s]
    #[arg(long, global = true, value_name = "DURATION")]
    #[arg(hide_short_help = true, display_order = 804)]
    admin_timeout: Option<OsString>,
}

impl AdminFlags {
    /// Lets the flags for TLS be written as in etcdctl, in a command that does not have those.
    pub(super) fn with_short_name(flag: Arg) -> Arg {
        match flag.get_id().as_str() {
            "admin_cacert" => flag.alias("cacert"),
            "admin_cert" => flag.alias("cert"),
            "admin_key" => flag.alias("key"),
            _ => flag,
        }
    }

    /// True if one of them is on the command line. The variables do not count.
    pub(in crate::commands) fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// Completes the flags from their variables. An empty flag turns its variable off.
    pub(in crate::commands) fn resolve(
        &self,
        sources: &Sources<'_>,
    ) -> Result<AdminClient, UsageError> {
        let value = |given: &Option<OsString>, variable: &str| {
            let in_env = sources.env.iter().find(|(name, _)| name == variable);
            given.as_ref().or(in_env.map(|(_, value)| value)).filter(|it| !it.is_empty()).cloned()
        };

        // `--admin "$UNSET"` must not delete an account of the service on this machine.
        if self.admin.as_ref().is_some_and(|url| url.is_empty()) {
            return Err(format!("--admin is empty: give a URL such as {DEFAULT_URL}").into());
        }

        let cert = value(&self.admin_cert, "MERIDIAN_ADMIN_CERT").map(PathBuf::from);
        let key = value(&self.admin_key, "MERIDIAN_ADMIN_KEY").map(PathBuf::from);
        if cert.is_some() != key.is_some() {
            return Err("--admin-cert and --admin-key go together: give both or neither".into());
        }
        let tls = ClientTls {
            authorities: value(&self.admin_cacert, "MERIDIAN_ADMIN_CACERT").map(PathBuf::from),
            identity: cert.zip(key),
            skip_verify: false,
        };

        let url = value(&self.admin, "MERIDIAN_ADMIN").unwrap_or(DEFAULT_URL.into());
        let url = parse_url(&url.to_string_lossy(), &tls)?;
        let timeout = match value(&self.admin_timeout, "MERIDIAN_ADMIN_TIMEOUT") {
            Some(text) => time_limit("--admin-timeout", &text.to_string_lossy())?,
            None => DEFAULT_TIMEOUT,
        };
        let flags = if self.is_given() {
            format!(" --admin {}{}", shell_word(url.as_str()), remote::tls_flags(&tls, "admin-"))
        } else {
            String::new()
        };
        Ok(AdminClient { flags, ..AdminClient::new(url, tls, timeout) })
    }
}

/// Reads the value of a flag that limits a wait.
pub(super) fn time_limit(flag: &str, text: &str) -> Result<Duration, UsageError> {
    let limit = config::parse_duration(text).ok().and_then(|duration| duration.positive());
    limit.ok_or_else(|| format!("{flag}: expected a duration above 0, such as 5m").into())
}

fn parse_url(text: &str, tls: &ClientTls) -> Result<Url, UsageError> {
    let text = text.trim().trim_end_matches('/');
    let scheme = if *tls == ClientTls::default() { "http" } else { "https" };
    let has_scheme = text.contains("://") || text.starts_with("unix:");
    let url = if has_scheme { text.to_owned() } else { format!("{scheme}://{text}") };

    // The text is not repeated, because it may have a password in it.
    let url = Url::parse(&url).ok().filter(|url| !url.is_tcp() || !text.contains(['@', ',']));
    url.ok_or_else(|| {
        "--admin or MERIDIAN_ADMIN is invalid: write one http://HOST:PORT, https://HOST:PORT or \
         unix://PATH"
            .into()
    })
}

/// Sends requests to one host.
#[derive(Debug)]
pub(crate) struct AdminClient {
    url: Url,
    tls: ClientTls,
    timeout: Duration,
    /// Empty if it has come from variables alone, which reach a pasted command too.
    flags: String,
}

/// Why a request has no result. It is displayed ready to be printed.
#[derive(Debug)]
pub(in crate::commands) enum ClientError {
    /// The API has answered with an error.
    Refused(ApiError),
    /// There is no answer of the API.
    Unanswered(String),
}

impl AdminClient {
    pub(in crate::commands) const fn new(url: Url, tls: ClientTls, timeout: Duration) -> Self {
        Self { url, tls, timeout, flags: String::new() }
    }

    pub(in crate::commands) fn url(&self) -> &str {
        self.url.as_str()
    }

    /// The flags with which a printed command reaches the same service, each after a space.
    pub(in crate::commands) fn flags(&self) -> &str {
        &self.flags
    }

    /// Sends a request, and waits for its JSON.
    pub(in crate::commands) fn call<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<T, String> {
        self.try_call(request).map_err(|error| error.to_string())
    }

    /// Like [`Self::call`], for a caller that tells errors apart.
    pub(in crate::commands) fn try_call<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<T, ClientError> {
        block_on(async { Ok(self.send(request).await) }).map_err(ClientError::Unanswered)?
    }

    /// Like [`Self::try_call`], within a runtime.
    pub(in crate::commands) async fn send<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<T, ClientError> {
        let body = self.fetch(request).await?;
        serde_json::from_slice(&body).map_err(|why| {
            self.unanswered(&format!(
                "The answer cannot be read ({why}). Give the admin URL of a host of this release."
            ))
        })
    }

    /// Like [`Self::send`], for a body of any kind.
    pub(in crate::commands) async fn fetch(&self, request: Request) -> Result<Bytes, ClientError> {
        if request.size() > MAX_REQUEST_BYTES {
            return Err(ClientError::Unanswered(format!(
                "the request is larger than {} MiB: apply fewer accounts at a time",
                MAX_REQUEST_BYTES >> 20
            )));
        }

        let answer = self.exchange(&request).await?;
        if answer.status.is_success() {
            return Ok(answer.body);
        }
        Err(match answer.error() {
            Some(error) => ClientError::Refused(error),
            None => self.unanswered(&format!("It answers {}. {OTHER_PORT}", answer.status)),
        })
    }

    async fn exchange(&self, request: &Request) -> Result<Answer, ClientError> {
        let limits = Limits { connect: DIAL_TIMEOUT, answer: self.timeout };
        let urls = std::slice::from_ref(&self.url);
        let dialer = Dialer::with_names(&self.tls, SETTING_NAMES, limits, urls);
        let dialer = dialer.map_err(ClientError::Unanswered)?;
        let stream = self.connect(&dialer).await.map_err(|failure| self.explain(&failure))?;

        let limit = request.limit().unwrap_or_default().max(self.timeout);
        let exchange = request.exchange(stream, authority(&self.url));
        let failure = match tokio::time::timeout(limit, exchange).await {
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

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Refused(ApiError { message, .. }) | Self::Unanswered(message)) = self;
        f.write_str(&without_controls(message))
    }
}

/// The work of one action of `meridian account` or `meridian host`.
pub(in crate::commands) trait Task: fmt::Debug {
    /// Prints its result. An error is printed by the caller, and gives the exit code 1.
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String>;
}

/// A task with the host that it calls.
#[derive(Debug)]
pub(crate) struct AdminJob {
    pub(super) admin: AdminClient,
    pub(super) task: Box<dyn Task>,
}

impl Job for AdminJob {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        match self.task.run(&self.admin, console) {
            Ok(()) => 0,
            Err(why) => {
                console.error(&why);
                FAILED
            }
        }
    }
}

/// Prints what the API warns of.
pub(super) fn warn<'a>(console: &mut Console<'_>, warnings: impl IntoIterator<Item = &'a String>) {
    for warning in warnings {
        drop(writeln!(console.err, "warning: {}", without_controls(warning)));
    }
}
