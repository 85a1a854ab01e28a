//! TLS handshakes, limited in duration and number so that slow clients cannot lock others out.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, oneshot};
use tokio_rustls::LazyConfigAcceptor;

use super::refusals::Refused;
use super::socket::{Stream, Wire};
use crate::grpc::{Rewound, looks_like_tls};
use crate::security::{Caller, Credentials, check_address, with_reason};

/// Measured from accept, as in etcd.
const WITHIN: Duration = Duration::from_secs(10);
/// Time that a rejected connection stays open. Closing it with unread input would reset it, and the
/// client would lose the TLS alert.
const LINGER: Duration = Duration::from_millis(500);
/// At this many concurrent handshakes, a new one aborts the oldest.
const MOST: usize = 1024;
/// A handshake younger than this is never aborted for another.
const SPARED: Duration = Duration::from_secs(1);

/// Go's response to plaintext HTTP, which etcd sends on ports without a multiplexer.
const SPEAK_TLS: &[u8] =
    b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

/// Limits the concurrent handshakes of all listeners.
#[derive(Debug, Default)]
pub(super) struct Handshakes {
    under_way: Mutex<UnderWay>,
    ended: Notify,
}

#[derive(Debug, Default)]
struct UnderWay {
    next: u64,
    /// Oldest first. Dropping a sender aborts its handshake.
    since: BTreeMap<u64, (Instant, oneshot::Sender<()>)>,
}

/// Counts a handshake until it is dropped.
#[derive(Debug)]
pub(super) struct Permit {
    handshakes: Arc<Handshakes>,
    number: u64,
    aborted: oneshot::Receiver<()>,
}

impl Handshakes {
    /// Waits until another handshake may begin.
    pub(super) async fn room(&self) {
        loop {
            let ended = self.ended.notified();
            let Some(wait) = self.crowded(Instant::now()) else { return };
            drop(tokio::time::timeout(wait, ended).await);
        }
    }

    /// Aborts the oldest handshake if necessary. Returns the time to wait if that one is too young.
    fn crowded(&self, now: Instant) -> Option<Duration> {
        let mut under_way = self.under_way.lock();
        if under_way.since.len() < MOST {
            return None;
        }
        let (_, (oldest, _)) = under_way.since.first_key_value()?;
        let age = now.saturating_duration_since(*oldest);
        if age < SPARED {
            return Some(SPARED - age);
        }
        under_way.since.pop_first();
        None
    }

    pub(super) fn begin(self: &Arc<Self>) -> Permit {
        let (sender, aborted) = oneshot::channel();
        let mut under_way = self.under_way.lock();
        let number = under_way.next;
        under_way.next += 1;
        under_way.since.insert(number, (Instant::now(), sender));
        Permit { handshakes: Arc::clone(self), number, aborted }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.handshakes.under_way.lock().since.remove(&self.number);
        self.handshakes.ended.notify_one();
    }
}

/// Performs one handshake. With `plaintext`, a client that does not start TLS is accepted without
/// it.
pub(super) async fn accept(
    wire: Wire,
    credentials: &Credentials,
    plaintext: bool,
    mut permit: Permit,
) -> Result<(Stream, Caller), Refused> {
    let mut server_name = String::new();
    let ended = tokio::select! {
        ended = tokio::time::timeout(
            WITHIN,
            with_reason(negotiate(wire, credentials, plaintext, &mut server_name)),
        ) => ended,
        _ = &mut permit.aborted => return Err(Refused { server_name, ..Refused::new(
            "handshake aborted, since too many are under way",
            "over 1024 clients were in their TLS handshakes, and this one had taken the longest",
        )}),
    };
    match ended {
        Ok(Ok(open)) => Ok(open),
        Ok(Err((refused, wire))) => {
            linger(wire).await;
            Err(Refused { server_name, ..refused })
        }
        Err(_) => Err(Refused {
            server_name,
            ..Refused::new(
                "handshake not finished within 10s",
                "the client stopped in the middle of its TLS handshake, or said nothing at all",
            )
        }),
    }
}

