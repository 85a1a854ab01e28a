//! Compares a store with its backup, without loading it.

use backup::{Catalog, Link};
use journal::file::{ReadOnlyDisk, Survey};
use journal::{Journal, JournalError, Slot};
use server::hosted::{Site, StoreName};
use server::member::MemberError;
use server::start::StartError;
use tokio::task::spawn_blocking;

/// Lists the catalogue's archive. `None` if there is none, or if it is away.
pub(crate) async fn of_catalogue(site: &Site) -> Option<Catalog> {
    site.catalogue_archive()?.catalog().await.ok()
}

/// True if the store's journal ends with one of `entries`, or is empty.
///
/// # Errors
/// If the journal cannot be read.
pub(crate) async fn ends_with(
    site: &Site,
    store: StoreName,
    entries: &[Link],
) -> Result<bool, MemberError> {
    let failed = |error: &dyn std::fmt::Display| StartError::part(error.to_string());
    let config = site.store_config(store);
    let found = if site.backends().is_shared(store) {
        journal_ends_with(&*site.open_journal(store).await?.journal, entries).await
    } else {
        // Opening a file journal would lock it, and a client's load would then fail.
        let folder = journal::stored::folder_of(&config.data_dir);
        let survey = move || Survey::of(&ReadOnlyDisk, &folder, &mut |_, _| {});
        let survey = spawn_blocking(survey).await.map_err(|error| failed(&error))?;
        let survey = survey.map_err(|error| failed(&error))?;
        match survey.stretches().pop().and_then(|last| survey.readable(last.start)) {
            Some(journal) => journal_ends_with(&journal, entries).await,
            None => Ok(true),
        }
    };
    Ok(found.map_err(|error| failed(&error))?)
}

async fn journal_ends_with(journal: &dyn Journal, entries: &[Link]) -> Result<bool, JournalError> {
    let last = Slot(journal.tail().await?.0 - 1);
    if last == Slot(0) {
        return Ok(true);
    }
    match journal.read(last, 1).await {
        // The newest entry that is archived is never trimmed.
        Err(JournalError::Trimmed { .. }) => Ok(false),
        records => Ok(records?.first().is_some_and(|it| entries.contains(&Link::from(it)))),
    }
}
