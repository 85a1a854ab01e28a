//! Encodes commands.

use bytes::{BufMut, BytesMut};

use super::{auth, compare, presence, tag};
use crate::codec::{fields, put_signed, put_string, put_unsigned};
use crate::command::{AlarmAction, Command, DeleteRange, Op, Put, Txn};
use crate::ids::LeaseId;
use crate::range::{RangeQuery, SortOrder, SortTarget};
use crate::timeline::{Base, Timeline};

pub(super) fn command(out: &mut BytesMut, command: &Command) {
    match command {
        Command::Put(put) => self::put(out, put),
        Command::DeleteRange(delete) => delete_range(out, delete),
        Command::Txn(txn) => self::txn(out, txn),
        Command::Compact { revision } => {
            out.put_u8(tag::COMPACT);
            put_signed(out, revision.0);
        }
        Command::LeaseGrant { id, ttl } => {
            out.put_u8(tag::LEASE_GRANT);
            put_signed(out, id.0);
            put_signed(out, *ttl);
        }
        Command::LeaseRevoke { id } => {
            out.put_u8(tag::LEASE_REVOKE);
            put_signed(out, id.0);
        }
        Command::Alarm { action, member, alarm } => {
            out.put_u8(tag::ALARM);
            out.put_u8(match action {
                AlarmAction::Activate => 0,
                AlarmAction::Deactivate => 1,
            });
            put_unsigned(out, member.0);
            out.put_u8(fields::alarm_number(*alarm));
        }
        Command::Claim { epoch, member } => {
            out.put_u8(tag::CLAIM);
            put_unsigned(out, epoch.0);
            put_unsigned(out, member.0);
        }
        Command::Auth(change) => {
            out.put_u8(tag::AUTH);
            auth::encode(out, change);
        }
        Command::Authenticated(by) => {
            auth::encode_identity(out, &by.identity);
            self::command(out, &by.command);
        }
        Command::LeaseRenew { ids } => {
            out.put_u8(tag::LEASE_RENEW);
            put_unsigned(out, ids.len() as u64);
            ids.iter().for_each(|id| put_signed(out, id.0));
        }
        Command::Timeline(timeline) => self::timeline(out, *timeline),
        Command::Import(command) => super::import::encode(out, command),
        Command::Presence(command) => presence::encode(out, *command),
        Command::MembersClear => out.put_u8(tag::MEMBERS_CLEAR),
        Command::DigestDue => out.put_u8(tag::DIGEST_COMPUTE),
        Command::DigestIs { slot, digest } => {
            out.put_u8(tag::DIGEST_COMPARE);
            put_unsigned(out, slot.0);
            out.put_u32_le(digest.keys);
            out.put_u32_le(digest.rest);
        }
        Command::MemberAdd { .. }
        | Command::LearnerAdd { .. }
        | Command::MemberRemove { .. }
        | Command::MemberPromote { .. }
        | Command::MemberPublish { .. }
        | Command::MemberUpdate { .. }
        | Command::LevelRaise { .. }
        | Command::Downgrade { .. } => cluster_command(out, command),
    }
}

fn timeline(out: &mut BytesMut, timeline: Timeline) {
    out.put_u8(tag::TIMELINE);
    put_signed(out, timeline.first.0);
    out.put_u8(match timeline.base {
        None => 0,
        Some(Base::Keys) => 1,
        Some(Base::Everything) => 2,
    });
}

fn cluster_command(out: &mut BytesMut, command: &Command) {
    match command {
        Command::MemberUpdate { member, peer_urls } => {
            out.put_u8(tag::MEMBER_UPDATE);
            fields::put_member(out, *member, peer_urls);
        }
        Command::MemberAdd { member, peer_urls, learner } => {
            out.put_u8(tag::MEMBER_ADD);
            fields::put_member(out, *member, peer_urls);
            out.put_u8(u8::from(*learner));
        }
        Command::LearnerAdd { member, peer_urls, max_learners } => {
            out.put_u8(tag::LEARNER_ADD);
            fields::put_member(out, *member, peer_urls);
            put_unsigned(out, *max_learners);
        }
        Command::MemberRemove { member } => {
            out.put_u8(tag::MEMBER_REMOVE);
            put_unsigned(out, member.0);
        }
        Command::MemberPromote { member } => {
            out.put_u8(tag::MEMBER_PROMOTE);
            put_unsigned(out, member.0);
        }
        Command::MemberPublish { member, name, client_urls, version, level } => {
            out.put_u8(tag::MEMBER_PUBLISH);
            fields::put_member(out, *member, client_urls);
            put_string(out, name.as_bytes());
            fields::put_supported(out, *version, *level);
        }
        Command::LevelRaise { level } => {
            out.put_u8(tag::LEVEL_RAISE);
            put_unsigned(out, u64::from(level.0));
        }
        Command::Downgrade { to } => {
            out.put_u8(tag::DOWNGRADE);
            fields::put_optional_version(out, *to);
        }
        _ => unreachable!("only commands for the cluster are passed on"),
    }
}

fn put(out: &mut BytesMut, put: &Put) {
    let with_lease = put.lease != LeaseId::NONE;
    out.put_u8(tag::PUT);
    out.put_u8(flags([put.prev_kv, put.ignore_value, put.ignore_lease, with_lease]));
    put_string(out, &put.key);
    put_string(out, &put.value);
    if with_lease {
        put_signed(out, put.lease.0);
    }
}

fn delete_range(out: &mut BytesMut, delete: &DeleteRange) {
    out.put_u8(tag::DELETE_RANGE);
    out.put_u8(flags([delete.prev_kv, false, false, false]));
    fields::put_key_range(out, &delete.range);
}

fn txn(out: &mut BytesMut, txn: &Txn) {
    out.put_u8(tag::TXN);
    put_unsigned(out, txn.compare.len() as u64);
    txn.compare.iter().for_each(|condition| compare::encode(out, condition));
    for branch in [&txn.success, &txn.failure] {
        put_unsigned(out, branch.len() as u64);
        branch.iter().for_each(|operation| op(out, operation));
    }
}

fn op(out: &mut BytesMut, op: &Op) {
    match op {
        Op::Range(query) => range(out, query),
        Op::Put(put) => self::put(out, put),
        Op::DeleteRange(delete) => delete_range(out, delete),
        Op::Txn(txn) => self::txn(out, txn),
    }
}

fn range(out: &mut BytesMut, query: &RangeQuery) {
    let bounds = [
        query.min_mod_revision,
        query.max_mod_revision,
        query.min_create_revision,
        query.max_create_revision,
    ];
    let bounded = bounds.iter().any(|bound| bound.0 != 0);
    out.put_u8(tag::RANGE);
    out.put_u8(flags([query.keys_only, query.count_only, bounded, false]));
    fields::put_key_range(out, &query.range);
    put_signed(out, query.revision.0);
    put_signed(out, query.limit);
    out.put_u8(match query.sort.order {
        SortOrder::None => 0,
        SortOrder::Ascend => 1,
        SortOrder::Descend => 2,
    });
    out.put_u8(match query.sort.target {
        SortTarget::Key => 0,
        SortTarget::Version => 1,
        SortTarget::Create => 2,
        SortTarget::Mod => 3,
        SortTarget::Value => 4,
    });
    if bounded {
        bounds.iter().for_each(|bound| put_signed(out, bound.0));
    }
}

fn flags(set: [bool; 4]) -> u8 {
    set.iter().enumerate().map(|(bit, on)| u8::from(*on) << bit).sum()
}
