//! The ways in which a move of the journal is refused, fails, or keeps a member from starting.

use std::path::PathBuf;
use std::time::Duration;

use journal::JournalError;
use state::Level;
use wire::moves::NOT_LEADER;

/// What is wrong with a move. A `place` is the address of a journal, without its secrets.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and fields are")]
pub enum MoveError {
    // The leader refuses to begin. `meridian move` reads the first two messages.
    #[error("{NOT_LEADER}, which is at [{urls}]")]
    NotLeader { urls: String },
    #[error("{NOT_LEADER}, and this member knows of none: `meridian doctor` says why")]
    NoLeader,
    #[error("another move is under way: wait for it")]
    Busy,
    #[error("the last move is still being completed: see the log")]
    LastIncomplete,
    #[error("the store is in {place} already")]
    AlreadyThere { place: String },
    #[error(
        "a move needs level {needed}, and the store is at level {level}: upgrade all members, and \
         remove --hold-level"
    )]
    HeldBack { needed: Level, level: Level },
    #[error(
        "this member has yet to fetch {bytes} bytes of values from the shared checkpoint: try \
         again when its log says \"fetched the value files\""
    )]
    ValuesAwaited { bytes: u64 },
    #[error(
        "a file has one member, and the cluster has {others} more: remove them with `etcdctl \
         member remove`"
    )]
    NotAlone { others: usize },

    // The move fails before the seal.
    #[error("the move was cancelled")]
    Cancelled,
    #[error("{place} did not answer within {limit:?}")]
    Silent { place: String, limit: Duration },
    #[error(
        "copying an entry to {place} took over {limit:?}, so that journal or the present one is \
         too slow for the leader"
    )]
    Stalled { place: String, limit: Duration },
    #[error(
        "{place} holds a store with the token {token:?}, has held one, or is the target of \
         another's move: name an empty database, container or prefix"
    )]
    TargetTaken { place: String, token: String },
    #[error("another store has written to {place}")]
    TargetWritten { place: String },
    #[error("it is not shared")]
    TargetNotShared,
    #[error("{place} is another database here than at the leader")]
    TargetDiffers { place: String },
    #[error("{member} cannot use {place}; its log says why")]
    MemberRefuses { member: String, place: String },
    #[error("{member} does not answer at its peer URL: {cause}")]
    MemberSilent { member: String, cause: String },
    #[error("the last checkpoint has failed: {0}")]
    Checkpoint(String),
    #[error("the archive is behind, and would get a gap: {0}")]
    ArchiveBehind(String),

    // The move fails with the seal, or after it.
    #[error(
        "{0}. The old journal may be sealed, and the members then finish the move as soon as they \
         reach both journals. `meridian status` shows which one they use"
    )]
    Seal(JournalError),
    #[error(
        "the store writes to {place}, but this member has not completed the move. Its log says \
         why. Keep the old journal until it has"
    )]
    Unsettled { place: String },

    // A member that starts finds that there has been a move.
    #[error("the store has moved to {place}: start again")]
    Moved { place: String },
    #[error(
        "the store has moved to {place}, and {} was copied since. If this process is meant to be a \
         member of that store, give it that --journal. To try something beside the store, restore \
         a backup instead",
        data_dir.display()
    )]
    CopiedDirectory { data_dir: PathBuf, place: String },
    #[error(
        "the store has moved to {place}, and --journal may be a copy of the journal that it has \
         left: the database {change}. If this process is meant to be a member of that store, give \
         it that --journal. To try something beside the store, restore a backup instead"
    )]
    CopiedSeal { place: String, change: &'static str },
    #[error(
        "its journal is sealed with {place}, which is none of this host's backends: correct the \
         file of --backends. In a copy of the service, restore the account"
    )]
    ForeignBackend { place: String },
    #[error("the store has the cluster id {0:x}: start again")]
    OtherClusterId(u64),
    #[error(
        "the store has moved into the data directory of member {owner}, where it can have no \
         other member. If it has moved on from there, give this process the --journal that \
         `meridian status` shows"
    )]
    MovedIntoFile { owner: String },
    #[error(
        "--journal is the target of a move from {previous}, which has not finished. Start a member \
         with the earlier --journal: it finishes the move if that has got as far as the seal. \
         Otherwise run `meridian move` again. Only if that journal is lost for good, stop all \
         members and run `meridian repair` with the present --journal"
    )]
    Unfinished { previous: String },
}
