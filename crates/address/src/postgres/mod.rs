//! Connection settings from libpq's URL, parameters, environment and files.
//!
//! An unknown or unsupported parameter is refused by name. An address holds no password, so it may
//! be logged.

mod environment;
mod host;
mod parameters;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use self::environment::{Environment, ServiceDefinition};
pub use self::host::Host;
use self::parameters::{NO_PASSWORD, PARAMETERS, Treatment};
use crate::error::{AddressError, refuse};
use crate::percent::decode;

/// The time limit of connecting where `connect_timeout=0` asks for none.
const LONGEST_CONNECT: Duration = Duration::from_secs(60);

/// libpq's `sslmode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "libpq's parameters, as PostgreSQL documents them")]
pub enum SslMode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

/// The TLS settings. The files are read again for each connection.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "libpq's parameters, as PostgreSQL documents them")]
pub struct Ssl {
    pub mode: SslMode,
    pub root: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

/// When a connection counts as lost.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "libpq's parameters, as PostgreSQL documents them")]
pub struct Timeouts {
    pub connect: Duration,
    /// How long sent data may stay unacknowledged.
    pub user: Duration,
    /// Probe an idle connection after `idle`, every `interval`, `count` times.
    pub keepalives: bool,
    pub idle: Duration,
    pub interval: Duration,
    pub count: u32,
}

/// libpq's `channel_binding`, which ties the password exchange to the TLS connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "libpq's parameters, as PostgreSQL documents them")]
pub enum ChannelBinding {
    Disable,
    Prefer,
    Require,
}

/// The `durability` parameter of the address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// Derive the guarantee from the settings and the service. A weak one is reported, and writes
    /// continue.
    #[default]
    Detect,
    /// Like `Detect`, but refuse writes that would be on one machine only.
    Standby,
    /// The operator states that the storage keeps several copies.
    Storage,
}

/// The password files named in the address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Passwords {
    /// A file that holds nothing but the password (or a token that something else renews).
    pub file: Option<PathBuf>,
    /// A file in the form of `~/.pgpass`.
    pub passfile: Option<PathBuf>,
}

/// The address of a database. Holds no password, so it may be logged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "libpq's parameters, as PostgreSQL documents them")]
pub struct Address {
    pub hosts: Vec<Host>,
    /// For each host, the IP address that is used instead of looking its name up.
    pub addresses: Vec<Option<IpAddr>>,
    /// Try the hosts in random order.
    pub shuffled: bool,
    pub user: String,
    pub database: String,
    pub ssl: Ssl,
    pub binding: ChannelBinding,
    pub passwords: Passwords,
    pub timeouts: Timeouts,
    pub application: String,
    pub options: Option<String>,
    pub durability: Durability,
    /// The least time between the starts of two read barriers.
    pub barrier_interval: Duration,
}

/// The files with which a member proves its identity to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientCertificate<'a> {
    /// The file of `sslcert`.
    pub certificate: &'a Path,
    /// The file of `sslkey`.
    pub key: &'a Path,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "postgres://{}@", self.user)?;
        for (at, host) in self.hosts.iter().enumerate() {
            write!(f, "{}{host}", if at == 0 { "" } else { "," })?;
        }
        write!(f, "/{}", self.database)
    }
}

impl Address {
    /// The file of `sslrootcert`, unless it is the system's bundle.
    #[must_use]
    pub fn root_certificate(&self) -> Option<&Path> {
        self.ssl.root.as_deref().filter(|root| root.as_os_str() != "system")
    }

    /// True if a server is refused unless its certificate is valid.
    #[must_use]
    pub fn checks_certificate(&self) -> bool {
        self.ssl.mode != SslMode::Disable && self.ssl.root.is_some()
    }

    /// True if a server without TLS is refused.
    #[must_use]
    pub const fn needs_tls(&self) -> bool {
        !matches!(self.ssl.mode, SslMode::Disable | SslMode::Prefer)
    }

