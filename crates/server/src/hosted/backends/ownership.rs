//! Binds a named backend and its catalogue to each other.
//!
//! **The backend notes the address of the catalogue.** A copy of the catalogue has the same
//! accounts, and its hosts may well be given the same file of `--backends`. They would write to the
//! journals of the original. In another container a copy can have the same address too, so a host
//! also asks those that already use the backend (`application.rs`).
//!
//! **The catalogue notes an id that is in the backend.** Otherwise a mistyped address would lead to
//! another database, and the accounts that are made there would be lost when it is corrected.
//!
//! **The catalogue notes the addresses that lead there.** A copy of the database has the id too,
//! and lacks what was written since. So a host with another address only leaves that address in the
//! database. If a host with a known address finds it there, both have the same database, and it
//! records the address. Without such a host, only the operator can tell.

use std::sync::Arc;

use config::JournalPlace;
use config::backends::{DEFAULT_BACKEND, JournalAddress};
use futures::future::try_join_all;
use journal::Objects;
use journal::stored;
use postgres_journal::FailureKind;
use tokio::time::timeout;

use super::application::{self, Admission};
use super::notes::{create, read, write};
use super::{Backends, CHECK_TIMEOUT, Database, NEXT_BACKEND};
use crate::hosted::tenant::StoreName;
use crate::start::{MoveError, StartError};

/// The objects with the address of the catalogue, and with the id of the database.
const HOME: &str = stored::CATALOGUE;
const ID: &str = stored::BACKEND_ID;
/// The object with an address that a host asks to have recorded.
const ASKED: &str = stored::NEW_ADDRESS;

impl Backends {
    /// The address of a backend that this service may use.
    ///
    /// # Errors
    /// If it is unknown, does not answer the first time, belongs to another catalogue, or is not
    /// the database that the catalogue has under this name.
    pub async fn reach(&self, name: &str) -> Result<JournalAddress, StartError> {
        if name == NEXT_BACKEND {
            Box::pin(self.check_target()).await?;
        }
        let address = self.address(name)?;
        let recorded = self.recorded_here(name).map(|database| (self.home(), database.id));
        let is_confirmed =
            recorded.is_some() && self.confirmed.lock().get(name) == recorded.as_ref();
        if is_confirmed || !self.declared.named.contains_key(name) {
            return Ok(address);
        }

        // A database that is refused must not be bound to this catalogue.
        let objects = self.objects_of(name).await?;
        self.check_database(name, read(&*objects, ID).await?.as_deref())?;
        self.bind(name, &objects, false).await?;
        Ok(address)
    }

    /// Checks that `journal`, to which a seal leads, is that of `store` in a backend that this
    /// service may use. A seal in a copy leads to a backend of the original.
    pub(in crate::hosted) async fn reach_journal(
        &self,
        store: StoreName,
        journal: &JournalPlace,
    ) -> Result<(), StartError> {
        let token = store.token(&self.service);
        let place = journal.to_string();
        let has_it = |name: &&str| {
            self.address(name).is_ok_and(|it| it.of_store(&token).place().to_string() == place)
        };
        let named = self.declared.named.keys().map(String::as_str);
        match named.chain([DEFAULT_BACKEND, NEXT_BACKEND]).find(has_it) {
            Some(name) => self.reach(name).await.map(drop),
            None => Err(MoveError::ForeignBackend { place }.into()),
        }
    }

    /// Answers what other hosts have asked in a named backend or in the target of a move, if this
    /// host uses it. Call it every second. A failure leaves them to ask again.
    pub async fn answer_others(&self, name: &str) {
        let answer = async {
            if name == NEXT_BACKEND {
                return self.answer_in_target().await;
            }
            let objects = self.own_journals.lock().get(name).and_then(|it| it.objects.clone());
            let Some(objects) = objects else { return Ok(()) };
            application::answer(&*objects, self.catalogue_objects()).await?;
            self.vouch(name, &*objects).await
        };
        if let Ok(Err(error)) = timeout(CHECK_TIMEOUT, answer).await {
            tracing::debug!(backend = name, %error, "cannot answer another host in a backend");

            // A check only pings an open journal, which succeeds without the tables too. Now the
            // next check has to open the journal again, and reports the outage.
            if timeout(CHECK_TIMEOUT, self.lacks_tables(name)).await == Ok(true) {
                self.own_journals.lock().remove(name);
            }
        }
    }

