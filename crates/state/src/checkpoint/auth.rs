//! The encoding of users, roles and tokens.

use std::sync::Arc;

use bytes::BufMut;

use crate::auth::{Auth, Tokens, UsersAndRoles};
use crate::codec::{DecodeError, Reader, fields, put_string, put_unsigned};
use crate::command::PasswordHash;
use crate::ids::AuthRevision;

pub(super) fn encode(out: &mut impl BufMut, auth: &Auth) {
    out.put_u8(u8::from(auth.is_enabled()));
    put_unsigned(out, auth.revision().0);

    put_unsigned(out, auth.roles().count() as u64);
    for (name, permissions) in auth.roles() {
        put_string(out, name.as_bytes());
        put_unsigned(out, permissions.len() as u64);
        permissions.iter().for_each(|permission| fields::put_permission(out, permission));
    }

    put_unsigned(out, auth.users().count() as u64);
    for (name, user) in auth.users() {
        put_string(out, name.as_bytes());
        out.put_u8(u8::from(user.has_no_password()));
        put_string(out, &user.password().0);
        put_unsigned(out, user.roles().len() as u64);
        user.roles().iter().for_each(|role| put_string(out, role.as_bytes()));
    }

    put_unsigned(out, auth.token_count() as u64);
    for (digest, user) in auth.tokens() {
        out.put_slice(&digest.0);
        put_string(out, user.as_bytes());
    }
}

pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Auth, DecodeError> {
    let enabled = reader.flag()?;
    let revision = AuthRevision(reader.unsigned()?);

    let mut roles = Vec::new();
    for _ in 0..reader.count()? {
        let name: Arc<str> = reader.name()?;
        let role = reader.list(|reader| Ok(fields::permission(reader)?.detached()))?;
        if !role.is_sorted_by(|a, b| a.range.key <= b.range.key) {
            return reader.damaged("permissions out of order");
        }
        roles.push((name, role));
    }

    let mut users_and_roles = UsersAndRoles::with_roles(roles.into_iter());
    for _ in 0..reader.count()? {
        let name = reader.name()?;
        let no_password = reader.flag()?;
        let password = PasswordHash(reader.string()?).detached();
        let roles = reader.list(Reader::name)?;
        if !roles.is_sorted() {
            return reader.damaged("roles out of order");
        }
        users_and_roles.restore_user(name, password, no_password, roles);
    }

    let mut tokens = Tokens::default();
    for _ in 0..reader.count()? {
        let digest = fields::token_digest(reader)?;
        tokens.insert(digest, reader.name()?);
    }
    Ok(Auth::new(enabled, revision, users_and_roles, tokens))
}
