//! The authorization of commands by the permissions at the time when they are applied.

use state::{
    AlarmAction, AlarmType, AuthChange, Command, Compare, CompareResult, CompareTarget,
    DeleteRange, Epoch, Identity, LeaseId, MemberId, Op, PermissionType, Put, RangeQuery, Refusal,
    Reply, Revision, Txn,
};

use super::support::{Machine, hash, on_lease, put, range, revision};

/// `u` may write `w…`, read `r…`, and both for `b…`. `nobody` has no roles.
fn machine() -> Machine {
    let mut machine = Machine::with_auth();
    machine.user("u", &["role"]);
    machine.grant("role", PermissionType::Write, "w", "x");
    machine.grant("role", PermissionType::Read, "r", "s");
    machine.grant("role", PermissionType::ReadWrite, "b", "c");
    machine.user("nobody", &[]);
    machine
}

fn get(key: &str, end: &str) -> Op {
    Op::Range(RangeQuery { range: range(key, end), ..RangeQuery::default() })
}

fn delete(key: &str, end: &str, prev_kv: bool) -> DeleteRange {
    DeleteRange { range: range(key, end), prev_kv }
}

fn with_prev(key: &str) -> Put {
    Put { prev_kv: true, ..put(key) }
}

fn compare(key: &str, end: &str) -> Compare {
    let target = CompareTarget::Version(0);
    Compare { range: range(key, end), result: CompareResult::Equal, target }
}

/// A transaction with `op` at the given depth, in the branch that runs or in the other.
fn deep(op: Op, depth: usize, success: bool) -> Command {
    let mut txn = Txn::default();
    let branch = if success { &mut txn.success } else { &mut txn.failure };
    branch.push(op);
    for _ in 0..depth {
        txn = Txn { success: vec![Op::Put(put("b")), Op::Txn(txn)], ..Txn::default() };
    }
    Command::Txn(txn)
}

fn denied(machine: &mut Machine, command: Command) {
    let shown = format!("{command:?}");
    let revision = machine.0.revision();
    assert_eq!(machine.by("u", command), Err(Refusal::PermissionDenied), "{shown}");
    assert_eq!(machine.0.revision(), revision);
}

fn allowed(machine: &mut Machine, command: Command) {
    let shown = format!("{command:?}");
    assert!(machine.by("u", command).is_ok(), "{shown}");
}

#[test]
fn puts_and_deletes_require_write_and_with_prev_kv_read_permission() {
    let mut machine = machine();
    allowed(&mut machine, Command::Put(put("w1")));
    denied(&mut machine, Command::Put(put("r1")));
    denied(&mut machine, Command::Put(put("x")));
    denied(&mut machine, Command::Put(with_prev("w1")));
    allowed(&mut machine, Command::Put(with_prev("b1")));
    allowed(&mut machine, Command::DeleteRange(delete("w", "x", false)));
    denied(&mut machine, Command::DeleteRange(delete("w", "x", true)));
    denied(&mut machine, Command::DeleteRange(delete("w", "x0", false)));
    denied(&mut machine, Command::DeleteRange(delete("w", "\0", false)));
    allowed(&mut machine, Command::DeleteRange(delete("b", "c", true)));
}

#[test]
fn both_branches_of_a_transaction_are_authorized_at_any_depth() {
    let mut machine = machine();
    let forbidden = [
        get("w", ""),
        get("a", "z"),
        get("r", "\0"),
        Op::Put(put("r1")),
        Op::Put(with_prev("w1")),
        Op::DeleteRange(delete("r", "s", false)),
        Op::DeleteRange(delete("w", "x", true)),
    ];
    for op in forbidden {
        for (depth, success) in [(0, true), (0, false), (1, false), (7, true)] {
            denied(&mut machine, deep(op.clone(), depth, success));
        }
    }
    let fine = [get("r", "s"), Op::Put(with_prev("b1")), Op::DeleteRange(delete("w", "x", false))];
    for op in fine {
        for (depth, success) in [(0, true), (0, false), (1, false)] {
            let mut op = op.clone();
            if let (Op::Put(put), true) = (&mut op, depth > 0) {
                put.key = "b2".into();
            }
            allowed(&mut machine, deep(op, depth, success));
        }
    }
}

#[test]
fn comparisons_require_read_permission() {
    let mut machine = machine();
    let txn = |compare| Txn {
        compare: vec![compare],
        success: vec![Op::Put(put("w"))],
        ..Txn::default()
    };
    denied(&mut machine, Command::Txn(txn(compare("w", ""))));
    denied(&mut machine, Command::Txn(txn(compare("r", "z"))));
    denied(&mut machine, deep(Op::Txn(txn(compare("a", ""))), 2, true));
    allowed(&mut machine, Command::Txn(txn(compare("r", "s"))));
}

#[test]
fn a_lease_requires_write_permission_for_its_keys() {
    let mut machine = machine();
    for id in [1, 2] {
        machine.own(Command::LeaseGrant { id: LeaseId(id), ttl: 60 }).unwrap();
    }
    machine.own(on_lease("secret", 1)).unwrap();
    machine.own(on_lease("w0", 2)).unwrap();
    // Otherwise `u` could delete the other key by revoking the lease.
    denied(&mut machine, on_lease("w1", 1));
    denied(&mut machine, deep(Op::Put(Put { lease: LeaseId(1), ..put("w1") }), 2, false));
    denied(&mut machine, Command::LeaseRevoke { id: LeaseId(1) });
    allowed(&mut machine, on_lease("w1", 2));
    assert_eq!(machine.by("u", on_lease("w1", 3)), Err(Refusal::LeaseNotFound));
    let u = machine.identity("u");
    let nobody = machine.identity("nobody");
    let may_end = |who: Option<&Identity>, id| machine.0.may_revoke_lease(who, LeaseId(id));
    assert_eq!(may_end(Some(&u), 1), Err(Refusal::PermissionDenied));
    assert_eq!(may_end(Some(&u), 2), Ok(()));
    assert_eq!(may_end(Some(&u), 9), Ok(()), "a missing lease has no keys");
    assert_eq!(may_end(Some(&nobody), 2), Err(Refusal::PermissionDenied));
    assert_eq!(may_end(None, 2), Err(Refusal::UserEmpty));
    assert_eq!(may_end(Some(&machine.identity("root")), 1), Ok(()));
    allowed(&mut machine, Command::LeaseRevoke { id: LeaseId(2) });
    assert_eq!(
        machine.by("u", Command::LeaseRevoke { id: LeaseId(2) }),
        Err(Refusal::LeaseNotFound)
    );
    assert_eq!(machine.by("root", on_lease("x", 1)), Ok(Reply::Put { prev_kv: None }));
}

