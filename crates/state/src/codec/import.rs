//! The values of a live import, which both its commands and checkpoints contain.
//!
//! * **records**: u count, and for each: s revision, u sub revision, string key, byte 0 for a
//!   deletion or 1 and then: string value, s create revision, s version, s lease
//! * **users**: byte 1 if authentication is on, u auth revision; u count of roles, and for each:
//!   string name, u count, permissions; u count of users, and for each: string name, byte 1 if it
//!   has no password, string bcrypt hash, u count of roles, each a string
//! * **phase**: byte 0 (copying), 1 (following), 2 (fencing), or 3 (verified) and then: u time, u
//!   count of addresses, each a string, u count of leases, and for each: s id, s time to live

use bytes::BufMut;

use super::{DecodeError, Reader, fields, put_signed, put_string, put_unsigned};
use crate::command::{
    Handover, ImportPhase, ImportedAuth, ImportedRecord, ImportedUser, ImportedVersion,
    PasswordHash,
};
use crate::ids::{AuthRevision, LeaseId, ModRevision, Revision, Timestamp};

pub(crate) fn put_records(out: &mut impl BufMut, records: &[ImportedRecord]) {
    put_unsigned(out, records.len() as u64);
    for ImportedRecord { at, key, version } in records {
        put_signed(out, at.main.0);
        put_unsigned(out, u64::from(at.sub));
        put_string(out, key);
        out.put_u8(u8::from(version.is_some()));
        if let Some(version) = version {
            put_string(out, &version.value);
            put_signed(out, version.create_revision.0);
            put_signed(out, version.number);
            put_signed(out, version.lease.0);
        }
    }
}

pub(crate) fn records(reader: &mut Reader<'_>) -> Result<Vec<ImportedRecord>, DecodeError> {
    reader.list(|reader| {
        let at = ModRevision { main: Revision(reader.signed()?), sub: reader.unsigned32()? };
        let key = reader.string()?;
        let version = if reader.flag()? { Some(version(reader)?) } else { None };
        Ok(ImportedRecord { at, key, version })
    })
}

fn version(reader: &mut Reader<'_>) -> Result<ImportedVersion, DecodeError> {
    Ok(ImportedVersion {
        value: reader.string()?,
        create_revision: Revision(reader.signed()?),
        number: reader.signed()?,
        lease: LeaseId(reader.signed()?),
    })
}

pub(crate) fn put_users(out: &mut impl BufMut, auth: &ImportedAuth) {
    out.put_u8(u8::from(auth.enabled));
    put_unsigned(out, auth.revision.0);

    put_unsigned(out, auth.roles.len() as u64);
    for (name, permissions) in &auth.roles {
        put_string(out, name.as_bytes());
        put_unsigned(out, permissions.len() as u64);
        permissions.iter().for_each(|permission| fields::put_permission(out, permission));
    }

    put_unsigned(out, auth.users.len() as u64);
    for user in &auth.users {
        put_string(out, user.name.as_bytes());
        out.put_u8(u8::from(user.no_password));
        put_string(out, &user.password.0);
        fields::put_texts(out, &user.roles);
    }
}

/// The result is kept for long, so it does not refer to the reader's buffer.
pub(crate) fn users(reader: &mut Reader<'_>) -> Result<ImportedAuth, DecodeError> {
    let enabled = reader.flag()?;
    let revision = AuthRevision(reader.unsigned()?);
    let roles = reader.list(|reader| {
        let name = fields::text(reader)?;
        let permissions = reader.list(|reader| Ok(fields::permission(reader)?.detached()))?;
        Ok((name, permissions))
    })?;
    let users = reader.list(|reader| {
        Ok(ImportedUser {
            name: fields::text(reader)?,
            no_password: reader.flag()?,
            password: PasswordHash(reader.string()?).detached(),
            roles: reader.list(fields::text)?,
        })
    })?;
    Ok(ImportedAuth { enabled, revision, roles, users })
}

pub(crate) fn put_phase(out: &mut impl BufMut, phase: &ImportPhase) {
    match phase {
        ImportPhase::Copying => out.put_u8(0),
        ImportPhase::Following => out.put_u8(1),
        ImportPhase::Fencing => out.put_u8(2),
        ImportPhase::Verified(Handover { at, addresses, leases }) => {
            out.put_u8(3);
            put_unsigned(out, at.0);
            fields::put_texts(out, addresses);
            put_unsigned(out, leases.len() as u64);
            for (id, ttl) in leases {
                put_signed(out, id.0);
                put_signed(out, *ttl);
            }
        }
    }
}

pub(crate) fn phase(reader: &mut Reader<'_>) -> Result<ImportPhase, DecodeError> {
    Ok(match reader.byte()? {
        0 => ImportPhase::Copying,
        1 => ImportPhase::Following,
        2 => ImportPhase::Fencing,
        3 => ImportPhase::Verified(Handover {
            at: Timestamp(reader.unsigned()?),
            addresses: reader.list(fields::text)?,
            leases: reader.list(|reader| Ok((LeaseId(reader.signed()?), reader.signed()?)))?,
        }),
        _ => return reader.damaged("an unknown phase of an import"),
    })
}
