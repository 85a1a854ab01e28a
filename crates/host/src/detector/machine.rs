//! The state machine: `observe(now, sample)`, and `judge(now, catalogue) -> verdicts`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use account::place::DEFAULT;
use account::{Contents, Exclusions, Host, HostFault, Presence, placement};

use super::gauge::Gauge;
use super::peer::{Answer, LinkFailure, Peer, Proof, Surroundings};
use super::times::{FAILURE, LONGEST_WAIT, PROBATION, RECOVERY, SLOW_BEAT};
use super::verdicts::{Condition, PeerVerdict, Resource, Verdicts};

/// A backend that is slow also varies more, so its time to fail grows by this many round trips.
const FAILURE_ROUND_TRIPS: u32 = 20;

/// Something that a task of the host has seen. Other hosts are named by their processes.
pub(crate) enum Observation {
    CheckBegan(Resource),
    /// The check is late, but the backend takes the appends of accounts. A busy host that gave
    /// them up would make the next one more so.
    Progress(Resource),
    /// With the error, if it has failed.
    CheckEnded(Resource, Option<String>),
    Linked(u64),
    ProbeSent(u64),
    Answered(u64, Answer),
    LinkFailed(u64, LinkFailure, String),
    /// The catalogue has not listed this host as up, or this host may have missed that.
    Doubted,
}

/// The checks of one of this host's resources.
#[derive(Default)]
struct Checks {
    gauge: Gauge,
    /// See [`Proof::valid_from`].
    valid_from: Duration,
    /// When it was last seen to have failed.
    failed: Option<Duration>,
    /// The same, but only for an error, such as that of a full disk.
    refused: Option<Duration>,
}

impl Checks {
    fn judge(&mut self, resource: &Resource, now: Duration) -> Condition {
        let travel = FAILURE_ROUND_TRIPS * self.gauge.round_trip().unwrap_or(LONGEST_WAIT);
        let condition = match resource {
            _ if self.gauge.error().is_some() => Condition::Failed,
            Resource::Backend(_) => self.gauge.condition(now, (FAILURE + travel).min(LONGEST_WAIT)),
            Resource::Disk => self.gauge.condition(now, 2 * FAILURE),
        };

        // A change of leader during a failover of the database could make clients list again, so
        // the longer the outage, the longer the others get.
        match condition {
            Condition::Working => {}
            Condition::Stalled => {
                let patience = (2 * self.gauge.waited(now)).min(RECOVERY);
                self.valid_from = self.valid_from.max(now + patience);
            }
            Condition::Failed => {
                self.valid_from = now + RECOVERY;
                self.failed = Some(now);
                if self.gauge.error().is_some() {
                    self.refused = Some(now);
                }
            }
        }
        condition
    }
}

/// The failure detector of the process `process` of the host `name`.
pub(super) struct Detector {
    name: String,
    process: u64,
    own: BTreeMap<Resource, Checks>,
    peers: BTreeMap<u64, Peer>,
    doubted_at: Option<Duration>,
}

pub(super) fn extra_rtt(milliseconds: Option<u32>) -> Duration {
    Duration::from_millis(milliseconds.unwrap_or(0).into()).min(SLOW_BEAT)
}

impl Detector {
    pub(super) fn new(own: &Host) -> Self {
        Self {
            name: own.name.clone(),
            process: own.process,
            own: BTreeMap::new(),
            peers: BTreeMap::new(),
            doubted_at: None,
        }
    }

    pub(super) fn observe(&mut self, now: Duration, observation: Observation) {
        match observation {
            Observation::CheckBegan(resource) => self.gauge(resource).begin(now),
            Observation::Progress(resource) => self.gauge(resource).note_progress(now),
            Observation::CheckEnded(resource, None) => self.gauge(resource).succeed(now),
            Observation::CheckEnded(resource, Some(error)) => self.gauge(resource).fail(now, error),
            Observation::Linked(process) => self.tell(process, |peer| peer.note_life(now)),
            Observation::ProbeSent(process) => self.tell(process, |peer| peer.probes.begin(now)),
            Observation::Answered(process, it) => self.tell(process, |peer| peer.answered(it, now)),
            Observation::LinkFailed(process, failure, error) => {
                self.tell(process, |peer| peer.link_failed(failure, error, now));
            }
            Observation::Doubted => self.doubted_at = Some(now),
        }
    }

