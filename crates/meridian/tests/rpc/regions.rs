//! What the services do for a member that is far away, and for an observer.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use engine::replication::Place;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use state::{LeaseId, Level, MemberId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tonic::{Code, Status};
use wire::etcdserverpb as pb;
use wire::v3electionpb as electionpb;

use super::pausable_journal::PausableJournal;
use super::support::{Client, clears, eventually, everything, finds, refused, soon};
use super::test_cluster::{TestMember, WayToJournal, port, start, start_at};

/// A member's way to the journal. It claims a distance, and counts the requests for the end.
struct Way {
    journal: Arc<MemoryJournal>,
    distance: Duration,
    tails: AtomicU64,
}

impl Way {
    fn to(journal: &Arc<MemoryJournal>, milliseconds: u64) -> Arc<Self> {
        let distance = Duration::from_millis(milliseconds);
        Arc::new(Self { journal: Arc::clone(journal), distance, tails: AtomicU64::new(0) })
    }

    /// Repeats a request until it has gone without a read barrier. The member passes one of its own
    /// now and then, so a single attempt would not tell.
    async fn needs_no_barrier(&self, mut request: impl AsyncFnMut()) {
        for _ in 0..10 {
            let before = self.tails.load(Relaxed);
            request().await;
            if self.tails.load(Relaxed) == before {
                return;
            }
        }
        panic!("each request has asked for the end of the journal");
    }
}

impl WayToJournal for Way {
    fn shared(self: Arc<Self>) -> Arc<dyn Journal> {
        Arc::<MemoryJournal>::clone(&self.journal)
    }
}

impl Journal for Way {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        self.journal.append(slot, nonce, body)
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        self.journal.read(from, limit)
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.journal.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.tails.fetch_add(1, Relaxed);
        self.journal.tail()
    }

    fn ping(&self) -> BoxFuture<'_, Result<Duration, JournalError>> {
        ready(Ok(self.distance)).boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.journal.trim(before)
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.journal.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.journal.successor()
    }
}

/// Starts the member r1 of a new cluster.
async fn found<J: WayToJournal>(journal: &Arc<J>) -> TestMember {
    let port = port().await;
    let members = vec![(MemberId(1), vec![port.1.clone()])];
    start(journal, "r1", port, members).await
}

async fn join(way: &Arc<Way>, name: &str, region: &str, is_observer: bool) -> TestMember {
    start_at(way, name, port().await, Place { region: region.to_owned(), is_observer }).await
}

