//! Tells the members of this host what the catalogue says of their backends.

use std::sync::Arc;

use account::{AccountId, Change, Contents, Service, place};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use server::hosted::{Database, Locator, Relocating};
use server::start::StartError;

use crate::catalogue::{Catalogue, CatalogueError};

pub(crate) struct ByCatalogue(pub(crate) Arc<Catalogue>);

impl Locator for ByCatalogue {
    fn backends_of(&self, account: u64) -> Option<Vec<String>> {
        Some(self.0.contents().account_by_id(AccountId(account))?.place.all().cloned().collect())
    }

    fn relocation(&self) -> Option<Relocating> {
        let relocation = self.0.contents().relocation()?.clone();
        Some(Relocating { from: relocation.from, to: relocation.to })
    }

    fn database_of(&self, backend: &str) -> Option<Database> {
        let database = self.0.contents().service.as_ref()?.databases.get(backend)?.clone();
        Some(Database { id: database.id, addresses: database.addresses })
    }

    fn record<'a>(
        &'a self,
        backend: &'a str,
        database: Database,
        replaces: bool,
    ) -> BoxFuture<'a, Result<(), StartError>> {
        let database = place::Database { id: database.id, addresses: database.addresses };
        let plan = move |contents: &Contents| {
            let missing = || CatalogueError::Unavailable("it is being created".to_owned());
            let mut service = Service::clone(contents.service.as_ref().ok_or_else(missing)?);
            let is_new = service.databases.insert(backend.to_owned(), database.clone()).is_none();
            Ok((Vec::from_iter((is_new || replaces).then_some(Change::Service(service))), ()))
        };
        self.0.change::<_, CatalogueError>(plan).map_err(StartError::part).boxed()
    }

    fn has_unknown_address(&self, backend: &str) -> bool {
        let Some(database) = self.database_of(backend) else { return false };
        let contents = self.0.contents();
        addresses_in_use(&contents, backend).any(|address| !database.addresses.contains(address))
    }

    fn add_address<'a>(
        &'a self,
        backend: &'a str,
        known: &'a str,
        address: &'a str,
    ) -> BoxFuture<'a, Result<(), StartError>> {
        let plan = move |contents: &Contents| {
            let Some(mut service) = contents.service.as_deref().cloned() else {
                return Ok((Vec::new(), ()));
            };
            let database = service.databases.get_mut(backend);
            let Some(database) = database.filter(|it| it.addresses.iter().any(|it| it == known))
            else {
                return Ok((Vec::new(), ()));
            };

            // An address that no host has any more may be given to a copy one day.
            let in_use = Vec::from_iter(addresses_in_use(contents, backend));
            database.addresses.retain(|other| other != address && in_use.contains(&other));
            database.addresses.push(address.to_owned());
            let is_changed = contents.service.as_deref() != Some(&service);
            Ok((Vec::from_iter(is_changed.then_some(Change::Service(service))), ()))
        };
        self.0.change::<_, CatalogueError>(plan).map_err(StartError::part).boxed()
    }
}

/// The addresses that the running hosts have for a backend.
fn addresses_in_use<'a>(
    contents: &'a Contents,
    backend: &'a str,
) -> impl Iterator<Item = &'a String> {
    let running = contents.hosts.values().filter(|host| host.is_running());
    running.filter_map(move |host| host.backends.get(backend))
}

#[cfg(test)]
mod tests {
    use account::place;

    #[test]
    fn the_catalogue_and_the_settings_have_the_same_names_for_backends() {
        assert_eq!(place::DEFAULT, config::backends::DEFAULT_BACKEND);
        assert_eq!(place::NEXT, server::hosted::NEXT_BACKEND);
    }
}
