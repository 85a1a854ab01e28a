//! Starts the members of one simulated host, with the settings that a real one gives them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Waker;
use std::time::Duration;

use account::AccountId;
use account::place::DEFAULT;
use budget::MemoryBudget;
use engine::replication::Joining;
use futures::FutureExt;
use futures::future::{BoxFuture, pending, ready};
use host::{Catalogue, Members};
use journal::Journal;
use observe::metrics::Settings as MetricsSettings;
use parking_lot::Mutex;
use peers::{Dialer, PeerClient, Timing};
use server::hosted::{DiskError, Founding, StoreName, Tenant};
use server::http::Access;
use server::member::{Member, MemberError, Setup};
use server::start::StartError;
use services::{Authentication, Identity, Limits, Services};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::memory::Memory;
use crate::machine::addresses::CLUSTER;
use crate::machine::database::Database;
use crate::machine::journal::SimJournal;
use crate::machine::journal_message::JournalMessage;
use crate::machine::net::{Event, Net};
use crate::member::server::Spec;
use crate::member::spawner::SimSpawner;
use crate::runtime::capture;
use crate::runtime::node::Node;

const RETIRE_AFTER: Duration = Duration::from_secs(5);
pub(super) const SECOND_BACKEND: &str = "second";

/// The backend of the store with this number. The catalogue's is always the default one.
pub(super) const fn backend_of(number: usize) -> &'static str {
    if number == 2 || number == 3 { SECOND_BACKEND } else { DEFAULT }
}

/// The journals of the catalogue and of the accounts.
#[derive(Clone)]
pub(super) struct Stores {
    accounts: Vec<AccountId>,
    /// In the order of the accounts, then that of the catalogue, and an empty one by which the
    /// second backend is checked.
    databases: Vec<Arc<Mutex<Database>>>,
    pub(super) memory: Memory,
}

impl Stores {
    pub(super) fn new(accounts: Vec<AccountId>, memory: Memory) -> Self {
        let database = |number| Arc::new(Mutex::new(Database::numbered(number)));
        Self { databases: (0..accounts.len() + 2).map(database).collect(), accounts, memory }
    }

    pub(super) fn accounts(&self) -> &[AccountId] {
        &self.accounts
    }

    pub(super) fn databases(&self) -> &[Arc<Mutex<Database>>] {
        &self.databases
    }

    /// From now on, exactly these machines do not reach `backend`.
    pub(super) fn cut_off(&self, backend: &str, nodes: &[Node]) {
        for (number, database) in self.databases.iter().enumerate() {
            let its =
                if number > self.accounts.len() { SECOND_BACKEND } else { backend_of(number) };
            if its == backend {
                database.lock().cut_off = nodes.to_vec();
            }
        }
    }

    /// Delivers the network events that are due.
    pub(super) fn deliver(&self, net: &Net) {
        let mut wakers = Vec::new();
        let mut net = net.0.lock();
        while let Some(event) = net.due() {
            match event {
                Event::Packet(packet) => net.arrive(packet, &mut wakers),
                Event::Journal(message) => {
                    let number = match &message {
                        JournalMessage::Request { from, .. } => from.database,
                        // Any database can pass a response on.
                        JournalMessage::Response { .. } => 0,
                    };
                    self.databases[number].lock().arrive(message, &mut net);
                }
            }
        }
        drop(net);
        wakers.into_iter().for_each(Waker::wake);
    }

    pub(super) fn database(&self, store: StoreName) -> &Arc<Mutex<Database>> {
        let number = self.accounts.iter().position(|id| StoreName::Account(id.0) == store);
        &self.databases[number.unwrap_or(self.accounts.len())]
    }
}

/// The stores that have a folder on a host, each with the id of its member once that has joined.
pub(super) type Folders = Arc<Mutex<BTreeMap<StoreName, Option<u64>>>>;

/// What the members of one process share.
pub(super) struct Site {
    /// The template of each member. Its folder is the host's data directory.
    pub(super) spec: Spec,
    pub(super) stores: Stores,
    pub(super) folders: Folders,
    pub(super) spawner: SimSpawner,
    /// Until when the disk fails its checks.
    pub(super) bad_disk_until: Arc<AtomicU64>,
    /// The budgets of the accounts that this process has loaded, each with its
    /// [allowance](Memory::allowance) at that time.
    pub(super) budgets: Mutex<BTreeMap<StoreName, (MemoryBudget, u64)>>,
}

