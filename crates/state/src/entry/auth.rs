//! The encoding of changes of users and roles, and of the sender of a command.
//!
//! Command 10 continues with one of these bytes and its fields, in the notation of the parent
//! module:
//!
//! * `1, 2` **enable, disable**
//! * `3` **add user**: string name, byte 1 if it has no password, string bcrypt hash
//! * `4` **delete user**: string name
//! * `5` **change password**: string name, string bcrypt hash
//! * `6, 7` **grant, revoke role**: string user, string role
//! * `8, 9` **add, delete role**: string name
//! * `10` **grant permission**: string role, permission
//! * `11` **revoke permission**: string role, key range
//! * `12` **add token**: string user, 32 bytes SHA-256 of the token, u auth revision at which the
//!   password was verified
//! * `13` **remove tokens**: u count, for each 32 bytes
//!
//! A permission is s kind (etcd's numbers: 0 read, 1 write, 2 both), key range. Names are UTF-8.
//! Passwords and tokens are never stored.

use bytes::{BufMut, BytesMut};

use super::tag;
use crate::codec::{DecodeError, Reader, fields, put_string, put_unsigned};
use crate::command::{AuthChange, Identity, PasswordHash};
use crate::ids::AuthRevision;

/// The byte after the tag: the kind of change.
mod kind {
    pub(super) const ENABLE: u8 = 1;
    pub(super) const DISABLE: u8 = 2;
    pub(super) const USER_ADD: u8 = 3;
    pub(super) const USER_DELETE: u8 = 4;
    pub(super) const USER_CHANGE_PASSWORD: u8 = 5;
    pub(super) const USER_GRANT_ROLE: u8 = 6;
    pub(super) const USER_REVOKE_ROLE: u8 = 7;
    pub(super) const ROLE_ADD: u8 = 8;
    pub(super) const ROLE_DELETE: u8 = 9;
    pub(super) const ROLE_GRANT_PERMISSION: u8 = 10;
    pub(super) const ROLE_REVOKE_PERMISSION: u8 = 11;
    pub(super) const TOKEN_ISSUE: u8 = 12;
    pub(super) const TOKEN_EXPIRE: u8 = 13;
    pub(super) const GREATEST: u8 = TOKEN_EXPIRE;
}

pub(super) fn encode_identity(out: &mut BytesMut, identity: &Identity) {
    match identity {
        Identity::User { name, auth_revision } => {
            out.put_u8(tag::AS_USER);
            put_string(out, name.as_bytes());
            put_unsigned(out, auth_revision.0);
        }
        Identity::Server => out.put_u8(tag::AS_SERVER),
    }
}

/// The sender that this tag begins; `None` if it is the tag of a command.
pub(super) fn decode_identity(
    reader: &mut Reader<'_>,
    tag: u8,
) -> Result<Option<Identity>, DecodeError> {
    match tag {
        tag::AS_USER => {
            let name = reader.name()?;
            let auth_revision = AuthRevision(reader.unsigned()?);
            Ok(Some(Identity::User { name, auth_revision }))
        }
        tag::AS_SERVER => Ok(Some(Identity::Server)),
        _ => Ok(None),
    }
}

