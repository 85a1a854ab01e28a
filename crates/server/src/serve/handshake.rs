//! TLS handshakes, limited in duration and number so that slow clients cannot lock others out.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use grpc::{PrefixedStream, looks_like_tls};
use parking_lot::Mutex;
use rustls::ServerConfig;
use security::{ClientCertificate, Credentials, check_address, with_reason};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, oneshot};
use tokio_rustls::LazyConfigAcceptor;

use super::rejections::Rejection;
use super::socket::{RawStream, Stream};

/// Measured from accept, as in etcd.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time that a rejected connection stays open. Closing it with unread input would reset it, and the
/// client would lose the TLS alert.
const LINGER: Duration = Duration::from_millis(500);
/// At this many concurrent handshakes, a new one aborts the oldest.
const MAX_CONCURRENT: usize = 1024;
/// A handshake younger than this is never aborted for another.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// Go's response to plaintext HTTP, which etcd sends on ports without a multiplexer.
const HTTPS_REQUIRED: &[u8] =
    b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

/// What a listener shows to its callers, and demands of them.
pub trait Terms: Sync {
    /// The configuration for a caller that has asked for `server_name`, which may be empty.
    fn config(&self, server_name: &str) -> Arc<ServerConfig>;

    /// The cause of a failed handshake and its remedy, for the log.
    fn reason(&self, error: &io::Error) -> String;

    /// Returns true if a caller's certificate must name the address that it calls from.
    fn compares_addresses(&self) -> bool {
        false
    }
}

impl Terms for Credentials {
    fn config(&self, _server_name: &str) -> Arc<ServerConfig> {
        self.current()
    }

    fn reason(&self, error: &io::Error) -> String {
        Self::reason(self, error)
    }

    fn compares_addresses(&self) -> bool {
        Self::compares_addresses(self)
    }
}

/// Limits the concurrent handshakes of all listeners.
#[derive(Debug, Default)]
pub(super) struct HandshakeLimit {
    in_progress: Mutex<InProgress>,
    ended: Notify,
}

#[derive(Debug, Default)]
struct InProgress {
    next: u64,
    /// Oldest first. Dropping a sender aborts its handshake.
    by_age: BTreeMap<u64, (Instant, oneshot::Sender<()>)>,
}

/// Counts a handshake until it is dropped.
#[derive(Debug)]
pub(super) struct Permit {
    handshakes: Arc<HandshakeLimit>,
    number: u64,
    aborted: oneshot::Receiver<()>,
}

impl HandshakeLimit {
    /// Waits until another handshake may begin.
    pub(super) async fn wait_for_capacity(&self) {
        loop {
            let ended = self.ended.notified();
            let Some(wait) = self.make_room(Instant::now()) else { return };
            drop(tokio::time::timeout(wait, ended).await);
        }
    }

    /// Aborts the oldest handshake if necessary. Returns the time to wait if that one is too young.
    fn make_room(&self, now: Instant) -> Option<Duration> {
        let mut in_progress = self.in_progress.lock();
        if in_progress.by_age.len() < MAX_CONCURRENT {
            return None;
        }
        let (_, (oldest, _)) = in_progress.by_age.first_key_value()?;
        let age = now.saturating_duration_since(*oldest);
        if age < GRACE_PERIOD {
            return Some(GRACE_PERIOD - age);
        }
        in_progress.by_age.pop_first();
        None
    }

    pub(super) fn begin(self: &Arc<Self>) -> Permit {
        let (sender, aborted) = oneshot::channel();
        let mut in_progress = self.in_progress.lock();
        let number = in_progress.next;
        in_progress.next += 1;
        in_progress.by_age.insert(number, (Instant::now(), sender));
        Permit { handshakes: Arc::clone(self), number, aborted }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.handshakes.in_progress.lock().by_age.remove(&self.number);
        self.handshakes.ended.notify_one();
    }
}

/// The protocols that a listener accepts besides HTTP/1.1 over TLS.
#[derive(Clone, Copy)]
pub(super) struct Protocols {
    /// A client that does not start TLS is accepted without it.
    pub(super) plaintext: bool,
    pub(super) http2: Http2,
}

/// The place of HTTP/2 among the protocols of a TLS handshake.
#[derive(Clone, Copy)]
pub(super) enum Http2 {
    FirstChoice,
    /// Only for clients that offer nothing else, as those of gRPC do.
    LastChoice,
    Never,
}

/// Performs one handshake.
pub(super) async fn accept(
    raw: RawStream,
    terms: &dyn Terms,
    protocols: Protocols,
    mut permit: Permit,
) -> Result<(Stream, Option<Arc<ClientCertificate>>), Rejection> {
    let mut server_name = String::new();
    let ended = tokio::select! {
        ended = tokio::time::timeout(
            TIMEOUT,
            with_reason(negotiate(raw, terms, protocols, &mut server_name)),
        ) => ended,
        _ = &mut permit.aborted => return Err(Rejection { server_name, ..Rejection::new(
            "handshake aborted: too many in progress",
            "over 1024 clients were in their TLS handshakes, and this one had taken the longest",
        )}),
    };
    match ended {
        Ok(Ok(open)) => Ok(open),
        Ok(Err((rejection, raw))) => {
            linger(raw).await;
            Err(Rejection { server_name, ..rejection })
        }
        Err(_) => Err(Rejection {
            server_name,
            ..Rejection::new(
                "handshake not finished within 10s",
                "the client stopped in the middle of its TLS handshake, or sent nothing",
            )
        }),
    }
}

