//! The `lease` bucket: big-endian id → `leasepb.Lease`. The optional `RemainingTTL` is neither
//! written nor read, so a restored lease has its full TTL.

use state::LeaseId;

use super::protobuf::{Fields, put_number};
use super::{Malformed, Pair, number};

/// Encodes a lease with a TTL in seconds.
pub(crate) fn encode(id: LeaseId, ttl: i64) -> Pair {
    let mut value = Vec::with_capacity(24);
    put_number(&mut value, 1, id.0);
    put_number(&mut value, 2, ttl);
    (id.0.to_be_bytes().to_vec(), value)
}

/// A lease and its time to live, in seconds.
pub fn decode(key: &[u8], value: &[u8]) -> Result<(LeaseId, i64), Malformed> {
    let id = number(key, "its id is not eight bytes long")?.cast_signed();
    let mut ttl = 0;
    for field in Fields::of(value) {
        let (number, field) = field?;
        match number {
            1 if field.number().cast_signed() != id => {
                return Err(Malformed("its value names another lease than its key"));
            }
            2 => ttl = field.number().cast_signed(),
            _ => {}
        }
    }
    Ok((LeaseId(id), ttl))
}

/// Reorders leases sorted by id into key order, in which negative ids come last.
pub(crate) fn in_order(
    leases: &[(LeaseId, i64)],
) -> impl Iterator<Item = (LeaseId, i64)> + use<'_> {
    let (negative, rest) = leases.split_at(leases.partition_point(|(id, _)| id.0 < 0));
    rest.iter().chain(negative).copied()
}
