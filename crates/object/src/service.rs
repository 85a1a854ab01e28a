//! An object store that is reached without HTTP. The simulation provides one, and so runs all of
//! this crate above the transport: how responses are read, the retries, the journal and the
//! archive's objects.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use journal::{FailureSignal, JournalError, Object};
use tokio::runtime::Handle;

use crate::bucket::Bucket;
use crate::error::Error;
use crate::refusal::Refusal;
use crate::store::{Blob, Condition, Store};
use crate::{Address, BucketJournal, BucketObjects, Prefix};

/// An error response as S3 sends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorResponse {
    /// The HTTP status.
    pub status: u16,
    /// The error code in the body, such as `NoSuchKey`.
    pub code: &'static str,
}

/// The response of a [`Service`].
pub type Response<'a, T> = BoxFuture<'a, Result<T, ErrorResponse>>;

/// The requests of one client to one bucket.
pub trait Service: Send + Sync + 'static {
    /// Writes an object, or answers 412 if the condition does not hold.
    fn put(&self, key: String, bytes: Bytes, condition: Condition) -> Response<'_, ()>;

    /// Reads an object, or answers 404 with `NoSuchKey`.
    fn get(&self, key: String) -> Response<'_, Blob>;

    /// The objects directly below `prefix`, with their full keys.
    fn list(&self, prefix: String) -> Response<'_, Vec<Object>>;

    /// The objects of all levels below `prefix`, with their full keys.
    fn list_deep(&self, prefix: String) -> Response<'_, Vec<Object>>;

    /// Deletes an object if it exists.
    fn delete(&self, key: String) -> Response<'_, ()>;
}

/// As [`BucketJournal::open_for`]. Requests run on the caller's runtime.
///
/// # Errors
/// As [`BucketJournal::open`].
pub async fn open_journal(
    service: Arc<dyn Service>,
    cluster: &str,
    failure: FailureSignal,
) -> Result<BucketJournal, JournalError> {
    BucketJournal::open_in(bucket(service), crate::journal::options(cluster), failure).await
}

/// As [`BucketObjects::open`]. Requests run on the caller's runtime.
#[must_use]
pub fn open_objects(service: Arc<dyn Service>) -> BucketObjects {
    BucketObjects::new(&bucket(service))
}

/// As [`Prefix::open`]. Requests run on `runtime`.
#[must_use]
pub fn open_prefix(service: Arc<dyn Service>, address: &Address, runtime: &Handle) -> Prefix {
    Prefix(bucket_at(service, address.clone(), runtime))
}

fn bucket(service: Arc<dyn Service>) -> Bucket {
    let address = Address::parse("s3://simulated").expect("a valid address");
    bucket_at(service, address, &Handle::current())
}

fn bucket_at(service: Arc<dyn Service>, address: Address, runtime: &Handle) -> Bucket {
    let store: Arc<dyn Store> = Arc::new(ServiceStore(service));
    let connect = Box::new(move || Ok(Arc::clone(&store)));
    Bucket::new(address, runtime, connect).expect("connecting cannot fail")
}

struct ServiceStore(Arc<dyn Service>);

impl From<ErrorResponse> for Error {
    fn from(ErrorResponse { status, code }: ErrorResponse) -> Self {
        Refusal::parse(status, &format!("<Error><Code>{code}</Code></Error>")).of_store()
    }
}

#[async_trait]
impl Store for ServiceStore {
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error> {
        Ok(self.0.put(key.to_owned(), bytes, condition).await?)
    }

    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error> {
        let mut blob = self.0.get(key.to_owned()).await?;
        blob.bytes.truncate(limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX));
        Ok(blob)
    }

    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        Ok(self.0.list(prefix.to_owned()).await?)
    }

    async fn list_deep(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        Ok(self.0.list_deep(prefix.to_owned()).await?)
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        Ok(self.0.delete(key.to_owned()).await?)
    }

    fn name(&self) -> String {
        "a simulated store".to_owned()
    }
}
