//! The responses of a watch.

use bytes::{BufMut, Bytes, BytesMut};
use engine::watch::{EventRef, Events, Response};
use grpc::{frame, frame_with};
use prost::Message;
use state::{Allowance, Pause, Turn, View};
use wire::etcdserverpb::{ResponseHeader, WatchResponse};

use super::job::Job;
use super::protobuf::{
    key_value_length, nested_length, number_length, put_after_value, put_before_value, put_message,
    put_nested, put_number,
};
use super::reader::Halt;
use super::writer::{Encoder, Piece, Remainder, Stop, Writer, reserved};

/// The size that a fragment is taken to have besides its events: a typical header and the watch id.
const FRAGMENT_OVERHEAD: usize = 40;

/// Previous values are old and scattered over the disk. Those at the start of a message, up to
/// these limits, are requested together, so that the watcher does not wait for each in turn.
const PREFETCHED_EVENTS: usize = 128;
const PREFETCHED_BYTES: usize = 2 << 20;

/// A response that has no events: a watcher was created or cancelled, or a notification of
/// progress.
pub(crate) fn without_events(header: ResponseHeader, response: Response) -> Bytes {
    frame(&WatchResponse {
        header: Some(header),
        watch_id: response.watch_id,
        created: response.created,
        canceled: response.canceled,
        compact_revision: response.compact_revision.0,
        cancel_reason: response.cancel_reason.into_owned(),
        ..WatchResponse::default()
    })
}

/// A small response whose events go to several watchers, and are encoded only once for all of them.
/// `None` if it has to be made by [`EventMessages`].
pub(crate) fn with_shared_events(
    header: &ResponseHeader,
    watch_id: i64,
    events: &Events,
    memory: &Allowance,
) -> Option<Bytes> {
    let shared = events.shared_encoding()?;
    let encoded = match shared.get() {
        Some(encoded) => encoded,
        None => {
            let encoded = encode_at_once(events, memory)?;
            shared.get_or_init(|| encoded)
        }
    };

    let length = nested_length(header.encoded_len()) + number_length(watch_id) + encoded.len();
    Some(frame_with(length, |out| {
        put_message(out, 1, header);
        put_number(out, 2, watch_id);
        out.put_slice(encoded);
    }))
}

/// Encodes events if that needs no wait. The result takes from the allowance, because it lives
/// until the slowest of the watchers has got it.
fn encode_at_once(events: &Events, memory: &Allowance) -> Option<Bytes> {
    let view = events.view().get()?;
    let mut out = BytesMut::new();
    let visited = events.clone().visit(&view, &mut Turn::inline(), |event, turn| {
        out.reserve(nested_length(event_length(event)));
        put_event_head(&mut out, event);
        for (field, kv) in [(2, Some(event.kv)), (3, event.prev_kv)] {
            let Some(kv) = kv else { continue };
            put_before_value(&mut out, field, &kv);
            out.put_slice(&turn.read(&kv)?);
            put_after_value(&mut out, &kv);
        }
        Ok::<_, Pause>(())
    });
    visited.ok()?;

    let memory = memory.reserve(out.capacity())?;
    Some(reserved(out, memory))
}

/// The events of one response: one message, or several fragments if the watcher allows that.
/// Fragments end between events, so one event alone may exceed their size. All but the last have
/// `fragment` set.
pub(crate) struct EventMessages {
    header: ResponseHeader,
    watch_id: i64,
    /// Measures a message before `behind` writes it.
    ahead: Events,
    behind: Events,
    message: EventMessage,
    writer: Writer,
}

#[derive(Default)]
struct EventMessage {
    /// The events that are measured and not yet written.
    events: usize,
    bytes: usize,
    is_fragment: bool,
    /// Of the next event, only the previous version is left to write.
    needs_prev_kv: bool,
}

impl EventMessages {
    pub(crate) fn new(
        header: ResponseHeader,
        watch_id: i64,
        events: Events,
        memory: &Allowance,
    ) -> Self {
        Self {
            header,
            watch_id,
            ahead: events.clone(),
            behind: events,
            message: EventMessage::default(),
            writer: Writer::new(memory.clone()),
        }
    }

    /// Goes on measuring the next message, and then begins it.
    fn begin_message(&mut self, view: &View, turn: &mut Turn) -> Result<(), Halt> {
        let limit = self.ahead.fragment_bytes().unwrap_or(usize::MAX);
        let message = &mut self.message;
        let visited = self.ahead.visit(view, turn, |event, turn| {
            let bytes = message.bytes + nested_length(event_length(event));
            if message.events > 0 && FRAGMENT_OVERHEAD + bytes >= limit {
                return Err(Stop::Full);
            }
            turn.verify_if_suspect(&event.kv)?;
            if let Some(prev_kv) = &event.prev_kv {
                turn.verify_if_suspect(prev_kv)?;
                if message.events < PREFETCHED_EVENTS && bytes < PREFETCHED_BYTES {
                    prev_kv.value.prefetch();
                }
            }
            message.events += 1;
            message.bytes = bytes;
            Ok(())
        });
        message.is_fragment = match visited {
            Ok(()) => false,
            Err(Stop::Full) => true,
            Err(Stop::Paused(pause)) => return Err(pause.into()),
        };

        let fields = nested_length(self.header.encoded_len())
            + number_length(self.watch_id)
            + number_length(message.is_fragment.into());
        self.writer.begin(fields + message.bytes)?;
        let out = self.writer.out();
        put_message(out, 1, &self.header);
        put_number(out, 2, self.watch_id);
        put_number(out, 7, message.is_fragment.into());
        Ok(())
    }
}

impl Job for EventMessages {
    fn held_bytes(&self) -> usize {
        self.writer.unreserved_bytes()
    }
}

impl Encoder for EventMessages {
    fn next_piece(&mut self, view: &View, turn: &mut Turn) -> Result<Piece, Halt> {
        if !self.writer.is_in_message() {
            self.begin_message(view, turn)?;
        }

        let Self { behind, message, writer, .. } = self;
        let visited = behind.visit(view, turn, |event, turn| {
            if message.events == 0 {
                return Err(Stop::Full);
            }
            if !message.needs_prev_kv {
                writer.key_value(|out| put_event_head(out, event), 2, &event.kv, turn)?;
            }
            if let Some(prev_kv) = &event.prev_kv {
                message.needs_prev_kv = true;
                writer.key_value(|_| {}, 3, prev_kv, turn)?;
                message.needs_prev_kv = false;
            }
            message.events -= 1;
            Ok(())
        });
        if let Err(stop) = visited
            && message.events > 0
        {
            return writer.interrupted(stop);
        }

        let is_fragment = std::mem::take(message).is_fragment;
        Ok(writer.end(if is_fragment { Remainder::Messages } else { Remainder::Nothing }))
    }
}

/// The type of an event is 0 for a put and 1 for a delete.
fn event_length(event: &EventRef<'_>) -> usize {
    let prev_kv = event.prev_kv.map_or(0, |kv| nested_length(key_value_length(&kv)));
    number_length(event.kv.tombstone.into()) + nested_length(key_value_length(&event.kv)) + prev_kv
}

fn put_event_head(out: &mut BytesMut, event: &EventRef<'_>) {
    put_nested(out, 11, event_length(event));
    put_number(out, 1, event.kv.tombstone.into());
}
