//! The head of a partition, with which an append and a search for the tail take one request each.
//!
//! A head names the last slots of its partition, and is only ever written in the batch that creates
//! the last of them. A *proven* head promises that the slot after those is free, and has always
//! been. So a reader takes the tail from it, and a writer whose batch has replaced it needs no
//! confirmation. Three rules keep that promise (invariant 79):
//!
//! 1. **Every slot is created with the head.** An earlier release does not do that, so heads are
//!    proven only when [no such writer is left](crate::Writers). Such a release may still seal the
//!    log, so a member that finds a seal deletes the head.
//! 2. **A head is proven only if it replaces, by its tag, the head of the entry before,** and that
//!    is proven itself or was confirmed by this writer. Any other batch may be a delayed one, which
//!    has found its slot deleted or the service gone back.
//! 3. **The head of a seal is not proven.**
//!
//! Without a proven head, everybody reads the slots and the log's beginning, as on a service
//! without batches. So a head may be deleted at any time. No clock takes part in this.

use bytes::{Buf, BufMut};

use super::layout::{ItemKind, segment_end};
use super::{Item, Name};
use crate::Nonce;
use crate::remote::{EntryId, KnownSlot};

/// The nonces that a head keeps. With them, its item stays below the 1 KB of the least charge.
const MAX_NONCES: usize = 16;

/// The content of a head's item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) is_proven: bool,
    /// The last slot that is taken.
    last: u64,
    /// The nonces of the slots up to `last`, the newest first. There is at least one.
    nonces: Vec<Nonce>,
    /// The tag of the head's item; `None` if there is no such item yet.
    pub(super) tag: Option<String>,
}

impl Head {
    /// A head that promises nothing, in place of the item with `tag`.
    pub(super) fn unproven(slot: &Item, tag: Option<String>) -> Self {
        Self { is_proven: false, last: slot.slot, nonces: vec![slot.nonce], tag }
    }

    /// The head that replaces this one, which must be proven or confirmed, when `slot` is created.
    /// `None` unless this one ends with `predecessor`, in the same partition.
    pub(super) fn followed_by(
        &self,
        slot: &Item,
        predecessor: EntryId,
        may_prove: bool,
    ) -> Option<Self> {
        let is_last = predecessor.slot.0 == self.last && predecessor.nonce == Some(self.nonces[0]);
        let nonces = std::iter::once(&slot.nonce).chain(&self.nonces).take(MAX_NONCES);
        (is_last && self.next() == Some(slot.slot)).then(|| Self {
            is_proven: may_prove && slot.kind != ItemKind::END,
            last: slot.slot,
            nonces: nonces.copied().collect(),
            tag: self.tag.clone(),
        })
    }

    /// The slot after the last one, unless that is in the next partition.
    fn next(&self) -> Option<u64> {
        (self.last + 1 < segment_end(self.last)).then_some(self.last + 1)
    }

    /// The tail, and the slots of those `known` entries that are recent enough. `None` unless the
    /// head proves the tail and has the newest of them: only the slots themselves can show a loss.
    pub(super) fn tail(&self, known: &[EntryId]) -> Option<(u64, Vec<KnownSlot>)> {
        if !self.is_proven {
            return None;
        }
        let tail = self.next()?;
        self.nonce_of(*known.last()?)?;

        let compare = |known: &EntryId| {
            Some(KnownSlot { known: *known, stored: Some(self.nonce_of(*known)?) })
        };
        let compared = Vec::from_iter(known.iter().filter_map(compare));
        let agrees = |it: &KnownSlot| it.known.nonce.is_none() || it.known.nonce == it.stored;
        compared.iter().all(agrees).then_some((tail, compared))
    }

    fn nonce_of(&self, entry: EntryId) -> Option<Nonce> {
        let age = usize::try_from(self.last.checked_sub(entry.slot.0)?).ok()?;
        self.nonces.get(age).copied()
    }

    /// The item has the slot 0, so that no query for entries finds it.
    pub(super) fn to_item(&self, name: Name) -> Item {
        let mut body = vec![u8::from(self.is_proven)];
        body.put_u64_le(self.last);
        self.nonces.iter().for_each(|nonce| body.put_u128_le(nonce.0));
        let nonce = self.nonces[0];
        let tag = self.tag.clone();
        Item { name, slot: 0, nonce, kind: ItemKind::HEAD, body: body.into(), tag }
    }

    /// `None` for an item that is no head of this version.
    pub(super) fn of_item(item: &Item) -> Option<Self> {
        let mut body = &item.body[..];
        let is_proven = body.try_get_u8().ok()? == 1;
        let last = body.try_get_u64_le().ok()?;
        let nonces = Vec::from_iter(std::iter::from_fn(|| body.try_get_u128_le().ok().map(Nonce)));
        let is_whole = item.kind == ItemKind::HEAD && body.is_empty() && !nonces.is_empty();
        let tag = Some(item.tag.clone()?);
        is_whole.then_some(Self { is_proven, last, nonces, tag })
    }
}
