//! What a command needs in order to reach running members.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use basics::shell_word;
use config::Url;
use security::ClientTls;

/// The member that a command asks if it is given none.
pub const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";

/// The way to running members.
#[derive(Clone, Debug, PartialEq)]
pub struct Remote {
    /// Their client URLs.
    pub endpoints: Vec<Url>,
    /// The certificates for those with TLS.
    pub tls: ClientTls,
    /// `None` for a store without authentication, or one that goes by the certificate.
    pub login: Option<Login>,
    /// The time limit to connect.
    pub dial_timeout: Duration,
    /// The time limit for a response.
    pub command_timeout: Duration,
}

/// How a command proves its user.
#[derive(Clone, PartialEq)]
pub enum Login {
    /// It asks the member for a token.
    Password {
        /// The user.
        name: String,
        /// Its password.
        password: String,
    },
    /// It has a token.
    Token(String),
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login(..)")
    }
}

impl Remote {
    /// The flags with which a printed command reaches the same members, each after a space. A
    /// password or a token is never printed, and has to come from its variable.
    #[must_use]
    pub fn flags(&self) -> String {
        let endpoints = Vec::from_iter(self.endpoints.iter().map(Url::as_str)).join(",");
        let mut flags = format!(" --endpoints {}", shell_word(&endpoints));
        flags += &tls_flags(&self.tls, "");
        if self.tls.skip_verify {
            flags += " --insecure-skip-tls-verify";
        }
        if let Some(Login::Password { name, .. }) = &self.login {
            flags += &format!(" --user {}", shell_word(name));
        }
        flags
    }
}

/// The flags that name the files of `tls`, each after a space. Their names begin with `prefix`.
#[must_use]
pub fn tls_flags(tls: &ClientTls, prefix: &str) -> String {
    let identity = tls.identity.as_ref();
    let files = [
        ("cacert", tls.authorities.as_ref()),
        ("cert", identity.map(|(cert, _)| cert)),
        ("key", identity.map(|(_, key)| key)),
    ];
    let flag = |(name, file): (&str, Option<&PathBuf>)| {
        Some(format!(" --{prefix}{name} {}", shell_word(&file?.to_string_lossy())))
    };
    files.into_iter().filter_map(flag).collect()
}
