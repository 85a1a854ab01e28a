//! Proves that the store equals the source.

use std::collections::BTreeSet;

use aws_lc_rs::digest::{Context, SHA256};
use prost::Message;
use state::{LeaseId, Revision};
use wire::mvccpb::KeyValue;

use super::driver::Link;
use super::follower::Follower;
use super::halt::Halt;
use super::keys::{self, Span};
use super::source::SourceKind;

/// Compares HashKV at the store's revision, which covers all of the history, and returns it.
pub(super) fn compare_hashes(follower: &mut Follower<'_>) -> Result<u32, Halt> {
    let Follower { source, target, .. } = follower;
    let revision = target.revision;

    // For its compacted revision, etcd refuses the hash or gives the one from before that
    // compaction. The newest can also be asked for as revision 0.
    let asked = if target.compact_revision >= revision { Revision(0) } else { revision };
    let ask = |link: &Link<'_>| match keys::hash(link, asked) {
        Err(Halt::Behind) => keys::hash(link, Revision(0)),
        hashed => hashed,
    };
    let theirs = ask(&source.link)?;
    let newest = theirs.header.unwrap_or_default().revision;
    let has_compacted_past = theirs.compact_revision >= revision.0 && newest != revision.0;

    // An empty store may have been compacted at its first revision, which removes nothing.
    let has_compacted_less = theirs.compact_revision.max(1) < target.compact_revision.0;
    if has_compacted_past || has_compacted_less {
        return Err(Halt::Outage("etcd has compacted during the comparison".to_owned()));
    }

    // The hash depends on the compaction.
    target.compact(Revision(theirs.compact_revision))?;
    let ours = ask(&target.link)?;
    if ours.hash == theirs.hash {
        return Ok(ours.hash);
    }
    Err(Halt::Refused(format!(
        "at revision {revision}, HashKV is {} in etcd and {} in the store. Check that etcd's \
         members agree (`etcdctl endpoint hashkv --cluster`). If etcd was restored with \
         --bump-revision, restore a snapshot of it instead. Otherwise import into a new, empty \
         store",
        theirs.hash, ours.hash
    )))
}

/// What a list of all keys has shown.
#[derive(PartialEq, Eq)]
pub(super) struct Contents {
    digest: Vec<u8>,
    pub(super) keys: u64,
    pub(super) leases: BTreeSet<LeaseId>,
}

/// Lists the keys of `span` at `revision`. `kind` is that of the source.
pub(super) fn contents(
    link: &Link<'_>,
    span: &Span,
    revision: Revision,
    kind: SourceKind,
) -> Result<Contents, Halt> {
    let mut digest = Context::new(&SHA256);
    let mut count = 0;
    let mut leases = BTreeSet::new();
    keys::list(link, span.request(revision), |kv, _| {
        // kine counts no versions.
        let kv = match kind {
            SourceKind::Kine => KeyValue { version: 0, ..kv },
            SourceKind::Etcd | SourceKind::Tenant => kv,
        };
        digest.update(&kv.encode_length_delimited_to_vec());
        count += 1;
        leases.insert(LeaseId(kv.lease));
        Ok(())
    })?;
    leases.remove(&LeaseId::NONE);
    Ok(Contents { digest: digest.finish().as_ref().to_vec(), keys: count, leases })
}
