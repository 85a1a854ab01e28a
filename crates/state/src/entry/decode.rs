//! Decodes commands. Any input gives a command or an error, never a panic.

use super::{auth, compare, presence, tag};
use crate::codec::{DecodeError, Reader, fields};
use crate::command::{
    AlarmAction, Authenticated, Command, DeleteRange, MAX_TXN_DEPTH, Op, Origin, Put, Txn,
};
use crate::digest::Digest;
use crate::ids::{Epoch, LeaseId, MemberId, Revision, Slot};
use crate::range::{RangeQuery, Sort, SortOrder, SortTarget};
use crate::timeline::{Base, Timeline};

/// The origin of the command at index `at` and of those after it, if the entry has one here.
pub(super) fn origin(reader: &mut Reader<'_>, at: usize) -> Result<Option<Origin>, DecodeError> {
    if reader.peek() != Some(tag::FROM) {
        return Ok(None);
    }
    reader.byte()?;
    let member = MemberId(reader.unsigned()?);
    let session = reader.unsigned()?;
    let first = reader.unsigned()?;
    let count = reader.unsigned()?;
    if count == 0 || count > reader.remaining() as u64 || first.checked_add(count).is_none() {
        return reader.damaged("an impossible origin");
    }
    Ok(Some(Origin { at, count, member, session, first }))
}

/// The next command; `None` at the end of the entry.
pub(super) fn command(reader: &mut Reader<'_>) -> Result<Option<Command>, DecodeError> {
    let at = reader.offset();
    let found = reader.byte()?;
    if found == tag::END {
        return Ok(None);
    }
    let Some(identity) = auth::decode_identity(reader, found)? else {
        return tagged(reader, found, at).map(Some);
    };
    let at = reader.offset();
    match reader.byte()? {
        tag::END | tag::CLAIM => reader.damaged("a sender of no command, or of a claim"),
        found => Ok(Some(Command::Authenticated(Box::new(Authenticated {
            identity,
            command: tagged(reader, found, at)?,
        })))),
    }
}

/// The command whose tag was read at offset `at`, without a sender.
fn tagged(reader: &mut Reader<'_>, tag: u8, at: usize) -> Result<Command, DecodeError> {
    Ok(match tag {
        tag::PUT => Command::Put(put(reader)?),
        tag::DELETE_RANGE => Command::DeleteRange(delete_range(reader)?),
        tag::TXN => Command::Txn(txn(reader, 1)?),
        tag::COMPACT => Command::Compact { revision: Revision(reader.signed()?) },
        tag::LEASE_GRANT => {
            Command::LeaseGrant { id: LeaseId(reader.signed()?), ttl: reader.signed()? }
        }
        tag::LEASE_REVOKE => Command::LeaseRevoke { id: LeaseId(reader.signed()?) },
        tag::ALARM => alarm(reader)?,
        tag::CLAIM => Command::Claim {
            epoch: Epoch(reader.unsigned()?),
            member: MemberId(reader.unsigned()?),
        },
        tag::AUTH => Command::Auth(auth::decode(reader)?),
        tag::MEMBER_UPDATE => {
            let (member, peer_urls) = fields::member(reader)?;
            Command::MemberUpdate { member, peer_urls }
        }
        tag::DOWNGRADE => Command::Downgrade { to: fields::optional_version(reader)? },
        tag::MEMBER_ADD => {
            let (member, peer_urls) = fields::member(reader)?;
            Command::MemberAdd { member, peer_urls, learner: reader.flag()? }
        }
        tag::LEARNER_ADD => {
            let (member, peer_urls) = fields::member(reader)?;
            Command::LearnerAdd { member, peer_urls, max_learners: reader.unsigned()? }
        }
        tag::MEMBER_REMOVE => Command::MemberRemove { member: MemberId(reader.unsigned()?) },
        tag::MEMBER_PROMOTE => Command::MemberPromote { member: MemberId(reader.unsigned()?) },
        tag::MEMBER_PUBLISH => {
            let (member, client_urls) = fields::member(reader)?;
            let name = fields::text(reader)?;
            let (version, level) = fields::supported(reader)?;
            Command::MemberPublish { member, name, client_urls, version, level }
        }
        tag::LEASE_RENEW => {
            Command::LeaseRenew { ids: reader.list(|reader| Ok(LeaseId(reader.signed()?)))? }
        }
        tag::DIGEST_COMPUTE => Command::DigestDue,
        tag::DIGEST_COMPARE => Command::DigestIs {
            slot: Slot(reader.unsigned()?),
            digest: Digest { keys: reader.fixed32()?, rest: reader.fixed32()? },
        },
        tag::LEVEL_RAISE => Command::LevelRaise { level: fields::level(reader)? },
        tag::TIMELINE => Command::Timeline(timeline(reader)?),
        tag::IMPORT => Command::Import(Box::new(super::import::decode(reader)?)),
        tag::MEMBERS_CLEAR => Command::MembersClear,
        tag::MEMBER_REGISTER..=tag::MEMBER_RETIRE => {
            Command::Presence(presence::decode(reader, tag)?)
        }
        found => return Err(unknown(found, at)),
    })
}

