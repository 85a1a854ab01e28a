//! A service of many hosts and accounts. It shows what grows with the two, in counts and in
//! simulated time, neither of which depends on the machine.
//!
//! The hosts start together, and the accounts are declared. Each account then gets a client that
//! writes now and then, through any host. At last the host that leads the catalogue loses its
//! power. Every account must go on with what it has acknowledged.

mod client;
mod fleet;

use std::collections::BTreeMap;
use std::sync::Arc;

use account::allotment::Rooms;
use account::{Account, AccountId, Change, Contents, Document, place, placement};
use engine::replication::Role;
use host::Host;
use server::hosted::StoreName;

use self::client::{Progress, Shared};
use self::fleet::{Fleet, Stuck, Traffic};
use super::machine::{Loss, Machine};
use super::tenancy::change;
use crate::runtime::folder::temporary_folder;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};
use crate::runtime::trace::Trace;

const BACKENDS: usize = 10;
/// The accounts that one change of the catalogue declares.
const DECLARED_AT_ONCE: usize = 500;
/// The time in which the hosts publish what a phase has changed, and that in which rates are taken.
const SETTLING: Nanos = 6 * SECOND;
const WINDOW: Nanos = 10 * SECOND;

/// The size of a large service.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// From 2 to 100.
    pub hosts: u8,
    /// The number of accounts.
    pub accounts: usize,
}

/// Takes the name and the value of each figure as soon as it is known.
pub(in crate::world) type Figures<'a> = &'a mut dyn FnMut(&str, f64);

/// Runs one seed on this thread, and returns its findings.
pub(in crate::world) fn run(
    seed: u64,
    size: Size,
    trace: &Trace,
    figures: Figures<'_>,
) -> Vec<String> {
    let folder = temporary_folder();
    let fleet = Fleet::new(seed, size, trace, folder.path());
    let mut run = Run { fleet, clients: Vec::new(), figures };

    let phases = [Run::start, Run::declare, Run::load, Run::lose_the_leader];
    let (Ok(()) | Err(Stuck)) = phases.iter().try_for_each(|phase| phase(&mut run));
    run.fleet.findings
}

struct Run<'a> {
    fleet: Fleet,
    /// In the order of the accounts.
    clients: Vec<Shared>,
    figures: Figures<'a>,
}

