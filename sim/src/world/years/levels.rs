//! Checks that a service whose use does not grow stops growing itself.

use std::time::Duration;

use host::life::deletion::Action;

use super::buckets::{ARCHIVE, JOURNALS, SECOND};
use super::service::{Finding, Service};
use super::tenant::Habit;
use super::{checks, journals, mishaps, operator};

const LEAP: Duration = Duration::from_hours(45 * 24);
/// The rounds in which what the mishaps have left expires.
const FIRST_ROUNDS: u64 = 6;
/// The rounds of each of the two periods that are compared.
const ROUNDS: u64 = 8;

/// Something that could pile up.
struct Gauge {
    name: &'static str,
    read: fn(&Service) -> u64,
    /// By how much its lowest value in a period may exceed that in the period before. Whatever
    /// grows by this much in [`ROUNDS`] rounds is found.
    slack: u64,
}

const GAUGES: [Gauge; 5] = [
    Gauge { name: "objects in the archive", read: |it| it.buckets.count(ARCHIVE), slack: 12 },
    Gauge {
        name: "objects in the backends beside the needed entries",
        read: of_backends,
        slack: 12,
    },
    Gauge { name: "objects in the journal of a visited account", read: of_visited, slack: 16 },
    Gauge { name: "keys of the catalogue", read: catalogue_keys, slack: 2 },
    Gauge { name: "bytes of memory", read: |it| it.fleet.memory(), slack: 256 << 10 },
];

fn of_visited(service: &Service) -> u64 {
    let visited = service.tenants.iter().find(|tenant| tenant.habit == Habit::Visited);
    let id = visited.expect("it stays for the whole run").id;
    [JOURNALS, SECOND]
        .map(|bucket| service.buckets.of_account(bucket, id).len() as u64)
        .iter()
        .sum()
}

fn of_backends(service: &Service) -> u64 {
    journals::other_objects(&service.buckets)
}

fn catalogue_keys(service: &Service) -> u64 {
    let door = service.first_host(None).and_then(|running| running.host.catalogue_door());
    door.expect("a service at rest").services().engine.view().len() as u64
}

pub(super) async fn check(service: &mut Service) -> Result<(), Finding> {
    period(service, FIRST_ROUNDS).await?;
    let before = period(service, ROUNDS).await?;
    let after = period(service, ROUNDS).await?;
    for ((gauge, before), after) in GAUGES.iter().zip(before).zip(after) {
        if after > before + gauge.slack {
            return Err(format!("the {} have grown from {before} to {after}", gauge.name));
        }
    }
    Ok(())
}

/// Returns the lowest reading of each gauge, because most of them rise until a checkpoint.
async fn period(service: &mut Service, rounds: u64) -> Result<[u64; GAUGES.len()], Finding> {
    let mut lowest = [u64::MAX; GAUGES.len()];
    for _ in 0..rounds {
        mishaps::visit(service, false).await?;
        let number = operator::create(service, Habit::Temporary).await?;
        service.write(number).await?;
        operator::set_fate(service, number, Action::Erase).await?;
        checks::settle(service).await?;
        service.leap(LEAP);
        checks::settle(service).await?;

        journals::check_lengths(&service.buckets)?;
        let readings = GAUGES.each_ref().map(|gauge| (gauge.read)(service));
        service.log(&format!("the gauges read {readings:?}"));
        lowest = std::array::from_fn(|at| lowest[at].min(readings[at]));
    }
    Ok(lowest)
}