    /// The files of `sslcert` and `sslkey`.
    #[must_use]
    pub fn client_certificate(&self) -> Option<ClientCertificate<'_>> {
        let certificate = self.ssl.cert.as_deref()?;
        Some(ClientCertificate { certificate, key: self.ssl.key.as_deref()? })
    }

    /// Reads `postgres://USER@HOST:PORT,HOST:PORT/DATABASE?PARAMETER=VALUE&…`. What it leaves out
    /// comes from the service file, the environment and `~/.postgresql`, as in libpq.
    ///
    /// # Errors
    /// When it has a password or an unknown parameter, or asks for what cannot be done.
    pub fn parse(url: &str) -> Result<Self, AddressError> {
        Self::parse_in(url, &Environment::of_process())
    }

    fn parse_in(url: &str, environment: &Environment) -> Result<Self, AddressError> {
        let rest = ["postgres://", "postgresql://"].iter().find_map(|s| url.strip_prefix(s));
        let Some(rest) = rest else {
            return refuse("an address begins with postgres:// or postgresql://");
        };
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (user, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));

        // A password with `/` or `?` in it ends the authority early, and its parts would be quoted
        // as a port, a database or a parameter.
        let is_known = |pair: &str| pair.split('=').next().and_then(parameters::find).is_some();
        let has_stray_at = path.contains('@')
            || query.split('&').any(|pair| pair.contains('@') && !is_known(pair));
        if user.contains(':') || (user.is_empty() && hosts.contains(':') && has_stray_at) {
            return refuse(NO_PASSWORD);
        }
        let mut given = Parameters::default();
        given.hosts(hosts)?;
        given.set("user", decode(user)?, "the address")?;
        given.set("dbname", decode(path)?, "the address")?;
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let Some((name, value)) = pair.split_once('=') else {
                return refuse(format!("{pair:?} in the address has no value"));
            };
            given.set(name, decode(value)?, "the address")?;
        }
        given.complete(environment)?;
        given.finish(environment)
    }
}

