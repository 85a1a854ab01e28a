//! The payload of a segment: for each entry its nonce, the length of its body, and the body.

use bytes::{Buf, BufMut, Bytes};
use journal::{Nonce, Record, Slot};

/// Appends `records` to `out`. Slots are not stored, so two payloads in a row are a payload too.
pub(crate) fn encode(records: &[Record], out: &mut Vec<u8>) {
    for record in records {
        out.put_u128_le(record.nonce.0);
        out.put_u32_le(u32::try_from(record.body.len()).expect("an entry has at most 64 MiB"));
        out.put_slice(&record.body);
    }
}

/// Decodes the entries that follow slot `after`. Returns `None` if the payload is truncated.
pub(crate) fn decode(after: Slot, mut payload: Bytes) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    let mut slot = after;
    while payload.has_remaining() {
        let nonce = Nonce(payload.try_get_u128_le().ok()?);
        let length = payload.try_get_u32_le().ok()? as usize;
        let body = (length <= payload.len()).then(|| payload.split_to(length))?;
        slot = slot.next();
        records.push(Record { slot, nonce, body });
    }
    Some(records)
}
