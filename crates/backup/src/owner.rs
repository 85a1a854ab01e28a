//! Binds an archive to one cluster.
//!
//! The cluster id cannot do that: a server that starts on an empty disk has the same one as before,
//! and its retention would delete the backups of the lost disk. So a random id is stored both in
//! the archive and in `local`, the objects that are kept with the journal. A restore from the
//! archive copies it to the new journal. Members of a cluster also note it in their data
//! directories, from which a repair gives it back to a database that has lost it.
//!
//! The owner keeps unrelated stores out. Copies and restores of a store share it, and
//! `write::applicant` decides among those.

use std::collections::BTreeSet;

use boxed::boxed;
use bytes::Bytes;
use journal::stored::{ARCHIVE_OWNER, ARCHIVE_URL};
use journal::{Object, Objects};

use crate::catalog::Catalog;
use crate::error::Error;
use crate::store::{Store, get, put};

/// The name of the object with the id.
const OWNER: &str = "owner";
/// The beginning of the name of a second object, which has the id in its name.
const LISTED: &str = "owner-";

/// The random id that a cluster shares with its archive and with the clusters that are restored
/// from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner(Bytes);

impl Owner {
    /// The owner of an archive; `None` if it is unused.
    ///
    /// # Errors
    /// The archive cannot be read.
    pub async fn of(store: &Store) -> Result<Option<Self>, Error> {
        match Self::stored(store).await? {
            Some(owner) => Ok(Some(owner)),
            None => Ok(Self::listed(store).await),
        }
    }

    /// The owner that the archive's object [`OWNER`] names.
    async fn stored(store: &Store) -> Result<Option<Self>, Error> {
        match get(store.objects(), OWNER).await {
            // The object is never written again, so a lifecycle rule moves it to a cold storage
            // class sooner or later.
            Err(error @ (Error::Unavailable(_) | Error::Refused(_))) => {
                let listed = Self::listed(store).await;
                listed.map(Some).ok_or_else(|| Error::Unavailable(error.to_string()))
            }
            found => Ok(found?.map(Self)),
        }
    }

    /// The owner that a listing shows, for when [`OWNER`] is unreadable or lost.
    async fn listed(store: &Store) -> Option<Self> {
        let mut ids = BTreeSet::new();
        let mut note = |object: Object| {
            ids.extend(object.name.strip_prefix(LISTED).map(str::to_owned));
        };
        store.scan(&mut note).await.ok()?;
        ids.first().filter(|_| ids.len() == 1).map(|only| Self::from_word(only))
    }

    /// Gives the id to a journal that was restored, or whose database has lost it. Changes nothing
    /// if the journal has used an archive since, because its id is then the newer one.
    ///
    /// # Errors
    /// `local` cannot be read or written.
    pub async fn return_to(&self, local: &dyn Objects) -> Result<(), Error> {
        if local.list().await?.iter().any(|object| object.name.starts_with(ARCHIVE_URL)) {
            return Ok(());
        }

        // This replaces the random id that a refused start may have left, which no archive knows.
        local.delete(ARCHIVE_OWNER).await?;
        put(local, ARCHIVE_OWNER, self.0.clone()).await
    }

    /// The id as one word, for a data directory.
    #[must_use]
    pub fn to_word(&self) -> String {
        String::from_utf8_lossy(&self.0).trim_end().to_owned()
    }

    /// Reads what [`Owner::to_word`] has written.
    #[must_use]
    pub fn from_word(word: &str) -> Self {
        Self(format!("{word}\n").into())
    }

    /// Lists an archive, unless it has another owner.
    ///
    /// # Errors
    /// It has, or it cannot be read.
    #[boxed]
    pub async fn catalog(&self, store: &Store) -> Result<Catalog, Error> {
        let catalog = store.catalog().await?;
        self.is_in(store).await?;
        Ok(catalog)
    }

    /// True if the archive has this owner, and false if it has none.
    ///
    /// # Errors
    /// [`Error::Foreign`] if it has another.
    pub(crate) async fn is_in(&self, store: &Store) -> Result<bool, Error> {
        match Self::stored(store).await? {
            Some(found) if found != *self => Err(Error::Foreign),
            found => Ok(found.is_some()),
        }
    }

