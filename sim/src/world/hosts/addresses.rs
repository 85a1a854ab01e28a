//! Which clients belong to which account. A client's address stands for its certificate.

use crate::runtime::node::{CLIENTS, Node};

pub(super) const WORKERS: u8 = 2;
/// The workers and one watcher.
pub(super) const CLIENTS_EACH: u8 = WORKERS + 1;

/// The number of the account to which a client belongs.
pub(super) fn account_of(client: Node) -> usize {
    usize::from((client.0 - CLIENTS.0 - 1) / CLIENTS_EACH)
}

pub(super) fn account_name(number: usize) -> String {
    format!("a{number}")
}
