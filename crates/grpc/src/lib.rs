//! A thin gRPC server on HTTP/2: messages, trailers and deadlines (ADR 0001). It knows no method of
//! etcd: those are behind [`Service`]. Requests on the same port that are not gRPC go to an
//! [`HttpHandler`].
//!
//! To follow a call, read `connection.rs`, which tells HTTP/2 from HTTP/1, then `call.rs`, which
//! routes a request. `receive.rs` reads its messages, a large one only when there is room in memory
//! (`room.rs`), and `send.rs` sends the response. On a host, `charges.rs` counts all of that
//! against the account.

mod body;
mod call;
mod charges;
mod compression;
mod connection;
mod deadline;
mod half_close;
mod handler;
mod io;
pub mod page;
mod pieces;
mod receive;
mod room;
mod send;
mod settings;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

pub use body::{Chunks, ReplyBody, RequestBody};
use budget::MemoryBudget;
use bytes::Bytes;
pub use charges::{CallCharge, CallMemory, TOO_MANY_REQUESTS};
pub use connection::{ConnectionError, looks_like_tls, serve_connection};
pub use deadline::{DEADLINE_EXCEEDED, with_deadline};
use futures::Stream;
pub use handler::{HttpHandler, UpgradeTask};
use http2::Fields;
pub use io::PrefixedStream;
use observe::metrics::Meter;
use observe::spans::CallSpan;
pub use pieces::{Boundaries, Pieces, Place, message_length};
pub use room::{RequestRoom, Seat};
pub use security::Peer;
pub use settings::Settings;
pub use wire::grpc::{
    ByteStream, Code, Decoder, Disclosure, Limit, MethodKind, PREFIX, Status, frame, frame_with,
    put_prefix,
};

/// A response stream. Each message has its five-byte prefix, and a large one may come in several
/// pieces: see [`Boundaries`].
pub type Messages = Pin<Box<dyn Stream<Item = Result<Bytes, Status>> + Send>>;

/// A request stream, without prefixes. Ends when the client half-closes.
pub type Requests = Pin<Box<dyn Stream<Item = Result<Bytes, Status>> + Send>>;

/// A unary response with its prefix.
pub enum Payload {
    /// Fully encoded.
    Whole(Bytes),
    /// A large response, encoded while it is sent.
    Pieces(Pieces),
}

/// The metadata and origin of a request.
#[derive(Clone, Debug, Default)]
pub struct Context {
    /// The request headers.
    pub metadata: Fields,
    /// The client.
    pub peer: Peer,
    /// The request came through the JSON gateway.
    pub gateway: bool,
}

/// A set of gRPC methods. Cancellation drops the call's future or stream, which must stop all work
/// for that call.
pub trait Service: Clone + Send + Sync + 'static {
    /// Identifies a method.
    type Method: Copy + Send + Sync + 'static;

    /// Resolves a path such as `/etcdserverpb.KV/Put`.
    ///
    /// # Errors
    /// UNIMPLEMENTED for an unknown path.
    fn route(&self, path: &str) -> Result<(Self::Method, MethodKind), Status>;

    /// Counts the start of a call. Dropping the meter records its result.
    fn meter(&self, method: Self::Method) -> Meter;

    /// Returns true if the method's responses go on for as long as the client likes. A shutdown
    /// does not wait for a client that has stopped reading them.
    fn is_endless(&self, _: Self::Method) -> bool {
        false
    }

    /// The memory for large requests. Without one, they are read as fast as they arrive.
    fn request_room(&self) -> Option<&RequestRoom> {
        None
    }

    /// The budget to which calls and buffers are charged, if this is one of a host's accounts.
    fn budget(&self) -> Option<&MemoryBudget> {
        None
    }

    /// What a call of the method is charged.
    fn memory_of(&self, _: Self::Method) -> CallMemory {
        CallMemory::SHORT
    }

    /// Returns true if a call of the method may wait for another client without limit. It must not
    /// keep a seat in the [`RequestRoom`] meanwhile, because that client may need it.
    fn waits_for_others(&self, _: Self::Method) -> bool {
        false
    }

    /// Starts a trace span if the call is sampled.
    fn start_span(&self, _: Self::Method, _: &Fields) -> Option<Arc<CallSpan>> {
        None
    }

    /// Completes a [pending login](Peer::pending_login) if the call has a valid token. It comes
    /// before the call's messages are read.
    fn recognise(&self, _: &Context) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Reports a call that the transport rejected, for an oversized or malformed message.
    fn rejected(&self, _: Self::Method, _: &Context, _: &Status) {}

    /// Handles a unary call.
    fn unary(
        &self,
        method: Self::Method,
        context: Context,
        message: Bytes,
    ) -> impl Future<Output = Result<Payload, Status>> + Send;

    /// Handles a server-streaming call.
    fn server_stream(
        &self,
        method: Self::Method,
        context: Context,
        message: Bytes,
    ) -> impl Future<Output = Result<Messages, Status>> + Send;

    /// Handles a bidirectional call.
    ///
    /// # Errors
    /// The call is rejected before the stream starts.
    fn bidirectional(
        &self,
        method: Self::Method,
        context: Context,
        requests: Requests,
    ) -> Result<Messages, Status>;
}
