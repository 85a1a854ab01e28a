//! The backends of a service as one host knows them: their addresses, and whether they answer.
//! `ownership` decides whether it may use a named one, and `relocation` the same for the target
//! of its move. Both do so with the help of `application`.

mod application;
mod notes;
mod ownership;
mod relocation;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use config::Config;
use config::backends::{Backends as Declared, DEFAULT_BACKEND, JournalAddress};
use futures::future::BoxFuture;
use journal::file::Footprint;
use observe::store::StoreMetrics;
use parking_lot::Mutex;
use postgres_journal::Pool;
use tokio::sync::{OnceCell, watch};
use tokio::time::timeout;

use self::application::{Admission, Application};
use super::tenant::{self, StoreName};
use crate::start::journal::{Context, Opened};
use crate::start::moves::Moves;
use crate::start::{self, Buckets, Clients, Connections, StartError};

/// The target of a move of the whole service, while that is under way.
pub const NEXT_BACKEND: &str = "(next)";

const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// What the catalogue says of the backends.
pub trait Locator: Send + Sync {
    /// The backends that may have something of an account, the one with its journal first. `None`
    /// if it has no record.
    fn backends_of(&self, account: u64) -> Option<Vec<String>>;

    /// The move of the whole service, if one is under way.
    fn relocation(&self) -> Option<Relocating>;

    /// The database that has the accounts of a named backend, once a host has used it.
    fn database_of(&self, backend: &str) -> Option<Database>;

    /// Records that database, unless another is recorded and `replaces` is false.
    fn record<'a>(
        &'a self,
        backend: &'a str,
        database: Database,
        replaces: bool,
    ) -> BoxFuture<'a, Result<(), StartError>>;

    /// True if a running host has an address for a backend that its [`Database`] lacks.
    fn has_unknown_address(&self, backend: &str) -> bool;

    /// Adds an address to the database of a backend, if `known` is still one of its addresses.
    fn add_address<'a>(
        &'a self,
        backend: &'a str,
        known: &'a str,
        address: &'a str,
    ) -> BoxFuture<'a, Result<(), StartError>>;
}

/// One database or bucket.
#[derive(Clone)]
pub struct Database {
    /// A random text, which the database has too.
    pub id: String,
    /// The addresses that are known to lead to it, the newest last.
    pub addresses: Vec<String>,
}

/// A move of the whole service.
pub struct Relocating {
    /// The [`Backends::home`] at its beginning.
    pub from: String,
    /// The target, as `--journal` would name it.
    pub to: String,
}

/// The backends of one host.
pub struct Backends {
    template: Config,
    service: String,
    declared: Declared,
    pub(super) connections: Arc<Connections>,
    default: Mutex<Home>,
    /// Without one, every store is in the default backend.
    locator: OnceLock<Box<dyn Locator>>,
    /// By the name of a backend, the home and the id of the database with which it was last
    /// checked.
    confirmed: Mutex<BTreeMap<String, (String, String)>>,
    /// By the name of a backend, how its running hosts have answered this one, once they have.
    admissions: BTreeMap<String, Standing>,
    /// The last target of a move of the service that this host has dealt with.
    target: Mutex<Option<Arc<relocation::Target>>>,
    /// The journals by which the named backends are checked.
    own_journals: Mutex<BTreeMap<String, Opened>>,
    /// The backends that fail their check, each with the reason.
    outages: watch::Sender<BTreeMap<String, String>>,
}

/// How far this host has come with its application for one named backend.
#[derive(Default)]
struct Standing {
    application: Application,
    admission: OnceCell<Admission>,
}

/// Where the catalogue is.
struct Home {
    address: JournalAddress,
    /// The homes that this process, or the flag that it was started with, has had before.
    former: Vec<String>,
    /// Those of the catalogue's member, which knows of a move first.
    moves: Weak<Moves>,
}

/// Why a backend cannot be used.
struct Outage {
    error: String,
    /// The backend answers, and the operator has to decide whether it is the right one.
    is_refusal: bool,
}

impl Backends {
    /// Connects to the default backend, which is at `address`, and refuses a named one that answers
    /// and belongs to another catalogue.
    pub(super) async fn open(
        template: &Config,
        service: &str,
        declared: Declared,
        address: JournalAddress,
        buckets: Buckets,
    ) -> Result<Self, StartError> {
        let former = vec![home_at(&JournalAddress::of(template), template)];
        let backends = Self {
            template: template.clone(),
            service: service.to_owned(),
            admissions: declared
                .named
                .keys()
                .map(|name| (name.clone(), Standing::default()))
                .collect(),
            declared,
            connections: Arc::new(Connections::new(buckets)),
            default: Mutex::new(Home { address: address.clone(), former, moves: Weak::new() }),
            locator: OnceLock::new(),
            confirmed: Mutex::default(),
            target: Mutex::default(),
            own_journals: Mutex::default(),
            outages: watch::Sender::default(),
        };
        backends.connections.to(address.place(), template).await?;

        backends.refuse_foreign().await?;
        Ok(backends)
    }

