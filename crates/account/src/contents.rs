//! The catalogue at one revision, and its keys and values in the store
//! (`docs/internals/format.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rpds::RedBlackTreeMapSync as SharedMap;

use crate::document::Clients;
use crate::edits::Edits;
use crate::host::Host;
use crate::id::AccountId;
use crate::name::Name;
use crate::place::Relocation;
use crate::record::{Account, Phase};
use crate::service::Service;
use crate::usage::{Footprint, HostLoad};

const SERVICE: &str = "service";
const ACCOUNTS: &str = "accounts/";
const HOSTS: &str = "hosts/";
const ERASED: &str = "erased/";
const FOOTPRINTS: &str = "footprints/";
const LOADS: &str = "loads/";
const PROTECTED: &str = "protected/";

/// By the name of a backend, the hosts that are to leave its accounts to others.
pub type Exclusions = BTreeMap<String, BTreeSet<String>>;

/// All records of the catalogue.
///
/// A clone shares them, and also the maps that grow with the accounts. Every host makes one for
/// each change, which must not cost more in a larger service.
#[derive(Clone, Debug, Default)]
pub struct Contents {
    /// The revision of the catalogue's store that this shows.
    pub revision: i64,
    /// The newest revision that has written the record of an account.
    pub accounts_revision: i64,
    /// `None` until the first host has written it.
    pub service: Option<Arc<Service>>,
    /// The hosts by name.
    pub hosts: BTreeMap<String, Arc<Host>>,
    /// By the name of a host, the load of its last process.
    pub loads: BTreeMap<String, HostLoad>,
    /// The footprints of accounts. One may outlast its account for a moment.
    pub footprints: SharedMap<AccountId, Arc<Footprint>>,
    /// The keys whose values cannot be read, each with the reason. The other records still count.
    pub unreadable: BTreeMap<String, String>,
    /// These are not stored. Each host's failure detector adds them to its own view.
    pub exclusions: Exclusions,
    accounts: SharedMap<Name, Arc<Account>>,
    by_id: SharedMap<AccountId, Arc<Account>>,
    edits: Edits,
    erased: Arc<BTreeSet<AccountId>>,
    protected: Arc<BTreeSet<AccountId>>,
}

/// One write to the catalogue.
#[derive(Clone, Debug)]
pub enum Change {
    /// Sets the service's record.
    Service(Service),
    /// Creates or replaces an account.
    Account(Box<Account>),
    /// Frees the name of an account that has been erased.
    RemoveAccount(Name),
    /// Tells every host that an account was erased. The mere lack of a record does not show that:
    /// the catalogue may have been restored to a time before the account was created.
    Erased(AccountId),
    /// Removes that mark, once every host has obeyed it.
    RemoveErased(AccountId),
    /// Sets or lifts an account's protection. Write the account with it, so that a deletion that
    /// was planned meanwhile is planned again.
    Protection {
        /// The account.
        id: AccountId,
        /// What its document says.
        is_protected: bool,
    },
    /// Creates or replaces a host.
    Host(Host),
    /// Forgets a host.
    RemoveHost(String),
    /// Sets or removes the load of the host with this name.
    Load(String, Option<HostLoad>),
    /// Sets or removes the footprint of an account.
    Footprint(AccountId, Option<Footprint>),
    /// Sets or removes a part of the [service records](crate::service_record).
    Figures {
        /// The key.
        key: String,
        /// The value.
        json: Option<Vec<u8>>,
    },
}

impl Contents {
    /// The key of the service's record.
    pub const SERVICE: &str = SERVICE;
    /// The start of the keys of all accounts.
    pub const ACCOUNTS: &str = ACCOUNTS;

    /// The account of this name, in any phase.
    #[must_use]
    pub fn account(&self, name: &str) -> Option<&Arc<Account>> {
        self.accounts.get(name)
    }

    /// The account with this id, in any phase.
    #[must_use]
    pub fn account_by_id(&self, id: AccountId) -> Option<&Arc<Account>> {
        self.by_id.get(&id)
    }

    /// All accounts, in the order of their names.
    pub fn accounts(&self) -> impl ExactSizeIterator<Item = &Arc<Account>> {
        self.accounts.values()
    }

