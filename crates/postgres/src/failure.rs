//! Errors and warnings of the server, classified by SQLSTATE and by the place in its source, never
//! by their text: messages come in the server's language.

use std::time::Duration;

use journal::{JournalError, remote};
use tokio_postgres::error::{DbError, Severity};

/// The class of a [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The server does not respond; a retry may succeed.
    Unreachable,
    /// The server answers, but takes no writes; another one may, or this one later.
    ReadOnly,
    /// The password was not accepted, or there is none.
    Password,
    /// The role may not do this.
    Rights,
    /// There is no such database.
    Database,
    /// The tables are not ours, of a newer version, or damaged.
    Schema,
    /// The log belongs to another cluster.
    Cluster,
    /// A table lacks the unique index that all safety rests on: perhaps it is being restored.
    Index,
    /// A pooler gives the session's statements to different sessions of the server.
    Pooler,
    /// The server is set up so that it loses what it acknowledged, or promises less than the
    /// operator asks for.
    Unsafe,
    /// A local problem, such as a file or a certificate.
    Local,
    /// The row or the type is there already.
    Duplicate,
    /// There is no such table.
    Absent,
    /// The server has no such function, or none of its kind.
    Unsupported,
    /// The disk is full; the statement had no effect.
    Full,
    /// The statement failed and had no effect.
    Failed,
    /// The statement may or may not have taken effect.
    Ambiguous,
    /// As `Ambiguous`, and another server has been promoted, which may be asked at once.
    Replaced,
}

/// A classified error with a message for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Failure {
    /// The class of the error.
    pub kind: FailureKind,
    /// The cause and the remedy. Never contains a password.
    pub text: String,
    /// True if one of the attempts that `text` describes has ended with SQLSTATE 53300.
    pub(crate) too_many_connections: bool,
}

impl Failure {
    pub(crate) fn new(kind: FailureKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), too_many_connections: false }
    }

    /// Returns true if the error is transient: a retry can succeed without an operator.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(
            self.kind,
            FailureKind::Unreachable
                | FailureKind::ReadOnly
                | FailureKind::Index
                | FailureKind::Failed
                | FailureKind::Ambiguous
                | FailureKind::Replaced
                | FailureKind::Full
        )
    }

    /// True if the server has refused a connection because it has too many.
    pub(crate) fn is_out_of_connections(&self) -> bool {
        self.kind == FailureKind::Unreachable && self.too_many_connections
    }

    /// Returns true if the statement had no effect, and has left its connection as it was.
    pub(crate) fn is_rolled_back(&self) -> bool {
        matches!(self.kind, FailureKind::Failed | FailureKind::Duplicate | FailureKind::Full)
    }

    /// Converts the failure of a read. It has no effect, so after a failover it is simply repeated.
    pub(crate) fn of_read(self) -> remote::Failure {
        if self.kind == FailureKind::Replaced {
            return remote::Failure::Busy(Duration::ZERO, self.text);
        }
        self.into()
    }

    /// Converts to the journal's error type.
    #[must_use]
    pub fn into_journal(self) -> JournalError {
        match self.kind {
            FailureKind::Full => JournalError::Full(self.text),
            FailureKind::Cluster => JournalError::Occupied(self.text),
            _ => JournalError::Unavailable(self.text),
        }
    }
}

/// Classifies a failure by its possible effect.
impl From<Failure> for remote::Failure {
    fn from(failure: Failure) -> Self {
        if failure.kind == FailureKind::Full {
            Self::NoRoom(failure.text)
        } else if failure.is_transient() {
            Self::Unknown(failure.text)
        } else {
            Self::Refused(failure.into_journal())
        }
    }
}

/// Classifies an SQLSTATE of severity ERROR, which normally means that the statement was rolled
/// back. An unlisted state is ambiguous.
pub(crate) fn kind_of(state: &str) -> FailureKind {
    match state {
        // The second is the row type of a table that another member has just created.
        "23505" | "42710" => FailureKind::Duplicate,
        "53100" => FailureKind::Full,
        "25006" => FailureKind::ReadOnly,
        "28P01" => FailureKind::Password,
        "28000" | "42501" => FailureKind::Rights,
        "3D000" => FailureKind::Database,
        "42P01" | "3F000" => FailureKind::Absent,
        "42883" | "0A000" => FailureKind::Unsupported,
        "42703" | "42P07" | "42804" => FailureKind::Schema,
        // ON CONFLICT finds no unique index.
        "42P10" => FailureKind::Index,
        // Our prepared statement or setting is not in this session, or another's is.
        "26000" | "42P05" | "42704" => FailureKind::Pooler,
        // The server is starting, stopping or out of connections.
        "57P03" | "53300" | "53400" => FailureKind::Unreachable,
        // The `lock_timeout` of a pool's appends.
        "55P03" => FailureKind::Failed,
        _ if state.starts_with("22") || state.starts_with("42") || state.starts_with("54") => {
            FailureKind::Failed
        }
        // 40001, 40003, 08xxx, 57014, 57P01, XX000 and whatever else there may be.
        _ => FailureKind::Ambiguous,
    }
}

pub(crate) const POOLER: &str = "the server is behind a pooler in transaction or statement mode, \
    and the session's settings and statements do not last: connect to the server itself, or use \
    session mode";

