//! Rules for prefixes that grow and for clients that leak leases or watches.

use basics::human_size;
use observe::usage::{Load, Point, PrefixUsage, Report};
use wire::doctor::Severity::{self, Notice, Warning};

use super::format::{period, quoted};
use crate::check::Check;
use crate::findings::Findings;
use crate::subject::Subject;

/// Shorter growth is only a notice: Kubernetes' events, for example, level off after an hour.
const SUSTAINED_SECONDS: u64 = 2 * 3600;
/// This many leases or watches of one client are reported even without growth.
const MANY_HANDLES: u64 = 10_000;

/// The least growth that is reported.
struct Threshold {
    amount: u64,
    percent: u64,
}

const HANDLES: Threshold = Threshold { amount: 500, percent: 10 };
const KEYS: Threshold = Threshold { amount: 5000, percent: 10 };
/// Sizes are sampled, so a small change may be noise.
const BYTES: Threshold = Threshold { amount: 64 << 20, percent: 50 };

/// A rise that continues to the present.
struct Growth {
    from: u64,
    to: u64,
    seconds: u64,
}

impl Growth {
    /// Finds the longest period up to now in which each third has a tenth of the rise. That
    /// excludes a single step, a plateau and a sawtooth.
    fn find<T>(history: &[Point<T>], value: fn(&T) -> u64, least: &Threshold) -> Option<Self> {
        let peak = history.iter().map(|point| value(&point.value)).max()?;
        (0..history.len().saturating_sub(3)).find_map(|start| {
            let points = &history[start..];
            let last = points.len() - 1;
            let samples = [0, 1, 2, 3].map(|third| value(&points[last * third / 3].value));
            let [from, .., to] = samples;
            let rise = to.checked_sub(from)?;
            let large = rise >= least.amount.max(from * least.percent / 100);
            let steady = samples.windows(2).all(|pair| pair[1] >= pair[0] + rise / 10);
            let new_high = history[..start].iter().all(|point| value(&point.value) < samples[2]);
            let seconds = points[last].at - points[0].at;
            (large && steady && new_high && peak - to < rise / 6).then_some(Self {
                from,
                to,
                seconds,
            })
        })
    }

    const fn severity(&self) -> Severity {
        if self.seconds >= SUSTAINED_SECONDS { Warning } else { Notice }
    }

    fn describe(&self, noun: &str, show: fn(u64) -> String) -> String {
        let from = show(self.from);
        let to = show(self.to);
        let span = period(self.seconds);
        format!("Its {noun} grew steadily from {from} to {to} in {span}.")
    }
}

/// A resource that a client can forget to release.
struct Leak {
    check: Check,
    noun: &'static str,
    count: fn(&Load) -> u64,
    remedy: &'static str,
}

const LEAKS: [Leak; 2] = [
    Leak {
        check: Check::LeaseLeak,
        noun: "leases",
        count: |load| load.leases,
        remedy: "Make the client reuse or revoke its leases. Inspect them with `etcdctl lease \
                 list` and `etcdctl lease timetolive --keys ID`.",
    },
    Leak {
        check: Check::WatchLeak,
        noun: "watches",
        count: |load| load.watches,
        remedy: "Make the client cancel unused watches; restarting it frees them. `ss -tnp` on its \
                 machine shows the process.",
    },
];

pub(super) fn check(usage: &Report, out: &mut Findings) {
    for client in &usage.clients {
        out.about(&Subject::Other(format!("client {}", client.id)));
        for leak in &LEAKS {
            let held = (leak.count)(&client.load);
            if let Some(growth) = Growth::find(&client.history, leak.count, &HANDLES) {
                let severity = if held >= MANY_HANDLES { Warning } else { growth.severity() };
                let problem = growth.describe(leak.noun, |count| count.to_string());
                out.add(severity, leak.check, problem, leak.remedy);
            } else if held >= MANY_HANDLES {
                out.add(Notice, leak.check, format!("It holds {held} {}.", leak.noun), leak.remedy);
            }
        }
    }
    check_prefixes(&usage.prefixes, out);
}

/// Reports the longest prefixes that grow, since their parents grow with them.
fn check_prefixes(prefixes: &[PrefixUsage], out: &mut Findings) {
    let mut reported: Vec<(&[u8], Severity)> = Vec::new();
    for usage in prefixes.iter().rev() {
        let Some((severity, problem)) = prefix_growth(usage) else { continue };
        if reported.iter().any(|(child, its)| child.starts_with(&usage.prefix) && *its >= severity)
        {
            continue;
        }
        reported.push((&usage.prefix, severity));
        let prefix = quoted(&usage.prefix);
        out.about(&if usage.prefix.is_empty() {
            Subject::Cluster
        } else {
            Subject::Other(format!("prefix {prefix}"))
        });
        let remedy = format!(
            "If that is unexpected, see what is written: `etcdctl get --prefix --keys-only \
             --limit=20 -- {prefix}`."
        );
        out.add(severity, Check::PrefixGrowth, problem, remedy);
    }
}

fn prefix_growth(usage: &PrefixUsage) -> Option<(Severity, String)> {
    if let Some(growth) = Growth::find(&usage.history, |size| size.keys, &KEYS) {
        return Some((growth.severity(), growth.describe("keys", |count| count.to_string())));
    }
    let growth = Growth::find(&usage.history, |size| size.bytes, &BYTES)?;
    Some((growth.severity(), growth.describe("size", human_size)))
}
