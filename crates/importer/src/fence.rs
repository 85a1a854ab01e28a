//! Keeps a whole etcd from taking writes, with a CORRUPT alarm.
//!
//! That alarm is the only thing that freezes etcd's revision: under NOSPACE, deletes and the expiry
//! of leases go on. It is replicated, survives restarts, and still lets etcd answer reads. It is
//! raised for a member id that no member has, the id of the import. So no operator replaces a
//! member for it, and no other import can take it for its own.

use wire::etcdserverpb::alarm_request::AlarmAction;
use wire::etcdserverpb::{AlarmMember, AlarmRequest, AlarmResponse, AlarmType};

use super::driver::Link;
use super::halt::Halt;

/// The fence of one import.
pub(super) struct Fence<'a> {
    pub(super) etcd: &'a Link<'a>,
    pub(super) id: u64,
}

impl Fence<'_> {
    /// When this returns, the member of `etcd` has applied the last write that etcd will take.
    pub(super) fn raise(&self) -> Result<(), Halt> {
        self.call(AlarmAction::Activate, AlarmType::Corrupt).map(drop)
    }

    pub(super) fn lift(&self) -> Result<(), Halt> {
        self.call(AlarmAction::Deactivate, AlarmType::Corrupt).map(drop)
    }

    pub(super) fn is_raised(&self) -> Result<bool, Halt> {
        let alarms = self.call(AlarmAction::Get, AlarmType::None)?;
        Ok(alarms.iter().any(|alarm| alarm.member_id == self.id))
    }

    /// Refuses an etcd with another alarm. In 3.4 and 3.5, a change of NOSPACE would undo the
    /// fence.
    pub(super) fn check_alone(&self) -> Result<(), Halt> {
        let alarms = self.call(AlarmAction::Get, AlarmType::None)?;
        let Some(other) = alarms.iter().find(|alarm| alarm.member_id != self.id) else {
            return Ok(());
        };
        let remedy = match other.alarm() {
            AlarmType::Corrupt => {
                "If that is no member of it, another import has fenced it, and that store may have \
                 taken writes since. Otherwise repair the member"
            }
            _ => "Make room in it, and disarm the alarm",
        };
        Err(Halt::Refused(format!(
            "etcd has the alarm {} for member {:x}. {remedy}",
            other.alarm().as_str_name(),
            other.member_id
        )))
    }

    fn call(&self, action: AlarmAction, alarm: AlarmType) -> Result<Vec<AlarmMember>, Halt> {
        let request =
            AlarmRequest { action: action.into(), member_id: self.id, alarm: alarm.into() };
        let response: AlarmResponse = self.etcd.call("etcdserverpb.Maintenance/Alarm", &request)?;
        Ok(response.alarms)
    }
}
