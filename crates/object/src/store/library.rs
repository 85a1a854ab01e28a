//! S3 and Azure Blob Storage, through the clients of `object_store`.

use async_trait::async_trait;
use bytes::Bytes;
use journal::Object;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};

use super::transport::Transport;
use super::{Blob, Condition, Store};
use crate::error::{Error, Kind};

/// A client of `object_store` that sends its requests through `transport`.
pub(crate) struct LibraryStore {
    pub(crate) client: Box<dyn ObjectStore>,
    pub(crate) transport: Transport,
}

impl From<object_store::Error> for Error {
    fn from(error: object_store::Error) -> Self {
        match error {
            // Azure reports a missing blob inside the successful response to a batch of deletes.
            object_store::Error::NotFound { .. } => Self::new(Kind::NoKey, error.to_string()),
            object_store::Error::NotImplemented { .. } => {
                Self::new(Kind::Invalid, error.to_string())
            }
            _ => Self::from_causes(&error),
        }
    }
}

fn path(key: &str) -> Result<Path, Error> {
    Path::parse(key).map_err(|error| Error::new(Kind::Invalid, error.to_string()))
}

#[async_trait]
impl Store for LibraryStore {
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error> {
        let mode = match condition {
            Condition::Absent => PutMode::Create,
            Condition::Version(tag) => {
                PutMode::Update(UpdateVersion { e_tag: Some(tag), version: None })
            }
        };
        self.client.put_opts(&path(key)?, bytes.into(), mode.into()).await?;
        Ok(())
    }

    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error> {
        let range = limit.map(|limit| (0..limit).into());
        let options = GetOptions { range, ..GetOptions::default() };
        let found = self.client.get_opts(&path(key)?, options).await?;
        let version = found.meta.e_tag.clone().unwrap_or_default();
        Ok(Blob { bytes: found.bytes().await?, version })
    }

    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        let listed = self.client.list_with_delimiter(Some(&path(prefix)?)).await?.objects;
        Ok(listed.into_iter().map(|o| Object { name: o.location.into(), size: o.size }).collect())
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        Ok(self.client.delete(&path(key)?).await?)
    }

    fn name(&self) -> String {
        self.transport.server()
    }
}
