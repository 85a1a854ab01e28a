//! The key browser. Each call checks the permission for its range, then reads a pinned view on a
//! blocking thread.

mod changes;
mod describe;
mod history;
mod kubernetes;
mod listing;
mod secret;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use describe::{Audience, Describer};
use engine::{Clock, SystemClock};
use grpc::{Code, Status};
use listing::Listing;
pub(super) use listing::prefix_range;
use serde::Serialize;
use serde_json::Value;
use state::{KeyRange, Refusal};
use tokio::sync::Semaphore;

use super::call::{Arguments, to_json};
use super::caller::Caller;

/// The part of a value that one call sends.
const MAX_VALUE_BYTES: usize = 4 << 20;

#[derive(Serialize)]
struct ValuePart {
    /// The size of the whole value.
    bytes: usize,
    /// Null for a secret that was not asked for.
    base64: Option<String>,
}

/// Runs one read at a time, so that browsing never takes more than one core from clients.
pub(super) struct KeyBrowser(Arc<Semaphore>);

impl Default for KeyBrowser {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }
}

impl KeyBrowser {
    /// One page of the keys and folders under a prefix, or of the keys that contain a text.
    pub(super) async fn list(&self, caller: &Caller<'_>, call: Arguments) -> Result<Value, Status> {
        let prefix = call.key("prefix");
        let range = listing::narrow(prefix_range(&prefix), call.key("from"), call.key("end"));
        let view = caller.view(&range).await?;
        self.scan(move || {
            let listing = Listing::new(&view, range, call.revision(), call.key("start"))?;
            match call.text("find") {
                "" => Ok(listing.folder(prefix.len())?),
                text => Ok(listing.search(text)?),
            }
        })
        .await
    }

    /// The latest changes under a prefix, deletions included.
    pub(super) async fn changes(
        &self,
        caller: &Caller<'_>,
        call: Arguments,
    ) -> Result<Value, Status> {
        let range = prefix_range(&call.key("prefix"));
        let range = listing::narrow(range, call.key("from"), call.key("end"));
        let view = caller.view(&range).await?;
        let engine = caller.services.engine.clone();
        let audience = audience(caller);
        let query = changes::Query::new(range, &call, SystemClock::new().wall());
        self.scan(move || Ok(query.run(Describer::new(&view, engine.provenance(), &audience))))
            .await
    }

    /// The versions of one key.
    pub(super) async fn history(
        &self,
        caller: &Caller<'_>,
        call: Arguments,
    ) -> Result<Value, Status> {
        let key = call.key("key");
        let view = caller.view(&KeyRange::point(key.clone())).await?;
        let engine = caller.services.engine.clone();
        let audience = audience(caller);
        self.scan(move || {
            let describer = Describer::new(&view, engine.provenance(), &audience);
            Ok(history::of_key(describer, &key, call.revision())?)
        })
        .await
    }

    /// One value, from the byte `offset` on. A secret stays on the server unless the call says
    /// `reveal`. Only a value that is sent has a revision in the audit log.
    pub(super) async fn value(
        &self,
        caller: &Caller<'_>,
        call: Arguments,
    ) -> Result<Value, Status> {
        let range = KeyRange::point(call.key("key"));
        let view = caller.view(&range).await?;
        let key = range.key.clone();
        let revision = view.resolve(call.revision())?;
        let read = move || {
            let value = view.get_at(&key, revision)?.ok_or(Refusal::KeyNotFound)?.value;
            let value =
                value.try_read().map_err(|error| Status::new(Code::DataLoss, error.to_string()))?;
            let offset = call.number("offset").try_into().unwrap_or(usize::MAX);
            let rest = value.get(offset..).unwrap_or_default();
            let part = &rest[..rest.len().min(MAX_VALUE_BYTES)];
            let may_send = call.flag("reveal") || !secret::is_secret(&key, &value);
            let base64 = may_send.then(|| STANDARD.encode(part));
            Ok(ValuePart { bytes: value.len(), base64 })
        };
        let value = self.scan(read).await?;
        if value.base64.is_some() {
            caller.require_read(&range, revision).await?;
        }
        Ok(to_json(&value))
    }

    /// Runs `read` on a blocking thread when the reads before it have ended.
    pub(super) async fn scan<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, Status> + Send + 'static,
    ) -> Result<T, Status> {
        let permit = Arc::clone(&self.0).acquire_owned().await;
        let task = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read()
        });
        task.await.map_err(|error| Status::new(Code::Internal, error.to_string()))?
    }
}

fn audience(caller: &Caller<'_>) -> Audience {
    match caller.services.may_administer(&caller.context) {
        Ok(()) => Audience::Root(caller.services.engine.status().cluster),
        Err(_) => Audience::User,
    }
}
