//! The encoding of an import in progress.

use bytes::BufMut;

use crate::codec::{DecodeError, Reader, fields, import, put_string, put_unsigned};
use crate::intake::Intake;

pub(super) fn encode(out: &mut impl BufMut, intake: &Intake) {
    put_string(out, intake.source.as_bytes());
    put_unsigned(out, intake.id);
    put_unsigned(out, intake.session);
    import::put_phase(out, &intake.phase);
    import::put_users(out, &intake.users);

    put_unsigned(out, intake.staged.len() as u64);
    intake.staged.iter().for_each(|piece| import::put_records(out, piece));
}

pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Intake, DecodeError> {
    Ok(Intake {
        source: fields::text(reader)?,
        id: reader.unsigned()?,
        session: reader.unsigned()?,
        phase: import::phase(reader)?,
        users: import::users(reader)?,
        staged: reader.list(|reader| Ok(import::records(reader)?.into()))?,
    })
}