    /// The move of the default backend, if one is under way.
    #[must_use]
    pub fn relocation(&self) -> Option<&Relocation> {
        self.service.as_ref()?.relocation.as_ref()
    }

    /// The footprint of an account, which is empty if nothing is known.
    #[must_use]
    pub fn footprint(&self, id: AccountId) -> Footprint {
        self.footprints.get(&id).map(|it| Footprint::clone(it)).unwrap_or_default()
    }

    /// The load of that very process of `host`. `None` if its release publishes none.
    #[must_use]
    pub fn load_of(&self, host: &Host) -> Option<&HostLoad> {
        self.loads.get(&host.name).filter(|load| load.process == host.process)
    }

    /// True if `earlier` is known to have the same accounts. It takes no time.
    #[must_use]
    pub fn has_same_accounts(&self, earlier: &Self) -> bool {
        self.by_id.ptr_eq(&earlier.by_id)
    }

    pub(crate) const fn edits(&self) -> &Edits {
        &self.edits
    }

    /// True if an account that has not changed is [placed](crate::placement) as it was `earlier`.
    #[must_use]
    pub fn places_like(&self, earlier: &Self) -> bool {
        self.hosts == earlier.hosts
            && self.exclusions == earlier.exclusions
            && self.service == earlier.service
            && self.processes_with_load().eq(earlier.processes_with_load())
            && (self.footprints.ptr_eq(&earlier.footprints)
                || self.declines().eq(earlier.declines()))
    }

    /// True if only measurements have changed since `earlier`, and nobody has new work for that.
    #[must_use]
    pub fn has_same_records(&self, earlier: &Self) -> bool {
        Arc::ptr_eq(&self.erased, &earlier.erased)
            && self.has_same_accounts(earlier)
            && self.places_like(earlier)
    }

    fn processes_with_load(&self) -> impl Iterator<Item = (&String, u64)> {
        self.loads.iter().map(|(name, load)| (name, load.process))
    }

    fn declines(&self) -> impl Iterator<Item = (&AccountId, &Vec<String>)> {
        let all = self.footprints.iter().map(|(id, footprint)| (id, &footprint.declined_by));
        all.filter(|(_, hosts)| !hosts.is_empty())
    }

    /// True if the account with this id is being erased, or has been.
    #[must_use]
    pub fn is_erased(&self, id: AccountId) -> bool {
        let is_erasing = |account: &Arc<Account>| account.phase == Phase::Erasing;
        self.erased.contains(&id) || self.account_by_id(id).is_some_and(is_erasing)
    }

    /// The accounts that have a [mark](Change::Erased) of their erasure.
    #[must_use]
    pub fn erased(&self) -> &BTreeSet<AccountId> {
        &self.erased
    }

    /// True if these contents have the record that `change` writes.
    #[must_use]
    pub fn has_record_of(&self, change: &Change) -> bool {
        match change {
            Change::Service(_) => self.service.is_some(),
            Change::Account(account) => self.accounts.contains_key(account.name()),
            Change::RemoveAccount(name) => self.accounts.contains_key(name),
            Change::Erased(id) | Change::RemoveErased(id) => self.erased.contains(id),
            Change::Load(name, _) => self.loads.contains_key(name),
            Change::Footprint(id, _) => self.footprints.contains_key(id),
            Change::Protection { id, .. } => self.protected.contains(id),
            Change::Figures { .. } => false,
            Change::Host(Host { name, .. }) | Change::RemoveHost(name) => {
                self.hosts.contains_key(name)
            }
        }
    }

    /// True if `change` declares other client certificates or CAs than its account has.
    #[must_use]
    pub fn is_trust_changed_by(&self, change: &Change) -> bool {
        let Change::Account(account) = change else { return false };
        match self.accounts.get(account.name()) {
            Some(known) => known.document.clients != account.document.clients,
            None => account.document.clients != Clients::default(),
        }
    }

