//! A statement of one session, which is prepared without a round trip of its own.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tokio_postgres::Client;
use tokio_postgres::types::{ToSql, Type};

/// A statement that is prepared beside its first use. Until then it is sent with its text, which
/// takes one round trip too. Clones share the preparation, so they belong to the same session.
#[derive(Clone, Debug)]
pub(crate) struct Statement(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    text: Cow<'static, str>,
    types: &'static [Type],
    prepared: OnceLock<tokio_postgres::Statement>,
    is_requested: AtomicBool,
}

impl Statement {
    pub(crate) fn new(text: impl Into<Cow<'static, str>>, types: &'static [Type]) -> Self {
        let is_requested = AtomicBool::new(false);
        Self(Arc::new(Shared { text: text.into(), types, prepared: OnceLock::new(), is_requested }))
    }

    pub(crate) fn text(&self) -> &str {
        &self.0.text
    }

    pub(crate) fn prepared(&self) -> Option<&tokio_postgres::Statement> {
        self.0.prepared.get()
    }

    /// Pairs `values` with the types of the parameters.
    pub(crate) fn typed<'a>(
        &self,
        values: &[&'a (dyn ToSql + Sync)],
    ) -> Vec<(&'a (dyn ToSql + Sync), Type)> {
        values.iter().copied().zip(self.0.types.iter().cloned()).collect()
    }

    /// Prepares the statement, unless an earlier call does. The request is sent at the first poll.
    pub(crate) async fn prepare(&self, client: &Client) -> Result<(), tokio_postgres::Error> {
        let Shared { text, types, prepared, is_requested } = &*self.0;
        if prepared.get().is_some() || is_requested.swap(true, Ordering::Relaxed) {
            return Ok(());
        }

        let _requested = Requested(is_requested);
        let statement = client.prepare_typed(text, types).await?;
        prepared.get_or_init(|| statement);
        Ok(())
    }
}

/// Lets a later use try again if this request fails or is dropped.
struct Requested<'a>(&'a AtomicBool);

impl Drop for Requested<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}