/// The parameters that were given, by name. An empty value counts as none.
#[derive(Default)]
struct Parameters(BTreeMap<&'static str, String>);

impl Parameters {
    /// Takes the hosts and ports between `@` and `/`.
    fn hosts(&mut self, list: &str) -> Result<(), AddressError> {
        let mut names = Vec::new();
        let mut ports = Vec::new();
        for host in list.split(',').filter(|host| !host.is_empty()) {
            let bracketed = host.strip_prefix('[').and_then(|host| host.split_once(']'));
            let (name, port) = match bracketed {
                Some((name, after)) => (name, after.strip_prefix(':')),
                None => match host.rsplit_once(':') {
                    Some((name, port)) => (name, Some(port)),
                    None => (host, None),
                },
            };
            names.push(decode(name)?);
            ports.push(port.unwrap_or_default());
        }
        self.set("host", names.join(","), "the address")?;
        if ports.iter().any(|port| !port.is_empty()) {
            self.set("port", ports.join(","), "the address")?;
        }
        Ok(())
    }

    /// Takes a parameter from `source`, or refuses it. Values of refused parameters are not
    /// repeated: they may be secrets.
    fn set(&mut self, name: &str, value: String, source: &str) -> Result<(), AddressError> {
        let Some(parameter) = parameters::find(name) else {
            return refuse(format!("{source} has an unknown parameter: {name}"));
        };
        match parameter.treatment {
            Treatment::Refused(NO_PASSWORD) => return refuse(NO_PASSWORD),
            Treatment::Refused(why) => return refuse(format!("{name} in {source}: {why}")),
            Treatment::Only(values, why) if !value.is_empty() && !values.contains(&&*value) => {
                let values = values.join(" or ");
                return refuse(format!("{name}={value} is not supported, only {values}: {why}"));
            }
            _ if value.is_empty() => {}
            _ => drop(self.0.insert(parameter.name, value)),
        }
        Ok(())
    }

    /// Fills in what the address left out: from the service file first, then from the environment.
    fn complete(&mut self, environment: &Environment) -> Result<(), AddressError> {
        let service = self.0.get("service").cloned().or_else(|| environment.get("PGSERVICE"));
        if let Some(service) = service {
            let file = self.0.get("servicefile").map(PathBuf::from);
            let ServiceDefinition { source, parameters } =
                environment.service(&service, file).map_err(AddressError)?;
            for (name, value) in parameters {
                if self.lacks(&name) {
                    self.set(&name, value, &source)?;
                }
            }
        }
        for parameter in PARAMETERS {
            let value = parameter.variable.and_then(|variable| environment.get(variable));
            if let (Some(variable), Some(value)) = (parameter.variable, value)
                && self.lacks(parameter.name)
            {
                self.set(parameter.name, value, variable)?;
            }
        }
        Ok(())
    }

    /// Returns true if another source may set this parameter. `sslmode=disable` excludes all TLS
    /// parameters.
    fn lacks(&self, name: &str) -> bool {
        let plain = self.0.get("sslmode").is_some_and(|mode| mode == "disable");
        let settled = plain && name.starts_with("ssl");
        !settled && !self.0.contains_key(name)
    }

    fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    fn number(&mut self, name: &str, default: u64) -> Result<u64, AddressError> {
        let Some(text) = self.take(name) else { return Ok(default) };
        text.parse().or_else(|_| refuse(format!("{name}={text}: not a number")))
    }

    /// Takes a parameter with a fixed set of values.
    fn choice<T: Copy>(
        &mut self,
        name: &str,
        choices: &[(&str, T)],
        default: T,
    ) -> Result<T, AddressError> {
        let Some(text) = self.take(name) else { return Ok(default) };
        if let Some((_, chosen)) = choices.iter().find(|(word, _)| *word == text) {
            return Ok(*chosen);
        }
        let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
        refuse(format!("{name}={text} is not supported, only {}", words.join(", ")))
    }

    fn finish(mut self, environment: &Environment) -> Result<Address, AddressError> {
        let (hosts, addresses) = self.servers()?;
        let Some(user) = self.take("user") else {
            return refuse("the address names no user: postgres://USER@HOST/DATABASE");
        };
        let ssl = self.ssl(environment)?;
        let connect = match self.number("connect_timeout", 5)? {
            0 => LONGEST_CONNECT,
            seconds => Duration::from_secs(seconds),
        };
        let timeouts = Timeouts {
            connect,
            user: Duration::from_millis(self.number("tcp_user_timeout", 10_000)?),
            keepalives: self.number("keepalives", 1)? != 0,
            idle: Duration::from_secs(self.number("keepalives_idle", 10)?),
            interval: Duration::from_secs(self.number("keepalives_interval", 3)?),
            count: u32::try_from(self.number("keepalives_count", 3)?).unwrap_or(3),
        };
        let binding = [
            ("disable", ChannelBinding::Disable),
            ("prefer", ChannelBinding::Prefer),
            ("require", ChannelBinding::Require),
        ];
        let durability = [
            ("detect", Durability::Detect),
            ("standby", Durability::Standby),
            ("storage", Durability::Storage),
        ];
        let passwords = Passwords {
            file: self.take("password_file").map(PathBuf::from),
            passfile: self.take("passfile").map(PathBuf::from),
        };
        let fallback = self.take("fallback_application_name");
        let application = self.take("application_name").or(fallback);
        Ok(Address {
            hosts,
            addresses,
            shuffled: self.choice(
                "load_balance_hosts",
                &[("disable", false), ("random", true)],
                false,
            )?,
            database: self.take("dbname").unwrap_or_else(|| user.clone()),
            user,
            ssl,
            binding: self.choice("channel_binding", &binding, ChannelBinding::Prefer)?,
            passwords,
            timeouts,
            application: application.unwrap_or_else(|| "meridian".into()),
            options: self.take("options"),
            durability: self.choice("durability", &durability, Durability::Detect)?,
            barrier_interval: Duration::from_millis(self.number("barrier_interval", 0)?),
        })
    }

    /// The hosts with their ports, and the addresses of those whose names are not looked up.
    fn servers(&mut self) -> Result<(Vec<Host>, Vec<Option<IpAddr>>), AddressError> {
        let list = |text: String| text.split(',').map(str::to_owned).collect::<Vec<_>>();
        let addresses = self.take("hostaddr").map(list).unwrap_or_default();
        let names = self.take("host").map_or_else(|| addresses.clone(), list);
        if names.is_empty() {
            return refuse("the address names no host");
        }
        if !addresses.is_empty() && addresses.len() != names.len() {
            return refuse("the address must have as many values of hostaddr as hosts");
        }
        let ports = self.take("port").map(list).unwrap_or_default();
        if ports.len() > 1 && ports.len() != names.len() {
            return refuse("the address must have as many ports as hosts, or one for all of them");
        }
        let mut hosts = Vec::with_capacity(names.len());
        for (at, name) in names.into_iter().enumerate() {
            let text = if ports.len() > 1 { ports.get(at) } else { ports.first() };
            let port = text.filter(|text| !text.is_empty()).map_or(Ok(5432), |text| port(text))?;
            let name = match addresses.get(at) {
                Some(address) if name.is_empty() => address.clone(),
                _ => name,
            };
            if name.is_empty() || name.starts_with('@') {
                let why = "neither an empty host nor a socket in the abstract namespace";
                return refuse(format!("a host is a name, an address or a folder, {why}"));
            }
            hosts.push(Host { name, port });
        }
        let mut parsed = vec![None; hosts.len()];
        for (slot, text) in parsed.iter_mut().zip(&addresses).filter(|(_, text)| !text.is_empty()) {
            let address = text.parse();
            *slot = Some(address.or_else(|_| refuse(format!("hostaddr={text}: no IP address")))?);
        }
        Ok((hosts, parsed))
    }

    /// The TLS settings, with libpq's defaults from `~/.postgresql`.
    fn ssl(&mut self, environment: &Environment) -> Result<Ssl, AddressError> {
        let required = self.take("requiressl").is_some_and(|value| value == "1");
        let required = required || self.take("ssl").is_some();
        let named = match self.take("sslmode") {
            Some(value) => Some(ssl_mode(&value)?),
            None => required.then_some(SslMode::Require),
        };
        let mut ssl = Ssl {
            mode: named.unwrap_or(SslMode::Prefer),
            root: self.take("sslrootcert").map(PathBuf::from),
            cert: self.take("sslcert").map(PathBuf::from),
            key: self.take("sslkey").map(PathBuf::from),
        };
        let without_certificate = self.take("sslcertmode").is_some_and(|mode| mode == "disable");
        if ssl.mode == SslMode::Disable {
            check_ssl(&ssl)?;
            return Ok(ssl);
        }
        if ssl.root.as_ref().is_some_and(|root| root.as_os_str() == "system") {
            // Anyone can get a certificate from a public CA, so only the name identifies the
            // server.
            ssl.mode = SslMode::VerifyFull;
        }
        if ssl.root.is_none() && ssl.mode != SslMode::Prefer {
            ssl.root = environment.file("root.crt");
            if let Some(list) = ssl.root.as_ref().and_then(|_| environment.file("root.crl")) {
                let list = list.display();
                return refuse(format!("{list}: certificate revocation lists are not read"));
            }
        }
        if without_certificate {
            (ssl.cert, ssl.key) = (None, None);
        } else {
            ssl.cert = ssl.cert.or_else(|| environment.file("postgresql.crt"));
            if ssl.cert.is_some() && ssl.key.is_none() {
                ssl.key = environment.file("postgresql.key");
            }
        }
        check_ssl(&ssl)?;
        Ok(ssl)
    }
}

fn check_ssl(ssl: &Ssl) -> Result<(), AddressError> {
    if ssl.cert.is_some() != ssl.key.is_some() {
        return refuse("sslcert and sslkey go together");
    }
    if matches!(ssl.mode, SslMode::VerifyCa | SslMode::VerifyFull) && ssl.root.is_none() {
        return refuse(
            "sslmode=verify-ca and verify-full need sslrootcert=FILE, the certificates that are \
             trusted, ~/.postgresql/root.crt, or sslrootcert=system for those of the machine",
        );
    }
    if ssl.mode == SslMode::Disable && (ssl.root.is_some() || ssl.cert.is_some()) {
        return refuse("sslmode=disable contradicts sslrootcert, sslcert and sslkey");
    }
    Ok(())
}

fn ssl_mode(value: &str) -> Result<SslMode, AddressError> {
    Ok(match value {
        "disable" => SslMode::Disable,
        "prefer" => SslMode::Prefer,
        "require" => SslMode::Require,
        "verify-ca" => SslMode::VerifyCa,
        "verify-full" => SslMode::VerifyFull,
        _ => {
            return refuse(format!(
                "sslmode={value} is not supported, only disable, prefer, require, verify-ca or \
                 verify-full"
            ));
        }
    })
}

fn port(text: &str) -> Result<u16, AddressError> {
    match text.parse() {
        Ok(port) if port > 0 => Ok(port),
        _ => refuse(format!("{text:?} is not a valid port")),
    }
}

#[cfg(test)]
mod tests;
