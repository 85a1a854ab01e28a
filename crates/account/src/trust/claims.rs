//! Chooses between the accounts that trust one certificate.
//!
//! Two accounts can have a [`Claim`] on one certificate, if one declares a root and the other a CA
//! several steps below it. Either may have done so in order to get the other's clients. So:
//!
//! * A client stays with the account that has admitted it before. If that stops trusting it, only a
//!   pin or a later declaration takes it elsewhere.
//! * A new client gets into the account whose claim is both nearer and older. If there is none, it
//!   has to name its account.
//! * Nobody can tell from a root whose clients are below it. So a CA that a limited administrator
//!   has declared gets a client that names no account only if it has signed that client itself.
//!
//! A claim holds whatever the account's phase and the certificate's dates are, and also if it was
//! revoked. So a client that its own account refuses does not arrive at the other.

use std::collections::BTreeMap;

use crate::id::AccountId;

/// An account pins a client's certificate, or declares a CA above it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) account: AccountId,
    /// The revision of the catalogue that has made it. It is 0 if that is not known.
    pub(super) since: i64,
    /// The steps from the certificate up to the CA. It is 0 for a pin.
    pub(super) distance: usize,
    /// A limited administrator has declared the CA.
    pub(super) is_limited: bool,
}

impl Claim {
    /// True if it gets only a client that names its account, and keeps none from a nearer claim.
    const fn needs_name(self) -> bool {
        self.is_limited && self.distance > 1
    }

    /// True if this claim may win over a further one. Two of unknown age do not decide anything.
    fn precedes(self, other: Self) -> bool {
        let is_older = self.since <= other.since && other.since > 0;
        self.account == other.account || other.needs_name() || is_older
    }
}

/// The accounts that know a client, each with the revision until which it has surely trusted that.
pub(super) type Knowing = BTreeMap<AccountId, i64>;

/// Where a client that names no account belongs.
pub(super) enum Choice {
    Nobody,
    Owner(AccountId),
    /// The claim that wins needs the account's name.
    OnlyByName(AccountId),
    /// The nearest claim does not win over the other.
    Contested {
        nearest: AccountId,
        other: AccountId,
    },
    /// `former` has admitted the client after `trusting` made its claim, and has dropped it.
    OfAnother {
        former: AccountId,
        trusting: AccountId,
    },
}

/// Chooses for a client that names no account. `claims` has the nearest first. `known_within` gives
/// the accounts that know the client by any of that many CAs above it.
pub(super) fn choose(claims: Vec<Claim>, known_within: impl Fn(usize) -> Knowing) -> Choice {
    let all = claims.clone();
    let known_within = |steps| binding(known_within(steps), &all, None);
    let knowing = known_within(1);
    let claims = settled(&claims, &knowing).unwrap_or(claims);
    let Some((nearest, further)) = claims.split_first() else { return Choice::Nobody };

    // A claim that has lain in wait does not get the client when its own account drops it, or
    // has yet to declare the new key of its issuer.
    let own = knowing.get(&nearest.account).copied().unwrap_or(0).max(nearest.since);
    let is_later = |(id, until): &(AccountId, i64)| *id != nearest.account && *until > own;
    if let Some((former, _)) = known_within(nearest.distance).into_iter().find(is_later) {
        return Choice::OfAnother { former, trusting: nearest.account };
    }

    match further.iter().find(|other| !nearest.precedes(**other)) {
        Some(other) => Choice::Contested { nearest: nearest.account, other: other.account },
        None if nearest.needs_name() => Choice::OnlyByName(nearest.account),
        None => Choice::Owner(nearest.account),
    }
}

/// The account that keeps a client out of `named`, which that client has asked for.
pub(super) fn rival(claims: &[Claim], mut knowing: Knowing, named: AccountId) -> Option<AccountId> {
    let at = claims.iter().position(|it| it.account == named)?;

    // What a tenant has declared since keeps no client from an account that it names.
    for later in claims.iter().filter(|it| it.is_limited && it.since > claims[at].since) {
        knowing.remove(&later.account);
    }
    if let Some(settled) = settled(claims, &binding(knowing, claims, Some(named))) {
        return settled.iter().all(|it| it.account != named).then(|| settled[0].account);
    }

    let is_rival = |nearer: &&Claim| !nearer.needs_name() && nearer.since <= claims[at].since;
    claims[..at].iter().find(is_rival).map(|it| it.account)
}

/// Leaves out the accounts whose claim needs their name, unless that is `named`. A client that has
/// once asked for such an account must not be kept from its own.
fn binding(mut knowing: Knowing, claims: &[Claim], named: Option<AccountId>) -> Knowing {
    for claim in claims.iter().filter(|it| it.needs_name() && Some(it.account) != named) {
        knowing.remove(&claim.account);
    }
    knowing
}

/// The claims of the accounts that have admitted a client most recently, if those have any. One
/// that has admitted it at any time, and pins this very certificate, comes before all.
fn settled(claims: &[Claim], knowing: &Knowing) -> Option<Vec<Claim>> {
    let recency = |claim: &Claim| Some((claim.distance == 0, *knowing.get(&claim.account)?));
    let latest = claims.iter().filter_map(recency).max()?;
    Some(claims.iter().copied().filter(|claim| recency(claim) == Some(latest)).collect())
}
