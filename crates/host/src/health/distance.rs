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
use std::time::Duration;

use account::place::DEFAULT;
use account::{Presence, placement};
use tokio::time::{Instant, sleep, sleep_until};

use super::presence;
use crate::context::{Context, Stage};
use crate::detector::Resource;
use crate::detector::times::{BEAT, LONGEST_WAIT, PROBATION, SLOW_BEAT};

/// The least change that is published. It must also be a third of the greater figure.
const LEAST_CHANGE_MS: u32 = 10;
/// How often a request to the journal and its answer wait for a processor.
const WAITS_PER_ROUND_TRIP: u32 = 4;

/// Finds the extra round trip with which this host registers. A far host that registered without
/// one would be given accounts, only to give them back.
pub(crate) async fn measure_first(context: &Context) {
    let deadline = Instant::now() + LONGEST_WAIT;
    while context.health.own_extra_rtt_ms().is_none() {
        let distances = Distances::of(context);
        let own = distances.own;

        if distances.is_near() || distances.others.is_empty() {
            context.health.set_own_extra_rtt_ms(0);
        } else if let Some(extra_rtt) = distances.extra_rtt()
            && distances.are_all_known()
        {
            context.health.set_own_extra_rtt_ms(extra_rtt);
        } else if distances.leads {
            // The others have failed or are starting, and have no figures to wait for.
            context.health.set_own_extra_rtt_ms(0);
        } else if Instant::now() >= deadline {
            context.health.set_own_extra_rtt_ms(own.unwrap_or(0));
        } else {
            sleep(BEAT / 10).await;
        }
    }
}

/// Keeps the extra round trip in this host's record true.
pub(crate) async fn keep_published(context: &Context) -> ! {
    let mut damper = Damper::new(context.health.own_extra_rtt_ms().unwrap_or(0));
    loop {
        let due = Instant::now() + SLOW_BEAT;
        sleep_until(due).await;
        // The hosts of a region share their least figure, so a busy one among them moves nothing.
        let delay = if context.region().is_empty() { due.elapsed() } else { Duration::ZERO };
        if context.health.verdicts().own.contains_key(&Resource::backend(DEFAULT)) {
            damper.interrupt();
        }
        let extra_rtt_ms = damper.follow(&Distances::of(context), delay, Instant::now());
        context.health.set_own_extra_rtt_ms(extra_rtt_ms);

        // The record is compared and not the last figure, because a write may have failed, and a
        // host of an older release drops the field when it changes the record.
        let listed = context.catalogue.contents().hosts.get(context.name()).cloned();
        let is_outdated = listed.is_some_and(|listed| listed.detour_ms != Some(extra_rtt_ms));
        if is_outdated
            && context.stage() == Stage::Serving
            && presence::publish(context, Presence::Up).await.is_ok()
        {
            tracing::info!("detour-ms" = extra_rtt_ms, "published this host's distance");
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
    fn extra_rtt(&self) -> Option<u32> {
        let own = self.own?;
        let nearest = self.others.iter().flatten().copied().fold(own, u32::min);

        // The round trips to a slow backend, such as a bucket, also vary more.
        let extra_rtt = own - nearest;
        Some(if extra_rtt < nearest / 2 { 0 } else { extra_rtt })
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

    /// Starts the wait for a change again. The measurements stand still during an outage, which
    /// would otherwise prolong a busy moment before it.
    const fn interrupt(&mut self) {
        self.change = None;
    }

    /// Returns the figure to publish. `delay` is how long this host's tasks wait for a processor.
    fn follow(&mut self, distances: &Distances, delay: Duration, now: Instant) -> u32 {
        let mut measured = distances.extra_rtt().unwrap_or(self.published);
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
        if distances.is_near() || now >= since + PROBATION {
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
            now += SLOW_BEAT;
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

    #[test]
    fn an_outage_does_not_prolong_a_busy_moment() {
        let distances = Distances { own: Some(71), others: HOME.to_vec(), leads: false };
        let began = Instant::now();
        let mut damper = Damper::new(0);
        for second in 1..=21 {
            if second == 11 {
                damper.interrupt();
            }
            let published = damper.follow(&distances, Duration::ZERO, began + second * SLOW_BEAT);
            assert_eq!(published, if second == 21 { 70 } else { 0 }, "after {second} s");
        }
    }

    #[test]
    fn an_unknown_distance_lets_the_figure_rise_and_not_fall() {
        assert_eq!(after(0, &[(71, &[Some(1), None][..]); 11]), 70);
        assert_eq!(after(70, &[(71, &[Some(71), None][..]); 30]), 70);
    }
}
