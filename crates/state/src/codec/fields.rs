//! The values that both entries and checkpoints contain: key ranges, permissions, alarms, members,
//! versions.

use bytes::BufMut;

use super::{DecodeError, Reader, put_signed, put_string, put_unsigned};
use crate::command::{AlarmType, Permission, PermissionType, Start, TokenDigest};
use crate::ids::MemberId;
use crate::range::KeyRange;
use crate::version::{ClusterVersion, Level};

/// Greater numbers are not versions.
const MAX_VERSION: u64 = i64::MAX as u64;
/// A member's level is stored in the upper bits of its minor version, because programs of the first
/// level keep that number without looking at it.
const LEVEL_SHIFT: u32 = 16;
const MINOR: u64 = (1 << LEVEL_SHIFT) - 1;

pub(crate) fn put_key_range(out: &mut impl BufMut, range: &KeyRange) {
    put_string(out, &range.key);
    put_string(out, &range.range_end);
}

pub(crate) fn key_range(reader: &mut Reader<'_>) -> Result<KeyRange, DecodeError> {
    Ok(KeyRange { key: reader.string()?, range_end: reader.string()? })
}

pub(crate) fn put_permission(out: &mut impl BufMut, permission: &Permission) {
    put_signed(out, i64::from(permission.kind.number()));
    put_key_range(out, &permission.range);
}

pub(crate) fn permission(reader: &mut Reader<'_>) -> Result<Permission, DecodeError> {
    let kind = PermissionType::of_number(reader.signed32()?);
    Ok(Permission { kind, range: key_range(reader)? })
}

pub(crate) fn token_digest(reader: &mut Reader<'_>) -> Result<TokenDigest, DecodeError> {
    let mut digest = [0; 32];
    for byte in &mut digest {
        *byte = reader.byte()?;
    }
    Ok(TokenDigest(digest))
}

/// The number of an alarm in etcd's `AlarmType`.
pub(crate) fn alarm_number(alarm: AlarmType) -> u8 {
    match alarm {
        AlarmType::NoSpace => 1,
        AlarmType::Corrupt => 2,
    }
}

/// See [`alarm_number`].
pub(crate) fn alarm_type(reader: &mut Reader<'_>) -> Result<AlarmType, DecodeError> {
    match reader.byte()? {
        1 => Ok(AlarmType::NoSpace),
        2 => Ok(AlarmType::Corrupt),
        _ => reader.damaged("an unknown alarm"),
    }
}

/// A member's id and its peer URLs or client URLs.
pub(crate) fn put_member(out: &mut impl BufMut, member: MemberId, urls: &[String]) {
    put_unsigned(out, member.0);
    put_texts(out, urls);
}

/// See [`put_member`].
pub(crate) fn member(reader: &mut Reader<'_>) -> Result<(MemberId, Vec<String>), DecodeError> {
    Ok((MemberId(reader.unsigned()?), reader.list(text)?))
}

pub(crate) fn put_texts(out: &mut impl BufMut, texts: &[String]) {
    put_unsigned(out, texts.len() as u64);
    texts.iter().for_each(|text| put_string(out, text.as_bytes()));
}

/// A string in UTF-8.
pub(crate) fn text(reader: &mut Reader<'_>) -> Result<String, DecodeError> {
    match std::str::from_utf8(&reader.string()?) {
        Ok(text) => Ok(text.to_owned()),
        Err(_) => reader.damaged("a name or URL that is not UTF-8"),
    }
}

/// The version and the level that a member supports.
pub(crate) fn put_supported(out: &mut impl BufMut, version: ClusterVersion, level: Level) {
    assert!(
        version.minor <= MINOR && level >= Level::FIRST,
        "a member's version and level are small"
    );
    let minor = version.minor | u64::from(level.0 - Level::FIRST.0) << LEVEL_SHIFT;
    put_version(out, ClusterVersion { minor, ..version });
}

/// See [`put_supported`].
pub(crate) fn supported(reader: &mut Reader<'_>) -> Result<(ClusterVersion, Level), DecodeError> {
    let version = version(reader)?;
    let above_first = u32::try_from(version.minor >> LEVEL_SHIFT).ok();
    let Some(level) = above_first.and_then(|above| above.checked_add(Level::FIRST.0)) else {
        return reader.damaged("a level out of range");
    };
    Ok((ClusterVersion { minor: version.minor & MINOR, ..version }, Level(level)))
}

pub(crate) fn put_start(out: &mut impl BufMut, start: Start) {
    put_unsigned(out, start.number);
    put_unsigned(out, start.process);
}

pub(crate) fn start(reader: &mut Reader<'_>) -> Result<Start, DecodeError> {
    Ok(Start { number: reader.unsigned()?, process: reader.unsigned()? })
}

/// The cluster's level, which this program must support. It is stored only if it is above the
/// first.
pub(crate) fn level(reader: &mut Reader<'_>) -> Result<Level, DecodeError> {
    let offset = reader.offset();
    let found = reader.unsigned()?;
    let understood = u64::from(Level::NEWEST.0);
    match u32::try_from(found) {
        Ok(level) if found <= understood && level > Level::FIRST.0 => Ok(Level(level)),
        Ok(_) if found <= understood => reader.damaged("a level that is never stored"),
        _ => Err(DecodeError::Newer { what: "level", found, understood, offset }),
    }
}

/// A byte that says whether there is a version, and the version.
pub(crate) fn put_optional_version(out: &mut impl BufMut, version: Option<ClusterVersion>) {
    out.put_u8(u8::from(version.is_some()));
    if let Some(version) = version {
        put_version(out, version);
    }
}

/// See [`put_optional_version`].
pub(crate) fn optional_version(
    reader: &mut Reader<'_>,
) -> Result<Option<ClusterVersion>, DecodeError> {
    if reader.flag()? { version(reader).map(Some) } else { Ok(None) }
}

fn put_version(out: &mut impl BufMut, version: ClusterVersion) {
    put_unsigned(out, version.major);
    put_unsigned(out, version.minor);
}

fn version(reader: &mut Reader<'_>) -> Result<ClusterVersion, DecodeError> {
    let major = reader.unsigned()?;
    let minor = reader.unsigned()?;
    if major.max(minor) > MAX_VERSION {
        return reader.damaged("a version out of range");
    }
    Ok(ClusterVersion { major, minor })
}
