//! Names and kinds of items; see docs/internals/format.md.
//!
//! The size of a partition may be limited (20 GB in Azure Cosmos DB), so slots and chunks are
//! grouped in segments.

use serde::{Deserialize, Serialize};

use super::{Item, Name};
use crate::remote::Failure;
use crate::{JournalError, Nonce};

/// Longest name of a log, and of an object, as an id has it.
const MAX_NAME: usize = 200;
const MAX_OBJECT: usize = 1000;

/// A segment of slots, and one of chunks, as powers of two: 4,096 bodies of 1.4 MB and 64 of 60 MB
/// stay far below 20 GB also in base64.
const SEGMENT: u32 = 12;
const CHUNKS: u32 = 6;

/// The version of items that this program writes, and the newest that it reads.
const VERSION: u32 = 1;

/// The values of [`Item::kind`].
pub struct ItemKind;

impl ItemKind {
    /// A slot: its body.
    pub const BODY: u32 = 0;
    /// A slot whose body is stored in chunks: a pointer to them.
    pub const CHUNKS: u32 = 1;
    /// The end: the body is the successor's address. The slot counts as free.
    pub const END: u32 = 2;
    /// The log's [`Beginning`].
    pub const BEGINNING: u32 = 3;
    /// A chunk of a long body.
    pub const CHUNK: u32 = 4;
    /// The name, size and upload of an object.
    pub const OBJECT: u32 = 5;
    /// An upload in progress, or an object that is being deleted.
    pub const UPLOAD: u32 = 6;
    /// A chunk of an object.
    pub const PIECE: u32 = 7;
    /// The head of a partition of slots.
    pub const HEAD: u32 = 8;
}

/// The names of one log's items.
#[derive(Clone, Debug)]
pub struct Layout {
    log: String,
}

impl Layout {
    /// The number of slots in one partition.
    pub const SEGMENT_SLOTS: u64 = 1 << SEGMENT;

    /// The names for a log.
    ///
    /// # Errors
    /// When it has no name, or too long a one.
    pub fn new(log: &str) -> Result<Self, Failure> {
        let encoded = encode(log);
        if encoded.is_empty() || encoded.len() > MAX_NAME {
            let why = format!("{log:?} is no name of a log: it has 1 to {MAX_NAME} letters");
            return Err(JournalError::Occupied(why).into());
        }
        Ok(Self { log: encoded })
    }

    /// A slot's item.
    #[must_use]
    pub fn slot(&self, slot: u64) -> Name {
        Name::of_slot(self.segment(slot), slot)
    }

    /// The partition of a slot.
    pub(super) fn segment(&self, slot: u64) -> String {
        format!("{}/{}", self.log, slot >> SEGMENT)
    }

    /// The head of the partition that has `slot`.
    #[must_use]
    pub fn head(&self, slot: u64) -> Name {
        Name { partition: self.segment(slot), id: "head".into() }
    }

    /// The item that says where the log begins.
    #[must_use]
    pub fn beginning(&self) -> Name {
        Name { partition: format!("{}/mark", self.log), id: "mark".into() }
    }

    /// A chunk of a slot's body.
    #[must_use]
    pub fn chunk(&self, slot: u64, nonce: Nonce, chunk: u64) -> Name {
        Name { partition: self.chunks(slot), id: format!("{slot:020}.{:032x}.{chunk}", nonce.0) }
    }

    /// The partition of the chunks of a slot's body.
    pub(super) fn chunks(&self, slot: u64) -> String {
        format!("{}/part/{}", self.log, slot >> CHUNKS)
    }

    /// The partition of the records of objects, under slot 0, and of uploads, under slot 1.
    pub(super) fn objects(&self) -> String {
        format!("{}/objects", self.log)
    }

    pub(super) fn object(&self, name: &str) -> Result<Name, Failure> {
        let id = encode(name);
        if id.is_empty() || id.len() > MAX_OBJECT {
            let why = format!("{name:?} is no name of an object: it has 1 to {MAX_OBJECT} letters");
            return Err(JournalError::Unavailable(why).into());
        }
        Ok(Name { partition: self.objects(), id: format!("object.{id}") })
    }

    pub(super) fn upload(&self, upload: Nonce) -> Name {
        Name { partition: self.objects(), id: format!("upload.{:032x}", upload.0) }
    }

