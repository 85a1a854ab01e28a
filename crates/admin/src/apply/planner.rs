//! Works out what documents change in the catalogue, and refuses what the service cannot do.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use account::allotment::Rooms;
use account::place;
use account::{
    Account, AccountId, Change, Clients, Contents, Declaration, Document, Name, Phase, Seniority,
    trust,
};
use config::grants::Access;
use host::CatalogueError;
use host::life::guests;
use host::life::records::{
    check_backend, check_count, check_not_deleted, check_vacancy, find_expected, new_account, rooms,
};

use super::neighbours::Neighbours;
use crate::api::{Api, unheeded};
use crate::call::Call;
use crate::document::{self, Located, NoNames};
use crate::error::ApiError;
use crate::model::{Action, PlannedAccount};

/// What happens to an account that exists already.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Existing {
    Changed,
    Refused,
    /// It is changed if it has this id, and no account is created.
    Required(AccountId),
    /// It is changed if it still has this id and this document, from which the new one was made.
    Patched(Arc<Account>),
    /// It is refused unless it waits for its first state, as the new one will.
    Filling,
}

/// The record of one account before and after its document.
pub(super) struct Step {
    old: Option<Arc<Account>>,
    pub(super) new: Account,
}

/// Plans the documents of one request. It keeps what is dear to make, so that planning a batch
/// again costs little.
pub(super) struct Planner {
    api: Arc<Api>,
    existing: Existing,
    /// The documents that count as those of a limited administrator.
    limited: HashSet<Name>,
    /// The records of new accounts, with their keys.
    made: HashMap<Name, Account>,
    neighbours: Neighbours,
    /// How each document of the request says that it has no `clients.names`.
    no_names: HashMap<Name, NoNames>,
    /// Each `clients.of` that the request changes, by the account that has it.
    invited: HashMap<Name, Option<Name>>,
}

impl Planner {
    pub(super) fn new(call: &Call, existing: Existing, request: &[Located]) -> Self {
        let is_operator = call.rights.permit(Access::Write, None);
        let limited = request.iter().filter(|it| it.is_ca_limited || !is_operator);
        Self {
            api: Arc::clone(&call.api),
            existing,
            limited: limited.map(|it| it.document.name.clone()).collect(),
            made: HashMap::new(),
            neighbours: Neighbours::default(),
            no_names: request.iter().map(|it| (it.document.name.clone(), it.no_names)).collect(),
            invited: HashMap::new(),
        }
    }

    /// One step for each of `documents`, which have different names.
    pub(super) fn plan(
        &mut self,
        contents: &Contents,
        documents: &[Document],
    ) -> Result<Vec<Step>, ApiError> {
        let added = documents.iter().filter(|it| contents.account(it.name.as_str()).is_none());
        match added.count() {
            0 => {}
            added => check_count(contents.accounts().len() + added)?,
        }

        let mut rooms = rooms(&self.api.life, contents);
        let mut steps = Vec::new();
        for document in documents {
            let step = self.step(contents, &mut rooms, document);
            steps.push(step.map_err(|error| about(&document.name, error))?);
        }
        self.check_guests(contents, &steps)?;
        self.check_trust(contents, &steps)?;
        Ok(steps)
    }

    /// The first plan covers the whole request. So when a batch is planned, `made` and `invited`
    /// also have what the other batches do.
    fn check_guests(&mut self, contents: &Contents, steps: &[Step]) -> Result<(), ApiError> {
        for step in steps.iter().filter(|step| step.changes_guests()) {
            let name = step.new.name();
            guests::check_target(contents, &step.new.document, |it| self.made.contains_key(it))
                .map_err(|error| about(name, error.into()))?;
            self.invited.insert(name.clone(), step.new.document.clients.of.clone());
        }

        let created = steps.iter().filter(|step| step.old.is_none());
        let created: HashSet<&Name> = created.map(|step| step.new.name()).collect();
        let accounts = contents.accounts().map(|account| &**account);
        let unaware = accounts.filter(|account| !self.invites(account));
        Ok(guests::check_unclaimed(unaware, |name| created.contains(name))?)
    }

    /// True if `account` has a `clients.of` that an earlier batch of this request has written.
    fn invites(&self, account: &Account) -> bool {
        self.invited.get(account.name()) == Some(&account.document.clients.of)
    }

