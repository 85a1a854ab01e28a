//! Splits a large response into fragments.

use std::collections::VecDeque;

use crate::watch::Response;
use crate::watch::change::{Event, nested};

/// The encoded size of a response without its events: a typical header and the watch id.
const RESPONSE_OVERHEAD: usize = 40;

/// Splits a response between events into fragments smaller than `limit`; one event alone may exceed
/// it. All but the last have `fragment` set.
pub(super) fn split(whole: Response, limit: usize) -> VecDeque<Response> {
    let sizes: Vec<usize> = whole.events.iter().map(framed_size).collect();
    if whole.events.len() < 2 || RESPONSE_OVERHEAD + sizes.iter().sum::<usize>() < limit {
        return VecDeque::from([whole]);
    }
    let (watch_id, revision) = (whole.watch_id, whole.revision);
    let fragment = || Response { watch_id, revision, fragment: true, ..Response::default() };
    let mut fragments = VecDeque::from([fragment()]);
    let mut size = RESPONSE_OVERHEAD;
    for (event, event_size) in whole.events.into_iter().zip(sizes) {
        let last = fragments.back_mut().expect("at least one fragment");
        if last.events.is_empty() || size + event_size < limit {
            size += event_size;
            last.events.push(event);
            continue;
        }
        size = RESPONSE_OVERHEAD + event_size;
        fragments.push_back(Response { events: vec![event], ..fragment() });
    }
    fragments.back_mut().expect("at least one fragment").fragment = false;
    fragments
}

fn framed_size(event: &Event) -> usize {
    nested(event.wire_size())
}