    /// Checks that the archive has this owner, and takes it if it has none.
    ///
    /// Without conditional writes, two clusters can both succeed here. The later write wins then,
    /// and the other cluster notices before its next object, because it asks [`Owner::is_in`] each
    /// time.
    pub(crate) async fn claim(&self, store: &Store) -> Result<(), Error> {
        if self.is_in(store).await? {
            return Ok(());
        }
        if Self::listed(store).await.is_some_and(|listed| listed != *self) {
            return Err(Error::Foreign);
        }

        // A write to a name that exists counts as a success, so only reading tells who has won.
        put(store.objects(), OWNER, self.0.clone()).await?;
        if self.is_in(store).await? { Ok(()) } else { Err(Error::Missing(OWNER.to_owned())) }
    }

    /// Lists an archive that has this owner, and makes the id visible in its listings unless it is
    /// already.
    pub(crate) async fn list_in(&self, store: &Store) -> Result<Catalog, Error> {
        let name = format!("{LISTED}{}", self.to_word());
        let mut is_listed = false;
        let catalog = store.catalog_showing(&mut |object| is_listed |= object.name == name).await?;
        if !is_listed {
            put(store.objects(), &name, self.0.clone()).await?;
        }
        Ok(catalog)
    }

    /// The id among a cluster's `local` objects; `None` if it has never had an archive.
    ///
    /// # Errors
    /// `local` cannot be read.
    pub async fn known_to(local: &dyn Objects) -> Result<Option<Self>, Error> {
        Ok(get(local, ARCHIVE_OWNER).await?.map(Self))
    }

    /// The id of the cluster whose objects are `local`. It gets one if it has none.
    ///
    /// # Errors
    /// `local` cannot be read or written.
    #[boxed]
    pub async fn of_cluster(local: &dyn Objects) -> Result<Self, Error> {
        // Members that start together all offer an id. The first one stored counts for all of them.
        let random = format!("{:032x}\n", rand::random::<u128>()).into();
        Ok(Self(get_or_put(local, ARCHIVE_OWNER, &random).await?))
    }

    /// Tests and claims an archive that the cluster has not used under this `url`. Later starts
    /// leave that out, so that members can start during an outage.
    ///
    /// # Errors
    /// The archive is unusable or belongs to another cluster.
    #[boxed]
    pub async fn bind(&self, store: &Store, local: &dyn Objects, url: &str) -> Result<(), Error> {
        // Another cluster's archive is refused before the probe writes to it.
        self.is_in(store).await?;
        store.probe().await?;
        self.claim(store).await?;

        // This comes last, so that a start that has failed on the way repeats all of it.
        put(local, &bound_name(url), url.to_owned().into()).await
    }
}

/// True if [`Owner::bind`] has succeeded for `url` before.
///
/// # Errors
/// `local` cannot be read.
pub async fn is_bound(local: &dyn Objects, url: &str) -> Result<bool, Error> {
    Ok(get(local, &bound_name(url)).await?.is_some())
}

/// All URLs for which it has.
///
/// # Errors
/// `local` cannot be read.
#[boxed]
pub async fn bound_urls(local: &dyn Objects) -> Result<Vec<String>, Error> {
    let mut urls = Vec::new();
    for name in local.names().await?.iter().filter(|name| name.starts_with(ARCHIVE_URL)) {
        urls.extend(get(local, name).await?.map(|url| String::from_utf8_lossy(&url).into_owned()));
    }
    Ok(urls)
}

/// True if some cluster has claimed the archive or written to it. It only reads.
///
/// # Errors
/// The archive cannot be read.
#[boxed]
pub async fn is_used(store: &Store) -> Result<bool, Error> {
    let has_backup = async { store.catalog().await.is_ok_and(|it| it.require_backup().is_ok()) };
    Ok(Owner::of(store).await?.is_some() || has_backup.await)
}

/// The object beside the journal whose presence [`is_bound`] tests.
#[must_use]
pub fn bound_name(url: &str) -> String {
    format!("{ARCHIVE_URL}{:08x}", crc32c::crc32c(url.as_bytes()))
}

async fn get_or_put(objects: &dyn Objects, name: &str, value: &Bytes) -> Result<Bytes, Error> {
    if let Some(found) = get(objects, name).await? {
        return Ok(found);
    }
    put(objects, name, value.clone()).await?;
    get(objects, name).await?.ok_or_else(|| Error::Missing(name.to_owned()))
}
