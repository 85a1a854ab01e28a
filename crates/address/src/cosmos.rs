//! Parses `cosmos://ACCOUNT/DATABASE/CONTAINER`. Unknown parameters are refused. An address never
//! contains a key, so it may be logged.

use std::fmt;
use std::path::PathBuf;

use crate::error::{AddressError, refuse};
use crate::percent::decode;

/// The method of authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credential {
    /// A file with one of the account's keys; read again when it changes.
    KeyFile(PathBuf),
    /// Entra ID: a workload identity or a managed identity.
    Entra {
        /// Selects a user-assigned identity.
        client_id: Option<String>,
    },
}

/// The address of a container. Holds no key, so it may be logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// `https://HOST:PORT/`.
    pub endpoint: String,
    /// As it was written: a name, or a host with an optional port.
    pub account: String,
    /// The id of the database.
    pub database: String,
    /// The id of the container.
    pub container: String,
    /// How requests are authenticated.
    pub credential: Credential,
    /// The Azure region of this member, such as "West Europe".
    pub region: Option<String>,
    /// A local emulator: no TLS, and no protocol features that emulators lack.
    pub emulator: bool,
}

const SHAPE: &str = "an address is cosmos://ACCOUNT/DATABASE/CONTAINER";
const NO_KEY: &str = "a key must not be in the address, where logs and process lists show it: \
    write it into a file and name that with key_file=FILE";

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cosmos://{}/{}/{}", self.account, self.database, self.container)
    }
}

impl Address {
    /// Parses `cosmos://ACCOUNT/DATABASE/CONTAINER?NAME=VALUE&…`. The account is a name, or the
    /// host and optional port of its endpoint. Parameters: `key_file`, `client_id`, `region`,
    /// `emulator=on`.
    ///
    /// # Errors
    /// If the URL is malformed or contains a key or an unknown parameter.
    pub fn parse(url: &str) -> Result<Self, AddressError> {
        let Some(rest) = url.strip_prefix("cosmos://") else { return refuse(SHAPE) };
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        if path.contains('@') {
            return refuse(NO_KEY);
        }
        let parts: Vec<&str> = path.split('/').collect();
        let [account, database, container] = parts[..] else { return refuse(SHAPE) };
        if [account, database, container].iter().any(|part| part.is_empty()) {
            return refuse(SHAPE);
        }
        let parameters = Parameters::read(query)?;
        let database = decode(database)?;
        let container = decode(container)?;
        for name in [&database, &container] {
            // The service's documented limits on names.
            if name.contains(['/', '\\', '?', '#']) || name.len() > 255 || name.ends_with(' ') {
                return refuse(format!("{name:?} is not a valid database or container name"));
            }
        }
        Ok(Self {
            endpoint: endpoint(account, parameters.emulator)?,
            account: account.to_owned(),
            database,
            container,
            credential: parameters.credential()?,
            region: parameters.region,
            emulator: parameters.emulator,
        })
    }

    /// The account's endpoint, `https://HOST/`.
    #[must_use]
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// `ACCOUNT/DATABASE/CONTAINER`, however the account was written.
    #[must_use]
    pub fn container_name(&self) -> String {
        format!("{}/{}/{}", account_name(&self.account), self.database, self.container)
    }
}

/// The account's name in a bare name, a host name, or either with a port.
fn account_name(account: &str) -> String {
    account.split(['.', ':']).next().unwrap_or_default().to_ascii_lowercase()
}

/// A bare name is an account in the public cloud.
fn endpoint(account: &str, emulator: bool) -> Result<String, AddressError> {
    let (host, port) = account.rsplit_once(':').unwrap_or((account, ""));
    if !port.is_empty() && port.parse::<u16>().is_err() {
        return refuse(format!("{account:?}: {port:?} is not a valid port"));
    }
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-');
    if host.is_empty() || !host.chars().all(plain) {
        return refuse(format!("{host:?} is not a valid account or host name"));
    }
    let local = matches!(host, "localhost" | "127.0.0.1");
    if emulator && !local {
        return refuse("emulator=on is for an emulator on this machine: localhost or 127.0.0.1");
    }
    let named = !host.contains('.') && !local && port.is_empty();
    Ok(match (emulator, named) {
        (true, _) => format!("http://{account}/"),
        (false, true) => format!("https://{host}.documents.azure.com/"),
        (false, false) => format!("https://{account}/"),
    })
}

