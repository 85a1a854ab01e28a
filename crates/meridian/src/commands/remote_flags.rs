//! The flags and environment variables with which etcdctl names members. Errors never repeat a
//! possible password.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueHint;
use config::Url;
use remote::{DEFAULT_ENDPOINT, Login, Remote};
use security::ClientTls;

use crate::commands::contract::{Sources, UsageError};

const DEFAULT_DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const DEFAULT_COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// etcdctl's global flags. Flatten them last, because their heading applies to what follows.
#[derive(clap::Args, Debug, Default, PartialEq)]
#[command(
    next_help_heading = "Connection, as in etcdctl (--cacert is also ETCDCTL_CACERT, and so on)"
)]
pub(crate) struct RemoteFlags {
    /// The members [default: 127.0.0.1:2379]
    #[arg(long, value_name = "URL,...")]
    endpoints: Vec<String>,

    /// The CAs of the members [default: the system's]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    cacert: Option<OsString>,

    /// The client certificate
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    cert: Option<OsString>,

    /// Its private key
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    key: Option<OsString>,

    /// The user to log in as, or NAME:PASSWORD
    #[arg(long, value_name = "NAME")]
    user: Option<String>,

    /// The user's password. Other users of the machine can see a flag, so prefer ETCDCTL_PASSWORD
    #[arg(long, hide_short_help = true)]
    password: Option<String>,

    /// A token to use instead of a user
    #[arg(long, value_name = "TOKEN", hide_short_help = true)]
    auth_jwt_token: Option<String>,

    /// Accept any certificate of a member
    #[arg(long, value_name = "BOOL", hide_short_help = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    insecure_skip_tls_verify: Option<String>,

    /// Set to false to use TLS for endpoints without a scheme. Any certificate flag does that too
    #[arg(long, value_name = "BOOL", hide_short_help = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    insecure_transport: Option<String>,

    /// The time limit to connect [default: 2s]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    dial_timeout: Option<String>,

    /// The time limit for a member's response [default: 30s]
    #[arg(long, value_name = "DURATION", hide_short_help = true)]
    command_timeout: Option<String>,

    // These flags of etcdctl have no meaning for a few short requests.
    #[arg(long, hide = true)]
    #[arg(aliases = ["keepalive-timeout", "max-recv-bytes", "max-request-bytes"])]
    keepalive_time: Option<String>,
    #[arg(long, hide = true)]
    debug: bool,
}

impl RemoteFlags {
    /// Completes the flags from their variables. `addresses` are the command's arguments, which
    /// count as `--endpoints`.
    pub(in crate::commands) fn resolve(
        &self,
        addresses: &[String],
        sources: &Sources<'_>,
    ) -> Result<Remote, UsageError> {
        let tls = self.tls(sources)?;
        let insecure = sources.switch("insecure-transport", self.insecure_transport.as_deref())?;
        let is_secure = insecure == Some(false) || tls != ClientTls::default();
        let default_scheme = if is_secure { "https" } else { "http" };

        let given = [&self.endpoints, addresses].concat();
        let given = (!given.is_empty()).then(|| given.join(","));
        let endpoints = match sources.text("endpoints", given.as_deref()) {
            Some(endpoints) => endpoints,
            None if sources.text("discovery-srv", None).is_some() => {
                return Err("DNS discovery is not supported: use --endpoints=URL".into());
            }
            None => DEFAULT_ENDPOINT.to_owned(),
        };
        // A script that builds the list in a loop leaves a comma at its end.
        let endpoints =
            endpoints.trim_end_matches(',').split(',').map(|text| endpoint(text, default_scheme));

        let dial_timeout = duration("dial-timeout", self.dial_timeout.as_deref(), sources)?;
        let command_timeout =
            duration("command-timeout", self.command_timeout.as_deref(), sources)?;
        Ok(Remote {
            endpoints: endpoints.collect::<Result<_, _>>()?,
            tls,
            login: self.login(sources)?,
            dial_timeout: dial_timeout.unwrap_or(DEFAULT_DIAL_TIMEOUT),
            command_timeout: command_timeout.unwrap_or(DEFAULT_COMMAND_TIMEOUT),
        })
    }

    /// Returns true if the command line names a member.
    pub(in crate::commands) fn has_endpoints(&self) -> bool {
        self.endpoints.iter().any(|list| !list.is_empty())
    }