impl Site {
    /// Takes the memory of an account that is being loaded, or ends the host if that is its effect.
    async fn take_memory(&self, tenant: &Tenant) -> Result<(), MemberError> {
        let (StoreName::Account(id), Some(budget)) = (tenant.store, &tenant.budget) else {
            return Ok(());
        };
        let id = AccountId(id);
        let now = self.spec.net.0.lock().now;
        if self.stores.memory.ends_its_host(id, now) {
            self.spec.net.0.lock().counts.fatal_loads += 1;
            self.spec.net.0.lock().machine(self.spec.node).is_dead = true;
            pending::<()>().await;
        }

        let Some(size) = self.stores.memory.size_of(id) else { return Ok(()) };
        let allowance = Memory::allowance(size, budget);
        if !budget.admit_more(size) {
            self.spec.net.0.lock().counts.loads_without_room += 1;
            return Err(MemberError::NoRoom);
        }
        let mut budgets = self.budgets.lock();
        budgets.insert(tenant.store, (budget.clone(), allowance));
        let loaded = || budgets.values().filter(|(budget, _)| budget.data_bytes() > 0);
        let bytes = loaded().map(|(budget, _)| budget.data_bytes()).sum();
        Memory::check(bytes, loaded().map(|(_, allowance)| *allowance).fold(allowance, u64::max));
        Ok(())
    }

    async fn open(&self, tenant: &Tenant) -> Result<Member, MemberError> {
        self.take_memory(tenant).await?;
        let store = tenant.store;
        let spec = Spec {
            database: Arc::clone(self.stores.database(store)),
            member: *self.folders.lock().entry(store).or_default(),
            folder: self.spec.folder.join(store.to_string()),
            ..self.spec.clone()
        };
        std::fs::create_dir_all(&spec.folder).expect("a folder");
        if tenant.founding == Founding::Refused && spec.database.lock().committed.is_empty() {
            capture::fail(format!("{} counts as founded, and its journal is empty", tenant.label));
        }

        let cluster_id = CLUSTER + spec.database.lock().number as u64;
        let metrics = Arc::new(Services::metrics(MetricsSettings::default()));
        let mut parts = spec.parts(self.spawner.clone(), Arc::clone(&metrics.store));
        parts.options.may_rest.clone_from(&tenant.may_rest);
        parts.options.verdicts.clone_from(&tenant.verdicts);
        parts.options.level_limit.clone_from(&tenant.level_limit);
        parts.options.expected.clone_from(&tenant.expected);
        parts.options.quota = tenant.quota;
        parts.options.auto_compaction = tenant.auto_compaction;
        let timing = match store {
            StoreName::Catalogue => Timing::default(),
            StoreName::Account(_) => Timing::default().of_account(),
        };
        if let Some(cluster) = &mut parts.cluster {
            let dialer = Dialer::on(Arc::clone(&tenant.network));
            cluster.peers =
                Arc::new(PeerClient::new(cluster_id, dialer, Handle::current()).timed(timing));
            if store != StoreName::Catalogue {
                let retire_after = Some(RETIRE_AFTER);
                cluster.joining = Joining {
                    takes_over: true,
                    defers: tenant.defers,
                    retire_after,
                    ..Joining::default()
                };
            }
        }

        let setup = Setup {
            engine: parts,
            identity: Identity { cluster_id, ..spec.identity() },
            limits: Limits::default(),
            metrics,
            authentication: Authentication::default(),
            shared_journal: None,
            listeners: Vec::new(),
            settings: grpc::Settings::default(),
            access: Access::default(),
            gateway: false,
        };
        let mut member = Box::pin(Member::open(setup)).await?;
        member.set_peer_timing(timing);

        self.folders.lock().insert(store, Some(member.engine().status().member.0));
        let resting = member.engine().resting();
        member.add_task("the count of rests", count_rests(resting, self.spec.net.clone()));
        Ok(member)
    }
}

async fn count_rests(mut resting: watch::Receiver<bool>, net: Net) {
    while resting.changed().await.is_ok() {
        net.0.lock().counts.rests += u64::from(*resting.borrow());
    }
}

impl Members for Site {
    fn start<'a>(&'a self, tenant: &'a Tenant) -> BoxFuture<'a, Result<Member, MemberError>> {
        self.open(tenant).boxed()
    }

    fn forget(&self, store: StoreName) -> BoxFuture<'_, Result<(), MemberError>> {
        self.folders.lock().remove(&store);
        drop(std::fs::remove_dir_all(self.spec.folder.join(store.to_string())));
        ready(Ok(())).boxed()
    }

    fn backend_addresses(&self) -> BTreeMap<String, String> {
        [DEFAULT, SECOND_BACKEND].map(|name| (name.to_owned(), name.to_owned())).into()
    }

    fn check_backend<'a>(
        &'a self,
        _: &'a str,
        _: &'a Catalogue,
    ) -> BoxFuture<'a, Result<(), StartError>> {
        let database = self.stores.databases.last().expect("the journal for checks");
        let journal = SimJournal::new(self.spec.node, &self.spec.net, database);
        Box::pin(async move { Ok(journal.ping().await.map(drop)?) })
    }

    fn check_disk(&self) -> BoxFuture<'_, Result<(), DiskError>> {
        let works = self.spec.net.0.lock().now >= self.bad_disk_until.load(Relaxed);
        ready(if works { Ok(()) } else { Err(DiskError::Full) }).boxed()
    }

    fn local_stores(&self) -> Vec<StoreName> {
        self.folders.lock().keys().copied().collect()
    }
}
