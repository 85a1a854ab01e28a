//! Finds the rights that a role can do without, and says what it costs to lack each.

use std::fmt;

use address::postgres::Address;
use boxed::boxed;

use crate::failure::Failure;
use crate::guarantee::Dialect;
use crate::inspection::logged_values;
use crate::lifetime::{self, ask};
use crate::link::{Link, Purpose};

const MAY_SEE_STANDBYS: &str = "SELECT 1 WHERE pg_has_role('pg_read_all_stats', 'USAGE')";

/// Something that the server withholds from the role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingRight {
    /// The timeline, which tells a promotion from a restart.
    Timeline,
    /// The system identifier, which tells one installation from another.
    SystemIdentifier,
    /// The time of the server's start.
    StartTime,
    /// The state of the standbys.
    Standbys,
    /// Turning off the logging of a statement's parameters.
    HidingValues,
}

impl fmt::Display for MissingRight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Timeline => {
                "the timeline cannot be read (pg_current_wal_lsn, pg_walfile_name), so a restart \
                 cannot be told from a promotion, and clients list again after a crash of the \
                 server"
            }
            Self::SystemIdentifier => {
                "the system identifier cannot be read (pg_control_system), so a dump that is \
                 restored on another server can pass for a restart: run `meridian repair` after \
                 such a restore"
            }
            Self::StartTime => {
                "the server's start cannot be read (pg_postmaster_start_time), so files that are \
                 put back go unnoticed unless a member remembers a lost write"
            }
            Self::Standbys => {
                "the role lacks pg_read_all_stats, so each round of linearizable reads waits for \
                 the synchronous standbys as a write does"
            }
            Self::HidingValues => {
                "the server logs the parameters of statements and the role may not turn that off, \
                 so keys and values can reach its log: set log_parameter_max_length = 0 on the \
                 server"
            }
        })
    }
}

/// Asks the primary what it withholds. Writes nothing. The caller limits the time.
///
/// # Errors
/// If no primary accepts a connection.
#[boxed]
pub async fn missing_rights(address: &Address) -> Result<Vec<MissingRight>, Failure> {
    let link = Link::open(address, Purpose::Inspection).await?;
    let client = link.client();
    let mut missing = Vec::new();
    if link.dialect == Dialect::Postgres {
        for (right, question) in [
            (MissingRight::Timeline, lifetime::TIMELINE),
            (MissingRight::SystemIdentifier, lifetime::SYSTEM),
            (MissingRight::StartTime, lifetime::STARTED),
            (MissingRight::Standbys, MAY_SEE_STANDBYS),
        ] {
            if ask(&client, question).await?.is_none() {
                missing.push(right);
            }
        }
        if !logged_values(&client).await?.is_empty() {
            missing.push(MissingRight::HidingValues);
        }
    }

    drop(client);
    link.close().await;
    Ok(missing)
}