/// The reason of a failure, and the socket if the client may still read from it.
type Failure = (Refused, Option<Wire>);

async fn negotiate(
    mut wire: Wire,
    credentials: &Credentials,
    plaintext: bool,
    server_name: &mut String,
) -> Result<(Stream, Caller), Failure> {
    let first = match first_bytes(&mut wire).await {
        Ok(first) if first.is_empty() => return Err((closed(), None)),
        Ok(first) => first,
        Err(error) => return Err((broken_off(&error), None)),
    };
    if !looks_like_tls(&first) {
        if plaintext {
            return Ok((Stream::Plain(Rewound::new(first, wire)), Caller::default()));
        }
        return Err((no_tls(&first, &mut wire).await, Some(wire)));
    }
    let mut hello = LazyConfigAcceptor::new(Default::default(), Rewound::new(first, wire));
    let start = match (&mut hello).await {
        Ok(start) => start,
        Err(error) => {
            let wire = hello.take_io().map(Rewound::into_inner);
            return Err((failed(credentials, &error), wire));
        }
    };
    *server_name = start.client_hello().server_name().unwrap_or_default().to_owned();
    let accept = start.into_stream(credentials.current()).into_fallible();
    match accept.await {
        Ok(stream) => {
            let (wire, session) = stream.get_ref();
            let chain = session.peer_certificates();
            let caller = Caller::of(chain);
            if let Some(from) = wire.inner().peer().filter(|_| credentials.compares_addresses()) {
                let compared = check_address(chain, from).await;
                compared.map_err(|why| (elsewhere(why), None))?;
            }
            Ok((Stream::tls(stream), caller))
        }
        Err((error, io)) => Err((failed(credentials, &error), Some(io.into_inner()))),
    }
}

/// Reads enough bytes to tell TLS from HTTP, or up to the end of the stream.
async fn first_bytes(wire: &mut Wire) -> io::Result<Bytes> {
    let mut first = BytesMut::with_capacity(1 << 10);
    loop {
        let read = wire.read_buf(&mut first).await?;
        if read == 0 || first.len() >= 5 || first[0] == 0x16 {
            return Ok(first.freeze());
        }
    }
}

/// Rejects plaintext on a TLS port; HTTP gets a response that says so.
async fn no_tls(first: &[u8], wire: &mut Wire) -> Refused {
    let methods: [&[u8]; 5] = [b"GET /", b"HEAD ", b"POST ", b"PUT /", b"OPTIO"];
    if methods.iter().any(|method| first.starts_with(method)) {
        // The connection is closed even if this fails.
        drop(wire.write_all(SPEAK_TLS).await);
    }
    Refused::new(
        "tls: first record does not look like a TLS handshake",
        "plaintext on a TLS port: the client is to use https:// for this endpoint",
    )
}

fn elsewhere(why: String) -> Refused {
    let refused = Refused::new("tls: the certificate is for another address", "");
    Refused { reason: Cow::Owned(why), ..refused }
}

fn closed() -> Refused {
    let refused = Refused::new("EOF", "closed before the client sent anything");
    Refused { quiet: true, ..refused }
}

fn broken_off(error: &io::Error) -> Refused {
    Refused { error: Cow::Owned(error.to_string()), quiet: true, ..closed() }
}

fn failed(credentials: &Credentials, error: &io::Error) -> Refused {
    let (reason, error_text) = (credentials.reason(error), error.to_string());
    let gone = [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset];
    Refused {
        server_name: String::new(),
        error: Cow::Owned(error_text),
        reason: Cow::Owned(reason),
        quiet: gone.contains(&error.kind()),
    }
}

/// Gives the client time to read the alert, and discards what it still sends.
async fn linger(wire: Option<Wire>) {
    let Some(mut wire) = wire else { return };
    let read = async {
        wire.shutdown().await?;
        tokio::io::copy(&mut wire, &mut tokio::io::sink()).await
    };
    drop(tokio::time::timeout(LINGER, read).await);
}
