//! S3 and Azure Blob Storage, through the clients of `object_store`.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt;
use journal::Object;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzure;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};

use super::transport::Transport;
use super::{Blob, Condition, Lifecycle, Page, Store, is_in_folder};
use crate::error::{Error, ErrorKind};
use crate::refusal::Refusal;

/// A client of `object_store` that sends its requests through `transport`.
pub(crate) struct LibraryStore {
    client: Client,
    transport: Transport,
}

enum Client {
    /// A bucket with Object Lock refuses writes without a checksum header, and some other stores
    /// refuse writes with one. So `with_checksums` is built from `builder` when the store demands
    /// it, and used from then on.
    S3 {
        plain: AmazonS3,
        builder: Box<AmazonS3Builder>,
        with_checksums: OnceLock<AmazonS3>,
    },
    Azure(MicrosoftAzure),
}

impl LibraryStore {
    pub(crate) fn s3(builder: AmazonS3Builder, transport: Transport) -> object_store::Result<Self> {
        let builder = Box::new(builder.with_http_connector(transport.clone()));
        let plain = builder.clone().build()?;
        let client = Client::S3 { plain, builder, with_checksums: OnceLock::new() };
        Ok(Self { client, transport })
    }

    pub(crate) const fn azure(client: MicrosoftAzure, transport: Transport) -> Self {
        Self { client: Client::Azure(client), transport }
    }

    fn client(&self) -> &dyn ObjectStore {
        match &self.client {
            Client::S3 { plain, with_checksums, .. } => with_checksums.get().unwrap_or(plain),
            Client::Azure(client) => client,
        }
    }

    /// Switches to writes with a checksum. False if the service has none.
    fn send_checksums(&self) -> Result<bool, Error> {
        let Client::S3 { plain, builder, with_checksums } = &self.client else { return Ok(false) };
        if with_checksums.get().is_none() {
            let builder = builder.clone().with_credentials(Arc::clone(plain.credentials()));
            let client = builder.with_checksum_algorithm(Checksum::SHA256).build()?;
            with_checksums.get_or_init(|| client);
        }
        Ok(true)
    }

    async fn write(&self, key: &str, bytes: Bytes, mode: PutMode) -> Result<(), Error> {
        self.client().put_opts(&path(key)?, bytes.into(), mode.into()).await?;
        Ok(())
    }
}

impl From<object_store::Error> for Error {
    fn from(error: object_store::Error) -> Self {
        match error {
            object_store::Error::NotImplemented { .. } => {
                Self::new(ErrorKind::Unsupported, error.to_string())
            }
            _ => Self::from_causes(&error),
        }
    }
}

/// Azure reports a failed delete inside the successful response to a batch, which the transport
/// does not see. The library keeps only the status line, as `... failed for key KEY: REASON (code:
/// STATUS)`.
fn failed_delete(error: object_store::Error, key: &str) -> Error {
    if matches!(error, object_store::Error::NotFound { .. }) {
        return Error::new(ErrorKind::NoKey, error.to_string());
    }

    let in_batch = |text: &str| {
        let line = text.split_once(&format!("failed for key {key}: "))?.1.strip_suffix(')')?;
        let (reason, status) = line.rsplit_once(" (code: ")?;
        Some(Refusal::parse(status.parse().ok()?, reason).of_store())
    };
    in_batch(&error.to_string()).unwrap_or_else(|| error.into())
}

fn path(key: &str) -> Result<Path, Error> {
    Path::parse(key).map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))
}

#[async_trait]
impl Store for LibraryStore {
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error> {
        let mode = match condition {
            Condition::Absent => PutMode::Create,
            Condition::Version(tag) => {
                PutMode::Update(UpdateVersion { e_tag: Some(tag), version: None })
            }
            Condition::Always => PutMode::Overwrite,
        };

        match self.write(key, bytes.clone(), mode.clone()).await {
            Err(error) if error.kind == ErrorKind::NeedsChecksum && self.send_checksums()? => {
                self.write(key, bytes, mode).await
            }
            result => result,
        }
    }

    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error> {
        let range = limit.map(|limit| (0..limit).into());
        let options = GetOptions { range, ..GetOptions::default() };
        let found = self.client().get_opts(&path(key)?, options).await?;
        let version = found.meta.e_tag.clone().unwrap_or_default();
        Ok(Blob { bytes: found.bytes().await?, version })
    }

    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        let listed = self.client().list_with_delimiter(Some(&path(prefix)?)).await?.objects;
        Ok(listed.into_iter().map(|o| Object { name: o.location.into(), size: o.size }).collect())
    }

    async fn list_page(&self, prefix: &str, token: Option<String>) -> Result<Page, Error> {
        let client: &dyn PaginatedListStore = match &self.client {
            Client::S3 { plain, .. } => plain,
            Client::Azure(client) => client,
        };
        let options = PaginatedListOptions {
            delimiter: Some("/".into()),
            page_token: token,
            ..PaginatedListOptions::default()
        };
        let page = client.list_paginated((!prefix.is_empty()).then_some(prefix), options).await?;

        let listed = page.result.objects.into_iter();
        Ok(Page {
            objects: listed.map(|o| Object { name: o.location.into(), size: o.size }).collect(),
            next: page.page_token.filter(|token| !token.is_empty()),
        })
    }

    async fn list_deep(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        let listed = self.client().list(Some(&path(prefix)?));
        let objects = listed.map_ok(|o| Object { name: o.location.into(), size: o.size });
        Ok(objects.try_collect().await?)
    }

    async fn lists(&self, key: &str) -> Result<bool, Error> {
        let Client::S3 { plain, .. } = &self.client else { return is_in_folder(self, key).await };

        // Unlike the library's other listings, this one takes a prefix that is no folder. Of all
        // keys with that prefix, the key itself comes first.
        let listed = plain.list_paginated(Some(key), PaginatedListOptions::default()).await?;
        Ok(listed.result.objects.iter().any(|object| object.location.as_ref() == key))
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        self.client().delete(&path(key)?).await.map_err(|error| failed_delete(error, key))
    }

    async fn authenticate(&self) -> Result<(), Error> {
        match &self.client {
            Client::S3 { plain, .. } => drop(plain.credentials().get_credential().await?),
            Client::Azure(client) => drop(client.credentials().get_credential().await?),
        }
        Ok(())
    }

    async fn lifecycle(&self) -> Lifecycle {
        self.transport.lifecycle()
    }

    fn may_miss(&self) -> bool {
        self.transport.may_miss()
    }

    fn is_receiving(&self) -> bool {
        self.transport.is_receiving()
    }

    fn name(&self) -> String {
        self.transport.server()
    }
}