    fn step(
        &mut self,
        contents: &Contents,
        rooms: &mut Rooms,
        document: &Document,
    ) -> Result<Step, ApiError> {
        if let Existing::Required(id) = self.existing {
            find_expected(contents, document.name.as_str(), Some(id))?;
        }

        if let Existing::Patched(base) = &self.existing
            && find_expected(contents, document.name.as_str(), Some(base.id))?.document
                != base.document
        {
            return Err(CatalogueError::Contended.into());
        }

        let old = contents.account(document.name.as_str());
        if old.is_none_or(|old| old.document.regions != document.regions) {
            check_regions(contents, document)?;
        }
        if self.api.host.admits_earlier_releases() {
            check_no_new_fields(old.map(|old| &old.document), document)?;
        }
        self.check_backend(contents, old.map(|old| &**old), document)?;
        let old_clients = old.map(|old| &old.document.clients);
        check_names(old_clients, document, self.no_names[&document.name])?;

        let is_limited = self.limited.contains(&document.name);
        let by = Declaration { revision: contents.revision + 1, is_limited };
        let may_change = |old: &&Arc<Account>| match self.existing {
            Existing::Refused => false,
            Existing::Filling => old.phase == Phase::Filling && !old.is_founded,
            Existing::Changed | Existing::Required(_) | Existing::Patched(_) => true,
        };
        if let Some(old) = old.filter(may_change) {
            check_not_deleted(old)?;
            let new = old.with_document(document.clone(), by);
            return Ok(Step { old: Some(Arc::clone(old)), new });
        }

        check_vacancy(contents, &document.name)?;
        let mut new = match self.made.get(&document.name) {
            Some(made) => made.clone(),
            None => new_account(&self.api.life, document.clone())?,
        };
        if self.existing == Existing::Filling {
            new.phase = Phase::Filling;
        }
        new.place = rooms.take(document);
        new.trusted_since = Seniority::default().after(&Clients::default(), &document.clients, by);
        self.made.insert(document.name.clone(), new.clone());
        Ok(Step { old: None, new })
    }

    fn check_backend(
        &self,
        contents: &Contents,
        old: Option<&Account>,
        document: &Document,
    ) -> Result<(), ApiError> {
        if old.is_some_and(|old| old.document.backend == document.backend) {
            return Ok(());
        }
        if old.is_some() && contents.relocation().is_some() {
            return Err(ApiError::conflict(
                "the whole service is moving: change the account's backend when that has ended",
            ));
        }
        let Some(name) = &document.backend else { return Ok(()) };
        self.api.check_all_heed("'backend'")?;
        check_backend(&self.api.life, contents, name)?;

        let is_file = name == place::DEFAULT
            && !self.api.site.backends().default_address().place().is_shared();
        if is_file && old.is_some_and(|old| old.place.backend != *name) {
            return Err(ApiError::conflict(
                "the default backend is the files of the host, into which no account can move: \
                 name another, or take a snapshot and create a new account from it",
            ));
        }
        Ok(())
    }

    /// Refuses steps after which one credential would open two accounts. Deleted accounts count,
    /// because they can be brought back.
    fn check_trust(&mut self, contents: &Contents, steps: &[Step]) -> Result<(), ApiError> {
        let widened: Vec<&Account> =
            steps.iter().filter(|step| step.may_trust_more()).map(|step| &step.new).collect();
        if widened.is_empty() {
            return Ok(());
        }

        let mut after: HashMap<&Name, &Account> =
            contents.accounts().map(|account| (account.name(), &**account)).collect();
        after.extend(steps.iter().map(|step| (step.new.name(), &step.new)));
        for account in after.values() {
            self.neighbours.add(account);
        }

        for account in widened {
            let name = account.name();
            check_not_service_ca(contents, account).map_err(|error| about(name, error))?;
            for other in self.neighbours.of(name).into_iter().filter_map(|name| after.get(name)) {
                if let Some(why) = trust::overlap(account, other) {
                    let note = if check_not_deleted(other).is_ok() { "" } else { " (deleted)" };
                    let message = format!("the accounts {name} and {}{note} {why}", other.name());
                    return Err(about(name, ApiError::conflict(message)));
                }
            }
        }
        Ok(())
    }
}

impl Step {
    pub(super) fn action(&self) -> Action {
        match &self.old {
            None => Action::Create,
            Some(old) if old.document == self.new.document => Action::Keep,
            Some(_) => Action::Change,
        }
    }

    pub(super) fn describe(&self) -> PlannedAccount {
        let name = self.new.name();
        let defaults = Document::new(name.clone());
        let old = self.old.as_ref().map_or(&defaults, |old| &old.document);
        let changes = if *old == self.new.document {
            Vec::new()
        } else {
            document::changes(&old.into(), &(&self.new.document).into())
        };
        PlannedAccount { name: name.to_string(), action: self.action(), changes }
    }

    /// What it writes to the catalogue.
    pub(super) fn changes(&self) -> Vec<Change> {
        if self.action() == Action::Keep {
            return Vec::new();
        }

        let mut changes = vec![Change::account(self.new.clone())];
        let is_protected = self.new.document.is_protected;
        if is_protected != self.old.as_ref().is_some_and(|old| old.document.is_protected) {
            changes.push(Change::Protection { id: self.new.id, is_protected });
        }
        changes
    }

    fn changes_guests(&self) -> bool {
        let old = self.old.as_ref().and_then(|old| old.document.clients.of.as_ref());
        old != self.new.document.clients.of.as_ref()
    }