async fn grant(client: &mut Client, id: i64) {
    let request = pb::LeaseGrantRequest { ttl: 1000, id };
    client.call::<_, ()>("/etcdserverpb.Lease/LeaseGrant", request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_renewals_of_a_stream_overlap_and_are_answered_in_order() {
    let shared: Arc<dyn Journal> = Arc::new(MemoryJournal::default());
    let journal = Arc::new(PausableJournal::over(&shared));
    let member = found(&journal).await;
    let mut client = member.client().await;
    for id in 1..=3 {
        grant(&mut client, id).await;
    }
    let (requests, mut responses) = client
        .talk::<pb::LeaseKeepAliveRequest, pb::LeaseKeepAliveResponse>(
            "/etcdserverpb.Lease/LeaseKeepAlive",
        )
        .await;

    // No renewal is acknowledged without the journal, but the second begins all the same.
    journal.paused.send_replace(true);
    for id in [1, 2] {
        requests.send(pb::LeaseKeepAliveRequest { id }).await.unwrap();
    }
    let first_to_expire = || member.engine.leases().by_expiry()[0];
    eventually("both are renewed", || first_to_expire() == LeaseId(3)).await;
    journal.paused.send_replace(false);

    // More than may be in progress, some for one lease, and a half-close before they are answered.
    let later = || (3..=400).chain([1, 1, 2, 1]);
    tokio::spawn(async move {
        for id in later() {
            requests.send(pb::LeaseKeepAliveRequest { id }).await.unwrap();
        }
    });
    for id in [1, 2].into_iter().chain(later()) {
        let response = soon(responses.message()).await.unwrap().unwrap();
        assert_eq!((response.id, response.ttl), (id, if id <= 3 { 1000 } else { 0 }));
    }
    assert_eq!(soon(responses.message()).await.unwrap(), None);
}

/// Gives root the password `password`, and turns authentication on.
async fn enable_authentication(client: &mut Client, password: &str) {
    let user = pb::AuthUserAddRequest {
        name: "root".into(),
        password: password.into(),
        ..Default::default()
    };
    client.call::<_, ()>("/etcdserverpb.Auth/UserAdd", user).await.unwrap();
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    client.call::<_, ()>("/etcdserverpb.Auth/UserGrantRole", grant).await.unwrap();
    client.call::<_, ()>("/etcdserverpb.Auth/AuthEnable", ()).await.unwrap();
}

async fn log_in(client: &mut Client, password: &str) -> Result<String, Status> {
    let request = pb::AuthenticateRequest { name: "root".into(), password: password.into() };
    let response = soon(client.call("/etcdserverpb.Auth/Authenticate", request)).await;
    response.map(|response: pb::AuthenticateResponse| response.token)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_campaign_and_a_login_take_only_their_commit() {
    let way = Way::to(&Arc::default(), 0);
    let member = found(&way).await;
    let mut client = member.client().await;

    grant(&mut client, 1).await;
    way.needs_no_barrier(async || {
        let request = electionpb::CampaignRequest { name: "e".into(), lease: 1, value: "v".into() };
        client.call::<_, ()>("/v3electionpb.Election/Campaign", request).await.unwrap();
    })
    .await;

    enable_authentication(&mut client, "secret").await;
    way.needs_no_barrier(async || drop(log_in(&mut client, "secret").await.unwrap())).await;
}

/// Returns a URL that leads to `target`, whose answers arrive 100 ms late.
async fn detour(target: SocketAddr) -> String {
    async fn pass(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            tokio::time::sleep(delay).await;
            if to.write_all(&buffer[..length]).await.is_err() {
                return;
            }
        }
    }

    let (socket, url) = port().await;
    tokio::spawn(async move {
        while let Ok((caller, _)) = socket.accept().await {
            let Ok(called) = TcpStream::connect(target).await else { return };
            let (from_caller, to_caller) = caller.into_split();
            let (from_called, to_called) = called.into_split();
            tokio::spawn(pass(from_caller, to_called, Duration::ZERO));
            tokio::spawn(pass(from_called, to_caller, Duration::from_millis(100)));
        }
    });
    url
}

/// As [`found`], behind a detour.
async fn found_far_from_the_others<J: WayToJournal>(journal: &Arc<J>) -> TestMember {
    let (socket, _) = port().await;
    let url = detour(socket.local_addr().unwrap()).await;
    start(journal, "r1", (socket, url.clone()), vec![(MemberId(1), vec![url])]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_behind_judges_a_login_by_the_newest_password() {
    let journal = Arc::new(MemoryJournal::default());
    let home = found_far_from_the_others(&journal).await;
    let far = join(&Way::to(&journal, 100), "r2", "east", true).await;
    let mut there = far.client().await;
    soon(there.put("connected", "")).await;

    let mut here = home.client().await;
    enable_authentication(&mut here, "first").await;
    log_in(&mut there, "first").await.unwrap();

    let mut change = async |old: &str, new: &str| {
        let token = log_in(&mut here, old).await.unwrap();
        let request = pb::AuthUserChangePasswordRequest {
            name: "root".into(),
            password: new.into(),
            ..Default::default()
        };
        let path = "/etcdserverpb.Auth/UserChangePassword";
        here.with_token(&token).call::<_, ()>(path, request).await.unwrap();
    };
    change("first", "second").await;
    let wrong = "etcdserver: authentication failed, invalid user ID or password";
    refused(log_in(&mut there, "first").await, Code::InvalidArgument, wrong);
    change("second", "third").await;
    log_in(&mut there, "third").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_behind_takes_a_token_that_another_has_just_issued() {
    let journal = Arc::new(MemoryJournal::default());
    let home = found_far_from_the_others(&journal).await;
    let far = join(&Way::to(&journal, 100), "r2", "east", true).await;
    let (mut here, mut there) = (home.client().await, far.client().await);
    soon(there.put("connected", "")).await;
    enable_authentication(&mut here, "secret").await;
    log_in(&mut there, "secret").await.unwrap();
    let mut with_new_token = async || there.with_token(&log_in(&mut here, "secret").await.unwrap());

    soon(grant(&mut with_new_token().await, 1)).await;

    let mut client = with_new_token().await;
    let (requests, mut responses) =
        client.talk::<_, pb::LeaseKeepAliveResponse>("/etcdserverpb.Lease/LeaseKeepAlive").await;
    requests.send(pb::LeaseKeepAliveRequest { id: 1 }).await.unwrap();
    assert_eq!(soon(responses.message()).await.unwrap().unwrap().ttl, 1000);

    let forged = soon(there.with_token("abcdefghijklmnop.5").range(everything())).await;
    refused(forged, Code::Unauthenticated, "etcdserver: invalid auth token");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_observer_is_an_ordinary_member_that_cannot_be_left_to_lead() {
    let journal = Arc::new(MemoryJournal::default());
    let home = found(&journal).await;
    let observer = join(&Way::to(&journal, 0), "r2", "east", true).await;
    let mut there = observer.client().await;
    soon(there.put("key", "value")).await;
    assert_eq!(soon(there.range(everything())).await.unwrap().count, 1);

    let mut client = home.client().await;
    let request = pb::MemberListRequest::default();
    let listed: pb::MemberListResponse =
        client.call("/etcdserverpb.Cluster/MemberList", request).await.unwrap();
    assert_eq!(listed.members.iter().filter(|member| !member.is_learner).count(), 2);

    let is_known = || home.engine.cluster().overview().iter().any(|it| it.place.is_observer);
    eventually("the leader knows the observer", is_known).await;
    let request = pb::MoveLeaderRequest { target_id: observer.id };
    let moved = client.call::<_, ()>("/etcdserverpb.Maintenance/MoveLeader", request).await;
    refused(moved, Code::FailedPrecondition, &wire::status::TRANSFEREE_IS_OBSERVER.message);

    // A member that has never connected may turn out to be an observer too.
    let request = pb::MemberAddRequest { peer_ur_ls: vec![port().await.1], is_learner: false };
    client.call::<_, ()>("/etcdserverpb.Cluster/MemberAdd", request).await.unwrap();
    let mut remove = async |id| {
        let request = pb::MemberRemoveRequest { id };
        soon(client.call::<_, ()>("/etcdserverpb.Cluster/MemberRemove", request)).await
    };
    let refusal = remove(home.id).await.unwrap_err();
    assert_eq!(refusal.message(), wire::status::NOT_ENOUGH_MEMBERS.message);
    remove(observer.id).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_observer_writes_although_the_level_is_too_low_for_it_to_register() {
    let journal = Arc::new(MemoryJournal::default());
    let (socket, url) = port().await;

    // A member that has never started holds the level back.
    let (_unserved, absent_url) = port().await;
    let members = vec![(MemberId(1), vec![url.clone()]), (MemberId(2), vec![absent_url])];
    let home = start(&journal, "r1", (socket, url), members).await;

    let observer = join(&Way::to(&journal, 0), "r3", "east", true).await;
    soon(observer.client().await.put("key", "value")).await;
    assert_eq!(home.engine.status().cluster.level(), Level::FIRST);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_far_leader_is_found_until_a_member_that_can_lead_runs_beside_the_observer() {
    let journal = Arc::new(MemoryJournal::default());
    let far = found_far_from_the_others(&Way::to(&journal, 70)).await;
    let _observer = join(&Way::to(&journal, 1), "r2", "west", true).await;
    let finding = finds(far.address, "warning far-leader").await;
    assert!(finding.problem.contains("r1 is 70 ms from the journal, and r2 only 1.0 ms"));
    assert!(finding.remedy.contains("start another member beside it"), "{finding:?}");

    let near = join(&Way::to(&journal, 1), "r3", "west", false).await;
    eventually("it leads", || far.engine.status().leader == MemberId(near.id)).await;
    clears(far.address, "far-leader").await;
}