#[derive(Default)]
struct Parameters {
    key_file: Option<PathBuf>,
    client_id: Option<String>,
    region: Option<String>,
    emulator: bool,
}

impl Parameters {
    fn read(query: &str) -> Result<Self, AddressError> {
        let mut parameters = Self::default();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let Some((name, value)) = pair.split_once('=') else {
                return refuse("each parameter must have the form NAME=VALUE");
            };
            let value = decode(value)?;
            match name {
                "key_file" => parameters.key_file = Some(value.into()),
                "client_id" => parameters.client_id = Some(value),
                "region" => parameters.region = Some(value),
                "emulator" if value == "on" => parameters.emulator = true,
                "emulator" if value == "off" => parameters.emulator = false,
                "emulator" => return refuse("emulator is on or off"),
                "key" | "AccountKey" | "account_key" => return refuse(NO_KEY),
                other => {
                    return refuse(format!(
                        "{other:?} is not a parameter; expected key_file, client_id, region, \
                         emulator"
                    ));
                }
            }
        }
        Ok(parameters)
    }

    fn credential(&self) -> Result<Credential, AddressError> {
        match (&self.key_file, &self.client_id) {
            (Some(_), Some(_)) => refuse("key_file and client_id exclude each other"),
            (Some(file), None) => Ok(Credential::KeyFile(file.clone())),
            (None, id) => Ok(Credential::Entra { client_id: id.clone() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read() {
        let plain = Address::parse("cosmos://acme/EtcdDB/EtcdData").expect("a plain one");
        assert_eq!(plain.endpoint, "https://acme.documents.azure.com/");
        assert_eq!(plain.credential, Credential::Entra { client_id: None });
        assert_eq!(plain.to_string(), "cosmos://acme/EtcdDB/EtcdData");
        let full =
            "cosmos://acme.documents.azure.cn:443/d/c?key_file=%2Fetc%2Fkey&region=West%20Europe";
        let full = Address::parse(full).expect("a full one");
        assert_eq!(full.endpoint, "https://acme.documents.azure.cn:443/");
        assert_eq!(full.credential, Credential::KeyFile("/etc/key".into()));
        assert_eq!(full.region.as_deref(), Some("West Europe"));
        let local =
            Address::parse("cosmos://127.0.0.1:8081/d/c?key_file=k&emulator=on").expect("local");
        assert_eq!(local.endpoint, "http://127.0.0.1:8081/");
    }

    #[test]
    fn invalid_addresses_are_refused() {
        for (address, why) in [
            ("cosmos://acme", SHAPE),
            ("cosmos://acme/d/", SHAPE),
            ("cosmos://acme/d/c/e", SHAPE),
            ("https://acme/d/c", SHAPE),
            ("cosmos://acme:s3cret@x/d/c", NO_KEY),
            ("cosmos://acme/d/c?AccountKey=s3cret", NO_KEY),
            ("cosmos://acme/d/c?key_file=f&client_id=i", "exclude each other"),
            ("cosmos://acme/d/c?ttl=5", "expected key_file"),
            ("cosmos://acme/d/c?emulator=on", "on this machine"),
            ("cosmos://acme:x/d/c", "is not a valid port"),
            ("cosmos://ac_me/d/c", "not a valid account"),
            ("cosmos://acme/d%2/c", "two hexadecimal digits"),
            ("cosmos://acme/d%2Fe/c", "not a valid database"),
        ] {
            let refused = Address::parse(address).expect_err(address);
            assert!(refused.0.contains(why), "{address}: {refused}");
            assert!(!refused.0.contains("s3cret"), "{refused}");
        }
    }
}
