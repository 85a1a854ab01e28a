//! A TCP proxy between the journal and the server that can drop or delay traffic.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The message that ends a request, and on which the server commits.
const SYNC: &[u8] = b"S\0\0\0\x04";

/// The behaviour of the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(dead_code, reason = "no test program uses all")]
pub(crate) enum Mode {
    /// Forwards all bytes.
    Open,
    /// Forwards requests, and closes the connection instead of forwarding a response.
    ResponsesLost,
    /// Closes the connection of the first request with this text, and is open from then on.
    CutAt(&'static str),
    /// Holds back requests on existing connections until the proxy is opened again.
    RequestsHeld,
    /// Holds back the [`SYNC`] of a request that contains this text, until the proxy is opened
    /// again. Logins and other statements pass, so it does not matter what goes before it.
    CommitHeld(&'static str),
    /// Holds back the requests of all connections, also of new ones, and closes none.
    Silent,
    /// Sends a query so many times before the first statement of each new connection, whose client
    /// then gets those answers first. The server must ask for no password.
    Leftovers(&'static str, usize),
}

pub(crate) struct Proxy {
    pub(crate) port: u16,
    mode: Arc<watch::Sender<Mode>>,
    accepted: Arc<AtomicU64>,
}

impl Proxy {
    /// Starts a proxy for the server at `to`. Must be called on a runtime.
    pub(crate) async fn start(to: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("bound").port();
        let mode = Arc::new(watch::channel(Mode::Open).0);
        let for_all = Arc::clone(&mode);
        let accepted = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&accepted);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                counter.fetch_add(1, Ordering::Relaxed);
                let Ok(server) = TcpStream::connect(to).await else { continue };
                drop((client.set_nodelay(true), server.set_nodelay(true)));
                let ((from_client, to_client), (from_server, to_server)) =
                    (client.into_split(), server.into_split());
                // Holding affects only connections that already existed.
                let fresh = *for_all.borrow() == Mode::RequestsHeld;
                let mode = for_all.subscribe();
                tokio::spawn(questions(from_client, to_server, Arc::clone(&for_all), fresh));
                tokio::spawn(answers(from_server, to_client, mode));
            }
        });
        Self { port, mode, accepted }
    }

    /// The number of connections so far.
    pub(crate) fn accepted(&self) -> u64 {
        self.accepted.load(Ordering::Relaxed)
    }

    /// Returns the mode that it had.
    pub(crate) fn set(&self, mode: Mode) -> Mode {
        self.mode.send_replace(mode)
    }
}

async fn questions(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    switch: Arc<watch::Sender<Mode>>,
    fresh: bool,
) {
    let mut mode = switch.subscribe();
    // The first request is the login.
    let mut insertions = [Vec::new(), leftovers(*mode.borrow())].into_iter();
    let mut bytes = vec![0; 65536];
    while let Ok(count @ 1..) = from.read(&mut bytes).await {
        if to.write_all(&insertions.next().unwrap_or_default()).await.is_err() {
            return;
        }

        if !fresh && mode.wait_for(|mode| *mode != Mode::RequestsHeld).await.is_err() {
            return;
        }

        if mode.wait_for(|mode| *mode != Mode::Silent).await.is_err() {
            return;
        }

        let has = |text: &str| bytes[..count].windows(text.len()).any(|it| it == text.as_bytes());
        if matches!(*mode.borrow(), Mode::CutAt(text) if has(text)) {
            switch.send_replace(Mode::Open);
            return;
        }

        let held = held_commit(*mode.borrow(), &bytes[..count]);
        let (now, later) = bytes[..count].split_at(held.unwrap_or(count));
        if to.write_all(now).await.is_err() {
            return;
        }
        if held.is_some() && mode.wait_for(|mode| *mode == Mode::Open).await.is_err() {
            return;
        }
        if to.write_all(later).await.is_err() {
            return;
        }
    }
}

/// The position from which [`Mode::CommitHeld`] holds these bytes back.
fn held_commit(mode: Mode, bytes: &[u8]) -> Option<usize> {
    let Mode::CommitHeld(text) = mode else { return None };
    let find = |part, from| (from..bytes.len()).find(|&at| bytes[at..].starts_with(part));
    find(SYNC, find(text.as_bytes(), 0)?)
}

/// The `Query` messages of [`Mode::Leftovers`].
fn leftovers(mode: Mode) -> Vec<u8> {
    let Mode::Leftovers(query, times) = mode else { return Vec::new() };
    let length = u32::try_from(4 + query.len() + 1).expect("a short query");
    [b"Q", &length.to_be_bytes()[..], query.as_bytes(), b"\0"].concat().repeat(times)
}

async fn answers(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mode: watch::Receiver<Mode>) {
    let mut bytes = vec![0; 65536];
    while let Ok(count @ 1..) = from.read(&mut bytes).await {
        if *mode.borrow() == Mode::ResponsesLost || to.write_all(&bytes[..count]).await.is_err() {
            return;
        }
    }
}
