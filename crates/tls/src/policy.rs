//! Certificate policy validation (RFC 5280, section 6.1, as updated by RFC 9618). It matters only
//! if a CA requires an explicit policy; any policy is then acceptable.

use crate::certificate::Certificate;

const ANY: &[u8] = &[0x55, 0x1d, 0x20, 0];

/// One level of the valid policy graph: each policy with its expected policy set.
struct Valid<'a>(Vec<(&'a [u8], Vec<&'a [u8]>)>);

/// Validates the policies of a chain, ordered from leaf to root.
pub(crate) fn is_valid(chain: &[&Certificate<'_>]) -> bool {
    let Some((_, below)) = chain.split_last() else { return false };
    let length = i64::try_from(below.len()).unwrap_or(i64::MAX);
    // RFC 5280's counters `explicit_policy`, `policy_mapping` and `inhibit_anyPolicy`.
    let [mut explicit, mut mapping, mut any] = [length + 1; 3];
    let mut valid = Some(Valid(vec![(ANY, vec![ANY])]));
    for (left, certificate) in below.iter().enumerate().rev() {
        let policies = &certificate.extensions.policies;
        let self_issued = certificate.is_self_issued();
        if policies.own.is_empty() {
            valid = None;
        }
        if explicit == 0 && valid.is_none() {
            return false;
        }
        let any_counts = any > 0 || left > 0 && self_issued;
        valid = valid.map(|above| above.next(&policies.own, any_counts));
        if left == 0 {
            break;
        }
        if let Some(valid) = &mut valid
            && !valid.map(&policies.mappings, mapping > 0)
        {
            return false;
        }
        for (count, limit) in [
            (&mut explicit, policies.require_explicit),
            (&mut mapping, policies.inhibit_mapping),
            (&mut any, policies.inhibit_any),
        ] {
            if !self_issued {
                *count = (*count - 1).max(0);
            }
            *count = limit.filter(|limit| *limit >= 0).map_or(*count, |limit| limit.min(*count));
        }
    }
    let required = below
        .first()
        .is_some_and(|leaf| explicit <= 1 || leaf.extensions.policies.require_explicit == Some(0));
    !required || valid.is_some_and(|valid| !valid.0.is_empty())
}

impl<'a> Valid<'a> {
    /// The next level, for a certificate with the policies `own`.
    fn next(self, own: &[&'a [u8]], any_counts: bool) -> Self {
        let expected = |policy: &[u8]| self.0.iter().any(|(_, all)| all.contains(&policy));
        let any_above = self.0.iter().any(|(policy, _)| *policy == ANY);
        let is_valid = |policy: &&&[u8]| **policy != ANY && (expected(policy) || any_above);
        let mut next: Vec<_> =
            own.iter().filter(is_valid).map(|policy| (*policy, vec![*policy])).collect();
        if own.contains(&ANY) && any_counts {
            for policy in self.0.iter().flat_map(|(_, all)| all) {
                if !next.iter().any(|(known, _)| known == policy) {
                    next.push((*policy, vec![*policy]));
                }
            }
        }
        Self(next)
    }

    /// Applies policy mappings. Returns false if one maps from or to `anyPolicy`.
    fn map(&mut self, mappings: &[(&'a [u8], &'a [u8])], allowed: bool) -> bool {
        if !allowed {
            self.0.retain(|(policy, _)| !mappings.iter().any(|(from, _)| from == policy));
            return true;
        }
        if mappings.iter().any(|(from, to)| [*from, *to].contains(&ANY)) {
            return false;
        }
        for (from, _) in mappings {
            let to =
                mappings.iter().filter(|(other, _)| other == from).map(|(_, to)| *to).collect();
            if let Some((_, expected)) = self.0.iter_mut().find(|(policy, _)| policy == from) {
                *expected = to;
            } else if self.0.iter().any(|(policy, _)| *policy == ANY) {
                self.0.push((*from, to));
            }
        }
        true
    }
}
