//! Appends one entry to one slot, and repeats the append until its outcome is known.
//!
//! An append that times out may have been stored, may be stored later, or never. Guessing is wrong
//! either way: taken for committed, a write is acknowledged that may not exist; taken for failed
//! and tried in the next slot, it may take effect twice. So the same entry goes to the same slot
//! again, until the slot is occupied. Its nonce then tells whose entry it is.

use std::sync::Arc;
use std::time::Duration;

use basics::Backoff;
use boxed::boxed;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::remote::EntryId;
use journal::{Append, Journal, JournalError, Nonce, Record, Slot};
use rand::RngExt;
use state::{Command, Entry, Level, Outcome, State};
use storage::OpenError;
use storage::entries::read_entry;

use crate::clock::Clock;
use crate::provenance::Provenance;

/// The pauses before an append is repeated.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_secs(1));

/// The final outcome of an append.
pub enum AppendOutcome {
    /// The entry is durable.
    Committed,
    /// The slot holds another member's entry.
    Lost(Box<Entry>, Record),
    /// The entry was not written and cannot arrive later.
    Refused(JournalError),
    /// The slot was trimmed. The member must start again from a shared checkpoint.
    Overtaken(String),
    /// The slot holds an entry that cannot be read, or the journal's disk has failed.
    Failed(String),
    /// The journal has lost entries that this member relies on.
    Diverged(String),
}

/// A nonce for a new entry. Every repetition of its append must use the same one.
pub fn random_nonce() -> Nonce {
    Nonce(rand::rng().random())
}

/// Appends `body` until the slot is seen occupied, always with the same nonce. A free slot proves
/// nothing, because an append that timed out can still arrive. Another member's entry is decoded if
/// its level is at most `own_level`.
pub fn append_until_known(
    journal: Arc<dyn Journal>,
    slot: Slot,
    nonce: Nonce,
    body: Bytes,
    own_level: Level,
) -> BoxFuture<'static, AppendOutcome> {
    let appending = async move {
        let mut backoff = BACKOFF;
        let mut unknown = false;
        loop {
            let nonce =
                if unknown && basics::planted("nonce-anew") { random_nonce() } else { nonce };
            match journal.append(slot, nonce, body.clone()).await {
                Append::Committed => return AppendOutcome::Committed,
                Append::Lost if unknown && basics::planted("nonce-unchecked") => {
                    return AppendOutcome::Committed;
                }
                Append::Lost => return read_winner(&*journal, slot, own_level).await,
                Append::Unknown(JournalError::Diverged(why))
                | Append::Refused(JournalError::Diverged(why)) => {
                    return AppendOutcome::Diverged(why);
                }
                // A refusal says nothing about an earlier attempt that may still arrive, unless the
                // journal is sealed and takes none any more.
                Append::Refused(why) if !unknown || matches!(why, JournalError::Sealed(_)) => {
                    return AppendOutcome::Refused(why);
                }
                // In these two cases no repetition can tell the outcome.
                Append::Unknown(why @ JournalError::Trimmed { .. }) => {
                    return AppendOutcome::Overtaken(why.to_string());
                }
                Append::Unknown(why @ JournalError::Failed(_)) => {
                    return AppendOutcome::Failed(why.to_string());
                }
                Append::Unknown(_) if basics::planted("reply-before-durable") => {
                    return AppendOutcome::Committed;
                }
                Append::Unknown(error) | Append::Refused(error) => {
                    if unknown {
                        tracing::debug!(%slot, %error, "the outcome of an append is still unknown");
                    } else {
                        tracing::warn!(%slot, %error, "append of unknown outcome, retrying");
                    }
                    unknown = true;
                    if basics::planted("batch-twice") && backoff.peek() == BACKOFF.peek() {
                        let (journal, body) = (Arc::clone(&journal), body.clone());
                        tokio::spawn(async move {
                            journal.append(slot.next(), random_nonce(), body).await
                        });
                    }
                    tokio::time::sleep(backoff.next_pause()).await;
                }
            }
        }
    };

    Box::pin(appending.inspect(move |outcome| {
        // The caller puts the commands of a lost append into another slot, where they would take
        // effect again.
        if let AppendOutcome::Lost(_, winner) = outcome {
            assert!(winner.nonce != nonce, "a batch that has lost its slot is not in that slot");
        }
    }))
}

/// Reads the entry that has taken `slot`, which the caller must apply before it appends again. As
/// for an append, it waits for as long as the journal is unavailable.
async fn read_winner(journal: &dyn Journal, slot: Slot, own_level: Level) -> AppendOutcome {
    loop {
        // The attempts inside `read_entry` have pauses between them.
        return match read_entry(journal, slot, own_level).await {
            Ok((entry, record)) => AppendOutcome::Lost(Box::new(entry), record),
            Err(OpenError::Journal(error @ JournalError::Unavailable(_))) => {
                tracing::debug!(%slot, %error, "the entry that has taken a slot is still unknown");
                continue;
            }
            Err(OpenError::Journal(JournalError::Diverged(why))) => AppendOutcome::Diverged(why),
            Err(OpenError::Journal(why @ JournalError::Trimmed { .. })) => {
                AppendOutcome::Overtaken(why.to_string())
            }
            Err(error) => {
                AppendOutcome::Failed(format!("slot {slot} was lost and cannot be read: {error}"))
            }
        };
    }
}

/// Appends to the next slot and applies its entry, for a member whose commit loop does not run yet.
/// Returns the outcomes of the commands, or `None` if another member took the slot.
#[boxed]
pub async fn append_and_apply(
    state: &mut State,
    journal: &Arc<dyn Journal>,
    clock: &dyn Clock,
    commands: Vec<Command>,
    own_level: Level,
) -> Result<Option<Vec<Outcome>>, OpenError> {
    let (provenance, last) = (&Provenance::default(), &mut EntryId::default());
    append_and_note(state, last, provenance, journal, clock, commands, own_level).await
}

/// As [`append_and_apply`], for a member that will serve: the entry that takes the slot may have
/// the writes of clients. It becomes the `last` one.
pub(crate) async fn append_and_note(
    state: &mut State,
    last: &mut EntryId,
    provenance: &Provenance,
    journal: &Arc<dyn Journal>,
    clock: &dyn Clock,
    commands: Vec<Command>,
    own_level: Level,
) -> Result<Option<Vec<Outcome>>, OpenError> {
    let slot = state.slot().next();
    let entry = Entry { epoch: state.epoch(), clock: clock.wall(), commands, origins: Vec::new() };
    let nonce = random_nonce();
    match append_until_known(Arc::clone(journal), slot, nonce, entry.encode(), own_level).await {
        AppendOutcome::Committed => {
            *last = EntryId { slot, nonce: Some(nonce) };
            Ok(Some(provenance.apply(state, slot, &entry)))
        }
        AppendOutcome::Lost(winner, record) => {
            *last = EntryId { slot, nonce: Some(record.nonce) };
            provenance.apply(state, slot, &winner);
            OpenError::check_decided(state).map(|()| None)
        }
        AppendOutcome::Refused(why) => Err(OpenError::Journal(why)),
        AppendOutcome::Diverged(why) => Err(JournalError::Diverged(why).into()),
        AppendOutcome::Overtaken(why) | AppendOutcome::Failed(why) => Err(OpenError::Entry(why)),
    }
}
