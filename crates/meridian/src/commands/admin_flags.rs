//! The flags with which a subcommand reaches the admin API of a service.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use admin::AdminClient;
use basics::shell_word;
use clap::{Arg, ValueHint};
use config::Url;
use security::ClientTls;

use super::contract::{Sources, UsageError};

const DEFAULT_URL: &str = "http://127.0.0.1:2383";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The flags that name a host's admin API. etcdctl's variables do not apply, because in the same
/// shell they have the credentials of an account.
#[derive(clap::Args, Debug, Default, PartialEq)]
pub(crate) struct AdminFlags {
    /// Admin API URL [default: http://127.0.0.1:2383]
    ///
    /// One of the --listen-admin-urls of any host. The variable is MERIDIAN_ADMIN.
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

    /// Describes `--admin` for a command that works on members unless [`Self::is_given`].
    pub(super) fn describe_as_choice(flag: Arg) -> Arg {
        flag.help("Work on a service, at this admin URL").long_help(
            "Work on a service, at this admin URL\n\n\
             Give one of the --listen-admin-urls of any host. Setting MERIDIAN_ADMIN alone does \
             not select a service. If another flag selects one, such as --admin-cacert, the URL \
             defaults to MERIDIAN_ADMIN, or else to http://127.0.0.1:2383.",
        )
    }

    /// Takes `url` as `--admin`, unless that is given.
    pub(in crate::commands) fn or_at(self, url: &Url) -> Self {
        Self { admin: self.admin.or_else(|| Some(url.as_str().into())), ..self }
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
        Ok(AdminClient::new(url, tls, timeout, flags))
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
