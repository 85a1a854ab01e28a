//! Rules for values that are damaged, or have not arrived.

use state::DamagedValue;
use storage::values::DamageReport;
use wire::doctor::Severity::{Critical, Warning};

use crate::check::Check;
use crate::facts::Backend;
use crate::findings::Findings;

/// The keys that a finding names.
const MAX_KEYS: usize = 10;

pub(super) fn check(report: &DamageReport, backend: Backend, out: &mut Findings) {
    if let Some(halted) = &report.halted {
        let problem = "The replay has stopped at a damaged value, so writes are refused.";
        return out.add(Critical, Check::Damage, problem, format!("Because {halted}."));
    }

    if report.damaged > 0 {
        let name = |value: &DamagedValue| {
            format!("\"{}\" at revision {}", value.key.escape_ascii(), value.at.main)
        };
        let mut keys: Vec<String> = report.named.iter().take(MAX_KEYS).map(name).collect();
        if report.damaged > MAX_KEYS as u64 {
            keys.push(format!("and {} more", report.damaged - MAX_KEYS as u64));
        }
        let problem = format!("These values are damaged and cannot be read: {}.", keys.join(", "));
        out.add(Critical, Check::Damage, problem, remedy(report, backend));
    } else if report.healed > 0 {
        let problem = format!("Damaged values were healed since the start: {}.", report.healed);
        let remedy = "Look for I/O errors with `dmesg`. If the log has \"cannot fetch a value \
                      file\", the cause was a shared checkpoint, and not this disk.";
        out.add(Warning, Check::Damage, problem, remedy);
    }
}

pub(super) fn check_awaited(bytes: u64, out: &mut Findings) {
    if bytes > 0 {
        let megabytes = bytes.div_ceil(1_000_000);
        let problem =
            format!("The member has yet to fetch {megabytes} MB of values, so it is no full copy.");
        let remedy = "Keep the other members' data until this ends. If the amount does not fall, \
                      look for \"cannot fetch\" in the member's log.";
        out.add(Warning, Check::Fetching, problem, remedy);
    }
}

fn remedy(report: &DamageReport, backend: Backend) -> String {
    let Some(why) = &report.no_copy else {
        return "The member is looking for a good copy; run this command again.".to_owned();
    };
    let give_up = match backend {
        Backend::File => {
            "Only if no copy exists, stop the server and run `meridian salvage DATA-DIR --yes`"
        }
        _ => {
            "If the shared checkpoint is damaged too, the leader uploads its own copy within a \
             minute, or hands over to a member that has one. Only if no member can read the keys, \
             delete them with `etcdctl del` and compact at the revision after that"
        }
    };
    format!(
        "Healing has failed: {why}. It goes on by itself once the copy can be reached and the \
         disk has room for it. {give_up}."
    )
}