pub(super) fn encode(out: &mut BytesMut, change: &AuthChange) {
    match change {
        AuthChange::Enable => out.put_u8(kind::ENABLE),
        AuthChange::Disable => out.put_u8(kind::DISABLE),
        AuthChange::UserAdd { name, password, no_password } => {
            names(out, kind::USER_ADD, &[name]);
            out.put_u8(u8::from(*no_password));
            put_string(out, &password.0);
        }
        AuthChange::UserDelete { name } => names(out, kind::USER_DELETE, &[name]),
        AuthChange::UserChangePassword { name, password } => {
            names(out, kind::USER_CHANGE_PASSWORD, &[name]);
            put_string(out, &password.0);
        }
        AuthChange::UserGrantRole { user, role } => {
            names(out, kind::USER_GRANT_ROLE, &[user, role]);
        }
        AuthChange::UserRevokeRole { user, role } => {
            names(out, kind::USER_REVOKE_ROLE, &[user, role]);
        }
        AuthChange::RoleAdd { name } => names(out, kind::ROLE_ADD, &[name]),
        AuthChange::RoleDelete { name } => names(out, kind::ROLE_DELETE, &[name]),
        AuthChange::RoleGrantPermission { role, permission } => {
            names(out, kind::ROLE_GRANT_PERMISSION, &[role]);
            fields::put_permission(out, permission);
        }
        AuthChange::RoleRevokePermission { role, range } => {
            names(out, kind::ROLE_REVOKE_PERMISSION, &[role]);
            fields::put_key_range(out, range);
        }
        AuthChange::TokenIssue { user, digest, auth_revision } => {
            names(out, kind::TOKEN_ISSUE, &[user]);
            out.put_slice(&digest.0);
            put_unsigned(out, auth_revision.0);
        }
        AuthChange::TokenExpire { digests } => {
            out.put_u8(kind::TOKEN_EXPIRE);
            put_unsigned(out, digests.len() as u64);
            digests.iter().for_each(|digest| out.put_slice(&digest.0));
        }
    }
}

fn names(out: &mut BytesMut, kind: u8, names: &[&str]) {
    out.put_u8(kind);
    names.iter().for_each(|name| put_string(out, name.as_bytes()));
}

pub(super) fn decode(reader: &mut Reader<'_>) -> Result<AuthChange, DecodeError> {
    let offset = reader.offset();
    Ok(match reader.byte()? {
        kind::ENABLE => AuthChange::Enable,
        kind::DISABLE => AuthChange::Disable,
        kind::USER_ADD => {
            let name = reader.name()?;
            let no_password = reader.flag()?;
            AuthChange::UserAdd { name, password: password(reader)?, no_password }
        }
        kind::USER_DELETE => AuthChange::UserDelete { name: reader.name()? },
        kind::USER_CHANGE_PASSWORD => {
            AuthChange::UserChangePassword { name: reader.name()?, password: password(reader)? }
        }
        kind::USER_GRANT_ROLE => {
            AuthChange::UserGrantRole { user: reader.name()?, role: reader.name()? }
        }
        kind::USER_REVOKE_ROLE => {
            AuthChange::UserRevokeRole { user: reader.name()?, role: reader.name()? }
        }
        kind::ROLE_ADD => AuthChange::RoleAdd { name: reader.name()? },
        kind::ROLE_DELETE => AuthChange::RoleDelete { name: reader.name()? },
        kind::ROLE_GRANT_PERMISSION => {
            let role = reader.name()?;
            let permission = fields::permission(reader)?;
            AuthChange::RoleGrantPermission { role, permission }
        }
        kind::ROLE_REVOKE_PERMISSION => {
            let role = reader.name()?;
            let range = fields::key_range(reader)?;
            AuthChange::RoleRevokePermission { role, range }
        }
        kind::TOKEN_ISSUE => {
            let user = reader.name()?;
            let digest = fields::token_digest(reader)?;
            let auth_revision = AuthRevision(reader.unsigned()?);
            AuthChange::TokenIssue { user, digest, auth_revision }
        }
        kind::TOKEN_EXPIRE => {
            AuthChange::TokenExpire { digests: reader.list(fields::token_digest)? }
        }
        0 => return reader.damaged("an auth change without a kind"),
        found => {
            let found = u64::from(found);
            let understood = u64::from(kind::GREATEST);
            return Err(DecodeError::Newer { what: "auth change", found, understood, offset });
        }
    })
}

fn password(reader: &mut Reader<'_>) -> Result<PasswordHash, DecodeError> {
    Ok(PasswordHash(reader.string()?))
}
