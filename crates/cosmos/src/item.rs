//! The JSON encoding of items.
//!
//! `{"id", "pk", "slot", "w": nonce, "k": kind, "s": checksum, "b": body in base64}`; see
//! docs/internals/format.md.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use journal::Nonce;
use journal::remote::items::{Item, Name};
use serde::{Deserialize, Serialize};

use crate::failure::{Failure, FailureKind};

/// The JSON document. System properties other than the ETag are ignored.
#[derive(Serialize, Deserialize)]
struct Document {
    id: String,
    pk: String,
    slot: u64,
    w: String,
    k: u32,
    s: u32,
    b: String,
    #[serde(rename = "_etag", skip_serializing)]
    tag: Option<String>,
}

pub(crate) fn encode(item: &Item) -> Vec<u8> {
    let document = Document {
        id: item.name.id.clone(),
        pk: item.name.partition.clone(),
        slot: item.slot,
        w: format!("{:032x}", item.nonce.0),
        k: item.kind,
        s: checksum(item),
        b: STANDARD.encode(&item.body),
        tag: None,
    };
    serde_json::to_vec(&document).unwrap_or_default()
}

/// Decodes an item.
///
/// # Errors
/// [`FailureKind::Damaged`] if the format or the checksum is wrong.
pub(crate) fn decode(json: &[u8]) -> Result<Item, Failure> {
    let damaged = |what: String| Failure::new(FailureKind::Damaged, what);
    let document: Document = serde_json::from_slice(json)
        .map_err(|why| damaged(format!("an item has an unknown format: {why}")))?;
    let place = format!("item {:?} of partition {:?}", document.id, document.pk);
    let nonce = u128::from_str_radix(&document.w, 16)
        .map_err(|_| damaged(format!("{place} has no nonce")))?;
    let body = STANDARD
        .decode(&document.b)
        .map_err(|why| damaged(format!("the body of {place} is not valid base64: {why}")))?;
    let item = Item {
        name: Name { partition: document.pk, id: document.id },
        slot: document.slot,
        nonce: Nonce(nonce),
        kind: document.k,
        body: body.into(),
        tag: document.tag,
    };
    if checksum(&item) != document.s {
        return Err(damaged(format!("the checksum of {place} is wrong")));
    }
    Ok(item)
}

/// The checksum of all fields that Meridian writes.
fn checksum(item: &Item) -> u32 {
    let mut sum = crc32c::crc32c(item.name.partition.as_bytes());
    sum = crc32c::crc32c_append(sum, item.name.id.as_bytes());
    sum = crc32c::crc32c_append(sum, &item.slot.to_le_bytes());
    sum = crc32c::crc32c_append(sum, &item.nonce.0.to_le_bytes());
    sum = crc32c::crc32c_append(sum, &item.kind.to_le_bytes());
    crc32c::crc32c_append(sum, &item.body)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn item() -> Item {
        Item {
            name: Name { partition: "log/0".into(), id: format!("{:020}", 7) },
            slot: 7,
            nonce: Nonce(u128::MAX - 5),
            kind: 0,
            body: Bytes::from_static(b"\0\xffbody"),
            tag: None,
        }
    }

    #[test]
    fn items_round_trip() {
        let json = encode(&item());
        assert_eq!(decode(&json).expect("ours"), item());
        let text = String::from_utf8(json).expect("JSON is text");
        let stored = text.replacen('{', "{\"_rid\":\"x\",\"_etag\":\"\\\"1\\\"\",\"_ts\":1,", 1);
        let read = decode(stored.as_bytes()).expect("what the service adds does no harm");
        assert_eq!(read.tag.as_deref(), Some("\"1\""));
    }

    #[test]
    fn altered_or_foreign_items_are_damage() {
        let text = String::from_utf8(encode(&item())).expect("JSON is text");
        for (from, to) in [("\"slot\":7", "\"slot\":8"), ("\"k\":0", "\"k\":1"), ("log/0", "log/1")]
        {
            let changed = text.replacen(from, to, 1);
            assert_ne!(changed, text);
            let failure = decode(changed.as_bytes()).expect_err("the checksum tells");
            assert_eq!(failure.kind, FailureKind::Damaged);
        }
        assert_eq!(decode(b"{\"id\":1}").expect_err("no item").kind, FailureKind::Damaged);
    }
}