impl Run<'_> {
    fn start(&mut self) -> Result<(), Stuck> {
        let serves = |machine: &Machine| machine.host().is_some_and(Host::is_serving);
        let took = self.fleet.run_until("all hosts serve", |it| it.machines.iter().all(serves))?;
        self.note("start: seconds until all hosts serve", seconds(took));
        Ok(())
    }

    fn declare(&mut self) -> Result<(), Stuck> {
        for ids in self.fleet.stores.accounts().to_vec().chunks(DECLARED_AT_ONCE) {
            let (ids, last) = (ids.to_vec(), ids[ids.len() - 1]);
            self.fleet.run_until("all hosts know the accounts", |fleet| {
                let ids = ids.clone();
                change(&fleet.machines[0], move |contents| declarations(contents, &ids));
                let knows = |host: &Host| host.catalogue().contents().account_by_id(last).is_some();
                fleet.machines.iter().all(|machine| machine.host().is_some_and(knows))
            })?;
        }

        let contents = self.fleet.contents();
        let host_of = |account: &Account| placement::hosts(&contents, account)[0].name.clone();
        self.note_spread("host", contents.accounts().map(|account| host_of(account)));
        self.note_spread("database", contents.accounts().map(|it| it.place.backend.clone()));
        self.note_rates("idle")
    }

    fn load(&mut self) -> Result<(), Stuck> {
        // Clients run inside the hosts' processes, so none enters at the one that will be lost.
        let leader = self.leader();
        let before = self.catalogue_entries();
        let mut entrances = Vec::from_iter(self.fleet.machines.iter().enumerate());
        entrances.remove(leader);
        for (id, (_, entrance)) in self.fleet.stores.accounts().iter().zip(entrances.iter().cycle())
        {
            let progress = Shared::default();
            self.clients.push(Arc::clone(&progress));
            entrance.spawn(|host| client::run(host, *id, progress));
        }

        self.until_all_have_written()?;
        self.note("first puts: longest, in seconds", self.longest_wait(|_| true));
        self.note(
            "first puts: entries of the catalogue",
            (self.catalogue_entries() - before) as f64,
        );
        self.note_rates("loaded")
    }

    fn lose_the_leader(&mut self) -> Result<(), Stuck> {
        let leader = self.leader();
        let lost = self.fleet.machines[leader].node.to_string();
        let contents = self.fleet.contents();
        let was_there = |id: AccountId| {
            contents
                .account_by_id(id)
                .is_some_and(|it| placement::hosts(&contents, it)[0].name == lost)
        };

        let before = self.catalogue_entries();
        self.clients.iter().for_each(|progress| progress.lock().longest_wait = Default::default());
        self.fleet.crash_for_good(leader, Loss::Power);
        // Its last answers are still on their way.
        self.fleet.run_for(SECOND / 10)?;
        self.until_all_have_written()?;

        self.note(
            "lost host: longest put of its accounts, in seconds",
            self.longest_wait(was_there),
        );
        self.note("lost host: longest put of the others", self.longest_wait(|id| !was_there(id)));
        self.note(
            "lost host: entries of the catalogue",
            (self.catalogue_entries() - before) as f64,
        );

        let now = self.fleet.contents();
        let down = now.hosts.values().filter(|host| !host.is_running()).map(|host| &host.name);
        let down = Vec::from_iter(down);
        if down != [&lost] {
            self.fleet.findings.push(format!("{lost} was lost, and {down:?} are marked down"));
        }
        Ok(())
    }

    /// Waits until each client has had the answer to a further put.
    fn until_all_have_written(&mut self) -> Result<Nanos, Stuck> {
        let puts = |progress: &Shared| progress.lock().puts;
        let before = Vec::from_iter(self.clients.iter().map(puts));
        let clients = &self.clients;
        let is_done = |_: &Fleet| clients.iter().zip(&before).all(|(it, then)| puts(it) > *then);
        self.fleet.run_until("every account takes a put", is_done)
    }

    /// Notes what the service does in each second of a steady state.
    fn note_rates(&mut self, state: &str) -> Result<(), Stuck> {
        self.fleet.run_for(SETTLING)?;
        let before = self.fleet.traffic();
        self.fleet.run_for(WINDOW)?;
        let Traffic { messages, requests } = self.fleet.traffic().since(&before);

        let contents = self.fleet.contents();
        let mut by_backend: BTreeMap<&str, u64> = BTreeMap::new();
        for (id, requests) in self.fleet.stores.accounts().iter().zip(&requests) {
            let backend = contents.account_by_id(*id).map_or("", |it| &it.place.backend);
            *by_backend.entry(backend).or_default() += requests;
        }

        let catalogue = requests.get(self.fleet.stores.accounts().len()).copied();
        let mut rate = |figure: &str, count: Option<u64>| {
            let rate = count.unwrap_or(0) as f64 / seconds(WINDOW);
            self.note(&format!("{state}: {figure} a second"), rate);
        };
        rate("messages of a host", Some(messages.iter().sum::<u64>() / messages.len() as u64));
        rate("messages of the busiest host", messages.iter().max().copied());
        rate("requests for the catalogue's journal", catalogue);
        rate("requests for accounts in the busiest database", by_backend.into_values().max());

        let links = self.fleet.connections() as f64 / messages.len() as f64;
        self.note(&format!("{state}: connections that a host has opened to others"), links);
        Ok(())
    }

    /// Notes the least and the most accounts that have the same `place`.
    fn note_spread(&mut self, place: &str, of_each: impl Iterator<Item = String>) {
        let mut counts: BTreeMap<String, u32> = BTreeMap::new();
        of_each.for_each(|name| *counts.entry(name).or_default() += 1);
        for (end, count) in [("least", counts.values().min()), ("most", counts.values().max())] {
            self.note(&format!("accounts of a {place}: {end}"), f64::from(*count.unwrap_or(&0)));
        }
    }

    fn note(&mut self, figure: &str, value: f64) {
        (self.figures)(figure, value);
    }

    fn longest_wait(&self, counts: impl Fn(AccountId) -> bool) -> f64 {
        let all = self.fleet.stores.accounts().iter().zip(&self.clients);
        let counted = all.filter(|(id, _)| counts(**id)).map(|(_, progress)| *progress.lock());
        let longest = counted.map(|Progress { longest_wait, .. }| longest_wait).max();
        longest.unwrap_or_default().as_secs_f64()
    }

    fn catalogue_entries(&self) -> usize {
        self.fleet.stores.database(StoreName::Catalogue).lock().committed.len()
    }

    /// The index of the machine that leads the catalogue, or else the first.
    fn leader(&self) -> usize {
        let leads = |machine: &Machine| {
            let door = machine.host().and_then(Host::catalogue_door);
            door.is_some_and(|door| door.services().engine.cluster().role() == Role::Leader)
        };
        self.fleet.machines.iter().position(leads).unwrap_or(0)
    }
}

/// Creates those of the accounts that are missing, in backends of equal capacity.
fn declarations(contents: &Contents, ids: &[AccountId]) -> Vec<Change> {
    let names = (1..BACKENDS).map(|nth| format!("backend{nth}")).chain([place::DEFAULT.to_owned()]);
    let mut rooms = Rooms::new(contents, names.map(|name| (name, 1 << 40)).collect());

    let create = |id: &AccountId| {
        let document = Document::new(format!("a{id}").parse().expect("a name"));
        Change::account(Account {
            id: *id,
            place: rooms.take(&document),
            ..Account::new(document, 0)
        })
    };
    ids.iter().filter(|id| contents.account_by_id(**id).is_none()).map(create).collect()
}

fn seconds(time: Nanos) -> f64 {
    (time / MILLISECOND) as f64 / 1000.0
}
