//! Changes of users, roles and tokens: etcd's errors in its order, and the auth revision.

use std::sync::Arc;

use state::{
    AlarmAction, AlarmType, AuthChange, Command, MemberId, Permission, PermissionType, Refusal,
    Reply, TokenDigest,
};

use super::support::{Machine, hash, put, range, revision};

fn user_add(name: &str) -> AuthChange {
    AuthChange::UserAdd { name: name.into(), password: hash(name), no_password: false }
}

fn grant_role(user: &str, role: &str) -> AuthChange {
    AuthChange::UserGrantRole { user: user.into(), role: role.into() }
}

fn grant(kind: PermissionType, key: &str, end: &str) -> AuthChange {
    let permission = Permission { kind, range: range(key, end) };
    AuthChange::RoleGrantPermission { role: "r".into(), permission }
}

#[test]
fn authentication_requires_a_root_user() {
    let mut machine = Machine::new();
    assert_eq!(machine.auth_revision(), 1);
    assert_eq!(machine.rejects(AuthChange::Enable), Refusal::RootUserNotExist);
    machine.change(user_add("root"));
    assert_eq!(machine.rejects(AuthChange::Enable), Refusal::RootRoleNotExist);
    // The role itself need not exist.
    machine.change(grant_role("root", "root"));
    assert_eq!(machine.auth_revision(), 3);
    assert_eq!(machine.apply(Command::Put(put("a"))).result, Ok(Reply::Put { prev_kv: None }));
    machine.change(AuthChange::Enable);
    machine.change(AuthChange::Enable);
    assert_eq!(machine.auth_revision(), 3, "enabling does not change the auth revision");
    let anonymous = machine.apply(Command::Put(put("a"))).result;
    assert_eq!(anonymous, Err(Refusal::UserEmpty));
    machine.change(AuthChange::Disable);
    machine.change(AuthChange::Disable);
    assert_eq!(machine.auth_revision(), 4);
    assert!(machine.apply(Command::Put(put("a"))).result.is_ok());
}

#[test]
fn commands_for_users_are_checked() {
    let mut machine = Machine::new();
    assert_eq!(machine.rejects(user_add("")), Refusal::UserEmpty);
    machine.change(user_add("u"));
    assert_eq!(machine.rejects(user_add("u")), Refusal::UserAlreadyExists);
    assert_eq!(machine.rejects(grant_role("x", "r")), Refusal::UserNotFound);
    assert_eq!(machine.rejects(grant_role("u", "r")), Refusal::RoleNotFound);
    machine.change(AuthChange::RoleAdd { name: "r".into() });
    machine.change(grant_role("u", "root"));
    machine.change(grant_role("u", "r"));
    let before = machine.auth_revision();
    machine.change(grant_role("u", "r"));
    assert_eq!(machine.auth_revision(), before, "granting a role again changes nothing");
    let roles = machine.0.auth().user("u").unwrap().roles().to_vec();
    assert_eq!(roles, ["r".into(), "root".into()], "sorted");
    let revoke = |user: &str| AuthChange::UserRevokeRole { user: user.into(), role: "r".into() };
    assert_eq!(machine.rejects(revoke("x")), Refusal::UserNotFound);
    machine.change(revoke("u"));
    assert_eq!(machine.rejects(revoke("u")), Refusal::RoleNotGranted);
    let password = |user: &str| AuthChange::UserChangePassword {
        name: user.into(),
        password: hash("another"),
    };
    assert_eq!(machine.rejects(password("x")), Refusal::UserNotFound);
    machine.change(password("u"));
    assert_eq!(*machine.0.auth().user("u").unwrap().password(), hash("another"));
    machine.change(AuthChange::UserDelete { name: "u".into() });
    assert_eq!(machine.rejects(AuthChange::UserDelete { name: "u".into() }), Refusal::UserNotFound);
}

#[test]
fn a_user_without_a_password_keeps_none() {
    let mut machine = Machine::with_auth();
    let name = "u".into();
    let password = hash("u");
    machine.change(AuthChange::UserAdd { name, password, no_password: true });
    let before = machine.auth_revision();
    let password = hash("another");
    machine.change(AuthChange::UserChangePassword { name: "u".into(), password });
    assert!(machine.0.auth().user("u").unwrap().password().0.is_empty());
    assert_eq!(machine.auth_revision(), before + 1);
    let digest = TokenDigest([1; 32]);
    let auth_revision = revision(before + 1);
    let issue = AuthChange::TokenIssue { user: "u".into(), digest, auth_revision };
    assert_eq!(machine.rejects(issue), Refusal::AuthFailed);
}