#[test]
fn listing_leases_requires_read_permission_for_their_keys() {
    let mut machine = machine();
    for id in 1..=5 {
        machine.own(Command::LeaseGrant { id: LeaseId(id), ttl: 60 }).unwrap();
        machine.own(on_lease(&format!("r{id}"), id)).unwrap();
    }
    let list = |machine: &Machine, name: &str| -> Result<usize, Refusal> {
        let who = machine.identity(name);
        let mut after = None;
        let mut turns = 0;
        loop {
            turns += 1;
            after = machine.0.may_list_leases(Some(&who), after, 2)?;
            if after.is_none() {
                return Ok(turns);
            }
        }
    };
    assert_eq!(list(&machine, "u"), Ok(3), "a few keys in each step");
    assert_eq!(list(&machine, "nobody"), Err(Refusal::PermissionDenied));
    machine.own(on_lease("secret", 5)).unwrap();
    assert_eq!(list(&machine, "u"), Err(Refusal::PermissionDenied));
    assert!(list(&machine, "root").is_ok());
}

#[test]
fn maintenance_requires_the_root_role() {
    let mut machine = machine();
    let add = AuthChange::UserAdd { name: "x".into(), password: hash("x"), no_password: false };
    let action = AlarmAction::Activate;
    let alarm = AlarmType::NoSpace;
    let commands = [
        Command::Compact { revision: Revision(1) },
        Command::Alarm { action, member: MemberId(1), alarm },
        Command::Auth(add),
        Command::Auth(AuthChange::Disable),
    ];
    for command in commands {
        assert_eq!(machine.apply(command.clone()).result, Err(Refusal::UserEmpty));
        denied(&mut machine, command.clone());
        assert_eq!(machine.by("gone", command.clone()), Err(Refusal::UserNotFound));
        assert!(machine.by("root", command).is_ok());
    }
}

#[test]
fn an_anonymous_client_has_no_permissions() {
    let mut machine = machine();
    let commands = [
        Command::Put(put("b")),
        Command::DeleteRange(delete("b", "", false)),
        deep(get("r", ""), 0, true),
        Command::LeaseGrant { id: LeaseId(1), ttl: 60 },
        Command::LeaseRevoke { id: LeaseId(1) },
    ];
    for command in commands {
        assert_eq!(machine.apply(command).result, Err(Refusal::UserEmpty));
    }
    // As in etcd, an empty transaction needs no permission.
    assert!(machine.apply(Command::Txn(Txn::default())).result.is_ok());
    assert!(machine.by("nobody", Command::LeaseGrant { id: LeaseId(1), ttl: 60 }).is_ok());
    assert_eq!(machine.by("gone", Command::Put(put("b"))), Err(Refusal::PermissionDenied));
}

#[test]
fn a_command_with_an_old_auth_revision_is_rejected() {
    let mut machine = machine();
    let before = machine.identity("u");
    let root = machine.identity("root");
    machine.change(AuthChange::UserRevokeRole { user: "u".into(), role: "role".into() });
    let late = machine.apply(Command::Put(put("b")).by(before)).result;
    assert_eq!(late, Err(Refusal::AuthOldRevision));
    let late = machine.apply(Command::Put(put("b")).by(root.clone())).result;
    assert_eq!(late, Err(Refusal::AuthOldRevision), "also for root");
    // As in etcd, this does not matter for commands that require the root role.
    let compact = Command::Compact { revision: Revision(1) };
    assert!(machine.apply(compact.by(root)).result.is_ok());
    let forged = Identity::User { name: "root".into(), auth_revision: revision(0) };
    let late = machine.apply(Command::Put(put("b")).by(forged)).result;
    assert_eq!(late, Err(Refusal::UserEmpty));
}

#[test]
fn commands_of_the_server_are_always_permitted() {
    let mut machine = machine();
    machine.own(Command::LeaseGrant { id: LeaseId(1), ttl: 60 }).unwrap();
    machine.own(on_lease("secret", 1)).unwrap();
    assert_eq!(machine.own(Command::LeaseRevoke { id: LeaseId(1) }), Ok(Reply::LeaseRevoke));
    let claim = Command::Claim { epoch: Epoch(7), member: MemberId(1) };
    assert_eq!(machine.apply(claim).result, Ok(Reply::Claim { granted: true }));
}

#[test]
fn a_command_keeps_its_first_identity() {
    let machine = machine();
    let by_u = Command::Put(put("b")).by(machine.identity("u"));
    assert_eq!(by_u.clone().by(Identity::Server), by_u);
    let claim = Command::Claim { epoch: Epoch(7), member: MemberId(1) };
    assert_eq!(claim.clone().by(Identity::Server), claim);
    assert_eq!(by_u.bare(), &Command::Put(put("b")));
    assert_eq!(by_u.cost(), Command::Put(put("b")).cost());
}
