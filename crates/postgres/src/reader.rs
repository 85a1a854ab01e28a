//! Looks into a log without opening it as a journal, which would create its tables and its row.

use address::postgres::Address;
use boxed::boxed;
use tokio_postgres::types::Type;

use crate::failure::{Failure, FailureKind};
use crate::link::{Link, Purpose};
use crate::query::column;

/// Slot 0 holds no entry. A trim keeps the last row.
const ANY_ENTRY: &str = "SELECT 1 FROM meridian_journal WHERE log = $1 AND slot > 0 LIMIT 1";
const LOG: &str = "SELECT 1 FROM meridian_log WHERE log = $1";
const CHUNKS: &str = "SELECT c.data FROM meridian_object o JOIN meridian_chunk c ON c.log = o.log \
    AND c.upload = o.upload WHERE o.log = $1 AND o.name = $2 ORDER BY c.part";

/// One connection to the primary, which writes nothing. The caller limits the time of each call.
pub struct Reader {
    link: Link,
    log: String,
}

impl Reader {
    /// Connects in order to read the log named `log`, which need not exist.
    ///
    /// # Errors
    /// If no primary accepts a connection.
    #[boxed]
    pub async fn connect(address: &Address, log: &str) -> Result<Self, Failure> {
        Ok(Self { link: Link::open(address, Purpose::Inspection).await?, log: log.to_owned() })
    }

    /// True if an entry was ever appended.
    ///
    /// # Errors
    /// If the table exists and cannot be read.
    pub async fn has_entries(&self) -> Result<bool, Failure> {
        self.finds(ANY_ENTRY).await
    }

    /// True if the log has been opened before, so that opening it creates nothing.
    ///
    /// # Errors
    /// If the table exists and cannot be read.
    pub async fn exists(&self) -> Result<bool, Failure> {
        Ok(self.finds(LOG).await? || self.has_entries().await?)
    }

    async fn finds(&self, query: &str) -> Result<bool, Failure> {
        let client = self.link.client();
        let rows = client.query_typed(query, &[(&self.log, Type::TEXT)]).await;
        match rows.map_err(Failure::from) {
            Err(failure) if failure.kind == FailureKind::Absent => Ok(false),
            rows => Ok(!rows?.is_empty()),
        }
    }

    /// The contents of a small object; `None` if it is absent or empty.
    ///
    /// # Errors
    /// If the tables exist and cannot be read.
    pub async fn object(&self, name: &str) -> Result<Option<Vec<u8>>, Failure> {
        let client = self.link.client();
        let rows =
            client.query_typed(CHUNKS, &[(&self.log, Type::TEXT), (&name, Type::TEXT)]).await;
        let rows = match rows.map_err(Failure::from) {
            Err(failure) if failure.kind == FailureKind::Absent => return Ok(None),
            rows => rows?,
        };

        let mut contents = Vec::new();
        for row in &rows {
            contents.extend_from_slice(column::<&[u8]>(row, 0)?);
        }
        Ok((!contents.is_empty()).then_some(contents))
    }
}
