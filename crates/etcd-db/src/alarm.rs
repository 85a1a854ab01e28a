//! The `alarm` bucket: each key is an `etcdserverpb.AlarmMember`, and values are empty.

use state::{Alarm, AlarmType, MemberId};

use super::Malformed;
use super::protobuf::{Fields, put_number};

const NO_SPACE: u64 = 1;
const CORRUPT: u64 = 2;

/// Returns the key of an active alarm.
pub(crate) fn encode(alarm: &Alarm) -> Vec<u8> {
    let number = match alarm.alarm {
        AlarmType::NoSpace => NO_SPACE,
        AlarmType::Corrupt => CORRUPT,
    };
    let mut key = Vec::with_capacity(16);
    put_number(&mut key, 1, alarm.member.0 as i64);
    put_number(&mut key, 2, number as i64);
    key
}

/// Returns `None` for an unknown alarm type.
pub fn decode(key: &[u8]) -> Result<Option<Alarm>, Malformed> {
    let mut member = MemberId(0);
    let mut alarm = None;
    for field in Fields::of(key) {
        let (number, field) = field?;
        match (number, field.number()) {
            (1, id) => member = MemberId(id),
            (2, NO_SPACE) => alarm = Some(AlarmType::NoSpace),
            (2, CORRUPT) => alarm = Some(AlarmType::Corrupt),
            (2, _) => alarm = None,
            _ => {}
        }
    }
    Ok(alarm.map(|alarm| Alarm { member, alarm }))
}
