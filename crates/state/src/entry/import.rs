//! The encoding of the steps of a live import. `codec/import.rs` describes their values.
//!
//! After the tag come u session and a byte for the step: 0 **begin** (string source, u id), 1
//! **records** (records, s revision), 2 **compact** (s revision), 3 **users** (users), 4 **enter**
//! (phase), 5 **finish**.

use bytes::{BufMut, BytesMut};

use super::tag;
use crate::codec::{DecodeError, Reader, fields, import, put_signed, put_string, put_unsigned};
use crate::command::{ImportCommand, ImportStep};
use crate::ids::Revision;

pub(super) fn encode(out: &mut BytesMut, command: &ImportCommand) {
    out.put_u8(tag::IMPORT);
    put_unsigned(out, command.session);
    match &command.step {
        ImportStep::Begin { source, id } => {
            out.put_u8(0);
            put_string(out, source.as_bytes());
            put_unsigned(out, *id);
        }
        ImportStep::Records { records, upto } => {
            out.put_u8(1);
            import::put_records(out, records);
            put_signed(out, upto.0);
        }
        ImportStep::Compact(revision) => {
            out.put_u8(2);
            put_signed(out, revision.0);
        }
        ImportStep::Users(auth) => {
            out.put_u8(3);
            import::put_users(out, auth);
        }
        ImportStep::Enter(phase) => {
            out.put_u8(4);
            import::put_phase(out, phase);
        }
        ImportStep::Finish => out.put_u8(5),
    }
}

/// Reads the fields after the tag.
pub(super) fn decode(reader: &mut Reader<'_>) -> Result<ImportCommand, DecodeError> {
    let session = reader.unsigned()?;
    let step = match reader.byte()? {
        0 => ImportStep::Begin { source: fields::text(reader)?, id: reader.unsigned()? },
        1 => ImportStep::Records {
            records: import::records(reader)?,
            upto: Revision(reader.signed()?),
        },
        2 => ImportStep::Compact(Revision(reader.signed()?)),
        3 => ImportStep::Users(import::users(reader)?),
        4 => ImportStep::Enter(import::phase(reader)?),
        5 => ImportStep::Finish,
        _ => return reader.damaged("an unknown step of an import"),
    };
    Ok(ImportCommand { session, step })
}