    /// Takes in that `key` now has `value`, or was deleted. A key of a kind that this program does
    /// not know is ignored, so that a later release can add some.
    pub fn set(&mut self, key: &str, value: Option<&[u8]>) {
        if let Some(id) = key.strip_prefix(PROTECTED).and_then(AccountId::parse) {
            return self.set_protection(id, value.is_some());
        }
        self.remove(key);
        let Some(value) = value else { return };
        if let Err(error) = self.insert(key, value) {
            // serde's own message may quote the value, which has keys in it.
            let reason = format!("unexpected content at byte {}", error.column());
            self.unreadable.insert(key.to_owned(), reason);
        }
    }

    /// Makes a change as the store would.
    pub fn apply(&mut self, change: &Change) {
        self.set(&change.key(), change.value().as_deref());
    }

    fn set_protection(&mut self, id: AccountId, is_protected: bool) {
        let protected = Arc::make_mut(&mut self.protected);
        if is_protected {
            protected.insert(id);
        } else {
            protected.remove(&id);
        }
        if let Some(account) = self.by_id.get(&id) {
            self.insert_account(Account::clone(account));
        }
    }

    fn insert_account(&mut self, mut account: Account) {
        account.document.is_protected = self.protected.contains(&account.id);
        let account = Arc::new(account);
        self.edits.push(account.id);
        self.by_id.insert_mut(account.id, Arc::clone(&account));
        self.accounts.insert_mut(account.name().clone(), account);
    }

    fn remove(&mut self, key: &str) {
        self.unreadable.remove(key);
        if key == SERVICE {
            self.service = None;
        } else if let Some(name) = key.strip_prefix(HOSTS) {
            self.hosts.remove(name);
        } else if let Some(name) = key.strip_prefix(LOADS) {
            self.loads.remove(name);
        } else if let Some(id) = key.strip_prefix(FOOTPRINTS).and_then(AccountId::parse) {
            self.footprints.remove_mut(&id);
        } else if let Some(id) = key.strip_prefix(ERASED).and_then(AccountId::parse) {
            Arc::make_mut(&mut self.erased).remove(&id);
        } else if let Some(name) = key.strip_prefix(ACCOUNTS)
            && let Some(account) = self.accounts.get(name)
        {
            self.edits.push(account.id);
            self.by_id.remove_mut(&account.id);
            self.accounts.remove_mut(name);
        }
    }

    fn insert(&mut self, key: &str, value: &[u8]) -> serde_json::Result<()> {
        if key == SERVICE {
            self.service = Some(serde_json::from_slice(value)?);
        } else if let Some(name) = key.strip_prefix(HOSTS) {
            self.hosts.insert(name.to_owned(), serde_json::from_slice(value)?);
        } else if let Some(name) = key.strip_prefix(LOADS) {
            // These two are measured anew, so a record that cannot be read may be replaced.
            self.loads.insert(name.to_owned(), serde_json::from_slice(value).unwrap_or_default());
        } else if let Some(id) = key.strip_prefix(FOOTPRINTS).and_then(AccountId::parse) {
            self.footprints.insert_mut(id, serde_json::from_slice(value).unwrap_or_default());
        } else if let Some(id) = key.strip_prefix(ERASED).and_then(AccountId::parse) {
            Arc::make_mut(&mut self.erased).insert(id);
        } else if key.starts_with(ACCOUNTS) {
            self.insert_account(serde_json::from_slice(value)?);
        }
        Ok(())
    }
}

impl Change {
    /// The change that creates or replaces `account`.
    #[must_use]
    pub fn account(account: Account) -> Self {
        Self::Account(Box::new(account))
    }

    /// The key that it writes.
    #[must_use]
    pub fn key(&self) -> String {
        match self {
            Self::Service(_) => SERVICE.to_owned(),
            Self::Account(account) => format!("{ACCOUNTS}{}", account.name()),
            Self::RemoveAccount(name) => format!("{ACCOUNTS}{name}"),
            Self::Erased(id) | Self::RemoveErased(id) => format!("{ERASED}{id}"),
            Self::Load(name, _) => format!("{LOADS}{name}"),
            Self::Footprint(id, _) => format!("{FOOTPRINTS}{id}"),
            Self::Figures { key, .. } => key.clone(),
            Self::Protection { id, .. } => format!("{PROTECTED}{id}"),
            Self::Host(Host { name, .. }) | Self::RemoveHost(name) => format!("{HOSTS}{name}"),
        }
    }

