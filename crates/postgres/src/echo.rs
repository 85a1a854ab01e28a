//! Proves that the answers on a new connection are those to its own statements.
//!
//! The protocol matches answers with statements only by their order. If a client leaves with
//! several statements in flight, PgBouncer 1.18 gives its session to the next client, even in
//! session mode. That client gets the remaining answers first, and would take each answer for that
//! of a later statement. Once a random text has come back in its place, none of them is left.

use rand::RngExt;
use tokio_postgres::{Client, Error, SimpleQueryMessage};

use crate::failure::{Failure, FailureKind};
use crate::query::SqlResult;

/// Has the server repeat a random text, which is sent at the first poll. No other answer of the
/// connection counts until this has succeeded.
pub(crate) async fn check(client: &Client) -> SqlResult<()> {
    let text = format!("{:032x}", rand::rng().random::<u128>());
    let is_echo = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => row.try_get(0).is_ok_and(|value| value == Some(&text)),
        _ => false,
    };

    match client.simple_query(&format!("SELECT '{text}'")).await {
        Ok(answer) if answer.iter().any(is_echo) => Ok(()),
        Err(error) if may_be_own(&error) => Err(error.into()),
        _ => Err(foreign_answers()),
    }
}

/// A constant violates no constraint (SQLSTATE class 23), and needs no table or right (class 42).
fn may_be_own(error: &Error) -> bool {
    match error.code() {
        Some(state) => !["23", "42"].iter().any(|class| state.code().starts_with(class)),
        None => error.is_closed(),
    }
}

/// The failure of [`check`] on a session with leftovers. The next connection may succeed.
pub(crate) fn foreign_answers() -> Failure {
    let why = "a new connection got the answers of an earlier client, so it is not used: have the \
               pooler close each session after its client (server_lifetime = 0 in PgBouncer)";
    Failure::new(FailureKind::Unreachable, why)
}