    /// Has the catalogue say where accounts are.
    pub fn locate_by(&self, locator: Box<dyn Locator>) {
        self.locator.get_or_init(|| locator);
    }

    pub(super) fn follow(&self, catalogue: Weak<Moves>) {
        self.default.lock().moves = catalogue;
        self.update_home(&mut self.default.lock());
    }

    /// The backend in which the catalogue is now.
    #[must_use]
    pub fn default_address(&self) -> JournalAddress {
        let mut home = self.default.lock();
        self.update_home(&mut home);
        home.address.clone()
    }

    fn update_home(&self, home: &mut Home) {
        let present = home.moves.upgrade().and_then(|moves| moves.journal());
        let token = StoreName::Catalogue.token(&self.service);
        if let Some(present) = present.map(|journal| journal.of_service(&token))
            && present.place() != home.address.place()
        {
            let left = std::mem::replace(&mut home.address, present);
            home.former.push(home_at(&left, &self.template));

            let named = self.declared.named.values().map(|backend| &backend.address);
            let places = Vec::from_iter(named.chain([&home.address]).map(JournalAddress::place));
            self.connections.keep_only(&places);
        }
    }

    /// Tells the place of this catalogue from that of any copy of it.
    #[must_use]
    pub fn home(&self) -> String {
        home_at(&self.default_address(), &self.template)
    }

    /// The addresses of all backends by name, without their parameters.
    #[must_use]
    pub fn addresses(&self) -> BTreeMap<String, String> {
        let named =
            self.declared.named.iter().map(|(name, it)| (name.clone(), it.address.to_string()));
        named.chain([(DEFAULT_BACKEND.to_owned(), self.home())]).collect()
    }

    /// See [`Declared::capacities`].
    #[must_use]
    pub const fn capacities(&self) -> &BTreeMap<String, u64> {
        &self.declared.capacities
    }

    /// The name of the backend that has the journal of `store`.
    ///
    /// # Errors
    /// If it is an account without a record.
    pub fn of(&self, store: StoreName) -> Result<String, StartError> {
        match (store, self.locator.get()) {
            (StoreName::Account(id), Some(locator)) => {
                let first = locator.backends_of(id).and_then(|names| names.into_iter().next());
                first.ok_or_else(|| StartError::part("the catalogue no longer has the account"))
            }
            _ => Ok(DEFAULT_BACKEND.to_owned()),
        }
    }

    /// The backends that may have something of `store`. Without its record, that is all of them.
    pub(super) fn with_traces_of(&self, store: StoreName) -> Vec<String> {
        let listed = match (store, self.locator.get()) {
            (StoreName::Account(id), Some(locator)) => locator.backends_of(id),
            _ => None,
        };
        listed.unwrap_or_else(|| self.addresses().into_keys().collect())
    }

    /// False if the journal of `store` is in its folder.
    #[must_use]
    pub fn is_shared(&self, store: StoreName) -> bool {
        let is_default = self.of(store).ok().is_none_or(|name| name == DEFAULT_BACKEND);
        !is_default || self.default_address().place().is_shared()
    }

    /// The address of a backend. Use [`Backends::reach`] before a request.
    ///
    /// # Errors
    /// If this host has none for the name.
    pub fn address(&self, name: &str) -> Result<JournalAddress, StartError> {
        let relocation = || self.locator.get().and_then(|locator| locator.relocation());
        match name {
            DEFAULT_BACKEND => Ok(self.default_address()),
            NEXT_BACKEND => match relocation() {
                Some(relocation) => self.target_of(&relocation),
                None => Ok(self.default_address()),
            },
            name => self.declared.named.get(name).map(|it| it.address.clone()).ok_or_else(|| {
                StartError::Flags(format!(
                    "this host has no backend {name}: add it to the file of --backends, and \
                     restart the host"
                ))
            }),
        }
    }

    fn target_of(
        &self,
        Relocating { from, to }: &Relocating,
    ) -> Result<JournalAddress, StartError> {
        let target = JournalAddress::parse("", to).map_err(StartError::flags)?;
        let home = self.home();
        if home == *from || home == target.to_string() {
            return Ok(target);
        }
        Err(StartError::Flags(format!(
            "the service is moving from {from} to {target}, and this host's --journal is neither: \
             correct it. A copy of the service forgets that move once its former hosts are down"
        )))
    }

