//! Rules for the disk, the file descriptors and certificate files.

use basics::human_size;
use engine::WritesRefused;
use security::{FileDates, Outgoing, Validity};
use wire::doctor::Severity::{self, Critical, Notice, Warning};

use super::format::{period, quoted};
use crate::check::Check;
use crate::facts::{Backend, Certificate, Facts, Files, Origin, Share};
use crate::findings::Findings;
use crate::subject::Subject;

const DAY: i64 = 86_400;
/// The space that the journal needs besides the next checkpoint.
const MIN_FREE_BYTES: u64 = 128 << 20;
/// With this much space to spare, a low percentage is no concern.
const AMPLE_BYTES: u64 = 10 << 30;

pub(super) fn check(facts: &Facts, member: &Subject, out: &mut Findings) {
    let Some(files) = &facts.files else { return };
    check_disk(facts, files, out.about(member));

    // Without a descriptor no file can be read, which is not the fault of the certificates.
    let runtime = facts.runtime.as_ref();
    if runtime.is_some_and(|runtime| WritesRefused::Descriptors.holds(&runtime.status)) {
        return;
    }
    if let Some(runtime) = runtime {
        check_descriptors(files.descriptors, runtime.connections, out);
    }
    for certificate in &files.certificates {
        let file = Subject::File { flag: certificate.flag.to_owned(), member: facts.name.clone() };
        check_certificate(certificate, facts.now, out.about(&file));
    }
}

/// This has to warn early: once all connections are taken, nobody can ask the member.
fn check_descriptors(descriptors: Option<Share>, connections: Option<Share>, out: &mut Findings) {
    let is_scarce = |share: &Share| share.used > share.limit / 5 * 4;
    let problem = if let Some(Share { used, limit }) = connections.filter(is_scarce) {
        format!("{used} of {limit} connections are in use. Beyond that, new ones wait.")
    } else if let Some(Share { used, limit }) = descriptors.filter(is_scarce) {
        format!("{used} of {limit} file descriptors are in use.")
    } else {
        return;
    };
    let remedy = "Find the client with `ss -tn`, or raise LimitNOFILE in the systemd unit.";
    out.add(Warning, Check::OpenFiles, problem, remedy);
}

fn check_disk(facts: &Facts, files: &Files, out: &mut Findings) {
    let is_replaced = files.is_displaced && facts.settings.backend == Backend::File;
    if (files.lacks_journal || is_replaced) && facts.runtime.is_some() {
        let problem = "The journal has been deleted from the data directory, or moved or \
                       replaced. So writes are refused, and this process may have the only copy \
                       of the store.";
        // Only `restore` reads a snapshot. Its result is a new store, which the archive refuses.
        let source = match &facts.settings.archive {
            Some(_) => {
                "`meridian recover` with its flags. The snapshot is for the case that the archive \
                 is behind, and then needs a new archive"
            }
            None => "`meridian restore FILE --data-dir DIR --new-timeline`",
        };
        let remedy = format!(
            "Do not stop the server yet. Run `etcdctl snapshot save FILE`. Then stop it, move its \
             data directory away, and run {source}. If you have only moved the files, move them \
             back instead, and the server goes on."
        );
        return out.add(Critical, Check::Disk, problem, remedy);
    }
    if files.is_displaced {
        let problem = "The member's files have been deleted, moved or replaced in its data \
                       directory, so it stores no more checkpoints or values.";
        let remedy = "Restart the member. It fetches what it lacks from the backend.";
        return out.add(Critical, Check::Disk, problem, remedy);
    }
    if files.is_outside_member {
        let problem = "The store is not in the folder `member` of the data directory, so a copy \
                       of that folder is no backup.";
        let remedy = "Copy the whole data directory, or restart without --hold-level. If this \
                      stays, the log of the start says why the files cannot be moved.";
        out.add(Notice, Check::DataLayout, problem, remedy);
    }

    let disk = match &files.disk {
        Ok(disk) => disk,
        Err(why) => {
            let problem = format!("The data directory cannot be examined: {why}.");
            return out.add(Critical, Check::Disk, problem, "Look for I/O errors with `dmesg`.");
        }
    };
    let path = quoted(&disk.path);
    if !disk.writable {
        let remedy = format!("Check `ls -ld {path}` and `findmnt -T {path}`.");
        return out.add(
            Critical,
            Check::Disk,
            format!("{path} is not a writable directory."),
            remedy,
        );
    }
    let checkpoint = facts.runtime.as_ref().map_or(0, |runtime| runtime.status.checkpoint_bytes);
    let needed = MIN_FREE_BYTES + checkpoint;
    // Some network file systems report no size.
    if disk.total_bytes > 0 && disk.free_bytes < needed + AMPLE_BYTES.min(disk.total_bytes / 10) {
        let [free, total, next] = [disk.free_bytes, disk.total_bytes, needed].map(human_size);
        out.add(
            if disk.free_bytes < needed { Critical } else { Warning },
            Check::DiskSpace,
            format!("{free} of {total} are free; the journal and the next checkpoint need {next}."),
            format!("Free space or enlarge the volume that `df -h {path}` shows."),
        );
    }
}

