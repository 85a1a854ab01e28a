//! Publishes how much further this host is from the journal than the nearest one.
//!
//! The placement follows this figure, so every change of it may move accounts. It therefore is a
//! difference between hosts, which a database that becomes slow for all leaves as it is. And it
//! changes only after a while, because a busy moment makes a host seem far, and the others near.
//! Only a short round trip counts at once, since nothing but nearness can cause one.
//!
//! The measurements are those of the catalogue's members, which report them to each other.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use account::{Presence, placement};
use tokio::time::{Instant, sleep, sleep_until};

use crate::context::{Context, Stage};
use crate::{checks, presence};

const INTERVAL: Duration = Duration::from_secs(1);
/// How long a change must have lasted before it is published.
const CHANGE_AFTER: Duration = Duration::from_secs(10);
/// The least change that is published. It must also be a third of the greater figure.
const LEAST_CHANGE_MS: u32 = 10;
/// How often a request to the journal and its answer wait for a processor.
const WAITS_PER_ROUND_TRIP: u32 = 4;
/// How long a host that starts waits for the measurements, and the pause between two looks.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// Finds the detour with which this host registers. A far host that registered without one would be
/// given accounts, only to give them back.
pub(crate) async fn measure_first(context: &Context) {
    let deadline = Instant::now() + FIRST_TIMEOUT;
    while context.neighbours.own_detour_ms().is_none() {
        let distances = Distances::of(context);
        let own = distances.own;

        if distances.is_near() || distances.others.is_empty() {
            context.neighbours.set_own_detour_ms(0);
        } else if let Some(detour) = distances.detour()
            && distances.are_all_known()
        {
            context.neighbours.set_own_detour_ms(detour);
        } else if distances.leads {
            // The others have failed or are starting, and have no figures to wait for.
            context.neighbours.set_own_detour_ms(0);
        } else if Instant::now() >= deadline {
            context.neighbours.set_own_detour_ms(own.unwrap_or(0));
        } else {
            sleep(FIRST_PAUSE).await;
        }
    }
}

/// Keeps the detour in this host's record true.
pub(crate) async fn keep_published(context: &Context) -> Infallible {
    let mut damper = Damper::new(context.neighbours.own_detour_ms().unwrap_or(0));
    loop {
        let due = Instant::now() + INTERVAL;
        sleep_until(due).await;
        // The hosts of a region share their least detour, so a busy one among them moves nothing.
        let delay = if context.region().is_empty() { due.elapsed() } else { Duration::ZERO };
        damper.confirm(context.catalogue.check_journal(), checks::read_limit(context)).await;
        let detour_ms = damper.follow(&Distances::of(context), delay, Instant::now());
        context.neighbours.set_own_detour_ms(detour_ms);

        // The record is compared and not the last figure, because a write may have failed, and a
        // host of an older release drops the field when it changes the record.
        let listed = context.catalogue.contents().hosts.get(context.name()).cloned();
        let is_outdated = listed.is_some_and(|listed| listed.detour_ms != Some(detour_ms));
        if is_outdated
            && context.stage() == Stage::Serving
            && presence::publish(context, Presence::Up).await.is_ok()
        {
            tracing::info!("detour-ms" = detour_ms, "published this host's distance");
        }
    }
}

/// The round trips of the running hosts to the journal, in milliseconds, as far as they are known.
#[derive(Default)]
struct Distances {
    own: Option<u32>,
    others: Vec<Option<u32>>,
    /// This host's member leads the catalogue.
    leads: bool,
}

impl Distances {
    fn of(context: &Context) -> Self {
        let Some(door) = context.catalogue.door() else { return Self::default() };
        let engine = &door.services().engine;
        let status = engine.status();

        let mut by_name = BTreeMap::new();
        for standing in engine.cluster().overview() {
            let member = status.cluster.members().get(&standing.member);
            if let (Some(member), Some(distance)) = (member, standing.journal_distance) {
                let distance = u32::try_from(distance.as_millis()).unwrap_or(u32::MAX);
                by_name.insert(member.name.as_str(), distance);
            }
        }

        let contents = context.catalogue.contents();
        let others = contents.hosts.values();
        let others = others.filter(|host| host.is_running() && host.name != context.name());
        Self {
            own: by_name.get(context.name()).copied(),
            others: others.map(|host| by_name.get(host.name.as_str()).copied()).collect(),
            leads: status.leader == status.member,
        }
    }

    fn is_near(&self) -> bool {
        self.own.is_some_and(|own| own < placement::FAR_MS)
    }

    fn are_all_known(&self) -> bool {
        self.others.iter().all(Option::is_some)
    }

    /// The least that it can be, unless all distances are known.
    fn detour(&self) -> Option<u32> {
        let own = self.own?;
        let nearest = self.others.iter().flatten().copied().fold(own, u32::min);

        // The round trips to a slow backend, such as a bucket, also vary more.
        let detour = own - nearest;
        Some(if detour < nearest / 2 { 0 } else { detour })
    }
}