    pub(super) fn piece(&self, upload: Nonce, piece: u64) -> Name {
        Name { partition: self.pieces(upload), id: format!("{piece:08}") }
    }

    /// The partition of an object's chunks.
    pub(super) fn pieces(&self, upload: Nonce) -> String {
        format!("{}/object/{:032x}", self.log, upload.0)
    }
}

/// The slot after the last one of the segment that `slot` is in.
pub(super) const fn segment_end(slot: u64) -> u64 {
    ((slot >> SEGMENT) + 1) << SEGMENT
}

/// The slot after the last one whose chunks share a partition with those of `slot`.
pub(super) const fn chunks_end(slot: u64) -> u64 {
    ((slot >> CHUNKS) + 1) << CHUNKS
}

/// Escapes every byte except letters, digits and `.-_` as `~XX`. Ids appear in URLs, where `%XX`
/// would be decoded.
fn encode(name: &str) -> String {
    let mut text = String::new();
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b".-_".contains(&byte) {
            text.push(byte.into());
        } else {
            text += &format!("~{byte:02x}");
        }
    }
    text
}

/// Says whose log this is, and where it begins. Its item has the id `mark`, and messages call it
/// that.
///
/// A slot below `first` may have been deleted and then created again by a delayed request, so it
/// must be ignored; see `removal.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beginning {
    pub(super) version: u32,
    pub(super) cluster: String,
    /// The first slot that can be read.
    pub first: u64,
    /// Slots below this one have been deleted.
    pub removed: u64,
}

impl Beginning {
    pub(super) fn new(cluster: &str) -> Self {
        Self { version: VERSION, cluster: cluster.to_owned(), first: 1, removed: 1 }
    }

    /// Reads it from its item.
    ///
    /// # Errors
    /// When it is damaged, of a newer version or of another cluster.
    pub fn read(item: &Item, cluster: &str) -> Result<Self, Failure> {
        let beginning: Self = from_json(item, ItemKind::BEGINNING)?;
        if beginning.version > VERSION {
            let theirs = beginning.version;
            let why = format!(
                "the log was written by a newer version (its items are version {theirs}, ours \
                 {VERSION}): start the newer program"
            );
            return Err(JournalError::Occupied(why).into());
        }
        if beginning.cluster != cluster {
            let theirs = &beginning.cluster;
            let why = format!(
                "the journal is in use by another cluster ({theirs}; this one is {cluster}): use \
                 that cluster's --initial-cluster-token, or another prefix or container"
            );
            return Err(JournalError::Occupied(why).into());
        }
        if beginning.first == 0 || beginning.removed > beginning.first {
            return Err(damaged(item, "has an invalid range of slots"));
        }
        Ok(beginning)
    }
}

/// A [`Beginning`] as it was read, with the tag that makes its replacement conditional.
pub(super) struct TaggedBeginning {
    pub(super) beginning: Beginning,
    pub(super) tag: Option<String>,
}

/// The value in an item that holds JSON.
pub(super) fn from_json<T: for<'a> Deserialize<'a>>(item: &Item, kind: u32) -> Result<T, Failure> {
    if item.kind != kind {
        return Err(damaged(item, "is of another kind than its name says"));
    }
    serde_json::from_slice(&item.body).map_err(|why| damaged(item, &format!("is not ours: {why}")))
}

/// The error for a damaged item.
pub(super) fn damaged(item: &Item, what: &str) -> Failure {
    let Name { partition, id } = &item.name;
    let why = format!("item {id:?} of partition {partition:?} {what}; restore a backup");
    JournalError::Damaged(why).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_nothing_that_ids_do_not_take() {
        let layout = Layout::new("a/b c\\?#%ü").expect("a log");
        let names =
            [layout.slot(4097), layout.object("x/y#").expect("an object"), layout.beginning()];
        assert_eq!(names[0].partition, "a~2fb~20c~5c~3f~23~25~c3~bc/1");
        for name in names {
            assert!(!name.id.contains(['/', '\\', '?', '#', '%']), "{name:?}");
        }
        assert!(Layout::new("").is_err() && Layout::new(&"/".repeat(67)).is_err());
        assert!(layout.object("").is_err() && layout.object(&"x".repeat(1001)).is_err());
        assert_ne!(Layout::new("~2f").expect("a log").log, Layout::new("/").expect("a log").log);
    }
}
