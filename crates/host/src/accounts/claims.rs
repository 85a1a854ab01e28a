//! Lets the claims of accounts on memory outlast a restart of their host.
//!
//! Accounts come back in any order. On a full host, the first would take for their growth what the
//! last need in order to be loaded at all, and those could then not even be compacted. So a host
//! that is crowded notes its claims in the footprints, and its next process sets them aside before
//! it serves. A host with more to spare has room for all of them anyway, and saves the writes.

use account::{AccountId, Change, Claim, Contents, Footprint, Phase};
use budget::Holding;
use tokio::time::Instant;

use crate::context::{Context, Stage};
use crate::tables::kept::Kept;

/// True if the footprint has a claim on this host.
pub(super) fn is_own(context: &Context, footprint: &Footprint) -> bool {
    footprint.claim.as_ref().is_some_and(|claim| claim.host == context.name())
}

pub(super) fn claim_of(context: &Context, holding: Holding) -> Claim {
    Claim { host: context.name().to_owned(), bytes: holding.claim, excess: holding.excess }
}

fn is_active(contents: &Contents, id: AccountId) -> bool {
    contents.account_by_id(id).is_some_and(|account| account.phase == Phase::Active)
}

/// Sets aside the claims of the last process. Under a lower limit, the small ones come first.
pub(crate) fn keep(context: &Context) {
    let contents = context.catalogue.contents();
    let mut noted = Vec::new();
    for (id, footprint) in &contents.footprints {
        let Some(claim) = &footprint.claim else { continue };
        if is_own(context, footprint) && is_active(&contents, *id) {
            noted.push((*id, Holding { claim: claim.bytes, excess: claim.excess }));
        }
    }
    noted.sort_by_key(|(_, holding)| holding.claim);

    let mut free = context.pool.room();
    for (id, holding) in noted {
        let Some(left) = free.checked_sub(holding.claim) else { break };
        let budget = context.budget_of(id);
        if let Some(claim) = budget.keep(holding) {
            context.kept.lock().insert(id, Kept { since: Instant::now(), budget, _claim: claim });
            free = left;
        }
    }
}

/// Frees what is set aside for accounts that serve elsewhere or no more, or that would have been
/// unloaded by now.
pub(super) fn release_unneeded(context: &Context) {
    let contents = context.catalogue.contents();
    context.kept.lock().retain(|id, kept| {
        let is_expected = is_active(&contents, *id)
            && is_own(context, &contents.footprint(*id))
            && kept.since.elapsed() < context.parts.unload_after;
        let is_loading = context.residents.get(*id).is_some_and(|entry| entry.is_loading());
        kept.budget.is_kept() && (is_expected || is_loading)
    });
}

/// Removes the claims of accounts that are no longer loaded here.
pub(super) fn ended(context: &Context, contents: &Contents) -> Vec<Change> {
    // A host that starts has not set its claims aside yet, and one that stops needs them again.
    if context.stage() != Stage::Serving {
        return Vec::new();
    }

    let is_here = |id| context.residents.get(id).is_some() || context.kept.lock().contains_key(&id);
    let ended = contents.footprints.iter().filter(|(id, it)| is_own(context, it) && !is_here(**id));
    let without_claim = |footprint: &Footprint| Footprint { claim: None, ..footprint.clone() };
    ended.map(|(id, footprint)| Change::Footprint(*id, Some(without_claim(footprint)))).collect()
}
