//! Requests that their handlers do not read block only themselves, within a limit on memory.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Buf;

use super::support::*;
use crate::{ErrorCode, Settings};

const MIB: usize = 1 << 20;

/// A client that obeys flow control.
struct Sender {
    client: Client,
    connection_window: i64,
    initial_window: i64,
    /// The window of each stream, less the initial window.
    credit: BTreeMap<u32, i64>,
    reset: BTreeSet<u32>,
    echoed: usize,
}

impl Sender {
    async fn connect() -> (Server, Self) {
        Self::connect_with(None).await
    }

    async fn connect_with(stream_window: Option<u32>) -> (Server, Self) {
        let settings = Settings { max_concurrent_streams: u32::MAX, stream_window, ..LIMITS };
        let (server, io) = Server::start(settings, 64 << 10);
        let mut sender = Self {
            client: Client(io),
            connection_window: 65_535,
            initial_window: 65_535,
            credit: BTreeMap::new(),
            reset: BTreeSet::new(),
            echoed: 0,
        };
        sender.exchange(&[PREFACE, &initial_window(1 << 30), &credit(0, 1 << 30)].concat()).await;
        (server, sender)
    }

    async fn exchange(&mut self, bytes: &[u8]) {
        for Received { kind, id, payload } in self.client.exchange(bytes).await.0 {
            let mut payload = &payload[..];
            match kind {
                WINDOW_UPDATE if id == 0 => self.connection_window += i64::from(payload.get_u32()),
                WINDOW_UPDATE => {
                    *self.credit.entry(id).or_default() += i64::from(payload.get_u32())
                }
                SETTINGS => {
                    for mut setting in payload.chunks(6) {
                        if setting.get_u16() == 4 {
                            self.initial_window = setting.get_u32().into();
                        }
                    }
                }
                RST_STREAM => {
                    assert_eq!(payload.get_u32(), ErrorCode::EnhanceYourCalm as u32);
                    self.reset.insert(id);
                }
                DATA => self.echoed += payload.len(),
                _ => assert_ne!(kind, GOAWAY),
            }
        }
    }

    /// Sends up to `limit` bytes for as long as there is a window, and returns their number.
    async fn send(&mut self, id: u32, limit: usize) -> usize {
        let mut sent = 0;
        loop {
            let credit = self.credit.entry(id).or_default();
            let window = self.connection_window.min(self.initial_window + *credit).max(0);
            let length = (window as usize).min(MAX_PAYLOAD).min(limit - sent);
            if length == 0 {
                return sent;
            }

            *credit -= length as i64;
            self.connection_window -= length as i64;
            sent += length;
            self.exchange(&frame(DATA, 0, id, &vec![0; length])).await;
        }
    }

    /// Opens a stream that is never read, and sends on it all that it may.
    async fn stall(&mut self, id: u32) -> usize {
        self.exchange(&open(id, "/hang")).await;
        self.send(id, usize::MAX).await
    }
}

#[tokio::test(start_paused = true)]
async fn unread_streams_block_only_themselves() {
    let (server, mut sender) = Sender::connect().await;
    // This stream has read more than a narrow window, and is not yet credited for it.
    sender.exchange(&open(1, "/echo")).await;
    sender.send(1, 200_000).await;

    for id in (3..).step_by(2).take(300) {
        assert!(sender.stall(id).await > 0);
    }
    assert_eq!(sender.send(1, 2 * MIB).await, 2 * MIB);
    assert_eq!(sender.echoed, 200_000 + 2 * MIB);
    assert_eq!(server.calls(), 300, "none was reset");

    // Without them, a large request needs no round trip again.
    let stalled: Vec<u8> = (3..).step_by(2).take(300).flat_map(cancel).collect();
    sender.exchange(&stalled).await;
    assert_eq!(sender.initial_window, MIB as i64);
}

#[tokio::test(start_paused = true)]
async fn beyond_16_mib_of_unread_requests_the_oldest_are_reset() {
    let (server, mut sender) = Sender::connect().await;
    sender.exchange(&open(1, "/echo")).await;

    let mut unread = BTreeMap::new();
    let mut most = 0;
    for id in (3..).step_by(2).take(600) {
        unread.insert(id, sender.stall(id).await);
        unread.retain(|id, _| !sender.reset.contains(id));
        most = most.max(unread.values().sum());
        assert_eq!(sender.send(1, 100).await, 100);
    }
    assert!((15 * MIB..=16 * MIB).contains(&most), "{most}");
    assert_eq!(server.calls(), unread.len());
    assert_eq!(sender.reset.first(), Some(&3));
    assert!(sender.reset.last() < unread.keys().next());
    assert_eq!(sender.echoed, 600 * 100);
}

#[tokio::test(start_paused = true)]
async fn a_small_window_holds_until_the_handler_widens_it() {
    let (_server, mut sender) = Sender::connect_with(Some(8 << 10)).await;
    assert_eq!(sender.stall(1).await, 8 << 10);

    sender.exchange(&open(3, "/widen")).await;
    assert_eq!(sender.send(3, usize::MAX).await, MIB);

    sender.exchange(&open(5, "/echo")).await;
    assert_eq!(sender.send(5, MIB).await, MIB);
    assert!(sender.reset.is_empty());
}
