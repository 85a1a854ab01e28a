//! Certificate policy validation (RFC 5280, section 6.1, as updated by RFC 9618). It matters only
//! if a CA requires an explicit policy; any policy is then acceptable.

use crate::certificate::Certificate;

const ANY: &[u8] = &[0x55, 0x1d, 0x20, 0];

/// The nodes of the valid policy graph at one depth.
struct Valid<'a>(Vec<Node<'a>>);

struct Node<'a> {
    policy: &'a [u8],
    /// The policies that satisfy it in the next certificate.
    expected: Vec<&'a [u8]>,
}

impl<'a> Node<'a> {
    fn unmapped(policy: &'a [u8]) -> Self {
        Self { policy, expected: vec![policy] }
    }
}

/// Validates the policies of a chain, ordered from leaf to root.
pub(crate) fn is_valid(chain: &[&Certificate<'_>]) -> bool {
    let Some((_, below)) = chain.split_last() else { return false };
    let length = i64::try_from(below.len()).unwrap_or(i64::MAX);

    // RFC 5280's counters `explicit_policy`, `policy_mapping` and `inhibit_anyPolicy`.
    let [mut explicit, mut mapping, mut any] = [length + 1; 3];
    let mut valid = Some(Valid(vec![Node::unmapped(ANY)]));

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
    fn has(&self, policy: &[u8]) -> bool {
        self.0.iter().any(|node| node.policy == policy)
    }

    /// The nodes at the next depth, for a certificate with the policies `own`.
    fn next(self, own: &[&'a [u8]], any_counts: bool) -> Self {
        let expected = |policy: &[u8]| self.0.iter().any(|node| node.expected.contains(&policy));
        let any_above = self.has(ANY);
        let is_valid = |policy: &&[u8]| *policy != ANY && (expected(policy) || any_above);
        let mut next = Self(own.iter().copied().filter(is_valid).map(Node::unmapped).collect());

        if own.contains(&ANY) && any_counts {
            for policy in self.0.iter().flat_map(|node| &node.expected) {
                if !next.has(policy) {
                    next.0.push(Node::unmapped(policy));
                }
            }
        }
        next
    }

    /// Applies policy mappings. Returns false if one maps from or to `anyPolicy`.
    fn map(&mut self, mappings: &[(&'a [u8], &'a [u8])], allowed: bool) -> bool {
        if !allowed {
            self.0.retain(|node| !mappings.iter().any(|(from, _)| *from == node.policy));
            return true;
        }
        if mappings.iter().any(|(from, to)| [*from, *to].contains(&ANY)) {
            return false;
        }

        for (from, _) in mappings {
            let to =
                mappings.iter().filter(|(other, _)| other == from).map(|(_, to)| *to).collect();
            if let Some(node) = self.0.iter_mut().find(|node| node.policy == *from) {
                node.expected = to;
            } else if self.has(ANY) {
                self.0.push(Node { policy: from, expected: to });
            }
        }
        true
    }
}
