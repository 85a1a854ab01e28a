//! A cluster in two regions, and the means to load and time it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::Engine;
use engine::replication::{Joining, LocalMember, Place, Role, Standing};
use journal::MemoryJournal;
use state::{Epoch, MemberId};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::atlas::{Atlas, Party, Region};
use super::far_journal::FarJournal;
use super::far_peers::FarPeers;
use crate::replication::cluster::{Cluster, TestMember, local_member};
use crate::support::put;

/// The round trips across a continent, and between two.
pub(super) const ROUND_TRIPS: [Duration; 2] =
    [Duration::from_millis(70), Duration::from_millis(200)];
/// The time within which the leadership and the relays must be where they belong.
pub(super) const SETTLING: Duration = Duration::from_secs(10);

/// The region and the role of a member.
#[derive(Clone, Copy)]
pub(super) struct Seat {
    region: Region,
    is_observer: bool,
}

pub(super) const HOME: Seat = Seat { region: Region::Home, is_observer: false };
pub(super) const FAR: Seat = Seat { region: Region::Far, is_observer: false };
pub(super) const HOME_OBSERVER: Seat = Seat { region: Region::Home, is_observer: true };
pub(super) const FAR_OBSERVER: Seat = Seat { region: Region::Far, is_observer: true };

/// The members, which have the numbers of their seats, from 1 on.
pub(super) struct Regions {
    pub(super) atlas: Arc<Atlas>,
    pub(super) journal: MemoryJournal,
    cluster: Cluster,
    pub(super) seats: Vec<Seat>,
    running: BTreeMap<u64, TestMember>,
    /// Each member's newest client of the journal.
    pub(super) clients: BTreeMap<u64, Arc<FarJournal>>,
}

impl Regions {
    /// Starts the members in their order, and gives them time to settle.
    pub(super) async fn settled(round_trip: Duration, seats: &[Seat]) -> Self {
        let journal = MemoryJournal::default();
        let mut cluster = Cluster::new(Arc::new(journal.clone()));
        cluster.initial_members = seats.len() as u64;
        let mut regions = Self {
            atlas: Arc::new(Atlas::new(round_trip)),
            journal,
            cluster,
            seats: seats.to_vec(),
            running: BTreeMap::new(),
            clients: BTreeMap::new(),
        };

        for (n, seat) in (1..).zip(seats) {
            regions.atlas.put(party(n), seat.region);
        }
        for n in 1..=seats.len() as u64 {
            regions.start(n).await;
        }
        sleep(SETTLING).await;
        regions
    }

    pub(super) async fn start(&mut self, n: u64) {
        let Seat { region, is_observer } = self.seats[n as usize - 1];
        let place = Place { region: format!("{region:?}"), is_observer };
        let local = LocalMember { place, ..local_member(n) };
        let journal = Arc::new(FarJournal::new(&self.journal, &self.atlas, party(n)));
        let peers = Arc::new(FarPeers::new(&self.cluster.network, &self.atlas, party(n)));
        self.clients.insert(n, Arc::clone(&journal));

        let options = self.cluster.options.clone();
        let mut parts = self.cluster.parts(journal, n, options, local, Joining::default());
        parts.cluster.as_mut().expect("a member of a cluster").peers = peers;
        self.running.insert(n, self.cluster.open(parts).await.expect("starts"));
    }

    pub(super) async fn kill(&mut self, n: u64) {
        self.running.remove(&n).expect("it runs").kill().await;
    }

    /// Stops a member as SIGTERM does: a leader first hands over.
    pub(super) async fn terminate(&mut self, n: u64) {
        let member = self.running.remove(&n).expect("it runs");
        if member.engine.cluster().role() == Role::Leader {
            member.engine.cluster().transfer_leadership(None).await.expect("a successor");
        }
        member.stop().await;
    }

    pub(super) fn engine(&self, n: u64) -> &Engine {
        &self.running[&n].engine
    }

    pub(super) fn members(&self) -> Vec<&TestMember> {
        self.running.values().collect()
    }

    /// The running members that take themselves for the leader.
    pub(super) fn leaders(&self) -> Vec<u64> {
        let leads = |n: &u64| self.engine(*n).cluster().role() == Role::Leader;
        self.running.keys().copied().filter(leads).collect()
    }

    /// The newest epoch that a running member knows.
    pub(super) fn epoch(&self) -> Epoch {
        self.running.values().map(|one| one.engine.status().epoch).max().expect("a member runs")
    }

    /// What a member says of its own place.
    pub(super) fn standing(&self, n: u64) -> Standing {
        let overview = self.engine(n).cluster().overview();
        overview.into_iter().find(|it| it.member == MemberId(n)).expect("it knows itself")
    }

    /// Has clients write and read at each of these members, until the result is dropped.
    pub(super) fn load(&self, members: &[u64]) -> JoinSet<()> {
        let mut clients = JoinSet::new();
        for n in members {
            let engine = self.engine(*n).clone();
            clients.spawn(async move {
                loop {
                    drop(engine.commit(put("load", "")).await);
                    sleep(Duration::from_millis(11)).await;
                }
            });
            let engine = self.engine(*n).clone();
            clients.spawn(async move {
                loop {
                    drop(engine.linearizable_view().await);
                    sleep(Duration::from_millis(7)).await;
                }
            });
        }
        clients
    }

    /// The time that a put takes at this member.
    pub(super) async fn time_put(&self, n: u64) -> Duration {
        timed(async { self.engine(n).commit(put("timed", "")).await.expect("committed") }).await
    }
}

pub(super) fn party(n: u64) -> Party {
    Party::Member(MemberId(n))
}

pub(super) async fn timed<T>(request: impl Future<Output = T>) -> Duration {
    let began = Instant::now();
    request.await;
    began.elapsed()
}

/// The longest time of twenty requests. The pauses between them differ, so that they meet ticks
/// and other requests at every stage.
pub(super) async fn slowest<T>(request: impl AsyncFn() -> T) -> Duration {
    let mut slowest = Duration::ZERO;
    for nth in 0..20 {
        sleep(Duration::from_millis(3 * nth)).await;
        slowest = slowest.max(timed(request()).await);
    }
    slowest
}
