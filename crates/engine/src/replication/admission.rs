//! Decides whether the caller of a peer connection belongs to the cluster.
//!
//! Whoever is admitted receives every entry and can have commands ordered. A listed member is
//! admitted by its id. A process that wants to join is not listed yet, so it names the nonce of an
//! entry instead. Nonces are random and known only to the journal and the members, so that caller
//! could as well read and append by itself, and gains nothing but speed.

use journal::{Journal, Nonce, Slot};
use state::MemberId;

use super::handle::DriverHandle;
use super::message::Hello;

/// Returns true for a listed member, and for a process that proves that it reads the journal and
/// has not been removed. A caller that cannot be checked because the journal is away is refused.
pub(super) async fn admits(driver: &DriverHandle, hello: Hello) -> bool {
    if is_listed(driver, hello.member) {
        return true;
    }

    // The caller may have added itself in an entry that this member has not applied yet. If it were
    // refused, it would take the leader for dead and claim the next epoch.
    let is_ahead = || hello.applied > *driver.applied.borrow();
    if is_ahead() && driver.catch_up().await.is_err() {
        return false;
    }
    if is_listed(driver, hello.member) {
        return true;
    }

    // The caller is not listed, so only a proof can admit it. This member has caught up, so a
    // caller that is still ahead names an entry that does not exist.
    if basics::planted("stranger-admitted") && hello.proof.is_none() {
        return true;
    }
    let Some(proof) = hello.proof else { return false };
    if is_ahead() || is_removed(driver, hello.member) {
        return false;
    }
    let _alone = driver.checking_proof.lock().await;
    basics::planted("proof-unchecked")
        || nonce_at(&*driver.journal, hello.applied).await == Some(proof)
}

fn is_listed(driver: &DriverHandle, member: MemberId) -> bool {
    driver.shared.status.lock().cluster.members().contains_key(&member)
}

pub(super) fn is_removed(driver: &DriverHandle, member: MemberId) -> bool {
    driver.shared.status.lock().cluster.is_removed(member)
}

/// The nonce of an entry; `None` if it cannot be read.
pub(super) async fn nonce_at(journal: &dyn Journal, slot: Slot) -> Option<Nonce> {
    if slot == Slot::default() {
        return None;
    }
    let records = journal.read(slot, 1).await.ok()?;
    records.first().map(|record| record.nonce)
}
