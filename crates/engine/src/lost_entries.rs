//! How a member notices that the journal's database has lost entries.
//!
//! The rest of the engine takes a committed entry to be there for good. A database can break that
//! promise: a standby that lagged is promoted, or a backup is put back. The journal then ends
//! earlier than it did, and the next append would fill a slot for the second time. One revision
//! would have two contents, and a client's cache would stay wrong with nothing to report it.
//!
//! There are two defences. A member that has applied a lost entry finds that out and stops. And
//! where no such member may be left, the leader acts as if something was lost.
//!
//! # A running member
//!
//! The comparison itself is done by the journal's client (`journal/src/remote/known.rs` has that
//! half of the argument). It knows the slot and the random nonce of the newest entry on which its
//! member relies, and checks them against the database along with its requests.
//! If the journal ends before
//! that slot, or has another nonce there, the request fails with `Diverged`. One entry stands for
//! all before it, because a client appends only behind an entry that it knows.
//!
//! The engine has two duties. First, the client must know of every entry before the state has it.
//! It does know those that it appends or reads. Entries that the leader sends to a follower bypass
//! it, so `replication/driver.rs` passes each to [`Journal::remember`] before it is applied.
//!
//! Second, the member must ask. Every write is an append, and every linearizable read waits for an
//! answer of the journal, on the leader too (`replication/handle.rs`). So neither can succeed on
//! top of a loss. An idle member reads once a second (`replication/protocol/catch_up.rs`).
//!
//! # Across a restart
//!
//! A member records the slot and nonce of its last applied entry in its data directory
//! (`storage/src/checkpoint/applied.rs`): every
//! [`record_applied_every`](crate::Options::record_applied_every) while it runs, before each
//! checkpoint, and once more when it stops. At the next start, [`check_after_restart`] has the new
//! client compare that entry before anything is replayed.
//!
//! # Followers and a new leader
//!
//! Unlike in Raft, a new leader does not ask what its followers have applied. Each member compares
//! its own history with the journal, so those that knew a lost entry stop, each by itself, and
//! those that did not know it go on.
//!
//! A follower that knew the entry may therefore meet a leader that did not, even in the same epoch.
//! If it applied that leader's next entry, its client would from then on compare an entry that the
//! database does have, and the loss would be covered up. So a follower applies what the leader
//! sends only if the nonces show that it follows the follower's own last entry. In any doubt it
//! reads the journal instead, which compares (`replication/protocol/catch_up.rs`).
//!
//! # When a loss is found
//!
//! Wherever a running member gets `Diverged`, that ends in `Node::stop` (`commit/node.rs`). The
//! member fails all requests, serializable reads included, records its last entry, and saves its
//! state, which may be the only copy of the lost writes. Every later start fails in
//! [`check_after_restart`], until the database has the entries again or the operator has chosen one
//! of the two histories with `meridian repair`.
//!
//! # When nobody can vouch
//!
//! The members that knew may be dead, or have had no disks, or be slower than a new leader that
//! knows nothing. So a leader does not take the lack of a complaint for proof. Before it orders
//! anything, it looks at what has happened to the database itself (`incarnation.rs`) and at how far
//! the archive goes. Unless the database rules a loss out, it begins a new timeline
//! (`commit/gate.rs`): the keys stay, the revision jumps above all that can have been given out,
//! and clients list again. That brings no write back, but no revision gets a second content.
//! Linearizable reads wait for it on every member, so they never show a revision below an
//! acknowledged one.
//!
//! # Limits
//!
//! * Serializable reads and watches do not ask the journal. They go on showing the lost entries
//!   until the member's next request is answered.
//! * A member that is killed forgets the entries since its last record. One that starts with an
//!   empty data directory remembers none.
//! * An entry that was trimmed can no longer be compared.
//! * A leader of an earlier version that sends entries without nonces is taken on trust.
//! * Some events leave no trace in the incarnation. A bucket or container that is put back under
//!   its name looks unchanged, and PostgreSQL's files from a snapshot look like a restart. If the
//!   leader remembers no lost entry either, and there is no archive, only the operator can know.
//! * While the cluster's level is too low for timelines, the leader logs its doubt and goes on.
//!
//! `docs/operate/recover.md` tells the operator what to do in these cases.

use journal::remote::EntryId;
use journal::{Journal, Slot};
use storage::entries::tail;
use storage::{DiskPath, OpenError, checkpoint};

/// Fails with [`Diverged`](journal::JournalError::Diverged) if the journal lacks what this member
/// had applied before its restart: the entry that `folder` records, or the slot of its
/// `checkpoint`.
///
/// Call it before anything is replayed or deleted. A replay would continue the member's checkpoint
/// with the entries of another history, and the files may be the last copy of what is lost.
pub(crate) async fn check_after_restart(
    journal: &dyn Journal,
    folder: Option<&DiskPath>,
    checkpoint: Slot,
) -> Result<(), OpenError> {
    // The request for the tail makes the client compare. Its answer is not needed.
    remember_after_restart(journal, folder, checkpoint).await?;
    tail(journal).await.map(drop)
}

/// As [`check_after_restart`], but leaves the last comparison to the caller's next request, which
/// must include one for the tail.
pub(crate) async fn remember_after_restart(
    journal: &dyn Journal,
    folder: Option<&DiskPath>,
    checkpoint: Slot,
) -> Result<(), OpenError> {
    // The older goes first, because the client ignores an entry below the newest that it knows. A
    // newer entry with a nonce vouches for it. A checkpoint has no nonce and vouches for nothing,
    // so a record from before it is compared by a request of its own.
    let mut applied = folder.and_then(checkpoint::read_applied).filter(|it| it.slot > Slot(0));
    if let Some(EntryId { slot, nonce }) = applied.take_if(|it| it.slot < checkpoint) {
        journal.remember(slot, nonce);
        tail(journal).await?;
    }

    // A checkpoint shows only that the journal must reach its slot. It still counts, because the
    // record may be older, damaged or missing.
    if checkpoint > Slot(0) {
        journal.remember(checkpoint, None);
    }
    if let Some(EntryId { slot, nonce }) = applied {
        journal.remember(slot, nonce);
    }
    Ok(())
}