    /// True if a named backend answers, but has nothing of what the service has put there. It makes
    /// requests and has no time limit, so ask it only about an outage.
    pub async fn is_emptied(&self, name: &str) -> bool {
        if self.recorded(name).is_none() {
            return false;
        }
        let id = async { read(&*self.objects_of(name).await?, ID).await };
        self.lacks_tables(name).await || matches!(id.await, Ok(None))
    }

    async fn lacks_tables(&self, name: &str) -> bool {
        let Some(pool) = self.pool(name) else { return false };
        pool.empty_logs(Vec::new()).await.is_err_and(|failure| failure.kind == FailureKind::Absent)
    }

    /// Records the address that another host has left in the database of a backend.
    async fn vouch(&self, name: &str, objects: &dyn Objects) -> Result<(), StartError> {
        let Some(locator) = self.locator.get().filter(|it| it.has_unknown_address(name)) else {
            return Ok(());
        };
        let Some(address) = read(objects, ASKED).await? else { return Ok(()) };
        locator.add_address(name, &self.address(name)?.to_string(), &address).await
    }

    /// Has the catalogue take the database that this host has under `name` in place of the one that
    /// it has recorded.
    ///
    /// # Errors
    /// If it does not answer, or belongs to another catalogue or to another name.
    pub async fn adopt(&self, name: &str) -> Result<(), StartError> {
        if !self.declared.named.contains_key(name) {
            return Err(StartError::Flags(format!(
                "{name} is no backend of the file of --backends"
            )));
        }

        let objects = self.objects_of(name).await?;
        let id = read(&*objects, ID).await?;
        for (other, declared) in &self.declared.named {
            let has_it = self.recorded(other).is_some_and(|database| Some(database.id) == id);
            if has_it && declared.address != self.declared.named[name].address {
                return Err(StartError::Flags(format!(
                    "the address of {name} leads to the database of the backend {other}: correct \
                     the file of --backends"
                )));
            }
        }
        self.bind(name, &objects, true).await?;
        self.note(name, None);
        Ok(())
    }

    /// Refuses a start with a named backend that answers, and belongs to another catalogue.
    pub(super) async fn refuse_foreign(&self) -> Result<(), StartError> {
        let look = async |name: &String| {
            let home = async { read(&*self.objects_of(name).await?, HOME).await };
            match timeout(CHECK_TIMEOUT, home).await {
                Ok(Ok(Some(home))) => self.check_home(name, &home),
                _ => Ok(()),
            }
        };
        try_join_all(self.declared.named.keys().map(look)).await.map(drop)
    }

    /// Refuses a start with a named backend that answers, and that the running hosts of another
    /// catalogue use. The catalogue's member must have started.
    pub(in crate::hosted) async fn refuse_copy(&self) -> Result<(), StartError> {
        let apply = async |name: &String| {
            let applied = async { self.apply(name, &self.objects_of(name).await?).await };
            match timeout(CHECK_TIMEOUT, applied).await {
                Ok(Ok(admission)) => check_admission(name, admission),
                _ => Ok(()),
            }
        };
        let undecided = self.admissions.iter().filter(|(_, it)| !it.admission.initialized());
        try_join_all(undecided.map(|(name, _)| apply(name))).await.map(drop)
    }

    /// Asks the hosts that use a backend. Their answer stands for as long as this process lives, so
    /// a copy does not get the backend when the original stops, and cannot turn that out.
    async fn apply(&self, name: &str, objects: &Arc<dyn Objects>) -> Result<Admission, StartError> {
        let standing = &self.admissions[name];
        let ask = async || {
            if !objects.holds(HOME).await? {
                return Ok(Admission::Granted);
            }
            standing.application.outcome(objects, self.catalogue_objects().await?).await
        };
        standing.admission.get_or_try_init(ask).await.copied()
    }

    /// The objects beside the catalogue; `None` if it is on files.
    pub(super) async fn catalogue_objects(&self) -> Result<Option<Arc<dyn Objects>>, StartError> {
        let moves = self.default.lock().moves.upgrade();
        let moves = moves.ok_or_else(|| StartError::part("the catalogue is not loaded"))?;
        Ok(moves.objects().await?)
    }