    /// Opens a journal without entries, by which the backend is asked whether it answers.
    async fn open_own_journal(&self, backend: &JournalAddress) -> Result<Opened, StartError> {
        let mut config = self.template.clone();
        tenant::name_store(&mut config, format!("{}.backend", self.service), backend);
        let connections = Some(Arc::clone(&self.connections));
        open_without_member(&config, Clients { connections, ..Clients::default() }).await
    }

    /// Asks a named backend whether it answers, and keeps [`Backends::outages`] true.
    ///
    /// # Errors
    /// Why it cannot be used.
    pub async fn check(&self, name: &str) -> Result<(), StartError> {
        let check = async {
            let address = self.reach(name).await?;
            let kept = self.own_journals.lock().get(name).cloned();
            let opened = match kept {
                Some(opened) => opened,
                None => self.open_own_journal(&address).await?,
            };
            opened.journal.ping().await?;
            self.own_journals.lock().insert(name.to_owned(), opened);
            Ok(())
        };
        let late = || format!("no answer within {CHECK_TIMEOUT:?}; the host's log may say why");
        let checked = timeout(CHECK_TIMEOUT, check).await;
        let checked = checked.unwrap_or_else(|_| Err(StartError::part(late())));
        if checked.is_err() {
            // A journal that has failed may never answer again.
            self.own_journals.lock().remove(name);
        }

        // Requests wait for a better server, so their own failure would be a mere time-out.
        let checked = checked.map_err(|error| self.refusal(name).map_or(error, StartError::Flags));

        let outage = checked.as_ref().err().map(|error| Outage {
            is_refusal: matches!(error, StartError::Flags(_)),
            error: error.to_string(),
        });
        self.note(name, outage);
        checked
    }

    /// Notes how a read of the catalogue has ended, which stands for a check of its backend. With
    /// no other backend there is nothing to tell apart.
    pub fn note_default(&self, error: Option<String>) {
        if !self.declared.named.is_empty() {
            self.note(DEFAULT_BACKEND, error.map(|error| Outage { error, is_refusal: false }));
        }
    }

    fn note(&self, backend: &str, outage: Option<Outage>) {
        self.outages.send_if_modified(|outages| match outage {
            Some(Outage { error, is_refusal }) => {
                let before = outages.insert(backend.to_owned(), error.clone());
                // The text of a failure may differ at each attempt, and is no news.
                let is_new = before.is_none_or(|before| is_refusal && before != error);
                if is_new {
                    tracing::warn!(backend, error, "a backend is unavailable; its accounts wait");
                }
                is_new
            }
            None => {
                let has_ended = outages.remove(backend).is_some();
                if has_ended {
                    tracing::info!(backend, "a backend is available again");
                }
                has_ended
            }
        });
    }

    /// The backends that do not answer, each with the reason.
    #[must_use]
    pub fn outages(&self) -> BTreeMap<String, String> {
        self.outages.borrow().clone()
    }

    /// Why this host does not use the database of a backend, if that answers and lacks something.
    #[must_use]
    pub fn refusal(&self, name: &str) -> Option<String> {
        self.pool(name)?.refusal()
    }

    /// True if a backend answers that does not have the catalogue.
    #[must_use]
    pub fn has_other_available(&self) -> bool {
        self.declared.named.keys().any(|name| !self.outages.borrow().contains_key(name))
    }

    /// Completes, with the words for the operator, when the backend of `store` does not answer.
    pub async fn outage_of(&self, store: StoreName) -> String {
        let name = self.of(store).unwrap_or_default();
        let mut outages = self.outages.subscribe();
        let outages = outages.wait_for(|outages| outages.contains_key(&name)).await;
        let why = &outages.expect("this value has the sender")[&name];
        format!("its backend {name} is unavailable: {why}")
    }

    /// The connections to a backend, if it is a PostgreSQL and they are open.
    #[must_use]
    pub fn pool(&self, name: &str) -> Option<Pool> {
        self.connections.pool(self.address(name).ok()?.place())
    }
}

/// A catalogue on files is known by its folder.
fn home_at(address: &JournalAddress, config: &Config) -> String {
    if address.place().is_shared() {
        return address.to_string();
    }
    let folder = std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone());
    format!("file://{}", folder.display())
}

pub(super) async fn open_without_member(
    config: &Config,
    clients: Clients,
) -> Result<Opened, StartError> {
    let metrics = Arc::new(StoreMetrics::new(config.flags.warning_apply_duration));
    let context = Context { clients, footprint: Footprint::Small, ..Context::of_command(metrics) };
    start::backend::open(config, context).await
}