fn unknown(found: u8, offset: usize) -> DecodeError {
    if tag::is_known(found) {
        return DecodeError::Damaged { what: "a command in the wrong place", offset };
    }
    let found = u64::from(found);
    let understood = u64::from(tag::GREATEST);
    DecodeError::Newer { what: "command", found, understood, offset }
}

fn alarm(reader: &mut Reader<'_>) -> Result<Command, DecodeError> {
    let action = match reader.byte()? {
        0 => AlarmAction::Activate,
        1 => AlarmAction::Deactivate,
        _ => return reader.damaged("an unknown alarm action"),
    };
    let member = MemberId(reader.unsigned()?);
    Ok(Command::Alarm { action, member, alarm: fields::alarm_type(reader)? })
}

fn timeline(reader: &mut Reader<'_>) -> Result<Timeline, DecodeError> {
    let first = Revision(reader.signed()?);
    let base = match reader.byte()? {
        0 => None,
        1 => Some(Base::Keys),
        2 => Some(Base::Everything),
        _ => return reader.damaged("an unknown base of a timeline"),
    };
    Ok(Timeline { first, base })
}

fn put(reader: &mut Reader<'_>) -> Result<Put, DecodeError> {
    let [prev_kv, ignore_value, ignore_lease, with_lease] = flags(reader)?;
    let key = reader.string()?;
    let value = reader.string()?;
    let lease = if with_lease { LeaseId(reader.signed()?) } else { LeaseId::NONE };
    Ok(Put { key, value, lease, prev_kv, ignore_value, ignore_lease })
}

fn delete_range(reader: &mut Reader<'_>) -> Result<DeleteRange, DecodeError> {
    let [prev_kv, ..] = flags(reader)?;
    Ok(DeleteRange { range: fields::key_range(reader)?, prev_kv })
}

fn txn(reader: &mut Reader<'_>, depth: usize) -> Result<Txn, DecodeError> {
    if depth > MAX_TXN_DEPTH {
        return reader.damaged("transactions nested too deeply");
    }
    let compare = reader.list(compare::decode)?;
    let success = reader.list(|reader| op(reader, depth))?;
    let failure = reader.list(|reader| op(reader, depth))?;
    Ok(Txn { compare, success, failure })
}

fn op(reader: &mut Reader<'_>, depth: usize) -> Result<Op, DecodeError> {
    let at = reader.offset();
    match reader.byte()? {
        tag::RANGE => Ok(Op::Range(range(reader)?)),
        tag::PUT => Ok(Op::Put(put(reader)?)),
        tag::DELETE_RANGE => Ok(Op::DeleteRange(delete_range(reader)?)),
        tag::TXN => Ok(Op::Txn(txn(reader, depth + 1)?)),
        found => Err(unknown(found, at)),
    }
}

fn range(reader: &mut Reader<'_>) -> Result<RangeQuery, DecodeError> {
    let [keys_only, count_only, bounded, _] = flags(reader)?;
    let mut query = RangeQuery {
        range: fields::key_range(reader)?,
        revision: Revision(reader.signed()?),
        limit: reader.signed()?,
        sort: sort(reader)?,
        keys_only,
        count_only,
        ..RangeQuery::default()
    };
    if bounded {
        query.min_mod_revision = Revision(reader.signed()?);
        query.max_mod_revision = Revision(reader.signed()?);
        query.min_create_revision = Revision(reader.signed()?);
        query.max_create_revision = Revision(reader.signed()?);
    }
    Ok(query)
}

fn sort(reader: &mut Reader<'_>) -> Result<Sort, DecodeError> {
    let order = match reader.byte()? {
        0 => SortOrder::None,
        1 => SortOrder::Ascend,
        2 => SortOrder::Descend,
        _ => return reader.damaged("an unknown sort order"),
    };
    let target = match reader.byte()? {
        0 => SortTarget::Key,
        1 => SortTarget::Version,
        2 => SortTarget::Create,
        3 => SortTarget::Mod,
        4 => SortTarget::Value,
        _ => return reader.damaged("an unknown sort target"),
    };
    Ok(Sort { order, target })
}

fn flags(reader: &mut Reader<'_>) -> Result<[bool; 4], DecodeError> {
    let flags = reader.byte()?;
    if flags >= 1 << 4 {
        return reader.damaged("an unknown flag");
    }
    Ok([0, 1, 2, 3].map(|bit| flags & (1 << bit) != 0))
}