/// The end of a certificate that is near or past.
pub struct Expiry {
    /// A warning, or critical.
    pub severity: Severity,
    /// A clause that begins with "expires" or "expired".
    pub when: String,
}

impl Expiry {
    /// The limits shrink with the lifetime, so that short-lived certificates that are renewed in
    /// time raise no alarm.
    #[must_use]
    pub fn of(Validity { not_before, not_after }: Validity, now: i64) -> Option<Self> {
        let left = not_after - now;
        let lifetime = not_after - not_before;
        if left >= (30 * DAY).min(lifetime / 5) {
            return None;
        }

        let span = period(left.unsigned_abs());
        let when =
            if left < 0 { format!("expired {span} ago") } else { format!("expires in {span}") };
        Some(Self {
            severity: if left < (7 * DAY).min(lifetime / 20) { Critical } else { Warning },
            when: format!("{when}, at {}", tls::format_time(not_after)),
        })
    }
}

/// Reports a certificate file that cannot be used, or not for much longer.
pub fn check_certificate(file: &Certificate, now: i64, out: &mut Findings) {
    let path = quoted(&file.path);
    let FileDates { validity, outgoing } = match &file.dates {
        Ok(dates) => dates,
        Err(why) => {
            let remedy = "Repair the file; a member cannot start without it.";
            let problem = format!("The certificate cannot be used: {why}.");
            return out.add(Critical, Check::Certificate, problem, remedy);
        }
    };
    if now < validity.not_before {
        let from = tls::format_time(validity.not_before);
        let problem = format!("{path} is not valid before {from}.");
        let remedy = "Check the clock with `timedatectl`.";
        return out.add(Critical, Check::Certificate, problem, remedy);
    }

    let Some(Expiry { severity, when }) = Expiry::of(*validity, now) else {
        return check_outgoing(outgoing.as_ref(), &path, now, out);
    };
    let problem = format!("{path} {when}.");
    match file.origin {
        Origin::Operator => {
            let remedy = format!(
                "Replace it, which needs no restart. `openssl x509 -noout -issuer -in {path}` \
                 names its CA."
            );
            out.add(severity, Check::Certificate, problem, remedy);
        }
        Origin::GeneratedForClients => {
            let remedy = "The member renews it at the first connection after its end. Clients that \
                          trust a copy of it then need the new file. To choose the moment, delete \
                          its folder and restart the member.";
            out.add(Warning, Check::Certificate, problem, remedy);
        }
        Origin::GeneratedForPeers => {}
    }
}

/// Only a notice, because nothing here tells whether anybody still depends on that CA.
fn check_outgoing(outgoing: Option<&Outgoing>, path: &str, now: i64, out: &mut Findings) {
    let Some(Outgoing { subject, validity }) = outgoing else { return };
    let Some(Expiry { when, .. }) = Expiry::of(*validity, now) else { return };

    let name = subject.replace(char::is_control, " ");
    let problem = format!("One of the CAs in {path}, {name}, {when}.");
    let remedy = "Replace the certificates that it has signed, and then remove it from the file.";
    out.add(Notice, Check::Certificate, problem, remedy);
}
