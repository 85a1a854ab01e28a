//! The encoding of the commands about the presence of a member.

use bytes::{BufMut, BytesMut};

use super::tag;
use crate::codec::{DecodeError, Reader, fields, put_unsigned};
use crate::command::Presence;
use crate::ids::MemberId;

pub(super) fn encode(out: &mut BytesMut, command: Presence) {
    out.put_u8(match command {
        Presence::Register { .. } => tag::MEMBER_REGISTER,
        Presence::Call { .. } => tag::MEMBER_CALL,
        Presence::Retire { .. } => tag::MEMBER_RETIRE,
    });
    put_unsigned(out, command.member().0);

    match command {
        Presence::Register { start, permanent, .. } => {
            fields::put_start(out, start);
            out.put_u8(u8::from(permanent));
        }
        Presence::Call { .. } => {}
        Presence::Retire { start, .. } => fields::put_start(out, start),
    }
}

/// Reads the fields after `found`, which is one of the three tags.
pub(super) fn decode(reader: &mut Reader<'_>, found: u8) -> Result<Presence, DecodeError> {
    let member = MemberId(reader.unsigned()?);
    Ok(match found {
        tag::MEMBER_REGISTER => {
            Presence::Register { member, start: fields::start(reader)?, permanent: reader.flag()? }
        }
        tag::MEMBER_RETIRE => Presence::Retire { member, start: fields::start(reader)? },
        _ => Presence::Call { member },
    })
}
