//! Tests of the prefix scan, the history and the client table.

use std::net::SocketAddr;

use engine::watch::Response;
use state::{LeaseId, Mvcc, Revision, View};

use super::clients::MAX_CLIENTS;
use super::history::{MAX_POINTS, extended};
use super::prefixes::{MAX_PREFIXES, largest};
use super::{ClientId, Clients, Size, WatchCount, breakdown};

fn view_of<K: AsRef<[u8]>>(records: impl IntoIterator<Item = (K, usize)>) -> View {
    let mut store = Mvcc::new();
    for (key, value_bytes) in records {
        store.put(key.as_ref(), &vec![0; value_bytes], LeaseId::NONE);
    }
    store.commit();
    store.view()
}

#[test]
fn small_prefixes_are_measured_exactly() {
    let keys: [&[u8]; 6] = [b"\0", b"a", b"a/", b"a/b/c", b"a0", b"\xff/\xff"];
    let view = view_of(keys.map(|key| (key, 10)));
    let exact =
        |prefix: &[u8], keys, bytes| (prefix.to_vec(), Size { keys, bytes, estimated: false });
    let expected =
        [exact(b"", 6, 74), exact(b"a/", 2, 27), exact(b"a/b/", 1, 15), exact(b"\xff/", 1, 13)];
    assert_eq!(largest(&view), expected.into());
    assert_eq!(breakdown(&view, b"\xff").total.keys, 1);
    assert_eq!(breakdown(&view, b"b/").total, Size::default());
}

#[test]
fn a_large_prefix_is_found_among_many_small_ones_with_few_reads() {
    let small = (0..20_000).map(|n| (format!("/{n:05}/k"), 2));
    let large = (0..5120).map(|n| (format!("/15000x/{n:04}"), 88 + n % 2 * 800));
    let view = view_of(small.chain(large));
    assert!(breakdown(&view, b"/").reads < 1000);
    let found = largest(&view);
    assert!(found.len() <= MAX_PREFIXES);
    let all = found[&b""[..]];
    let large = found[&b"/15000x/"[..]];
    assert_eq!((all.keys, large.keys, large.estimated), (25_120, 5120, true));
    assert!(large.bytes.abs_diff(5120 * 500) < 5120 * 50, "{large:?}");
    assert_eq!(all.bytes - large.bytes, 20_000 * 10);
}

#[test]
fn history_covers_a_day_evenly_and_survives_a_clock_step() {
    let points = (0..200_000).step_by(20).fold(Vec::new(), |old, at| extended(&old, at, ()));
    assert_eq!(points.len(), MAX_POINTS);
    assert!((80_000..=86_400).contains(&(200_000 - points[0].at)));
    assert!(points.windows(2).all(|pair| pair[1].at - pair[0].at < 7200));
    assert!(extended(&points, 150_000, ()).is_sorted_by_key(|point| point.at));
}

#[test]
fn the_client_table_is_bounded_and_keeps_lease_owners() {
    let clients = Clients::default();
    let owner = ClientId::new(None, "owner\n", "");
    clients.lease_granted(LeaseId(1), owner);
    for port in 0..5000 {
        let peer = Some(SocketAddr::from(([127, 0, 0, 1], port)));
        clients.count(peer, true, 3, || ClientId::new(peer, "", &port.to_string()));
        clients.count(peer, false, 3, || unreachable!("the connection is cached"));
    }
    let loads = clients.collect();
    assert_eq!(loads.len(), MAX_CLIENTS + 1);
    assert_eq!(loads.iter().map(|(_, load)| load.requests).sum::<u64>(), 10_000);
    let [(id, load)] = &clients.collect()[..] else { panic!("idle clients are dropped") };
    assert_eq!((id.to_string().as_str(), load.leases), ("owner@unix", 1));
    clients.forget_leases(&[LeaseId(1)]);
    assert_eq!(clients.collect()[0].1.leases, 0);
}

#[test]
fn watchers_count_until_they_are_canceled_or_the_stream_ends() {
    let clients = Clients::default();
    let mut count = WatchCount::new(clients.get(ClientId::default()));
    let mut observe = |created, canceled, compacted| {
        let compact_revision = Revision(compacted);
        count.observe(&Response { created, canceled, compact_revision, ..Response::default() });
        clients.collect()[0].1.watches
    };
    assert_eq!([observe(true, false, 0), observe(true, false, 0)], [1, 2]);
    assert_eq!([observe(true, true, 0), observe(false, true, 7)], [2, 2]);
    assert_eq!(observe(false, true, 0), 1);
    drop(count);
    assert_eq!(clients.collect()[0].1.watches, 0);
}
