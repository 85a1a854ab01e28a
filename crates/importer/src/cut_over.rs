//! The steps from following to a store that is proved equal to a source which takes no more writes.
//!
//! Each phase is recorded in the store before it is acted on, so that a later run knows whether the
//! source may be fenced.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use basics::counted;
use engine::{Clock, SystemClock};
use observe::progress::Lines;
use state::{Handover, ImportPhase, ImportStep, LeaseId};

use super::comparison::{compare_hashes, contents};
use super::driver::Link;
use super::fence::Fence;
use super::follower::Follower;
use super::halt::Halt;
use super::keys::Span;
use super::settings::CutOver;
use super::source::{SourceKind, Users};

/// A comparison of hashes that is this quick is repeated under the fence.
const QUICK_HASH: Duration = Duration::from_millis(300);
/// The fence is raised once a round of catching up is this short.
const CLOSE_BEHIND: Duration = Duration::from_millis(200);
const CATCH_UP_ROUNDS: usize = 50;

/// What is learnt while clients still write, so that little remains for the time of the fence.
pub(super) struct Preparation {
    leases: BTreeMap<LeaseId, i64>,
    is_hash_quick: bool,
}

/// Compares the two stores, and catches up closely. Changes nothing in the source.
pub(super) fn prepare(
    follower: &mut Follower<'_>,
    settings: &CutOver,
    lines: &mut Lines<'_>,
) -> Result<Preparation, Halt> {
    if follower.source.kind != SourceKind::Etcd {
        wait_for_quiet(follower, settings.quiet_for, lines)?;
        return Ok(Preparation { leases: BTreeMap::new(), is_hash_quick: false });
    }

    // etcd 3.4 does not tell whether a password has changed.
    let users = follower.source.users()?;
    if !follower.has_users(users) || users == (Users::Unnumbered { exist: true }) {
        follower.copy_users(lines)?;
    }

    follower.catch_up(follower.source.revision()?, lines)?;
    lines.say(&format!("comparing HashKV at revision {}", follower.target.revision));
    let began = Instant::now();
    compare_hashes(follower)?;
    let is_hash_quick = began.elapsed() <= QUICK_HASH;

    let leases = follower.source.all_leases(&BTreeMap::new())?;
    for _ in 0..CATCH_UP_ROUNDS {
        let began = Instant::now();
        follower.follow_compaction()?;
        follower.catch_up(follower.source.revision()?, lines)?;
        if began.elapsed() <= CLOSE_BEHIND {
            break;
        }
    }
    Ok(Preparation { leases, is_hash_quick })
}

/// A prefix and a kine cannot be fenced, so their clients must have stopped.
fn wait_for_quiet(
    follower: &mut Follower<'_>,
    quiet_for: Duration,
    lines: &mut Lines<'_>,
) -> Result<(), Halt> {
    // These were written before the wait.
    let newest = follower.source.revision()?;
    lines.say(&format!("checking for {quiet_for:?} that no client writes"));
    let end = Instant::now() + quiet_for;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        if follower.take(left)? == Some(true) && follower.target.revision > newest {
            return Err(still_written());
        }
    }
    Ok(())
}

fn still_written() -> Halt {
    Halt::Refused(
        "clients still write to the source, and it cannot be fenced. Stop them all, such as every \
         kube-apiserver, and run the command again"
            .to_owned(),
    )
}

/// Fences the source, takes its last changes, and records that the two are equal. `members` are
/// those that have to stop.
pub(super) fn verify(
    follower: &mut Follower<'_>,
    preparation: &Preparation,
    members: &[Link<'_>],
    lines: &mut Lines<'_>,
) -> Result<(), Halt> {
    follower.target.step(ImportStep::Enter(ImportPhase::Fencing))?;
    let leases = match follower.source.kind {
        SourceKind::Etcd => verify_etcd(follower, preparation, lines)?,
        SourceKind::Tenant | SourceKind::Kine => verify_list(follower, lines)?,
    };

    follower.target.step(ImportStep::Enter(ImportPhase::Verified(Handover {
        at: SystemClock::new().wall(),
        addresses: members.iter().map(|member| member.url.to_string()).collect(),
        leases: leases.into_iter().collect(),
    })))
}

fn verify_etcd(
    follower: &mut Follower<'_>,
    preparation: &Preparation,
    lines: &mut Lines<'_>,
) -> Result<BTreeMap<LeaseId, i64>, Halt> {
    let compared = follower.target.revision;
    Fence { etcd: &follower.source.link, id: follower.target.intake.id }.raise()?;
    let last = follower.source.revision()?;
    lines.say(&format!("fenced etcd at revision {last}"));
    follower.catch_up(last, lines)?;
    follower.follow_compaction()?;

    // The hash of a large store takes seconds, in which clients would wait. What came after the
    // earlier comparison is then vouched for by its revisions, which have no gap.
    if preparation.is_hash_quick {
        let hash = compare_hashes(follower)?;
        lines.say(&format!("HashKV is {hash} in both"));
    } else {
        let later = counted(last.0 - compared.0, "revision");
        lines.say(&format!("HashKV was equal, and the last {later} have all arrived"));
    }

    let leases = follower.source.all_leases(&preparation.leases)?;
    if !follower.has_users(follower.source.users()?) {
        return Err(users_changed());
    }
    Ok(leases)
}

/// The fence does not hold back changes of users and roles.
pub(super) fn users_changed() -> Halt {
    Halt::Refused("users or roles have changed during the cut-over: run it again".to_owned())
}

fn verify_list(
    follower: &mut Follower<'_>,
    lines: &mut Lines<'_>,
) -> Result<BTreeMap<LeaseId, i64>, Halt> {
    // The clients may have seen any revision up to the source's newest, also if it has changed none
    // of their keys. Nothing is taken from the watch any more, so the store stays below it.
    let Follower { source, target, .. } = follower;
    let last = source.revision()?;
    source.check_span(last)?;
    let theirs = contents(&source.link, &source.span, last, source.kind)?;
    let ours = contents(&target.link, &Span::ALL, target.revision, source.kind)?;
    if ours != theirs {
        return Err(Halt::Refused(format!(
            "the source has {} and the store {}, and they differ. If a key has just expired, \
             running the command again helps. Otherwise import into a new, empty store",
            counted(theirs.keys, "key"),
            ours.keys
        )));
    }

    target.reach(last)?;
    lines.say(&format!("both have the same {} at revision {last}", counted(ours.keys, "key")));
    source.granted_times(theirs.leases.into_iter())
}
