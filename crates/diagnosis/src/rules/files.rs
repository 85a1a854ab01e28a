//! Rules for the disk and for certificate files.

use basics::human_size;
use security::Validity;
use wire::doctor::Severity::{Critical, Warning};

use super::format::{period, quoted};
use crate::facts::{Certificate, Facts};
use crate::findings::Findings;

const DAY: i64 = 86_400;
/// The space that the journal needs besides the next checkpoint.
const MIN_FREE_BYTES: u64 = 128 << 20;
/// With this much space to spare, a low percentage is no concern.
const AMPLE_BYTES: u64 = 10 << 30;

pub(super) fn check_disk(facts: &Facts, out: &mut Findings) {
    let disk = match &facts.disk {
        Ok(disk) => disk,
        Err(why) => {
            let problem = format!("The data directory cannot be examined: {why}.");
            return out.add(Critical, "disk", problem, "Look for I/O errors with `dmesg`.");
        }
    };
    let path = quoted(&disk.path);
    if !disk.writable {
        let remedy = format!("Check `ls -ld {path}` and `findmnt -T {path}`.");
        return out.add(Critical, "disk", format!("{path} is not a writable directory."), remedy);
    }
    let checkpoint = facts.runtime.as_ref().map_or(0, |runtime| runtime.status.checkpoint_bytes);
    let needed = MIN_FREE_BYTES + checkpoint;
    // Some network file systems report no size.
    if disk.total_bytes > 0 && disk.free_bytes < needed + AMPLE_BYTES.min(disk.total_bytes / 10) {
        let [free, total, next] = [disk.free_bytes, disk.total_bytes, needed].map(human_size);
        out.add(
            if disk.free_bytes < needed { Critical } else { Warning },
            "disk-space",
            format!("{free} of {total} are free; the journal and the next checkpoint need {next}."),
            format!("Free space or enlarge the volume that `df -h {path}` shows."),
        );
    }
}

/// The limits shrink with the lifetime, so that short-lived certificates that are renewed in time
/// raise no alarm.
pub fn check_certificate(file: &Certificate, owner: &str, now: i64, out: &mut Findings) {
    let path = quoted(&file.path);
    out.about(format!("{} of {owner}", file.flag));
    let Validity { not_before, not_after } = match &file.validity {
        Ok(validity) => *validity,
        Err(why) => {
            let remedy = "Repair the file; a member cannot start without it.";
            return out.add(Critical, "certificate", format!("Cannot use {why}."), remedy);
        }
    };
    if now < not_before {
        let problem = format!("{path} is not valid before {}.", tls::format_time(not_before));
        return out.add(Critical, "certificate", problem, "Check the clock with `timedatectl`.");
    }
    let left = not_after - now;
    let lifetime = not_after - not_before;
    if left < (30 * DAY).min(lifetime / 5) {
        let span = period(left.unsigned_abs());
        let when =
            if left < 0 { format!("expired {span} ago") } else { format!("expires in {span}") };
        out.add(
            if left < (7 * DAY).min(lifetime / 20) { Critical } else { Warning },
            "certificate",
            format!("{path} {when}, at {}.", tls::format_time(not_after)),
            format!(
                "Replace it, which needs no restart. `openssl x509 -noout -issuer -in {path}` \
                 names its CA."
            ),
        );
    }
}