    /// Like [`Self::resolve`], for a command that works without a login and, over plain HTTP,
    /// without certificates. A variable that is meant for etcdctl and cannot be used here, such as
    /// `ETCDCTL_USER` without a password, then has no effect instead of failing the command.
    pub(in crate::commands) fn resolve_leniently(
        &self,
        addresses: &[String],
        sources: &Sources<'_>,
    ) -> Result<Remote, UsageError> {
        let unusable_tls = self.tls(sources).err();
        let mut unusable = vec!["ETCDCTL_DISCOVERY_SRV"];
        if unusable_tls.is_some() {
            unusable.extend(["ETCDCTL_CERT", "ETCDCTL_KEY", "ETCDCTL_INSECURE_SKIP_TLS_VERIFY"]);
        }
        if self.login(&Sources { ask_password: || None, ..*sources }).is_err() {
            unusable.push("ETCDCTL_USER");
        }
        if sources.switch("insecure-transport", None).is_err() {
            unusable.push("ETCDCTL_INSECURE_TRANSPORT");
        }
        if duration("dial-timeout", None, sources).is_err() {
            unusable.push("ETCDCTL_DIAL_TIMEOUT");
        }
        if duration("command-timeout", None, sources).is_err() {
            unusable.push("ETCDCTL_COMMAND_TIMEOUT");
        }

        let mut env = sources.env.to_vec();
        env.retain(|(name, _)| !unusable.iter().any(|variable| name == variable));
        let remote = self.resolve(addresses, &Sources { env: &env, ..*sources })?;
        match unusable_tls {
            Some(why) if remote.endpoints.iter().any(|url| url.scheme().is_secure()) => Err(why),
            _ => Ok(remote),
        }
    }

    /// Like [`Self::resolve_leniently`], with `timeout` as the default of both time limits.
    pub(in crate::commands) fn resolve_for_pages(
        &self,
        addresses: &[String],
        timeout: Duration,
        sources: &Sources<'_>,
    ) -> Result<Remote, UsageError> {
        let limit = |flag, given: &Option<String>| {
            duration(flag, given.as_deref(), sources).ok().flatten().unwrap_or(timeout)
        };
        Ok(Remote {
            dial_timeout: limit("dial-timeout", &self.dial_timeout),
            command_timeout: limit("command-timeout", &self.command_timeout),
            ..self.resolve_leniently(addresses, sources)?
        })
    }

    fn tls(&self, sources: &Sources<'_>) -> Result<ClientTls, UsageError> {
        let cert = sources.value("cert", self.cert.as_deref()).map(PathBuf::from);
        let key = sources.value("key", self.key.as_deref()).map(PathBuf::from);
        if cert.is_some() != key.is_some() {
            return Err(
                "--cert and --key, or ETCDCTL_CERT and ETCDCTL_KEY, go together: give both \
                        or neither"
                    .into(),
            );
        }

        let skip_verify =
            sources.switch("insecure-skip-tls-verify", self.insecure_skip_tls_verify.as_deref())?;
        Ok(ClientTls {
            authorities: sources.value("cacert", self.cacert.as_deref()).map(PathBuf::from),
            identity: cert.zip(key),
            skip_verify: skip_verify.unwrap_or(false),
        })
    }

    fn login(&self, sources: &Sources<'_>) -> Result<Option<Login>, UsageError> {
        let Some(name) = sources.text("user", self.user.as_deref()) else {
            let token = sources.text("auth-jwt-token", self.auth_jwt_token.as_deref());
            return Ok(token.map(Login::Token));
        };
        if let Some(password) = sources.text("password", self.password.as_deref()) {
            return Ok(Some(Login::Password { name, password }));
        }
        if let Some((name, password)) = name.split_once(':') {
            return Ok(Some(Login::Password { name: name.into(), password: password.into() }));
        }
        let password =
            (sources.ask_password)().ok_or("--user needs a password: set ETCDCTL_PASSWORD")?;
        Ok(Some(Login::Password { name, password }))
    }
}

pub(in crate::commands) fn duration(
    flag: &str,
    given: Option<&str>,
    sources: &Sources<'_>,
) -> Result<Option<Duration>, UsageError> {
    let Some(text) = sources.text(flag, given) else { return Ok(None) };
    match config::parse_duration(&text) {
        // etcdctl accepts zero. Every wait here has a limit, so that means the default.
        Ok(duration) => Ok(duration.positive()),
        Err(_) => Err(format!("--{flag}: expected a duration such as 5s").into()),
    }
}

pub(in crate::commands) fn endpoint(text: &str, default_scheme: &str) -> Result<Url, UsageError> {
    let text = text.trim().trim_end_matches('/');
    let is_unix = text.starts_with("unix:") || text.starts_with("unixs:");
    if text.contains('@') && !is_unix {
        return Err("an endpoint must not contain credentials: use --user".into());
    }

    let has_scheme = is_unix || text.contains("://");
    let url = if has_scheme { text.to_owned() } else { format!("{default_scheme}://{text}") };
    // The text is not repeated: in `--user root PASSWORD`, the password counts as an endpoint.
    Url::parse(&url).map_err(|_| {
        "unexpected argument, or an invalid address in --endpoints or ETCDCTL_ENDPOINTS: write \
         HOST:PORT, http://HOST:PORT, https://HOST:PORT or unix://PATH"
            .into()
    })
}
