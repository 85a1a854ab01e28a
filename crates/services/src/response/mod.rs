//! Makes the responses that have records, piece by piece and directly from a view.
//!
//! Protobuf puts the length of a message before it, so each is made in two readings: one adds up
//! lengths and reads no value, the other writes the bytes as fast as the client takes them. Both go
//! in turns (`reader.rs`), so a response of any size needs about one piece of memory (`writer.rs`),
//! delays no other call, and ends when its client leaves. An account pays for that memory
//! (`job.rs`).
//!
//! `unary.rs` makes the responses of the KV service and of leases, whose other fields `shape.rs`
//! encodes. `chunks.rs` makes those of `RangeStream`, and `events.rs` those of a watch. Tests check
//! that the bytes equal prost's.

mod chunks;
mod events;
mod job;
mod protobuf;
mod reader;
mod shape;
#[cfg(test)]
mod tests;
mod unary;
mod writer;

use std::sync::Arc;

pub(super) use chunks::RangeChunks;
pub(super) use events::{EventMessages, with_shared_events, without_events};
use futures::{StreamExt, stream};
use grpc::{Messages, Payload, Pieces, Status, TOO_MANY_REQUESTS};
pub(super) use job::Job;
use observe::metrics::Metrics;
pub(super) use reader::{Failure, Halt, Reader, run_blocking, run_waiting};
pub(super) use shape::Shape;
pub(super) use unary::{Size, UnaryResponse, single_key, without_records};
pub(super) use writer::{Encoder, Piece, Remainder};

use super::throttle::Courtesy;

/// Sends a response that has been measured. `explain` turns a failure into the call's status.
///
/// The first piece is made before the headers are sent, so most failures are an ordinary error of
/// the call.
pub(super) async fn deliver(
    mut reader: Reader,
    response: UnaryResponse,
    metrics: &Arc<Metrics>,
    explain: impl Fn(Failure) -> Status + Send + 'static,
) -> Result<Payload, Status> {
    let (response, first) = match next_piece(&mut reader, response).await {
        Ok(done) => done,
        Err(failure) => return Err(explain(failure)),
    };
    if first.remainder == Remainder::Nothing {
        return Ok(Payload::Whole(first.bytes));
    }

    let outline = response.outline();
    let rest = pieces(reader, response, metrics, explain);
    let stream = Box::pin(stream::iter([Ok(first.bytes)]).chain(rest));
    Ok(Payload::Pieces(Pieces { outline, stream }))
}

/// The remaining pieces of `encoder`. Each is made when it is asked for.
pub(super) fn pieces(
    mut reader: Reader,
    encoder: impl Encoder,
    metrics: &Arc<Metrics>,
    explain: impl Fn(Failure) -> Status + Send + 'static,
) -> Messages {
    // The client may never ask.
    reader.share_view();

    let sending = Some((reader, encoder, Courtesy::new(Arc::clone(metrics))));
    let pieces = stream::unfold(sending, |sending| async move {
        let (mut reader, encoder, mut courtesy) = sending?;
        courtesy.yield_to_writes();
        Some(match next_piece(&mut reader, encoder).await {
            Ok((_, Piece { bytes, remainder: Remainder::Nothing })) => (Ok(bytes), None),
            Ok((encoder, piece)) => (Ok(piece.bytes), Some((reader, encoder, courtesy))),
            Err(failure) => (Err(failure), None),
        })
    });
    // Go clients report any status that follows a part of a message as `unexpected EOF`.
    let log = |status: &Status| {
        // A refusal comes before the first piece, and the budget counts it.
        if *status != TOO_MANY_REQUESTS {
            tracing::warn!(%status, "a response has ended before it was complete");
        }
    };
    Box::pin(pieces.map(move |piece| piece.map_err(&explain).inspect_err(log)))
}

/// Makes the next piece. If another follows, charges what is kept until the client asks for it.
async fn next_piece<E: Encoder>(reader: &mut Reader, encoder: E) -> Result<(E, Piece), Failure> {
    let (encoder, piece) = reader.run(encoder, E::next_piece).await?;
    if piece.remainder != Remainder::Nothing {
        // The piece waits for the account's share before its connection counts it. The allowance
        // covers a piece of the full size.
        let waiting = piece.bytes.len().min(writer::SMALL_PIECE);
        reader.charge_while_sending(encoder.held_bytes() + waiting)?;
    }
    Ok((encoder, piece))
}
