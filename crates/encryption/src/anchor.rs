//! Keeps a large envelope out of most entries.
//!
//! A KMS plugin may add 32 KiB of annotations to a wrapped key, and needs them back to unwrap it.
//! Such an envelope is stored in an entry now and then, the *anchor*. The entries after it are
//! *references*: they name the anchor's slot, where a reader finds the envelope.
//!
//! A trim must therefore keep the anchor of every entry that stays, also of the entries that
//! another member is about to append. One rule lets it find them: an entry refers to an anchor only
//! if one of the [`ANCHOR_REACH`] slots before it is known to hold that anchor or a reference to
//! it. Every anchor that is still needed beyond a slot then shows in the few slots before that
//! slot.

use journal::{Journal, JournalError, Record, Slot};

use crate::data_key::{DataKey, KeyId};
use crate::entry::{Form, Sealed};

/// The greatest distance between two consecutive entries with the same anchor. Appending this many
/// entries without an anchor lets a trim remove all earlier ones. It is twice the appends that a
/// leader has in flight, and a part of the stored format: members must agree on it.
pub const ANCHOR_REACH: u64 = 8;
/// An envelope up to this size, not counting the key's name, is stored in every entry, in the form
/// that all versions read. Only a KMS makes larger ones.
const MAX_REPEATED_BYTES: usize = 1 << 10;
/// An anchor serves entries of this many times the size of its envelope. That bounds both the share
/// of envelopes in the journal and the entries that a trim leaves behind.
const BYTES_PER_ENVELOPE_BYTE: usize = 64;
/// The bytes of a reference besides its key's name and its clear text.
const REFERENCE_OVERHEAD: usize = 90;
const READ_BYTES: usize = 1 << 20;

/// Chooses the form of the entries that this process appends.
#[derive(Default)]
pub(crate) struct Anchors {
    /// All members can read anchors and references, and trim by the rule above.
    pub(crate) allowed: bool,
    newest: Option<Chain>,
}

/// A committed anchor of this process.
struct Chain {
    key: KeyId,
    anchor: Slot,
    /// The newest committed entry that is the anchor or refers to it.
    last: Slot,
    /// The bytes of the references that were made to it.
    bytes: usize,
}

impl Anchors {
    /// The form of an entry with `length` bytes of clear text.
    pub(crate) fn choose(&mut self, key: &DataKey, slot: Slot, length: usize) -> Form {
        if !self.allowed || key.envelope.len() - key.key_name.len() <= MAX_REPEATED_BYTES {
            return Form::Plain;
        }

        let budget = key.envelope.len() * BYTES_PER_ENVELOPE_BYTE;
        if let Some(chain) = &mut self.newest {
            chain.bytes =
                chain.bytes.saturating_add(length + key.key_name.len() + REFERENCE_OVERHEAD);
            let is_near = chain.last < slot && slot.0 - chain.last.0 <= ANCHOR_REACH;
            if chain.key == key.id && is_near && chain.bytes <= budget {
                return Form::Reference(chain.anchor);
            }
        }

        // A trim can leave an anchor behind, so a large entry does not become one.
        if length > budget { Form::Plain } else { Form::Anchor }
    }

    /// Notes that an entry of this process is committed. Only then can others rely on it: an append
    /// in flight may still lose its slot.
    pub(crate) fn note_committed(&mut self, key: KeyId, slot: Slot, form: Form) {
        let newest = self.newest.as_ref().map(|chain| chain.anchor);
        match (form, &mut self.newest) {
            (Form::Anchor, chain) if newest < Some(slot) => {
                *chain = Some(Chain { key, anchor: slot, last: slot, bytes: 0 });
            }
            (Form::Reference(anchor), Some(chain)) if chain.anchor == anchor => {
                chain.last = chain.last.max(slot);
            }
            _ => {}
        }
    }

    /// Makes no more references to the anchors so far.
    pub(crate) fn start_anew(&mut self) {
        if let Some(chain) = &mut self.newest {
            chain.bytes = usize::MAX;
        }
    }
}

/// The first slot that a trim must keep so that the entries from `before` on can be read.
pub async fn first_needed(stored: &dyn Journal, before: Slot) -> Result<Slot, JournalError> {
    let mut needed = before;
    let mut next = Slot(before.0.saturating_sub(ANCHOR_REACH).max(1));
    while next < before {
        let records = match stored.read(next, READ_BYTES).await {
            Err(JournalError::Trimmed { first }) => {
                next = first.max(next.next());
                continue;
            }
            records => records?,
        };

        let Some(last) = records.last() else {
            if stored.tail().await? <= next {
                break;
            }
            // Reads may lag. Trimming without these entries could remove an anchor.
            return Err(not_readable_yet(next));
        };
        next = last.slot.next();

        let anchors = records.iter().filter(|record| record.slot < before).filter_map(anchor_of);
        needed = anchors.fold(needed, Slot::min);
    }
    Ok(needed)
}

/// The first slot from `from` on that does not refer to an anchor below `first_stored`. A backend
/// may keep more than a trim asks for, and so keep references without their anchor.
pub(crate) async fn first_readable(
    stored: &dyn Journal,
    mut from: Slot,
    first_stored: Slot,
) -> Result<Slot, JournalError> {
    loop {
        let records = stored.read(from, READ_BYTES).await?;
        let Some(last) = records.last() else { return Ok(from) };

        let is_readable = |record: &&Record| anchor_of(record).is_none_or(|at| at >= first_stored);
        if let Some(record) = records.iter().find(is_readable) {
            return Ok(record.slot);
        }
        from = last.slot.next();
    }
}

pub(crate) fn not_readable_yet(slot: Slot) -> JournalError {
    JournalError::Unavailable(format!("the entry at slot {slot} is not readable yet"))
}

/// `None` also for a malformed entry, which is reported when it is decrypted.
fn anchor_of(record: &Record) -> Option<Slot> {
    Sealed::parse(record).ok()??.form.anchor(record.slot)
}

#[cfg(test)]
#[path = "anchor_tests.rs"]
mod tests;