    fn gauge(&mut self, resource: Resource) -> &mut Gauge {
        &mut self.own.entry(resource).or_default().gauge
    }

    fn tell(&mut self, process: u64, news: impl FnOnce(&mut Peer)) {
        if let Some(peer) = self.peers.get_mut(&process) {
            news(peer);
        }
    }

    pub(super) fn checks_of(&self, resource: &Resource) -> Option<&Gauge> {
        self.own.get(resource).map(|checks| &checks.gauge)
    }

    pub(super) fn peer(&self, process: u64) -> Option<&Peer> {
        self.peers.get(&process)
    }

    /// This host's resources that do not work.
    pub(super) fn troubles(&mut self, now: Duration) -> BTreeMap<Resource, Condition> {
        let all = self.own.iter_mut().map(|(resource, it)| (resource, it.judge(resource, now)));
        let troubles = all.filter(|(_, condition)| *condition != Condition::Working);
        troubles.map(|(resource, condition)| (resource.clone(), condition)).collect()
    }

    pub(super) fn judge(&mut self, now: Duration, contents: &Contents) -> Verdicts {
        self.follow_catalogue(now, contents);
        let mut verdicts = Verdicts { own: self.troubles(now), ..Verdicts::default() };
        verdicts.peers = self.judge_peers(now, contents, &verdicts);
        verdicts.exclusions = self.exclusions(&verdicts);
        self.judge_self(now, contents, verdicts)
    }

    fn follow_catalogue(&mut self, now: Duration, contents: &Contents) {
        let listed = |peer: &Peer| contents.hosts.get(&peer.record.name).map(|it| it.process);
        self.peers.retain(|process, peer| listed(peer) == Some(*process));
        for record in contents.hosts.values().filter(|host| host.name != self.name) {
            let new = || Peer::new(Arc::clone(record), now);
            self.peers.entry(record.process).or_insert_with(new).listed_as(record, now);
        }
    }

    fn judge_peers(
        &mut self,
        now: Duration,
        contents: &Contents,
        so_far: &Verdicts,
    ) -> BTreeMap<String, PeerVerdict> {
        let working = self.own.iter().filter(|(resource, _)| !so_far.own.contains_key(resource));
        let proofs = working.filter_map(|(resource, it)| {
            Some((resource, Proof { checked: it.gauge.last_good()?, valid_from: it.valid_from }))
        });
        let proofs = &proofs.collect();

        // If the others have marked this host down, it is the one that was cut off.
        let own = contents.hosts.get(&self.name);
        let may_mark = so_far.own_fault() != Some(HostFault::Database)
            && own.is_none_or(|own| own.presence != Presence::Down);
        let own_extra_rtt = extra_rtt(own.and_then(|own| own.detour_ms));
        let answers = |peer: &Peer| peer.link(now, own_extra_rtt) == Condition::Working;
        let has_third = self.peers.values().any(answers);

        let mut verdicts = BTreeMap::new();
        for peer in self.peers.values_mut() {
            let extra_rtt = own_extra_rtt.max(extra_rtt(peer.record.detour_ms));
            let is_far = !answers(peer)
                && own.is_some_and(|own| placement::is_far(contents, own, &peer.record));
            let around = Surroundings { now, proofs, may_mark, has_third, extra_rtt, is_far };
            let verdict = peer.judge(&around);
            if verdict != PeerVerdict::default() {
                verdicts.insert(peer.record.name.clone(), verdict);
            }
        }
        verdicts
    }

