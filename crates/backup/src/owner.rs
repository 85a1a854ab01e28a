//! Binds an archive to one cluster.
//!
//! The cluster id cannot do that: a server that starts on an empty disk has the same one as before,
//! and its retention would delete the backups of the lost disk. So a random id is stored both in
//! the archive and in `local`, the objects that are kept with the journal. A restore from the
//! archive copies it to the new journal. Members of a cluster also note it in their data
//! directories, from which a repair gives it back to a database that has lost it.

use boxed::boxed;
use bytes::Bytes;
use journal::{INLINE_PREFIX, Object, Objects};

use crate::catalog::Catalog;
use crate::error::Error;
use crate::store::{Store, get, put};

/// The name of the object with the id.
const OWNER: &str = "owner";
/// The beginning of the name of a second object, which has the id in its name.
const LISTED: &str = "owner-";
/// The beginning of the name of an object beside the journal, one for each archive that it has
/// used.
const BOUND: &str = "url-";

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
        let unreadable = match get(store.objects(), OWNER).await {
            Err(error @ (Error::Unavailable(_) | Error::Refused(_))) => error,
            found => return Ok(found?.map(Self)),
        };

        // The object is never written again, so a lifecycle rule moves it to a cold storage class
        // sooner or later. It can then still be listed, which is why a second object has the id in
        // its name.
        let unreadable = Error::Unavailable(unreadable.to_string());
        let Ok(objects) = store.list().await else { return Err(unreadable) };
        let mut ids = objects.iter().filter_map(|object| object.name.strip_prefix(LISTED));
        match (ids.next(), ids.next()) {
            (Some(id), None) => Ok(Some(Self::from_word(id))),
            _ => Err(unreadable),
        }
    }

    /// Stores the id with a restored journal, which may then use the archive.
    ///
    /// # Errors
    /// `local` cannot be written.
    pub async fn copy_to(&self, local: &dyn Objects) -> Result<(), Error> {
        local.delete(&local_name()).await?;
        put(local, &local_name(), self.0.clone()).await
    }

    /// Gives the id back to a journal whose database has lost it. Changes nothing if the journal
    /// has used an archive since, because its id is then the newer one.
    ///
    /// # Errors
    /// `local` cannot be read or written.
    pub async fn return_to(&self, local: &dyn Objects) -> Result<(), Error> {
        let bound = format!("{INLINE_PREFIX}{BOUND}");
        if local.list().await?.iter().any(|object| object.name.starts_with(&bound)) {
            return Ok(());
        }

        // This replaces the random id that a refused start may have left, which no archive knows.
        self.copy_to(local).await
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
    /// [`Error::Refused`] if it has another.
    pub(crate) async fn is_in(&self, store: &Store) -> Result<bool, Error> {
        match Self::of(store).await? {
            Some(found) if found != *self => Err(foreign()),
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

        // A write to a name that exists counts as a success, so only reading tells who has won.
        put(store.objects(), OWNER, self.0.clone()).await?;
        if self.is_in(store).await? { Ok(()) } else { Err(Error::Missing(OWNER.to_owned())) }
    }

    /// Makes the id visible in listings of an archive that has this owner, unless it is already.
    pub(crate) async fn list_in(&self, store: &Store, objects: &[Object]) -> Result<(), Error> {
        let name = format!("{LISTED}{}", self.to_word());
        if objects.iter().any(|object| object.name == name) {
            return Ok(());
        }
        put(store.objects(), &name, self.0.clone()).await
    }
}

/// Returns the cluster's id. The first time that the cluster uses `url`, also tests and claims the
/// archive. Later calls make no request to the archive, so that members can start during an outage.
///
/// # Errors
/// The archive is unusable or belongs to another cluster.
#[boxed]
pub async fn bind(store: &Store, local: &dyn Objects, url: &str) -> Result<Owner, Error> {
    // Members that start together all offer an id. The first one stored counts for all of them.
    let random = format!("{:032x}\n", rand::random::<u128>()).into();
    let owner = Owner(get_or_put(local, &local_name(), &random).await?);
    if !is_bound(local, url).await? {
        // Another cluster's archive is refused before the probe writes to it.
        owner.is_in(store).await?;
        store.probe().await?;
        owner.claim(store).await?;

        // This comes last, so that a start that has failed on the way repeats all of it.
        put(local, &bound_name(url), url.to_owned().into()).await?;
    }
    Ok(owner)
}

/// True if [`bind`] has succeeded for `url` before.
///
/// # Errors
/// `local` cannot be read.
pub async fn is_bound(local: &dyn Objects, url: &str) -> Result<bool, Error> {
    Ok(get(local, &bound_name(url)).await?.is_some())
}

/// Tests that a cluster without an id could bind the archive. Leaves nothing behind.
///
/// # Errors
/// As [`bind`].
pub async fn check_unused(store: &Store) -> Result<(), Error> {
    check_unowned(store).await?;
    store.probe().await
}

/// The part of [`check_unused`] that only reads.
///
/// # Errors
/// The archive cannot be read, or has an owner.
pub async fn check_unowned(store: &Store) -> Result<(), Error> {
    match Owner::of(store).await? {
        Some(_) => Err(foreign()),
        None => Ok(()),
    }
}

fn local_name() -> String {
    format!("{INLINE_PREFIX}{OWNER}")
}

/// The object beside the journal whose presence [`is_bound`] tests.
#[must_use]
pub fn bound_name(url: &str) -> String {
    format!("{INLINE_PREFIX}{BOUND}{:08x}", crc32c::crc32c(url.as_bytes()))
}

async fn get_or_put(objects: &dyn Objects, name: &str, value: &Bytes) -> Result<Bytes, Error> {
    if let Some(found) = get(objects, name).await? {
        return Ok(found);
    }
    put(objects, name, value.clone()).await?;
    get(objects, name).await?.ok_or_else(|| Error::Missing(name.to_owned()))
}

fn foreign() -> Error {
    Error::Refused(
        "the archive is in use by another cluster: name another folder or prefix or, if this \
         cluster has lost its data, stop it and run `meridian restore` with this URL first"
            .to_owned(),
    )
}
