//! The flags and environment variables with which etcdctl names members. Errors never repeat a
//! possible password.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use config::Url;
use security::ClientTls;

const SWITCHES: [&str; 2] = ["insecure-skip-tls-verify", "insecure-transport"];
const VALUES: [&str; 9] = [
    "endpoints",
    "cacert",
    "cert",
    "key",
    "user",
    "password",
    "auth-jwt-token",
    "dial-timeout",
    "command-timeout",
];
/// Flags of etcdctl that have no meaning for one short request.
const IGNORED: [&str; 4] =
    ["keepalive-time", "keepalive-timeout", "max-recv-bytes", "max-request-bytes"];

/// The further flags of one subcommand.
#[derive(Clone, Copy)]
pub(in crate::commands) struct Flags {
    pub(in crate::commands) switches: &'static [&'static str],
    pub(in crate::commands) values: &'static [&'static str],
}

/// The way to running members.
#[derive(Debug, PartialEq)]
pub(in crate::commands) struct Remote {
    pub(in crate::commands) endpoints: Vec<Url>,
    pub(in crate::commands) tls: ClientTls,
    pub(in crate::commands) login: Option<Login>,
    pub(in crate::commands) dial_timeout: Duration,
    pub(in crate::commands) command_timeout: Duration,
}

#[derive(PartialEq)]
pub(in crate::commands) enum Login {
    Password { name: String, password: String },
    Token(String),
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Login(..)")
    }
}

/// The flags as text. A flag takes precedence over its environment variable.
pub(in crate::commands) struct Given<'a> {
    flags: BTreeMap<&'static str, String>,
    env: &'a [(OsString, OsString)],
}

impl<'a> Given<'a> {
    /// Returns `None` for `--help`.
    pub(in crate::commands) fn read(
        words: &[OsString],
        env: &'a [(OsString, OsString)],
        own: Flags,
    ) -> Result<Option<Self>, String> {
        let switches = || SWITCHES.iter().chain(own.switches);
        let mut flags = BTreeMap::new();
        let mut words = words.iter().map(|word| word.to_string_lossy());
        while let Some(word) = words.next() {
            let (flag, inline) = word.split_once('=').map_or((&*word, None), |(a, b)| (a, Some(b)));
            let name = match flag {
                "-h" | "--help" => return Ok(None),
                "-w" => "write-out",
                _ => flag.strip_prefix("--").ok_or("unexpected argument: use --endpoints=URL")?,
            };
            let known =
                switches().chain(&VALUES).chain(own.values).chain(&IGNORED).find(|it| **it == name);
            let name = *known.ok_or_else(|| format!("unknown flag {flag}"))?;
            let mut value = match inline {
                Some(value) => value.to_owned(),
                None if switches().any(|switch| *switch == name) => "true".to_owned(),
                None => words.next().ok_or_else(|| format!("{flag} needs a value"))?.into_owned(),
            };
            if name == "endpoints"
                && let Some(earlier) = flags.get(name)
            {
                value = format!("{earlier},{value}");
            }
            flags.insert(name, value);
        }
        Ok(Some(Self { flags, env }))
    }

    /// The flags that are on the command line.
    pub(in crate::commands) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.flags.keys().copied()
    }

    pub(in crate::commands) fn without_environment(&self) -> Self {
        Self { flags: self.flags.clone(), env: &[] }
    }

    pub(in crate::commands) fn text(&self, name: &str) -> Option<String> {
        let variable = format!("ETCDCTL_{}", name.to_ascii_uppercase().replace('-', "_"));
        let in_env = self.env.iter().find(|(key, _)| *key == *variable);
        let in_env = in_env.map(|(_, value)| value.to_string_lossy().into_owned());
        self.flags.get(name).cloned().or(in_env).filter(|value| !value.is_empty())
    }

    pub(in crate::commands) fn switch(&self, name: &str, default: bool) -> Result<bool, String> {
        match self.text(name).map(|text| text.to_ascii_lowercase()).as_deref() {
            None => Ok(default),
            Some("true" | "t" | "1") => Ok(true),
            Some("false" | "f" | "0") => Ok(false),
            Some(other) => Err(format!("--{name}={other}: expected true or false")),
        }
    }

    fn duration(&self, name: &str, default_seconds: u64) -> Result<Duration, String> {
        let Some(text) = self.text(name) else { return Ok(Duration::from_secs(default_seconds)) };
        let duration = config::parse_duration(&text).ok().and_then(|parsed| parsed.positive());
        duration.ok_or_else(|| format!("--{name}={text}: expected a duration such as 5s"))
    }

    pub(in crate::commands) fn remote(&self) -> Result<Remote, String> {
        let path = |name| self.text(name).map(PathBuf::from);
        if path("cert").is_some() != path("key").is_some() {
            return Err("--cert and --key go together: give both or neither".into());
        }
        if self.text("discovery-srv").is_some() && self.text("endpoints").is_none() {
            return Err("DNS discovery is not supported: use --endpoints=URL --cluster".into());
        }
        let tls = ClientTls {
            authorities: path("cacert"),
            identity: path("cert").zip(path("key")),
            skip_verify: self.switch("insecure-skip-tls-verify", false)?,
        };
        let secure = !self.switch("insecure-transport", true)? || tls != ClientTls::default();
        let endpoints = self.text("endpoints").unwrap_or_else(|| "127.0.0.1:2379".into());
        Ok(Remote {
            endpoints: endpoints
                .split(',')
                .map(|text| endpoint(text, secure))
                .collect::<Result<_, _>>()?,
            tls,
            login: self.login()?,
            dial_timeout: self.duration("dial-timeout", 2)?,
            command_timeout: self.duration("command-timeout", 30)?,
        })
    }

    fn login(&self) -> Result<Option<Login>, String> {
        let Some(name) = self.text("user") else {
            return Ok(self.text("auth-jwt-token").map(Login::Token));
        };
        if let Some(password) = self.text("password") {
            return Ok(Some(Login::Password { name, password }));
        }
        let (name, password) =
            name.split_once(':').ok_or("--user needs a password: set ETCDCTL_PASSWORD")?;
        Ok(Some(Login::Password { name: name.into(), password: password.into() }))
    }
}

fn endpoint(text: &str, secure: bool) -> Result<Url, String> {
    let text = text.trim().trim_end_matches('/');
    let is_unix = text.starts_with("unix:") || text.starts_with("unixs:");
    if text.contains('@') && !is_unix {
        return Err("--endpoints must not contain credentials: use --user".into());
    }
    let default = if secure { "https://" } else { "http://" };
    let scheme = if is_unix || text.contains("://") { "" } else { default };
    Url::parse(&format!("{scheme}{text}")).map_err(|why| format!("--endpoints: {why}"))
}