/// Turns measurements into a figure that seldom changes.
struct Damper {
    published: u32,
    /// To which side every measurement has clearly differed, and since when.
    change: Option<(Ordering, Instant)>,
}

impl Damper {
    const fn new(published: u32) -> Self {
        Self { published, change: None }
    }

    /// Starts the wait for a change again unless a `read` of the journal succeeds within `limit`.
    /// The measurements stand still during an outage, which would prolong a busy moment before it.
    async fn confirm<E>(&mut self, read: impl Future<Output = Result<(), E>>, limit: Duration) {
        let began = Instant::now();
        if self.change.is_some() && (read.await.is_err() || began.elapsed() > limit) {
            self.change = None;
        }
    }

    /// Returns the figure to publish. `delay` is how long this host's tasks wait for a processor.
    fn follow(&mut self, distances: &Distances, delay: Duration, now: Instant) -> u32 {
        let mut measured = distances.detour().unwrap_or(self.published);
        if distances.is_near() {
            measured = 0;
        } else if !distances.are_all_known() {
            // A far host that has lost touch with the near ones must not take itself for near.
            measured = measured.max(self.published);
        }

        // A round trip has several such waits. A host that passed for far because it is overloaded
        // would give all of its accounts to the others at once.
        if WAITS_PER_ROUND_TRIP * delay >= Duration::from_millis(measured.into()) {
            measured = measured.min(self.published);
        }

        let least_change = LEAST_CHANGE_MS.max(measured.max(self.published) / 3);
        if measured.abs_diff(self.published) < least_change {
            self.change = None;
            return self.published;
        }

        let side = measured.cmp(&self.published);
        self.change.take_if(|(known, _)| *known != side);
        let (_, since) = *self.change.get_or_insert((side, now));
        if distances.is_near() || now >= since + CHANGE_AFTER {
            *self = Self::new(measured);
        }
        self.published
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The figure after a measurement each second: this host's round trip, and those of the others.
    fn after(published: u32, measurements: &[(u32, &[Option<u32>])]) -> u32 {
        after_delay(published, Duration::ZERO, measurements)
    }

    fn after_delay(published: u32, delay: Duration, measurements: &[(u32, &[Option<u32>])]) -> u32 {
        let mut damper = Damper::new(published);
        let mut now = Instant::now();
        for (own, others) in measurements {
            now += INTERVAL;
            let distances = Distances { own: Some(*own), others: others.to_vec(), leads: false };
            damper.follow(&distances, delay, now);
        }
        damper.published
    }

    const HOME: &[Option<u32>] = &[Some(1)];

    #[test]
    fn a_host_is_near_at_once_and_far_only_after_a_while() {
        assert_eq!(after(70, &[(1, &[None])]), 0);
        assert_eq!(after(0, &[(71, HOME); 10]), 0);
        assert_eq!(after(0, &[(71, HOME); 11]), 70);
    }

    #[test]
    fn noise_busy_moments_and_a_slow_journal_change_nothing() {
        assert_eq!(after(70, &[(50, HOME), (90, HOME)].repeat(30)), 70);
        assert_eq!(after(0, &[(71, HOME), (71, HOME), (1, HOME)].repeat(30)), 0);
        assert_eq!(after(70, &[(71, &[Some(60)][..]); 10]), 70);
        assert_eq!(after(0, &[(130, &[Some(100)][..]); 30]), 0);
    }

    #[test]
    fn a_host_that_waits_for_its_processor_is_not_far() {
        assert_eq!(after_delay(0, Duration::from_millis(30), &[(71, HOME); 30]), 0);
        assert_eq!(after_delay(0, Duration::from_millis(2), &[(71, HOME); 30]), 70);
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_does_not_prolong_a_busy_moment() {
        let distances = Distances { own: Some(71), others: HOME.to_vec(), leads: false };
        let answered = (Duration::ZERO, Ok(()));
        let refused = (Duration::ZERO, Err(()));
        let frozen = (15 * INTERVAL, Ok(()));

        for outage in [refused, frozen] {
            let mut damper = Damper::new(0);
            for (reads, (wait, result), expected) in
                [(10, answered, 0), (1, outage, 0), (9, answered, 0), (1, answered, 70)]
            {
                for _ in 0..reads {
                    sleep(INTERVAL).await;
                    let read = async {
                        sleep(wait).await;
                        result
                    };
                    damper.confirm(read, INTERVAL).await;
                    assert_eq!(damper.follow(&distances, Duration::ZERO, Instant::now()), expected);
                }
            }
        }
    }

    #[test]
    fn an_unknown_distance_lets_the_figure_rise_and_not_fall() {
        assert_eq!(after(0, &[(71, &[Some(1), None][..]); 11]), 70);
        assert_eq!(after(70, &[(71, &[Some(71), None][..]); 30]), 70);
    }
}
