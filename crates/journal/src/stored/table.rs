//! Everything that is stored beside a journal. `docs/internals/format.md` has the contents.
//!
//! A row has the name and the crate that owns it, and then what a move, a restore, a repair and an
//! erasure do to it, in this order.

use super::{Name, OnErasure, OnMove, OnRepair, OnRestore, Place, Recorded, Stored};

/// Makes a constant for the text of each name, and `TABLE`.
macro_rules! table {
    ($($place:ident {$(
        $(#[$doc:meta])*
        $constant:ident = $pattern:ident($text:literal), $owner:ident:
            $moved:ident, $restored:ident, $repaired:ident $(($from:expr))?, $erased:ident;
    )*})*) => {
        $($($(#[$doc])* pub const $constant: &str = $text;)*)*

        /// All rows. Whoever takes a directory apart in this order leaves its identity until the
        /// rest of the member is gone.
        pub const TABLE: &[Stored] = &[$($(Stored {
            place: Place::$place,
            name: Name::$pattern($constant),
            owner: stringify!($owner),
            on_move: OnMove::$moved,
            on_restore: OnRestore::$restored,
            on_repair: OnRepair::$repaired $(($from))?,
            on_erasure: OnErasure::$erased,
        },)*)*];
    };
}

table! {
    Backend {
        /// The random identity of the store.
        STORE_ID = Is("store.id"), engine:
            Written, Removed, GivenBack(Recorded::StoreId), WithJournal;
        /// The cluster id of a store that has moved, which need not follow from its token.
        CLUSTER_ID = Begins("store.cluster."), server:
            Written, Removed, GivenBack(Recorded::ClusterId), WithJournal;
        /// The incarnation of the database for which the store has accounted.
        DATABASE = Begins("store.database."), engine: Written, Removed, Written, WithJournal;
        /// A random value by which a starting process shows that it uses this journal.
        PEER = Begins("store.peer."), engine: Left, Removed, Kept, WithJournal;
        /// The CAs that the members trust for their peers.
        AUTHORITIES = Is("store.authorities"), server: Carried, Removed, Kept, WithJournal;
        /// The address to which a move is being prepared.
        MOVE_TARGET = Is("store.next"), server: Left, Removed, Removed, WithJournal;
        /// The address, with its endpoint, of a bucket that the store is leaving or has left.
        MOVE_ORIGIN = Is("store.origin"), server: Written, Removed, Removed, WithJournal;
        /// The journal from which a move to this one has begun. No member starts while it is there.
        MOVE_SOURCE = Is("store.previous"), server: Written, Refused, Removed, WithJournal;
        /// The first revision of the last repair.
        REPAIR_NOTICE = Begins("store.timeline."), storage: Carried, Removed, Written, WithJournal;
        /// The content with which a timeline begins.
        BASE = Begins("store.base."), storage: Left, Removed, Written, WithJournal;
        /// The state at a slot, from which a member without a disk starts.
        SHARED_CHECKPOINT = Ends(".checkpoint"), storage: Written, Removed, Written, WithJournal;
        /// Records that shared checkpoints name.
        PACK = Ends(".pack"), storage: Left, Removed, Kept, WithJournal;
        /// The notice that a leader is sharing a checkpoint.
        SHARING = Ends(".sharing"), storage: Left, Removed, Kept, WithJournal;
        /// The report that a pack or a shared checkpoint is damaged.
        DAMAGE_REPORT = Ends(".damaged"), storage: Left, Removed, Kept, WithJournal;
        /// The encryption keys that a member has and needs.
        KEY_REPORT = Begins("keys."), encryption: Carried, Removed, Kept, WithJournal;
    }

    Binding {
        /// The id that the store shares with its archive.
        ARCHIVE_OWNER = Is("archive.owner"), backup:
            Carried, Kept, GivenBack(Recorded::ArchiveOwner), WithJournal;
        /// An archive that the store has used.
        ARCHIVE_URL = Begins("archive.url-"), backup: Carried, Kept, Kept, WithJournal;
        /// Where the timelines of the archive ended when the store was restored.
        ARCHIVE_ENDS = Is("archive.restored"), backup: Carried, Kept, Kept, WithJournal;
    }

    Member {
        /// Where the store has moved.
        MOVED = Is("moved"), offline: Written, Refused, Kept, WithFolder;
        /// The lock of a member of a shared journal, or of a host.
        LOCK = Is("lock"), offline: Left, Refused, Kept, WithFolder;
        /// The folder of the checkpoints and value files.
        CHECKPOINTS = Is("checkpoints"), storage: Left, Removed, Kept, WithFolder;
        /// The folder with the base of a timeline.
        BASES = Is("checkpoints.base"), storage: Left, Refused, Kept, WithFolder;
        /// The folder with the objects that bind a file journal to its archive.
        ARCHIVE = Is("archive"), backup: Written, Removed, Kept, WithFolder;
        /// The folder with the space that keeps a full disk usable.
        RESERVE = Is("reserve"), journal: Left, Refused, Kept, WithFolder;
        /// The store that the directory was last used with.
        STORE = Is("store"), offline: Written, Refused, Kept, WithFolder;
        /// The mark that the last start of a hosted member has found entries to be lost.
        DIVERGED = Is("DIVERGED"), server: Left, Refused, Kept, WithFolder;
        /// A segment of a file journal.
        SEGMENT = Ends(".journal"), journal: GoesWithFile, Removed, Kept, WithFolder;
        /// The lock of a file journal.
        JOURNAL_LOCK = Is("LOCK"), journal: Left, Removed, Kept, WithFolder;
        /// Whose directory it is.
        IDENTITY = Is("identity"), offline: Written, Removed, Kept, WithFolder;
    }

    Scratch {
        /// The file from which the next segment is made.
        SPARE_SEGMENT = Is("spare.tmp"), journal: GoesWithFile, Removed, Kept, WithFolder;
        /// A file that is written and then renamed.
        UNFINISHED = Ends(".unfinished"), offline: Left, Removed, Kept, WithFolder;
        /// The folder in which damaged files are made anew.
        HEALING = Is("checkpoints.healing"), storage: Left, Removed, Kept, WithFolder;
    }

    Directory {
        /// The mark of a restore that has not finished.
        RESTORING = Is("RESTORING"), offline: Left, Kept, Kept, WithFolder;
        /// The folder with what a restore has fetched from the archive.
        DOWNLOADS = Is("downloads"), offline: Left, Kept, Kept, WithFolder;
        /// The folder with the certificates of `--auto-tls`, as etcd has it.
        CERTIFICATES = Is("fixtures"), security: Left, Refused, Kept, WithFolder;
        /// The `--archive` that a host has last run with.
        LAST_ARCHIVE = Is("last-archive"), offline: Left, Refused, Kept, Kept;
        /// etcd's folder, or what keeps etcd out in its place.
        ETCD_MEMBER = Is("member"), offline: Left, Removed, Kept, WithFolder;
        /// What is about to take that place, or has just left it.
        NEXT_MEMBER = Is("member.next"), offline: Left, Refused, Kept, WithFolder;
        /// The file that keeps etcd out of a directory without [`ETCD_MEMBER`].
        ETCD_PROXY = Is("proxy"), offline: Left, Removed, Kept, WithFolder;
        /// The folder with the member's files while they move into `member` or out of it.
        REARRANGING = Is("rearranging"), offline: Left, Refused, Kept, WithFolder;
        /// etcd's folder after a conversion.
        ETCD_ORIGINAL = Is("etcd-original"), offline: Left, Refused, Kept, WithFolder;
        /// The folder in which a conversion builds Meridian's files.
        CONVERTING = Is("converting"), offline: Left, Refused, Kept, WithFolder;
        /// The folder that collects them on the way back.
        REVERTING = Is("reverting"), offline: Left, Refused, Kept, WithFolder;
        /// The name that this folder gets in the end.
        REVERTED = Begins("meridian-original"), offline: Left, Refused, Kept, WithFolder;
    }

    Checkpoints {
        /// The state at a slot.
        CHECKPOINT = Ends(".checkpoint"), storage: Left, Removed, Removed, WithFolder;
        /// The checksums and the parity of a checkpoint.
        PARITY = Ends(".parity"), storage: Left, Removed, Removed, WithFolder;
        /// A value file.
        VALUES = Ends(".values"), storage: Left, Removed, Removed, WithFolder;
        /// A copy of the keys of a value file.
        VALUE_KEYS = Ends(".keys"), storage: Left, Removed, Removed, WithFolder;
        /// Copies of the values that a replay will need.
        SPARE_VALUES = Ends(".spare"), storage: Left, Removed, Kept, WithFolder;
        /// The value files that the member has yet to make from packs.
        AWAITED = Is("awaited"), storage: Left, Removed, Removed, WithFolder;
        /// The value files in which a read has failed.
        DAMAGED = Is("damaged"), storage: Left, Removed, Kept, WithFolder;
        /// The last entry that a member of a shared journal has applied.
        APPLIED = Is("applied"), storage: GoesWithShared, Removed, Removed, WithFolder;
        /// The newest timeline that the member has reached.
        TIMELINE = Is("timeline"), storage: Left, Removed, Written, WithFolder;
        /// The times of revisions, for periodic compaction.
        REVISION_TIMES = Is("revision-times"), engine: Left, Removed, Kept, WithFolder;
        /// The folder with the state of a member whose journal has lost entries.
        PRESERVED = Is("lost"), storage: Left, Removed, Kept, WithFolder;
        /// The folder with the state that a salvage is about to install.
        SALVAGED = Is("salvaged"), storage: Left, Removed, Kept, WithFolder;
        /// The folder in which a repair loads the state of the database.
        REPAIR = Is("repair"), recovery: Left, Removed, Written, WithFolder;
    }

    BesideFolder {
        /// The temporary files of a branch or a restore.
        WORK = Ends(".work"), host: Left, Written, Kept, Separately;
        /// The folder of a file journal from before its last restore.
        REPLACED = Ends(".replaced"), host: Left, Written, Kept, Separately;
        /// A folder that is being removed.
        REMOVED = Ends(".removed"), server: Left, Kept, Kept, Separately;
    }

    Service {
        /// The address of the catalogue to which the backend belongs.
        CATALOGUE = Is("service.catalogue"), server: Written, Kept, Kept, Kept;
        /// The id by which the catalogue knows the backend.
        BACKEND_ID = Is("service.database"), server: Left, Kept, Kept, Kept;
        /// An address of the backend that a host asks to have recorded.
        NEW_ADDRESS = Is("service.address"), server: Left, Kept, Kept, Kept;
        /// The question of a host that is about to use the backend.
        APPLICANT = Is("service.applicant"), server: Left, Kept, Kept, Kept;
        /// The answer of a host that uses it.
        ANSWER = Begins("service.answer."), server: Left, Kept, Kept, Kept;
    }
}
