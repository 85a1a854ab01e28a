//! Bound sockets, and the streams of accepted connections: TCP, unix sockets and those of a
//! simulation, with TLS or without.

use std::fmt;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use grpc::{ByteStream, PrefixedStream};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio_rustls::server::TlsStream;

/// TCP probes a silent connection after this time, as on etcd's listeners, and closes it after nine
/// unanswered probes.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(30);
const KEEPALIVE_EVERY: Duration = Duration::from_secs(15);

/// A bound socket.
#[derive(Debug)]
pub enum Socket {
    /// A TCP listener.
    Tcp(TcpListener),
    /// A unix domain socket.
    Unix(UnixSocket),
    /// A simulated listener.
    Other(Box<dyn VirtualListener>),
}

/// A stream, and the address of its other end.
pub type VirtualConnection = (Box<dyn ByteStream>, Option<SocketAddr>);

/// A listener that is not an operating system socket, as in the simulator.
pub trait VirtualListener: fmt::Debug + Send + Sync {
    /// Accepts the next connection.
    fn next(&self) -> BoxFuture<'_, io::Result<VirtualConnection>>;
}

/// A unix listener. Dropping it removes the socket file, unless that was replaced.
#[derive(Debug)]
pub struct UnixSocket {
    listener: UnixListener,
    path: PathBuf,
    file: (u64, u64),
}

impl UnixSocket {
    /// Binds a path that does not exist yet.
    ///
    /// # Errors
    /// The bind fails.
    pub fn bind(path: &Path) -> io::Result<Self> {
        let listener = UnixListener::bind(path)?;
        Ok(Self { listener, path: path.to_owned(), file: identity(path)? })
    }
}

impl Drop for UnixSocket {
    fn drop(&mut self) {
        if identity(&self.path).is_ok_and(|file| file == self.file) {
            drop(std::fs::remove_file(&self.path));
        }
    }
}

fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let found = std::fs::symlink_metadata(path)?;
    Ok((found.dev(), found.ino()))
}

impl Socket {
    /// Accepts a connection. The address is `None` on a unix socket.
    pub(super) async fn accept(&self) -> io::Result<(RawStream, Option<SocketAddr>)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, peer) = listener.accept().await?;
                if let Err(error) = prepare(&stream) {
                    tracing::debug!(%peer, %error, "cannot set options of a connection");
                }
                Ok((RawStream::Tcp(stream), Some(peer)))
            }
            Self::Unix(socket) => Ok((RawStream::Unix(socket.listener.accept().await?.0), None)),
            Self::Other(listener) => {
                let (stream, peer) = listener.next().await?;
                Ok((RawStream::Other { stream, peer }, peer))
            }
        }
    }
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_AFTER).with_interval(KEEPALIVE_EVERY);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

/// An accepted socket.
#[derive(Debug)]
pub(super) enum RawStream {
    Tcp(TcpStream),
    Unix(UnixStream),
    Other { stream: Box<dyn ByteStream>, peer: Option<SocketAddr> },
}

impl RawStream {
    /// The remote address; `None` on a unix socket.
    pub(super) fn peer(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(stream) => stream.peer_addr().ok(),
            Self::Unix(_) => None,
            Self::Other { peer, .. } => *peer,
        }
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.try_write(bytes),
            Self::Unix(stream) => stream.try_write(bytes),
            Self::Other { .. } => Err(io::ErrorKind::WouldBlock.into()),
        }
    }
}

/// A connection after its handshake, if it has one.
#[derive(Debug)]
pub(super) enum Stream {
    Plain(PrefixedStream<RawStream>),
    Tls(Box<NotifyingStream>),
    /// One of the others, from which the lobby has read already.
    Replayed(Box<PrefixedStream<Stream>>),
}

impl Stream {
    pub(super) fn tls(stream: TlsStream<PrefixedStream<RawStream>>) -> Self {
        Self::Tls(Box::new(NotifyingStream(stream)))
    }

    /// Puts bytes back that were read from the stream.
    pub(super) fn replaying(self, read: Bytes) -> Self {
        Self::Replayed(Box::new(PrefixedStream::new(read, self)))
    }

    pub(super) fn is_secure(&self) -> bool {
        match self {
            Self::Plain(_) => false,
            Self::Tls(_) => true,
            Self::Replayed(replayed) => replayed.inner().is_secure(),
        }
    }
}

/// A TLS stream that sends `close_notify` on drop, so that the client can tell a shutdown from a
/// truncation attack.
#[derive(Debug)]
pub(super) struct NotifyingStream(TlsStream<PrefixedStream<RawStream>>);

impl Drop for NotifyingStream {
    fn drop(&mut self) {
        let (raw, session) = self.0.get_mut();
        session.send_close_notify();
        let mut now = NonBlocking(raw.inner());
        // Best effort: `drop` cannot wait.
        while session.wants_write() && session.write_tls(&mut now).is_ok_and(|count| count > 0) {}
    }
}

/// Adapts a socket's non-blocking write to [`Write`].
struct NonBlocking<'a>(&'a RawStream);

impl Write for NonBlocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Implements reading and writing for an enum of streams.
macro_rules! either {
    ($name:ident: $($kind:pat => $inner:expr),+ $(,)?) => {
        impl AsyncRead for $name {
            fn poll_read(
                self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                out: &mut ReadBuf<'_>,
            ) -> Poll<io::Result<()>> {
                match self.get_mut() {
                    $($kind => Pin::new($inner).poll_read(cx, out),)+
                }
            }
        }

        impl AsyncWrite for $name {
            fn poll_write(
                self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                match self.get_mut() {
                    $($kind => Pin::new($inner).poll_write(cx, bytes),)+
                }
            }

            fn poll_write_vectored(
                self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                pieces: &[io::IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                match self.get_mut() {
                    $($kind => Pin::new($inner).poll_write_vectored(cx, pieces),)+
                }
            }

            fn is_write_vectored(&self) -> bool {
                true
            }

            fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                match self.get_mut() {
                    $($kind => Pin::new($inner).poll_flush(cx),)+
                }
            }

            fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                match self.get_mut() {
                    $($kind => Pin::new($inner).poll_shutdown(cx),)+
                }
            }
        }
    };
}

either!(
    RawStream: RawStream::Tcp(tcp) => tcp,
    RawStream::Unix(unix) => unix,
    RawStream::Other { stream, .. } => stream,
);
either!(
    Stream: Stream::Plain(plain) => plain,
    Stream::Tls(tls) => &mut tls.0,
    Stream::Replayed(replayed) => &mut **replayed,
);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn accepted_connections_have_the_keepalive_of_etcd() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let socket = Socket::Tcp(listener);
        let (accepted, dialed) = tokio::join!(socket.accept(), TcpStream::connect(address));
        let (RawStream::Tcp(accepted), peer) = accepted.unwrap() else { panic!("TCP") };
        assert_eq!(peer.unwrap(), dialed.unwrap().local_addr().unwrap());
        let options = SockRef::from(&accepted);
        assert!(accepted.nodelay().unwrap() && options.keepalive().unwrap());
        assert_eq!(options.tcp_keepalive_time().unwrap(), KEEPALIVE_AFTER);
        assert_eq!(options.tcp_keepalive_interval().unwrap(), KEEPALIVE_EVERY);
    }
}
