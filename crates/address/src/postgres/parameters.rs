//! libpq's connection parameters and environment variables, and what this program does with each.
//!
//! The list is that of PostgreSQL 18. A parameter that cannot be honoured is refused by name, so
//! that nothing an operator asks for is silently left out.

/// The level of support for a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Treatment {
    /// Same meaning as in libpq.
    Honoured,
    /// It concerns something that is never used here, so no value has an effect.
    WithoutEffect,
    /// Only these values, which match the fixed behaviour; with the reason.
    Only(&'static [&'static str], &'static str),
    /// Refused whatever its value is; the reason, and what to use instead.
    Refused(&'static str),
}

use Treatment::{Honoured, Only, Refused, WithoutEffect};

/// A connection parameter.
pub(crate) struct Parameter {
    pub(crate) name: &'static str,
    /// The environment variable that sets it where the address does not.
    pub(crate) variable: Option<&'static str>,
    pub(crate) treatment: Treatment,
}

const fn parameter(name: &'static str, variable: &'static str, treatment: Treatment) -> Parameter {
    Parameter { name, variable: Some(variable), treatment }
}

const fn without_variable(name: &'static str, treatment: Treatment) -> Parameter {
    Parameter { name, variable: None, treatment }
}

pub(crate) const NO_PASSWORD: &str = "the password must not be in the address, where logs and \
    process lists show it: write it into a file and name that with password_file=FILE, or use \
    passfile=FILE, ~/.pgpass or PGPASSWORD";

const NO_SECRET: &str = "a secret must not be in the address: use password_file=FILE";
const NO_OAUTH: &str = "OAuth is not supported: write the token into a file that is renewed, and \
    name it with password_file=FILE";
const NO_LISTS: &str = "certificate revocation lists are not read: leave it out, or trust only a \
    root whose certificates are short-lived";
const NO_GSS: &str = "GSSAPI is not supported";

/// Every parameter that libpq knows, and ours.
pub(crate) const PARAMETERS: &[Parameter] = &[
    parameter("host", "PGHOST", Honoured),
    parameter("hostaddr", "PGHOSTADDR", Honoured),
    parameter("port", "PGPORT", Honoured),
    parameter("dbname", "PGDATABASE", Honoured),
    parameter("user", "PGUSER", Honoured),
    // PGPASSWORD and PGPASSFILE are read at each connection, with the files that hold passwords.
    without_variable("password", Refused(NO_PASSWORD)),
    without_variable("passfile", Honoured),
    parameter(
        "require_auth",
        "PGREQUIREAUTH",
        Refused(
            "the methods cannot be restricted one by one: channel_binding=require allows \
             SCRAM-SHA-256-PLUS only",
        ),
    ),
    parameter("channel_binding", "PGCHANNELBINDING", Honoured),
    parameter("connect_timeout", "PGCONNECT_TIMEOUT", Honoured),
    parameter("client_encoding", "PGCLIENTENCODING", WithoutEffect),
    parameter("options", "PGOPTIONS", Honoured),
    parameter("application_name", "PGAPPNAME", Honoured),
    without_variable("fallback_application_name", Honoured),
    without_variable("keepalives", Honoured),
    without_variable("keepalives_idle", Honoured),
    without_variable("keepalives_interval", Honoured),
    without_variable("keepalives_count", Honoured),
    without_variable("tcp_user_timeout", Honoured),
    without_variable(
        "replication",
        Only(&["false", "off", "no", "0"], "the journal uses ordinary sessions"),
    ),
    parameter("gssencmode", "PGGSSENCMODE", Only(&["disable", "prefer"], NO_GSS)),
    parameter("krbsrvname", "PGKRBSRVNAME", WithoutEffect),
    parameter("gsslib", "PGGSSLIB", WithoutEffect),
    parameter("gssdelegation", "PGGSSDELEGATION", Only(&["0"], NO_GSS)),
    parameter("sslmode", "PGSSLMODE", Honoured),
    parameter("requiressl", "PGREQUIRESSL", Honoured),
    parameter(
        "sslnegotiation",
        "PGSSLNEGOTIATION",
        Only(&["postgres"], "a server that takes direct negotiation takes this one too"),
    ),
    parameter(
        "sslcompression",
        "PGSSLCOMPRESSION",
        Only(&["0"], "TLS compression is insecure and not supported"),
    ),
    parameter("sslcert", "PGSSLCERT", Honoured),
    parameter("sslkey", "PGSSLKEY", Honoured),
    without_variable("sslkeylogfile", Refused("the session's keys are never written to a file")),
    without_variable(
        "sslpassword",
        Refused(
            "a key under a password cannot be read; store sslkey without one, readable by its \
             owner only",
        ),
    ),
    parameter(
        "sslcertmode",
        "PGSSLCERTMODE",
        Only(&["disable", "allow"], "the client cannot tell if the server checks its certificate"),
    ),
    parameter("sslrootcert", "PGSSLROOTCERT", Honoured),
    parameter("sslcrl", "PGSSLCRL", Refused(NO_LISTS)),
    parameter("sslcrldir", "PGSSLCRLDIR", Refused(NO_LISTS)),
    parameter("sslsni", "PGSSLSNI", Only(&["1"], "the server is always told the host's name")),
    parameter(
        "requirepeer",
        "PGREQUIREPEER",
        Refused(
            "the owner of a Unix socket's server is not checked: put the socket into a folder \
             that only the server's owner may write to",
        ),
    ),
    parameter(
        "ssl_min_protocol_version",
        "PGSSLMINPROTOCOLVERSION",
        Only(&["TLSv1", "TLSv1.1", "TLSv1.2"], "TLS 1.2 and 1.3 are used, the newer if both can"),
    ),
    parameter(
        "ssl_max_protocol_version",
        "PGSSLMAXPROTOCOLVERSION",
        Only(&["TLSv1.3"], "TLS 1.2 and 1.3 are used, the newer if both can"),
    ),
    parameter(
        "min_protocol_version",
        "PGMINPROTOCOLVERSION",
        Only(&["3.0"], "version 3.0 of PostgreSQL's protocol is used"),
    ),
    parameter("max_protocol_version", "PGMAXPROTOCOLVERSION", WithoutEffect),
    parameter("service", "PGSERVICE", Honoured),
    parameter("servicefile", "PGSERVICEFILE", Honoured),
    parameter(
        "target_session_attrs",
        "PGTARGETSESSIONATTRS",
        Only(
            &["any", "read-write", "primary"],
            "the journal is read and written on the primary only",
        ),
    ),
    parameter("load_balance_hosts", "PGLOADBALANCEHOSTS", Honoured),
    without_variable("scram_client_key", Refused(NO_SECRET)),
    without_variable("scram_server_key", Refused(NO_SECRET)),
    without_variable("oauth_issuer", Refused(NO_OAUTH)),
    without_variable("oauth_client_id", Refused(NO_OAUTH)),
    without_variable("oauth_client_secret", Refused(NO_OAUTH)),
    without_variable("oauth_scope", Refused(NO_OAUTH)),
    // A JDBC parameter that libpq accepts in URLs.
    without_variable("ssl", Only(&["true"], "write sslmode=disable for an unencrypted connection")),
    // Meridian's own parameters.
    without_variable("password_file", Honoured),
    without_variable("durability", Honoured),
    without_variable("barrier_interval", Honoured),
];

/// The parameter of this name.
pub(crate) fn find(name: &str) -> Option<&'static Parameter> {
    PARAMETERS.iter().find(|parameter| parameter.name == name)
}
