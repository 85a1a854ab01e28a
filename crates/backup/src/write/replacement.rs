//! Keeps expired checkpoints until the one that replaces them is known to be whole.
//!
//! A restore that meets a damaged checkpoint starts from an older one. So if the oldest that stays
//! is damaged, the expired ones are the only way to the moments after it. They go when it does.

use super::context::Context;
use crate::catalog::Timeline;
use crate::contents;
use crate::error::Error;
use crate::name::{Content, Name};

/// Remembers its last result, because the same checkpoints may be expired for many rounds, and a
/// check downloads the whole state.
#[derive(Default)]
pub(super) struct ReplacementCheck {
    expired: Vec<Name>,
    is_whole: bool,
}

impl ReplacementCheck {
    /// True if the `expired` objects, which are in order, may be deleted.
    pub(super) async fn allows(
        &mut self,
        context: &Context,
        own: &Timeline,
        expired: &[Name],
    ) -> bool {
        let is_checkpoint = |name: &Name| matches!(name.content, Content::Checkpoint { .. });
        let expired: Vec<Name> = expired.iter().copied().filter(is_checkpoint).collect();
        if expired.is_empty() {
            return true;
        }

        if expired != self.expired {
            match is_replacement_whole(context, own, &expired).await {
                Ok(is_whole) => *self = Self { expired, is_whole },
                Err(error) => {
                    context.report("read a checkpoint before older ones are deleted", &error);
                    return false;
                }
            }
        }
        self.is_whole
    }
}

async fn is_replacement_whole(
    context: &Context,
    own: &Timeline,
    expired: &[Name],
) -> Result<bool, Error> {
    let store = &context.binding.store;
    let newest = own.newest_checkpoint();
    let oldest = own.checkpoints().iter().find(|it| expired.binary_search(&it.name()).is_err());
    let mut replacement = oldest.unwrap_or(newest);
    let mut checked = contents::check(store, replacement).await;

    // An old checkpoint may be in cold storage, or under a key that the member no longer has.
    // Nothing would ever expire then, so the newest has to do.
    if replacement.end != newest.end && is_unreadable(&checked) {
        let of_newest = contents::check(store, newest).await;
        // The first attempt may have met an outage that has ended since.
        checked = contents::check(store, replacement).await;
        if is_unreadable(&checked) {
            replacement = newest;
            checked = of_newest;
        }
    }

    // The result says nothing if the volume was replaced meanwhile.
    context.confirm().await?;
    let Err(error @ (Error::Damaged(_) | Error::Missing(_))) = &checked else {
        return checked.map(|()| true);
    };

    tracing::warn!(%error, "keeping expired backups until the damaged one after them expires too");
    if replacement.end == newest.end {
        context.set_lost(error);
    }
    Ok(false)
}

/// True if a check has shown neither that the checkpoint is whole nor that it is damaged.
fn is_unreadable(checked: &Result<(), Error>) -> bool {
    matches!(checked, Err(Error::Unavailable(_) | Error::Refused(_)))
}
