//! Decides whether the caller of a peer connection belongs to the cluster.
//!
//! Whoever is admitted receives every entry and can have commands ordered. A listed member is
//! known by its id. A process that wants to join is not listed yet, so it names the nonce of an
//! entry instead. Nonces are random and known only to the journal and the members, so that caller
//! could as well read and append by itself, and gains nothing but speed.
//!
//! A process on a copy of the journal knows those ids and nonces too. So every caller must also
//! show that it uses this very journal (`introduction.rs`).

use state::MemberId;

use super::handle::DriverHandle;
use super::introduction::process_of;
use super::message::{Hello, Processes};
use super::nonces::nonce_at;

/// Returns true for a listed member, and for a process that proves that it reads the journal and
/// has not been removed. A caller that cannot be checked because the journal is away is refused.
pub(super) async fn admits(driver: &DriverHandle, hello: Hello) -> bool {
    if hello.processes.is_none()
        && driver.introduction.is_required(&driver.shared.status.lock().cluster)
    {
        return false;
    }

    let is_familiar = || {
        let standing = Familiarity::of(driver, hello);
        standing.is_listed && standing.is_registered && standing.means_this_process
    };
    let knows_epoch = hello.epoch <= driver.shared.status.lock().epoch;
    if knows_epoch && is_familiar() {
        return true;
    }

    // An entry that this member has not applied yet may add or register the caller, or make this
    // one the leader. If the caller were refused, it would take the leader for dead.
    let is_ahead = || hello.applied > *driver.applied.borrow();
    if is_ahead() && driver.catch_up_with_journal().await.is_err() {
        return false;
    }
    let Familiarity { is_listed, is_registered, means_this_process } =
        Familiarity::of(driver, hello);
    if !means_this_process {
        return false;
    }

    // This member has caught up, so a caller that is still ahead names an entry that does not
    // exist.
    let knows_journal = async { is_listed || (!is_ahead() && has_proof(driver, hello).await) };
    let shares_journal = async {
        match hello.processes {
            Some(Processes { caller, .. }) if !is_registered => {
                driver.introduction.finds(caller).await
            }
            _ => true,
        }
    };
    futures::future::join(knows_journal, shares_journal).await == (true, true)
}

/// What this member's state says of a caller. One that names no processes passes their checks.
struct Familiarity {
    is_listed: bool,
    /// The caller's process is the one that has registered as its member.
    is_registered: bool,
    /// The caller's state has the same process for this member, or none.
    means_this_process: bool,
}

impl Familiarity {
    fn of(driver: &DriverHandle, hello: Hello) -> Self {
        let status = driver.shared.status.lock();
        let registered = |member| process_of(&status.cluster, member);
        Self {
            is_listed: status.cluster.members().contains_key(&hello.member),
            is_registered: hello.processes.is_none_or(|it| it.caller == registered(hello.member)),
            means_this_process: hello
                .processes
                .is_none_or(|it| it.callee == 0 || it.callee == registered(status.member)),
        }
    }
}

/// True if a caller that is not listed knows the nonce of its last entry, and was never removed.
async fn has_proof(driver: &DriverHandle, hello: Hello) -> bool {
    let Some(proof) = hello.proof else { return basics::planted("stranger-admitted") };
    if is_removed(driver, hello.member) {
        return false;
    }
    let _alone = driver.checking_proof.lock().await;
    basics::planted("proof-unchecked")
        || nonce_at(&*driver.journal, hello.applied).await == Some(proof)
}

pub(super) fn is_removed(driver: &DriverHandle, member: MemberId) -> bool {
    driver.shared.status.lock().cluster.is_removed(member)
}
