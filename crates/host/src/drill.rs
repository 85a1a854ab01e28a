//! The drill of a service: its catalogue, and then each account.
//!
//! The catalogue stays in memory. It has the keys of the service's CAs, so hosts on a copy of it
//! would pass for the real ones.

use std::path::Path;

use account::{Account, Contents, Name, Phase};
use backup::{Catalog, Restored, Selection, Store, Target};
use config::ArchiveUrl;
use observe::progress::Lines;
use offline::restore::StoreError;
use recovery::drill::{Drill, Recovered};
use server::archive;
use server::hosted::StoreName;

use crate::accounts::tenant::keys_of;
use crate::catalogue::read_all;

/// The `--service` of hosts that are given none.
pub const DEFAULT_NAME: &str = "meridian";

/// The archive of a service.
pub struct Service<'a> {
    url: &'a ArchiveUrl,
    name: &'a str,
    catalogue: Store,
}

impl<'a> Service<'a> {
    /// `None` if no `name` is given, and `url` has no catalogue under the default one.
    pub fn find(
        drill: &Drill<'_>,
        url: &'a ArchiveUrl,
        name: Option<&'a str>,
    ) -> Result<Option<Self>, backup::Error> {
        let is_named = name.is_some();
        let name = name.unwrap_or(DEFAULT_NAME);
        let backups = archive::of_hosted(url, &StoreName::Catalogue.token(name))?;
        let catalogue = Store::new(backups, drill.keys.clone());

        let listed = drill.runtime.block_on(catalogue.catalog());
        match listed.and_then(|listed| listed.require_backup()) {
            Ok(()) => Ok(Some(Self { url, name, catalogue })),
            Err(error) if is_named => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// The state of the catalogue, and its contents.
    pub fn read_catalogue(
        &self,
        drill: &Drill<'_>,
        selection: Selection,
        lines: &mut Lines<'_>,
    ) -> Result<(Restored, Contents), backup::Error> {
        if let Target::Revision(_) = selection.target {
            let why = "each account has revisions of its own: choose the state with --at";
            return Err(backup::Error::Refused(why.to_owned()));
        }
        let restored = lines.phase("reading the catalogue", |step| {
            drill.runtime.block_on(backup::restore(&self.catalogue, selection, step))
        })?;
        let contents = read_all(&restored.state.view());
        Ok((restored, contents))
    }

    fn archive_of(&self, drill: &Drill<'_>, account: &Account) -> Result<Store, backup::Error> {
        let keys = keys_of(account).encryption(drill.keys);
        let keys = keys.map_err(|error| backup::Error::Refused(error.to_string()))?;
        let token = StoreName::Account(account.id.0).token(self.name);
        let backups = archive::of_hosted(self.url, &token)?;
        Ok(Store::new(backups, keys).of_service(&self.catalogue))
    }

    /// Recovers one account into `folder`. `None` for one that had no data yet.
    pub fn recover(
        &self,
        drill: &Drill<'_>,
        account: &Account,
        target: Target,
        folder: Option<&Path>,
        lines: &mut Lines<'_>,
    ) -> Result<Option<Recovered>, StoreError> {
        let archive = self.archive_of(drill, account).map_err(|why| StoreError(why.to_string()))?;

        // The catalogue may lack its last second, in which an account was first used.
        let has_backup_of_target = |listed: Catalog| {
            let mut starts = listed.timelines().map(|timeline| timeline.start().time);
            listed.require_backup().is_ok()
                && !matches!(target, Target::Time(time) if starts.all(|start| start > time))
        };
        let listed = drill.runtime.block_on(archive.catalog());
        if !account.is_founded && !listed.is_ok_and(has_backup_of_target) {
            return Ok(None);
        }
        drill.recover(&archive, Selection { target, timeline: None }, folder, lines).map(Some)
    }
}

/// The backups of the account that has this `name` in the newest state of the catalogue.
pub fn archive_of_account(
    drill: &Drill<'_>,
    url: &ArchiveUrl,
    service: &str,
    name: &Name,
    lines: &mut Lines<'_>,
) -> Result<Store, backup::Error> {
    let service = Service::find(drill, url, Some(service))?.expect("a name was given");
    let (_, contents) = service.read_catalogue(drill, Selection::default(), lines)?;
    let Some(account) = accounts(&contents).find(|account| account.name() == name) else {
        let why = format!("the backup of the catalogue has no account {name}");
        return Err(backup::Error::Refused(why));
    };
    service.archive_of(drill, account)
}

/// The accounts that a recovery of the service must be able to bring back. A deleted one is among
/// them until it is erased, because after an undelete it is restored as any other.
pub fn accounts(contents: &Contents) -> impl Iterator<Item = &Account> {
    let is_wanted = |account: &&Account| account.phase != Phase::Erasing;
    contents.accounts().map(|account| &**account).filter(is_wanted)
}
