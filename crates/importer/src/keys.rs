//! Reads keys through etcd's API, from the source and from the store alike.

use bytes::Bytes;
use state::Revision;
use wire::etcdserverpb::{HashKvRequest, HashKvResponse, RangeRequest, RangeResponse};
use wire::mvccpb::KeyValue;

use super::driver::Link;
use super::halt::Halt;

pub(super) const RANGE: &str = "etcdserverpb.KV/Range";
/// etcd and kine count all remaining keys for each page, so pages are as large as their bytes
/// allow.
const PAGE_BYTES: usize = 8 << 20;
const FIRST_PAGE_KEYS: usize = 100;
const MAX_PAGE_KEYS: usize = 10_000;

/// The keys that are imported.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) key: Bytes,
    pub(super) end: Bytes,
}

impl Span {
    pub(super) const ALL: Self =
        Self { key: Bytes::from_static(&[0]), end: Bytes::from_static(&[0]) };

    /// `prefix` is not empty. As text, it has no byte that could not be incremented.
    pub(super) fn of_prefix(prefix: &str) -> Self {
        let mut end = prefix.as_bytes().to_vec();
        end.last_mut().into_iter().for_each(|last| *last += 1);
        Self { key: Bytes::copy_from_slice(prefix.as_bytes()), end: end.into() }
    }

    pub(super) fn request(&self, revision: Revision) -> RangeRequest {
        let Self { key, end } = self.clone();
        RangeRequest { key, range_end: end, revision: revision.0, ..RangeRequest::default() }
    }
}

/// Shows `each` the keys that `request` selects, in their order, with the number of all of them.
pub(super) fn list(
    link: &Link<'_>,
    mut request: RangeRequest,
    mut each: impl FnMut(KeyValue, u64) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let mut page_keys = FIRST_PAGE_KEYS;
    let mut total = None;
    loop {
        request.limit = page_keys as i64;
        let page: RangeResponse = link.patient().call(RANGE, &request)?;
        let total = *total.get_or_insert(page.count.unsigned_abs());
        let Some(last) = page.kvs.last() else { return Ok(()) };
        request.key = [&last.key[..], &[0]].concat().into();

        let bytes: usize = page.kvs.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
        let fitting = PAGE_BYTES * page.kvs.len() / bytes.max(1);
        page_keys = fitting.min(4 * page_keys).clamp(2, MAX_PAGE_KEYS);

        page.kvs.into_iter().try_for_each(|kv| each(kv, total))?;
        if !page.more {
            return Ok(());
        }
    }
}

pub(super) fn hash(link: &Link<'_>, revision: Revision) -> Result<HashKvResponse, Halt> {
    let request = HashKvRequest { revision: revision.0 };
    link.patient().call("etcdserverpb.Maintenance/HashKV", &request)
}