    /// The other hosts whose last answers still count.
    fn answering(&self, verdicts: &Verdicts) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(|peer| !verdicts.is_lost(&peer.record.name))
    }

    /// The catalogue cannot say who lacks a named backend, because it may be unavailable itself. So
    /// each host concludes that by itself, and all come to the same from the same answers.
    fn exclusions(&self, verdicts: &Verdicts) -> Exclusions {
        // A lost host is marked down by any that has the catalogue, and that mark is a better one.
        let default = Resource::backend(DEFAULT);
        let can_nobody_mark = verdicts.condition(&default) == Condition::Failed
            && self.answering(verdicts).all(|peer| peer.has_failed(&default));

        let mut exclusions = Exclusions::new();
        for resource in self.own.keys().filter(|resource| resource.host_fault().is_none()) {
            let Resource::Backend(backend) = resource else { continue };
            let mut exclude = |host: &str| {
                exclusions.entry(backend.clone()).or_default().insert(host.to_owned());
            };

            // A host that lacks the backend can prove nothing, and takes the word of one that can.
            let has_failed = verdicts.condition(resource) == Condition::Failed;
            let excludes_this = |peer: &Peer| peer.answer.prober_exclusions.contains(backend);
            let is_excluded = has_failed && self.answering(verdicts).any(excludes_this);
            if is_excluded {
                exclude(&self.name);
            }

            for peer in self.peers.values().filter(|peer| peer.record.is_running()) {
                let Some(verdict) = verdicts.peers.get(&peer.record.name) else { continue };
                let lacks_it = verdict.troubles.get(resource) == Some(&Condition::Failed)
                    || (is_excluded && peer.has_failed(resource));
                let is_gone = verdict.link == Condition::Failed && can_nobody_mark && !has_failed;
                if (lacks_it || is_gone) && !basics::planted("health-per-host") {
                    exclude(&peer.record.name);
                }
            }
        }
        exclusions
    }

    fn judge_self(&self, now: Duration, contents: &Contents, verdicts: Verdicts) -> Verdicts {
        let is_within = |moment: Option<Duration>, time| moment.is_some_and(|at| now < at + time);
        let listed_down = contents.hosts.get(&self.name).filter(|it| it.presence == Presence::Down);
        let has_fault = verdicts.own_fault().is_some();

        // The catalogue of a host without the database may be out of date.
        let default = Resource::backend(DEFAULT);
        let informed = || self.answering(&verdicts).filter(|peer| !peer.has_failed(&default));
        let is_down = listed_down.is_some_and(|own| own.process == self.process)
            || informed().any(|peer| peer.answer.is_prober_down);
        let has_replacement = informed().any(|peer| {
            peer.record.is_running()
                && !peer.record.is_observer
                && !peer.has_failed(&Resource::Disk)
        });

        // Stopping its accounts frees a little of a full disk, which they would fill again. But a
        // full disk still serves reads and deletes, which is better than nothing. One that hangs
        // again and again gets the penalty of a peer that is back too soon, which ends the moves.
        let disk = self.own.get(&Resource::Disk);
        let is_unfit = has_fault || is_within(disk.and_then(|it| it.refused), PROBATION);
        let disk_worked = disk.and_then(|it| it.gauge.last_good());
        let has_given_up = has_fault && is_down;
        let is_leaving = has_given_up || is_within(disk_worked, SLOW_BEAT + RECOVERY);

        let backends = self.own.iter().filter(|(resource, _)| **resource != Resource::Disk);
        let last_alarm = backends.filter_map(|(_, it)| it.failed).chain(self.doubted_at).max();
        Verdicts {
            has_given_up,
            stays_down: listed_down.is_some() && is_unfit && has_replacement,
            is_on_alert: is_within(last_alarm, PROBATION + LONGEST_WAIT),
            expects_relief: has_replacement && is_leaving,
            ..verdicts
        }
    }
}
