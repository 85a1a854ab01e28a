//! One account: what its operator has declared, and its clients.

use account::place::Place;
use account::{Account, AccountId, Change, Contents, Document};
use host::CatalogueError;

use super::addresses::{CLIENTS_EACH, WORKERS, account_name};
use super::machine::Machine;
use super::site::backend_of;
use crate::clients::watcher::Watcher;
use crate::clients::workload::{Activity, Worker, Workload};
use crate::runtime::host::Host as Runtime;
use crate::runtime::node::{CLIENTS, Node};
use crate::runtime::rng::Rng;
use crate::runtime::time::{Nanos, SECOND};

pub(super) struct Tenancy {
    pub(super) id: AccountId,
    pub(super) document: Document,
    pub(super) workload: Workload,
    rng: Rng,
    /// When the clients next change their activity.
    changes_at: Nanos,
}

impl Tenancy {
    /// Starts the clients of the account with this number.
    pub(super) fn start(
        number: usize,
        id: AccountId,
        clients: &Runtime,
        workload: Workload,
        mut rng: Rng,
    ) -> Self {
        let mut document = Document::new(account_name(number).parse().expect("a name"));
        document.clients.passwords = true;
        document.copies = *rng.pick(&[1, 1, 1, 2]);
        document.backend = Some(backend_of(number).to_owned());
        // No size is past this, so none is admitted beyond the room. No host can reserve as much.
        document.memory_bytes = Some(96 << 20);
        // The oracle expects a client's call behind every compaction.
        document.retention.history_seconds = 0;

        for nth in 1..=CLIENTS_EACH {
            let node = Node(CLIENTS.0 + number as u8 * CLIENTS_EACH + nth);
            workload.net.0.lock().boot(node);
            let rng = Rng::new(rng.number(), 0);
            if nth <= WORKERS {
                clients.spawn(Worker::new(&workload, node, rng).run());
            } else {
                clients.spawn(Watcher::new(&workload, node, rng).run());
            }
        }
        Self { id, document, workload, changes_at: rng.below(10 * SECOND), rng }
    }

    /// Lets the clients fall quiet, leave and come back, so that the account rests and is unloaded.
    pub(super) fn vary_activity(&mut self) {
        let now = self.workload.now();
        if now < self.changes_at {
            return;
        }
        self.changes_at = now + self.rng.between(SECOND, 12 * SECOND);
        let activity =
            self.rng.weighted(&[(Activity::Busy, 2), (Activity::Quiet, 1), (Activity::Away, 1)]);
        self.set_activity(activity);
    }

    pub(super) fn set_activity(&self, activity: Activity) {
        *self.workload.activity.lock() = activity;
        self.workload.record(CLIENTS, format_args!("{} is {activity:?}", self.document.name));
    }

    /// Applies the document through this host, unless that has it already.
    pub(super) fn declare(&self, through: &Machine) {
        let id = self.id;
        let document = self.document.clone();
        let plan = move |contents: &Contents| {
            let backend = document.backend.clone().unwrap_or_default();
            let place = Place { backend, ..Place::default() };
            let new = || Account { id, place, ..Account::new(document.clone(), 0) };
            let stored = contents.account_by_id(id).map(|stored| Account::clone(stored));
            if stored.as_ref().is_some_and(|stored| stored.document == document) {
                return Vec::new();
            }
            let account = Account { document: document.clone(), ..stored.unwrap_or_else(new) };
            vec![Change::account(account)]
        };
        change(through, plan);
    }
}

/// Has a host make one attempt to change the catalogue, if `plan` finds anything to change.
pub(super) fn change(through: &Machine, plan: impl Fn(&Contents) -> Vec<Change> + Send + 'static) {
    let is_due =
        |host: &host::Host| host.is_serving() && !plan(&host.catalogue().contents()).is_empty();
    if !through.host().is_some_and(is_due) {
        return;
    }
    through.spawn(|host| async move {
        let plan = move |contents: &Contents| Ok::<_, CatalogueError>((plan(contents), ()));
        drop(host.catalogue().change(plan).await);
    });
}