#[test]
fn commands_for_roles_are_checked() {
    let mut machine = Machine::new();
    assert_eq!(machine.rejects(AuthChange::RoleAdd { name: "".into() }), Refusal::RoleEmpty);
    let read = PermissionType::Read;
    assert_eq!(machine.rejects(grant(read, "", "a")), Refusal::InvalidAuthManagement);
    assert_eq!(machine.rejects(grant(read, "b", "a")), Refusal::InvalidAuthManagement);
    assert_eq!(machine.rejects(grant(read, "a", "a")), Refusal::InvalidAuthManagement);
    assert_eq!(machine.rejects(grant(read, "a", "b")), Refusal::RoleNotFound);
    machine.change(AuthChange::RoleAdd { name: "r".into() });
    assert_eq!(
        machine.rejects(AuthChange::RoleAdd { name: "r".into() }),
        Refusal::RoleAlreadyExists
    );
    for (key, end) in [("m", ""), ("b", "\0"), ("b", "c"), ("a", "z")] {
        machine.change(grant(read, key, end));
    }
    let ranges = |machine: &Machine| -> Vec<_> {
        let role = machine.0.auth().role("r").unwrap().to_vec();
        role.into_iter().map(|permission| (permission.kind, permission.range)).collect()
    };
    let in_order = [("a", "z"), ("b", "\0"), ("b", "c"), ("m", "")];
    assert_eq!(ranges(&machine), in_order.map(|(key, end)| (read, range(key, end))));
    machine.change(grant(PermissionType::Write, "b", "\0"));
    assert_eq!(ranges(&machine)[1], (PermissionType::Write, range("b", "\0")));
    let revoke = |key: &str, end: &str| AuthChange::RoleRevokePermission {
        role: "r".into(),
        range: range(key, end),
    };
    assert_eq!(machine.rejects(revoke("a", "y")), Refusal::PermissionNotGranted);
    machine.change(revoke("a", "z"));
    assert_eq!(ranges(&machine).len(), 3);
    machine.change(AuthChange::RoleDelete { name: "r".into() });
    assert_eq!(machine.rejects(revoke("b", "c")), Refusal::RoleNotFound);
    let delete = AuthChange::RoleDelete { name: "r".into() };
    assert_eq!(machine.rejects(delete), Refusal::RoleNotFound);
}

#[test]
fn root_cannot_be_removed_while_authentication_is_enabled() {
    let mut machine = Machine::with_auth();
    let (name, role): (Arc<str>, Arc<str>) = ("root".into(), "root".into());
    let invalid = Refusal::InvalidAuthManagement;
    assert_eq!(machine.rejects(AuthChange::UserDelete { name: name.clone() }), invalid);
    assert_eq!(machine.rejects(AuthChange::RoleDelete { name: role.clone() }), invalid);
    let revoke = AuthChange::UserRevokeRole { user: name.clone(), role };
    assert_eq!(machine.rejects(revoke), invalid);
    machine.change(AuthChange::Disable);
    machine.change(AuthChange::UserDelete { name });
}

#[test]
fn a_deleted_role_is_revoked_from_its_users() {
    let mut machine = Machine::with_auth();
    machine.user("u", &["r", "s"]);
    machine.grant("r", PermissionType::Read, "a", "c");
    machine.grant("s", PermissionType::Read, "c", "e");
    assert!(machine.may_read("u", "a", "e"), "the roles are merged");
    machine.change(AuthChange::RoleDelete { name: "r".into() });
    assert!(!machine.may_read("u", "a", "b") && machine.may_read("u", "c", "e"));
    assert_eq!(machine.0.auth().user("u").unwrap().roles(), ["s".into()]);
}

#[test]
fn tokens_do_not_change_the_auth_revision() {
    let mut machine = Machine::with_auth();
    machine.user("u", &[]);
    machine.user("v", &[]);
    let before = machine.auth_revision();
    let tokens = [machine.issue("u", 1), machine.issue("v", 2), machine.issue("u", 200)];
    assert_eq!(machine.auth_revision(), before);
    let known = |machine: &Machine| {
        tokens.map(|token| machine.0.auth().token_user(&token).map(|user| user.to_string()))
    };
    let [u, v] = ["u", "v"].map(|user| Some(user.to_owned()));
    assert_eq!(known(&machine), [u.clone(), v.clone(), u.clone()]);
    machine.change(AuthChange::TokenExpire { digests: vec![tokens[0], TokenDigest([9; 32])] });
    assert_eq!(known(&machine), [None, v.clone(), u]);
    let name = "u".into();
    machine.change(AuthChange::UserChangePassword { name, password: hash("another") });
    assert_eq!(known(&machine), [None, v, None]);
    assert_eq!(machine.0.auth().token_count(), 1);
    machine.change(AuthChange::UserDelete { name: "v".into() });
    assert_eq!(known(&machine), [None, None, None]);
    machine.user("w", &[]);
    machine.issue("w", 3);
    machine.change(AuthChange::Disable);
    assert_eq!(machine.0.auth().token_count(), 0);
}

#[test]
fn no_token_is_issued_after_a_change_of_the_password() {
    let mut machine = Machine::new();
    let digest = TokenDigest([1; 32]);
    let issue = |auth_revision| AuthChange::TokenIssue { user: "u".into(), digest, auth_revision };
    assert_eq!(machine.rejects(issue(revision(1))), Refusal::AuthNotEnabled);
    let mut machine = Machine::with_auth();
    let checked = revision(machine.auth_revision() + 1);
    assert_eq!(machine.rejects(issue(checked)), Refusal::AuthFailed);
    machine.user("u", &[]);
    assert_eq!(revision(machine.auth_revision()), checked);
    let name = "u".into();
    let password = hash("another");
    machine.change(AuthChange::UserChangePassword { name, password });
    assert_eq!(machine.rejects(issue(checked)), Refusal::AuthOldRevision);
}

#[test]
fn alarms_do_not_prevent_changes_of_users() {
    for alarm in [AlarmType::NoSpace, AlarmType::Corrupt] {
        let mut machine = Machine::with_auth();
        let action = AlarmAction::Activate;
        let member = MemberId(1);
        machine.own(Command::Alarm { action, member, alarm }).unwrap();
        machine.change(user_add("u"));
        machine.issue("u", 1);
        machine.change(AuthChange::Disable);
    }
}