    /// True if the account existed, and had other `clients`.
    pub(super) fn replaces_clients(&self) -> bool {
        self.old.as_ref().is_some_and(|old| old.document.clients != self.new.document.clients)
    }

    /// The CA that the service makes for an account has a random key, and so overlaps with nothing.
    pub(super) fn may_trust_more(&self) -> bool {
        let is_new = self.old.is_none() || self.replaces_clients();
        is_new && self.new.document.clients != Clients::default()
    }
}

fn about(name: &Name, error: ApiError) -> ApiError {
    ApiError { account: Some(name.to_string()), ..error }
}

/// Refuses to open an account to a whole CA by a list that has become empty. Many programs leave an
/// empty list out, so a list that has vanished counts as one.
///
/// An account that is open to its CA may stay so: the API shows its document with an empty list,
/// and takes that back.
fn check_names(old: Option<&Clients>, new: &Document, no_names: NoNames) -> Result<(), ApiError> {
    if !new.clients.admits_whole_ca() || old.is_some_and(Clients::admits_whole_ca) {
        return Ok(());
    }

    let had_names = old.is_some_and(|old| !old.names.is_empty());
    match no_names {
        NoNames::Intended => Ok(()),
        NoNames::Omitted if !had_names => Ok(()),
        NoNames::Omitted | NoNames::Empty => Err(ApiError::conflict(format!(
            "with no name in clients.names, every certificate of the CA would open the account \
             {}: to admit none, remove the CA too; to admit all, set clients.unrestricted to true",
            new.name
        ))),
    }
}

/// A host of an earlier release would erase a protected account, and drop the other fields from
/// the record.
fn check_no_new_fields(old: Option<&Document>, new: &Document) -> Result<(), ApiError> {
    let sets = |field: fn(&Document) -> Option<u64>| {
        field(new).is_some() && field(new) != old.and_then(field)
    };
    let field = if new.is_protected && !old.is_some_and(|old| old.is_protected) {
        "protected"
    } else if sets(|it| it.memory_bytes) {
        "memory"
    } else if sets(|it| it.gather_writes_ms) {
        "gather_writes"
    } else if sets(|it| it.archive_lag_seconds) {
        "archive_lag"
    } else if new.clients.passwords && !old.is_some_and(|old| old.clients.passwords) {
        "clients.passwords"
    } else {
        return Ok(());
    };
    Err(unheeded(&format!("'{field}'")))
}

/// A mistyped region would take a serving account off all hosts, and with only observers it could
/// not write.
fn check_regions(contents: &Contents, document: &Document) -> Result<(), ApiError> {
    let running = || contents.hosts.values().filter(|host| host.is_running());
    let regions = running().filter(|host| !host.is_observer).map(|host| &host.region);
    let regions: BTreeSet<&String> = regions.filter(|region| !region.is_empty()).collect();
    if document.regions.is_empty() || document.regions.iter().any(|it| regions.contains(it)) {
        return Ok(());
    }

    let remedy = if regions.is_empty() {
        "remove the regions".to_owned()
    } else {
        format!("name one of {:?}", Vec::from_iter(regions))
    };
    if running().any(|host| document.regions.contains(&host.region)) {
        return Err(ApiError::conflict(format!(
            "only observers run in the regions {:?}, so no member could lead the account {}: start \
             a host there without --observer, or {remedy}",
            document.regions, document.name
        )));
    }
    Err(ApiError::conflict(format!(
        "no host runs in the regions {:?}, so none could serve the account {}: start one with \
         that --region, or {remedy}",
        document.regions, document.name
    )))
}

/// The `ca.crt` that `account credentials` writes is easily taken for the CA of the clients.
fn check_not_service_ca(contents: &Contents, account: &Account) -> Result<(), ApiError> {
    let (Some(service), Some(ca)) = (&contents.service, &account.document.clients.ca) else {
        return Ok(());
    };
    if !service.authorities().any(|own| ca.contains(own.certificate.trim())) {
        return Ok(());
    }
    Err(ApiError::conflict(format!(
        "the account {} would trust the CA of the hosts, which signs no client: remove it; the \
         certificates of 'meridian account credentials' are always trusted",
        account.name()
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_that_an_earlier_release_would_not_heed_can_be_kept_or_lifted_and_not_set() {
        let plain = Document::new("shop".parse().unwrap());
        let protected = Document { is_protected: true, ..plain.clone() };
        let limited = Document { memory_bytes: Some(1 << 30), ..plain.clone() };

        for new in [&protected, &limited] {
            assert!(check_no_new_fields(None, new).is_err());
            assert!(check_no_new_fields(Some(&plain), new).is_err());
            assert!(check_no_new_fields(Some(new), new).is_ok());
            assert!(check_no_new_fields(Some(new), &plain).is_ok());
        }
    }
}