/// The remedy for an SQLSTATE raised in the given server routine.
fn advice(state: &str, routine: &str) -> &'static str {
    match (state, routine) {
        ("28P01", _) => {
            ": check that the role exists, its password, and the password's source \
             (password_file=, PGPASSWORD, passfile=)"
        }
        ("28000", "InitializeSessionUserId") => {
            ": create the role with CREATE ROLE ... LOGIN, or name another one in the address"
        }
        ("28000", _) => {
            ": the server's pg_hba.conf does not let this role in from this machine: add a line \
             such as \"hostssl DATABASE ROLE ADDRESS scram-sha-256\" before those that reject it, \
             and reload the server"
        }
        ("42501", "CheckMyDatabase" | "InitPostgres") => {
            ": GRANT CONNECT ON DATABASE to the role (docs/reference/backends.md#rights)"
        }
        ("42501", _) => ": grant the role what docs/reference/backends.md#rights lists",
        ("3D000", _) => {
            ": create the database with CREATE DATABASE ... OWNER, or name another one in the \
             address"
        }
        ("53300", _) => {
            ": a member keeps three connections, and a host takes up to 16; see \
             max_connections, and CONNECTION LIMIT of the role and the database"
        }
        ("53100", _) => ": the database's disk is full; make room there",
        ("42703" | "42P07" | "42804", _) => ": these tables were not made by this program",
        ("42P10", _) => {
            ": a table has no unique index on its key; if the database is being restored, the \
             index comes last"
        }
        ("26000" | "42P05" | "42704", _) => {
            ": the server is behind a pooler in transaction or statement mode; connect to the \
             server itself, or use session mode"
        }
        _ => "",
    }
}

fn of_database(error: &DbError) -> Failure {
    let state = error.code().code();
    let kind = match error.parsed_severity() {
        Some(Severity::Error) => kind_of(state),
        // The error ends the connection. Only errors during connection setup certainly had no
        // effect.
        _ => match kind_of(state) {
            kind @ (FailureKind::Password
            | FailureKind::Rights
            | FailureKind::Database
            | FailureKind::Unreachable) => kind,
            _ => FailureKind::Ambiguous,
        },
    };
    let advice = advice(state, error.routine().unwrap_or_default());
    let text = format!("{} ({state}){advice}", error.message());
    Failure { kind, text, too_many_connections: state == "53300" }
}

/// Returns true if a notice means that an acknowledged write may be missing on the standbys. That
/// warning has no SQLSTATE of its own, so its source file distinguishes it from others, such as
/// those about transaction id wraparound or collations. Shutdown and system errors count too.
pub(crate) fn is_durability_warning(notice: &DbError) -> bool {
    affects_durability(notice.parsed_severity(), notice.code().code(), notice.file())
}

fn affects_durability(severity: Option<Severity>, state: &str, file: Option<&str>) -> bool {
    let informs = [Severity::Notice, Severity::Info, Severity::Log, Severity::Debug];
    if severity.is_some_and(|severity| informs.contains(&severity)) {
        return false;
    }
    let trouble = ["57", "58", "XX"].iter().any(|class| state.starts_with(class));
    trouble || file.is_none_or(|file| file.ends_with("syncrep.c"))
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(error) = error.as_db_error() {
            return of_database(error);
        }
        let mut text = error.to_string();
        let mut source = std::error::Error::source(&error);
        while let Some(cause) = source {
            let more = cause.to_string();
            if !text.contains(&more) {
                text = format!("{text}: {more}");
            }
            source = cause.source();
        }
        Self::new(FailureKind::Ambiguous, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlisted_sqlstates_are_ambiguous() {
        for (state, kind) in [
            ("23505", FailureKind::Duplicate),
            ("53100", FailureKind::Full),
            ("40001", FailureKind::Ambiguous),
            ("40003", FailureKind::Ambiguous),
            ("08006", FailureKind::Ambiguous),
            ("57014", FailureKind::Ambiguous),
            ("57P01", FailureKind::Ambiguous),
            ("XX000", FailureKind::Ambiguous),
            ("58030", FailureKind::Ambiguous),
            ("25006", FailureKind::ReadOnly),
            ("28P01", FailureKind::Password),
            ("42501", FailureKind::Rights),
            ("3D000", FailureKind::Database),
            ("22001", FailureKind::Failed),
            ("42P10", FailureKind::Index),
            ("26000", FailureKind::Pooler),
        ] {
            assert_eq!(kind_of(state), kind, "{state}");
        }
    }

    #[test]
    fn only_the_wait_for_standbys_casts_doubt() {
        let warning = Some(Severity::Warning);
        for (severity, state, file, expected) in [
            (warning, "01000", Some("syncrep.c"), true),
            (warning, "57P01", Some("syncrep.c"), true),
            (warning, "01000", Some("varsup.c"), false),
            (warning, "01000", Some("postinit.c"), false),
            (warning, "57P02", Some("postgres.c"), true),
            (warning, "01000", None, true),
            (None, "01000", None, true),
            (Some(Severity::Notice), "01000", None, false),
        ] {
            assert_eq!(affects_durability(severity, state, file), expected, "{state} {file:?}");
        }
    }
}