/// The reason of a failure, and the socket if the client may still read from it.
type Failure = (Rejection, Option<RawStream>);

#[expect(clippy::result_large_err, reason = "it is returned once for a connection")]
async fn negotiate(
    mut raw: RawStream,
    terms: &dyn Terms,
    protocols: Protocols,
    server_name: &mut String,
) -> Result<(Stream, Option<Arc<ClientCertificate>>), Failure> {
    let first = match first_bytes(&mut raw).await {
        Ok(first) if first.is_empty() => return Err((closed(), None)),
        Ok(first) => first,
        Err(error) => return Err((connection_failed(&error), None)),
    };
    if !looks_like_tls(&first) {
        if protocols.plaintext {
            return Ok((Stream::Plain(PrefixedStream::new(first, raw)), None));
        }
        return Err((reject_plaintext(&first, &mut raw).await, Some(raw)));
    }
    let mut hello = LazyConfigAcceptor::new(Default::default(), PrefixedStream::new(first, raw));
    let start = match (&mut hello).await {
        Ok(start) => start,
        Err(error) => {
            let raw = hello.take_io().map(PrefixedStream::into_inner);
            return Err((failed(terms, &error), raw));
        }
    };
    *server_name = start.client_hello().server_name().unwrap_or_default().to_owned();
    let mut config = terms.config(server_name);
    match protocols.http2 {
        Http2::FirstChoice => {}
        // rustls takes the first of the server's protocols that the client offers.
        Http2::LastChoice => {
            Arc::make_mut(&mut config).alpn_protocols.sort_by_key(|name| name == b"h2");
        }
        Http2::Never => Arc::make_mut(&mut config).alpn_protocols.retain(|name| name != b"h2"),
    }
    let accept = start.into_stream(config).into_fallible();
    match accept.await {
        Ok(stream) => {
            let (raw, session) = stream.get_ref();
            let chain = session.peer_certificates();
            let certificate = ClientCertificate::from_chain(chain);
            if terms.compares_addresses()
                && let Some(from) = raw.inner().peer()
            {
                let compared = check_address(chain, from).await;
                compared.map_err(|why| (address_mismatch(why.to_string()), None))?;
            }
            Ok((Stream::tls(stream), certificate))
        }
        Err((error, io)) => Err((failed(terms, &error), Some(io.into_inner()))),
    }
}

/// Reads enough bytes to tell TLS from HTTP, or up to the end of the stream.
async fn first_bytes(raw: &mut RawStream) -> io::Result<Bytes> {
    let mut first = BytesMut::with_capacity(1 << 10);
    loop {
        let read = raw.read_buf(&mut first).await?;
        if read == 0 || first.len() >= 5 || first[0] == 0x16 {
            return Ok(first.freeze());
        }
    }
}

/// Rejects plaintext on a TLS port; HTTP gets a response that says so.
async fn reject_plaintext(first: &[u8], raw: &mut RawStream) -> Rejection {
    let methods: [&[u8]; 5] = [b"GET /", b"HEAD ", b"POST ", b"PUT /", b"OPTIO"];
    if methods.iter().any(|method| first.starts_with(method)) {
        // The connection is closed even if this fails.
        drop(raw.write_all(HTTPS_REQUIRED).await);
    }
    Rejection::new(
        "tls: first record does not look like a TLS handshake",
        "plaintext on a TLS port: use https:// for this endpoint",
    )
}

fn address_mismatch(why: String) -> Rejection {
    let rejection = Rejection::new("tls: the certificate is for another address", "");
    Rejection { reason: Cow::Owned(why), ..rejection }
}

fn closed() -> Rejection {
    let rejection = Rejection::new("EOF", "closed before the client sent anything");
    Rejection { quiet: true, ..rejection }
}

fn connection_failed(error: &io::Error) -> Rejection {
    Rejection { error: Cow::Owned(error.to_string()), quiet: true, ..closed() }
}

fn failed(terms: &dyn Terms, error: &io::Error) -> Rejection {
    let reason = terms.reason(error);
    let error_text = error.to_string();
    let disconnects = [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset];
    Rejection {
        server_name: String::new(),
        error: Cow::Owned(error_text),
        reason: Cow::Owned(reason),
        quiet: disconnects.contains(&error.kind()),
    }
}

/// Gives the client time to read the alert, and discards what it still sends.
async fn linger(raw: Option<RawStream>) {
    let Some(mut raw) = raw else { return };
    let read = async {
        raw.shutdown().await?;
        tokio::io::copy(&mut raw, &mut tokio::io::sink()).await
    };
    drop(tokio::time::timeout(LINGER, read).await);
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn the_oldest_handshake_gives_way_after_a_second() {
        let limit = Arc::new(HandshakeLimit::default());
        let began = Instant::now();
        let mut permits: Vec<_> = (0..1023).map(|_| limit.begin()).collect();
        assert_eq!(limit.make_room(began), None);

        permits.push(limit.begin());
        assert_eq!(limit.make_room(began), Some(Duration::from_secs(1)));
        assert_eq!(permits[0].aborted.try_recv(), Err(TryRecvError::Empty));

        assert_eq!(limit.make_room(Instant::now() + Duration::from_secs(1)), None);
        assert_eq!(permits[0].aborted.try_recv(), Err(TryRecvError::Closed));
        assert_eq!(permits[1].aborted.try_recv(), Err(TryRecvError::Empty));
    }
}
