//! Tells which clients a whole rollback may leave with what they knew before.
//!
//! A rollback ends every watch as compacted, and a client should read its keys again then. Some
//! only begin a new watch. The store cannot tell the two apart, but both see ordinary writes.

use basics::shell_word;
use state::View;

use crate::difference::Difference;
use crate::kubernetes;

/// The key at which Kubernetes' API servers note their compactions.
const COMPACTION_KEY: &str = "compact_rev_key";
const MAX_PREFIXES: usize = 3;

/// The warning for a rollback from `present` by `difference`, about the clients with open watches.
/// `None` if it changes only keys of Kubernetes, whose API servers do read them again.
#[must_use]
pub fn warning(watchers: &[String], present: &View, difference: &Difference) -> Option<String> {
    let roots = kubernetes::roots(present);
    let is_of_kubernetes = |prefix: &str| {
        let is_below =
            |root: &bytes::Bytes| kubernetes::path_below(root, prefix.as_bytes()).is_some();
        let is_above =
            |root: &bytes::Bytes| [root, &b"/"[..]].concat().starts_with(prefix.as_bytes());
        prefix == COMPACTION_KEY || roots.iter().any(|root| is_below(root) || is_above(root))
    };
    let mut prefixes = Vec::from_iter(difference.prefixes.iter().map(|it| it.prefix.as_str()));
    prefixes.retain(|prefix| !is_of_kubernetes(prefix));
    if watchers.is_empty() || prefixes.is_empty() {
        return None;
    }

    let flag = |prefix: &&str| format!("--prefix {}", shell_word(prefix));
    let flags = Vec::from_iter(prefixes.iter().take(MAX_PREFIXES).map(flag)).join(", then with ");
    let more = if prefixes.len() > MAX_PREFIXES { ", and so on" } else { "" };
    Some(format!(
        "the store cannot make a client read its keys again, and one that only renews its watch, \
         as MinIO does, keeps what it knows. These watch through this member: {}. Restart such a \
         client afterwards, or roll back by ordinary writes, which every watch sees: with \
         {flags}{more}",
        kubernetes::names(watchers.iter().map(String::as_bytes), usize::MAX)
    ))
}
