//! What an archived checkpoint consists of, which its first part tells.
//!
//! In a [packed](state::PackedCheckpoint) one, the only part is the manifest. It names packs that
//! came with it or with earlier checkpoints of its timeline. In a full one, the parts
//! are its bytes.

use std::time::Duration;

use bytes::Bytes;
use state::{Pack, PackedCheckpoint};

use crate::catalog::Checkpoint;
use crate::error::Error;
use crate::name::{Content, Name, Point};
use crate::store::{Store, Wanted};

/// A pack of this age is named by no further checkpoint. So the newest backup never depends on old
/// objects, which a bucket may have moved to cold storage, and values that were deleted from the
/// store leave the archive although their pack has others that live on.
pub(crate) const MAX_PACK_AGE: Duration = Duration::from_secs(7 * 24 * 3600);

/// True if a checkpoint at `user` may name a pack of the checkpoint at `owner`.
pub(crate) fn may_name(user: Point, owner: Point) -> bool {
    let age = user.time.0.checked_sub(owner.time.0).map(Duration::from_millis);
    user.timeline == owner.timeline && age.is_some_and(|age| age < MAX_PACK_AGE)
}

/// Reads and checks every object that `checkpoint` needs, one at a time.
pub(crate) async fn check(store: &Store, checkpoint: &Checkpoint) -> Result<(), Error> {
    let others: Vec<Name> = match Contents::read(store, checkpoint).await? {
        Contents::Full { .. } => checkpoint.part_names().skip(1).collect(),
        Contents::Packed(manifest) => manifest.objects.iter().map(|object| object.name).collect(),
    };
    for name in others {
        store.read(name).await?;
    }
    Ok(())
}

/// The form of a checkpoint.
pub(crate) enum Contents {
    Full { first_part: Bytes },
    Packed(Manifest),
}

/// The manifest of a packed checkpoint.
pub(crate) struct Manifest {
    pub(crate) packed: PackedCheckpoint,
    /// The object of each pack.
    pub(crate) objects: Vec<Wanted>,
}

impl Contents {
    pub(crate) async fn read(store: &Store, checkpoint: &Checkpoint) -> Result<Self, Error> {
        let name = checkpoint.first_part();
        let first_part = store.read(name).await?;
        if !PackedCheckpoint::is_manifest(&first_part) {
            return Ok(Self::Full { first_part });
        }

        let packed = PackedCheckpoint::decode(&first_part);
        let packed = packed.map_err(|error| Error::damaged(name, error))?;
        let object = |pack: &Pack| {
            let is_pack = |name: &Name| matches!(name.content, Content::Pack(_));
            let name = Name::parse(&pack.place.name).filter(is_pack)?;
            Some(Wanted { name, bytes: pack.place.bytes })
        };
        let objects = packed.packs.iter().map(object).collect::<Option<_>>();
        let objects = objects.ok_or_else(|| Error::damaged(name, "it names no packs"))?;
        Ok(Self::Packed(Manifest { packed, objects }))
    }

    /// The stored size of all that `checkpoint` needs.
    pub(crate) fn bytes(&self, checkpoint: &Checkpoint) -> u64 {
        match self {
            Self::Full { .. } => checkpoint.bytes,
            Self::Packed(manifest) => manifest.bytes(checkpoint),
        }
    }
}

impl Manifest {
    /// Returns `None` for a full checkpoint, of which it downloads next to nothing.
    pub(crate) async fn read(
        store: &Store,
        checkpoint: &Checkpoint,
    ) -> Result<Option<Self>, Error> {
        if store.has_first_version(checkpoint.first_part()).await? {
            return Ok(None);
        }
        match Contents::read(store, checkpoint).await? {
            Contents::Full { .. } => Ok(None),
            Contents::Packed(manifest) => Ok(Some(manifest)),
        }
    }

    /// The stored size of all that `checkpoint` needs.
    pub(crate) fn bytes(&self, checkpoint: &Checkpoint) -> u64 {
        let earlier = self.objects.iter().filter(|object| object.name.end != checkpoint.end);
        checkpoint.bytes + earlier.map(|object| object.bytes).sum::<u64>()
    }
}