    async fn bind(
        &self,
        name: &str,
        backend: &Arc<dyn Objects>,
        replaces: bool,
    ) -> Result<(), StartError> {
        let objects = &**backend;
        let home = self.home();
        if let Some(found) = read(objects, HOME).await? {
            self.check_home(name, &found)?;
        }
        check_admission(name, self.apply(name, backend).await?)?;
        self.check_home(name, &write(objects, HOME, home.clone()).await?)?;

        let id = match read(objects, ID).await? {
            Some(id) => id,
            None => create(objects, ID, format!("{:032x}", rand::random::<u128>())).await?,
        };
        let address = self.address(name)?.to_string();
        if let Some(locator) = self.locator.get()
            && (replaces || self.recorded(name).is_none())
        {
            let database = Database { id: id.clone(), addresses: vec![address.clone()] };
            locator.record(name, database, replaces).await?;
        }

        self.check_database(name, Some(&id))?;
        if let Some(recorded) = self.recorded(name).filter(|it| !it.addresses.contains(&address)) {
            write(objects, ASKED, address.clone()).await?;
            return Err(unknown_address(name, &address, &recorded));
        }
        // That address may lead elsewhere one day. A host that still waits writes it again.
        if objects.holds(ASKED).await? {
            objects.delete(ASKED).await?;
        }

        self.confirmed.lock().insert(name.to_owned(), (home, id));
        Ok(())
    }

    fn recorded(&self, name: &str) -> Option<Database> {
        self.locator.get()?.database_of(name)
    }

    /// The recorded database, if this host's address is known to lead there.
    fn recorded_here(&self, name: &str) -> Option<Database> {
        let address = self.declared.named.get(name)?.address.to_string();
        self.recorded(name).filter(|database| database.addresses.contains(&address))
    }

    fn check_database(&self, name: &str, id: Option<&str>) -> Result<(), StartError> {
        let Some(recorded) = self.recorded(name).filter(|it| Some(&*it.id) != id) else {
            return Ok(());
        };
        let address = self.address(name)?.to_string();
        let problem = if recorded.addresses.contains(&address) {
            format!("the database of the backend {name} at {address} was emptied or replaced")
        } else {
            let earlier = recorded.addresses.join(" and ");
            format!(
                "{address} is not the database of the backend {name}, which was at {earlier}: \
                 correct the file of --backends"
            )
        };
        Err(StartError::Flags(format!(
            "{problem}. Only if that database is lost or given up, or if this is a copy of the \
             service, run `meridian host backends --adopt {name}`"
        )))
    }

    fn check_home(&self, name: &str, found: &str) -> Result<(), StartError> {
        let home = self.home();
        let is_replaced = self.declared.named[name].replaces.as_deref() == Some(found);
        let has_moved = self.default.lock().former.iter().any(|former| former == found);
        if found == home || is_replaced || has_moved {
            return Ok(());
        }
        Err(StartError::Flags(format!(
            "the backend {name} belongs to the service whose catalogue is at {found}, and this \
             host's is at {home}: check --journal, and give the new one if the service has moved. \
             A copy of a service needs databases of its own in the file of --backends. Only if \
             this is that very service, whose catalogue was recovered or has got another address, \
             add to the backend: replaces: {found:?}"
        )))
    }

    async fn objects_of(&self, name: &str) -> Result<Arc<dyn Objects>, StartError> {
        let opened = self.open_own_journal(&self.address(name)?).await?;
        Ok(opened.objects.expect("a shared journal stores objects"))
    }
}

fn check_admission(name: &str, admission: Admission) -> Result<(), StartError> {
    match admission {
        Admission::Granted => Ok(()),
        Admission::Refused => Err(StartError::Flags(format!(
            "the backend {name} is in use by a running host that has another catalogue, so one of \
             the two is a copy. A copy of a service needs databases of its own in the file of \
             --backends. Only if this catalogue is to replace the other, stop all hosts of that \
             one, and start this host again"
        ))),
    }
}

fn unknown_address(name: &str, address: &str, recorded: &Database) -> StartError {
    StartError::Flags(format!(
        "the backend {name} was at {}, and {address} may be a copy of it that lacks later writes. \
         If it is the same database, a running host with the former address confirms that within \
         seconds. Otherwise correct the file of --backends. Only if all processes with the former \
         address have ended, and this database has all their writes or the other is lost, run \
         `meridian host backends --adopt {name}`",
        recorded.addresses.join(" and ")
    ))
}