    /// The value that it writes; `None` if it deletes the key.
    #[must_use]
    pub fn value(&self) -> Option<Vec<u8>> {
        let json = match self {
            Self::Service(service) => serde_json::to_vec(service),
            Self::Account(account) => serde_json::to_vec(account),
            Self::Host(host) => serde_json::to_vec(host),
            Self::Load(_, load) => serde_json::to_vec(load.as_ref()?),
            Self::Footprint(_, footprint) => serde_json::to_vec(footprint.as_ref()?),
            Self::Figures { json, .. } => return json.clone(),
            Self::Erased(_) | Self::Protection { is_protected: true, .. } => Ok(b"{}".to_vec()),
            Self::Protection { is_protected: false, .. } => return None,
            Self::RemoveAccount(_) | Self::RemoveHost(_) | Self::RemoveErased(_) => return None,
        };
        Some(json.expect("records have only strings as keys"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Document;

    /// As format 1 stores it. Every later release must read this.
    const STORED: &str = r#"{"id":"00000000000000ff","document":{"name":"shop",
        "clients":{"certificates":[],"ca":null,"names":[]},"quota_bytes":1024,
        "throughput":{"floor":100,"ceiling":500},"copies":2,"regions":["west"],
        "retention":{"history_seconds":3600,"backup_seconds":null,"deleted_seconds":60}},
        "created":7,"phase":{"is":"deleted","at":8,"erase_at":68},"is_founded":true,
        "authorities":[{"certificate":"C","key":"K"}],"key":{"secret":"S","came_late":false}}"#;

    #[test]
    fn a_record_of_format_1_is_read_and_written_whole() {
        let mut contents = Contents::default();
        contents.set("accounts/shop", Some(STORED.as_bytes()));

        let account = contents.account_by_id(AccountId(255)).unwrap();
        assert_eq!(account.phase, Phase::Deleted { at: 8, erase_at: 68, waited: 0 });
        let written = Change::account(Account::clone(account)).value().unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), STORED.replace(['\n', ' '], ""));
    }

    #[test]
    fn the_fields_for_backends_suspensions_and_rotations_are_read_and_written_whole() {
        let account = STORED
            .replace(r#""names":[]"#, r#""names":[],"passwords":true"#)
            .replace(r#"["west"],"#, r#"["west"],"backend":"b","#)
            .replace(
                r#""is_founded""#,
                r#""place":{"backend":"a","others":["b"],"stays":[{"backend":"c","until":9}]},
                "is_founded""#,
            )
            .replace(r#""K"}],"#, r#""K"}],"revoked_serials":["4d01"],"is_suspended":true,"#);
        let service = r#"{"format":1,"authority":{"certificate":"C","key":"K"},
            "rotation":{"begun":{"certificate":"D","key":"L"}},"trust_changes":1,
            "relocation":{"from":"F","to":"T"},"databases":{"a":{"id":"I","addresses":["A"]}}}"#;
        let mut contents = Contents::default();
        contents.set("accounts/shop", Some(account.as_bytes()));
        contents.set("service", Some(service.as_bytes()));

        let written = [
            Change::account(Account::clone(contents.account("shop").unwrap())),
            Change::Service(Service::clone(contents.service.as_ref().unwrap())),
        ];
        let written = written.map(|change| String::from_utf8(change.value().unwrap()).unwrap());
        assert_eq!(written, [&account, service].map(|stored| stored.replace(['\n', ' '], "")));
    }

    #[test]
    fn a_protection_outlasts_a_record_that_is_written_without_it() {
        let id = AccountId(255);
        let mut contents = Contents::default();
        for is_protected in [true, false, true] {
            contents.apply(&Change::Protection { id, is_protected });
            contents.set("accounts/shop", Some(STORED.as_bytes()));
            assert_eq!(contents.account("shop").unwrap().document.is_protected, is_protected);
        }

        contents.set("protected/00000000000000ff", None);
        assert!(!contents.account_by_id(id).unwrap().document.is_protected);
    }

    #[test]
    fn a_host_is_read_and_written_with_and_without_its_optional_fields() {
        let plain = r#"{"name":"h","peer_url":"P","client_urls":["C"],"region":"west",
            "version":"V","process":7,"presence":"up","is_drained":false}"#;
        let full = plain.replace('}', r#","is_observer":true,"detour_ms":70}"#);

        for (stored, expected) in [(plain, (false, None)), (&*full, (true, Some(70)))] {
            let mut contents = Contents::default();
            contents.set("hosts/h", Some(stored.as_bytes()));
            let host = Host::clone(&contents.hosts["h"]);
            assert_eq!((host.is_observer, host.detour_ms), expected);

            let written = Change::Host(host).value().unwrap();
            assert_eq!(String::from_utf8(written).unwrap(), stored.replace(['\n', ' '], ""));
        }
    }

    #[test]
    fn footprints_and_loads_are_read_and_written_whole() {
        let footprint = r#"{"size":{"bytes":9,"keys":2},"data_memory":7,"client_memory":3,
            "first_memory":5,"declined_by":["h"],"trial":8,"failed_trials":1}"#;
        let load = r#"{"process":8,"room":64,"claimed":4,"units":30,"is_congested":true}"#;
        let mut contents = Contents::default();
        contents.set("footprints/00000000000000ff", Some(footprint.as_bytes()));
        contents.set("loads/h", Some(load.as_bytes()));

        let written = [
            Change::Footprint(AccountId(255), Some(contents.footprint(AccountId(255)))),
            Change::Load("h".to_owned(), contents.loads.get("h").copied()),
        ];
        let written = written.map(|change| String::from_utf8(change.value().unwrap()).unwrap());
        assert_eq!(written, [footprint, load].map(|stored| stored.replace(['\n', ' '], "")));
    }

    #[test]
    fn of_the_measurements_only_those_that_steer_the_placement_are_news() {
        let id = AccountId(255);
        let mut earlier = Contents::default();
        earlier.set("accounts/shop", Some(STORED.as_bytes()));
        earlier.apply(&Change::Load("h".into(), Some(HostLoad::default())));

        let load = |load| Change::Load("h".into(), Some(load));
        let footprint = |footprint| Change::Footprint(id, Some(footprint));
        for (change, is_news) in [
            (Change::Figures { key: "uptime/default/1".into(), json: Some(Vec::new()) }, false),
            (load(HostLoad { units: 9, ..HostLoad::default() }), false),
            (load(HostLoad { process: 9, ..HostLoad::default() }), true),
            (footprint(Footprint { data_memory: 9, ..Footprint::default() }), false),
            (footprint(Footprint { declined_by: vec!["h".into()], ..Footprint::default() }), true),
            (Change::Host(Host::named("h")), true),
            (Change::Protection { id, is_protected: true }, true),
            (Change::RemoveAccount("shop".parse().unwrap()), true),
            (Change::Erased(id), true),
        ] {
            let mut contents = earlier.clone();
            contents.apply(&change);
            assert_eq!(!contents.has_same_records(&earlier), is_news, "{change:?}");
        }
    }

    #[test]
    fn an_account_counts_as_erased_only_if_the_catalogue_says_so() {
        let mut contents = Contents::default();
        assert!(!contents.is_erased(AccountId(255)));

        contents.set("erased/00000000000000ff", Some(b"{}"));
        assert!(contents.is_erased(AccountId(255)));
        assert_eq!(Change::Erased(AccountId(255)).key(), "erased/00000000000000ff");

        contents.apply(&Change::RemoveErased(AccountId(255)));
        assert!(contents.erased().is_empty());
    }

    #[test]
    fn an_unreadable_record_takes_only_its_own_account_away() {
        let mut contents = Contents::default();
        for name in ["a", "b"] {
            contents.apply(&Change::account(Account::new(Document::new(name.parse().unwrap()), 0)));
        }
        let id = contents.account("a").unwrap().id;

        contents.set("accounts/a", Some(br#"{"id":"a secret"}"#));
        assert!(contents.account("a").is_none() && contents.account_by_id(id).is_none());
        assert!(contents.account("b").is_some());
        assert!(!contents.unreadable["accounts/a"].contains("secret"));
    }
}
