//! The space that a command needs: in the store, as etcd counts it for the quota, and in an entry.

use super::{
    AuthChange, Authenticated, Command, CompareTarget, DeleteRange, ImportPhase, ImportStep, Op,
    Permission, Put, Txn,
};
use crate::range::RangeQuery;

const KEY_OVERHEAD: u64 = 256;
const LEASE_OVERHEAD: u64 = 64;
const ENTRY_OVERHEAD: usize = 32;

pub(super) fn cost(command: &Command) -> u64 {
    match command {
        Command::Put(put) => put_cost(put),
        Command::Txn(txn) => txn_cost(txn),
        Command::LeaseGrant { .. } => LEASE_OVERHEAD,
        Command::Authenticated(by) => by.command.cost(),
        Command::Import(import) => import_cost(&import.step),
        _ => 0,
    }
}

pub(super) fn size(command: &Command) -> usize {
    let bytes = match command {
        Command::Put(put) => put.key.len() + put.value.len(),
        Command::DeleteRange(delete) => delete.range.key.len() + delete.range.range_end.len(),
        Command::Txn(txn) => txn_size(txn),
        Command::Auth(change) => auth_size(change),
        Command::Authenticated(by) => return authenticated_size(by),
        Command::MemberAdd { peer_urls: urls, .. }
        | Command::LearnerAdd { peer_urls: urls, .. }
        | Command::MemberUpdate { peer_urls: urls, .. } => urls_size(urls),
        Command::MemberPublish { name, client_urls: urls, .. } => name.len() + urls_size(urls),
        Command::LeaseRenew { ids } => size_of_val(ids.as_slice()),
        Command::Import(import) => import_size(&import.step),
        _ => 0,
    };
    ENTRY_OVERHEAD + bytes
}

fn put_cost(put: &Put) -> u64 {
    KEY_OVERHEAD + put.key.len() as u64 + put.value.len() as u64
}

/// The branch that costs more counts, whichever will run.
fn txn_cost(txn: &Txn) -> u64 {
    branch_cost(&txn.success).max(branch_cost(&txn.failure))
}

fn branch_cost(ops: &[Op]) -> u64 {
    ops.iter()
        .map(|op| match op {
            Op::Put(put) => put_cost(put),
            Op::Txn(txn) => txn_cost(txn),
            Op::Range(_) | Op::DeleteRange(_) => 0,
        })
        .sum()
}

/// As for other commands, deletions are free.
fn import_cost(step: &ImportStep) -> u64 {
    let ImportStep::Records { records, .. } = step else { return 0 };
    let puts = records.iter().filter(|record| record.version.is_some());
    puts.map(|record| KEY_OVERHEAD + record.bytes() as u64).sum()
}

fn import_size(step: &ImportStep) -> usize {
    match step {
        ImportStep::Records { records, .. } => {
            records.iter().map(|record| ENTRY_OVERHEAD + record.bytes()).sum()
        }
        ImportStep::Enter(ImportPhase::Verified(handover)) => {
            urls_size(&handover.addresses) + size_of_val(handover.leases.as_slice())
        }
        ImportStep::Users(auth) => (auth.users.len() + auth.roles.len()) * KEY_OVERHEAD as usize,
        ImportStep::Begin { source, .. } => source.len(),
        ImportStep::Compact(_) | ImportStep::Enter(_) | ImportStep::Finish => 0,
    }
}

fn urls_size(urls: &[String]) -> usize {
    urls.iter().map(|url| url.len() + size_of::<String>()).sum()
}

fn authenticated_size(by: &Authenticated) -> usize {
    by.identity.name().map_or(0, |name| name.len()) + ENTRY_OVERHEAD + by.command.size()
}

fn auth_size(change: &AuthChange) -> usize {
    match change {
        AuthChange::Enable | AuthChange::Disable => 0,
        AuthChange::UserAdd { name, password, .. }
        | AuthChange::UserChangePassword { name, password } => name.len() + password.0.len(),
        AuthChange::UserDelete { name }
        | AuthChange::RoleAdd { name }
        | AuthChange::RoleDelete { name } => name.len(),
        AuthChange::UserGrantRole { user, role } | AuthChange::UserRevokeRole { user, role } => {
            user.len() + role.len()
        }
        AuthChange::RoleGrantPermission { role, permission: Permission { range, .. } }
        | AuthChange::RoleRevokePermission { role, range } => {
            role.len() + range.key.len() + range.range_end.len()
        }
        AuthChange::TokenIssue { user, .. } => user.len() + ENTRY_OVERHEAD,
        AuthChange::TokenExpire { digests } => digests.len() * ENTRY_OVERHEAD,
    }
}

fn txn_size(txn: &Txn) -> usize {
    let compares = txn.compare.iter().map(|compare| {
        let value = if let CompareTarget::Value(value) = &compare.target { value.len() } else { 0 };
        ENTRY_OVERHEAD + compare.range.key.len() + compare.range.range_end.len() + value
    });
    let ops = txn.success.iter().chain(&txn.failure).map(|op| match op {
        Op::Put(put) => put.key.len() + put.value.len() + ENTRY_OVERHEAD,
        Op::Txn(txn) => txn_size(txn),
        Op::Range(RangeQuery { range, .. }) | Op::DeleteRange(DeleteRange { range, .. }) => {
            range.key.len() + range.range_end.len() + ENTRY_OVERHEAD
        }
    });
    compares.sum::<usize>() + ops.sum::<usize>()
}
