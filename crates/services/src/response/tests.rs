//! Compares the responses with prost's, whatever the turns and the memory that they get.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use budget::{MemoryBudget, MemoryPool, Purpose};
use bytes::Bytes;
use engine::HeldViews;
use engine::watch::{Create, EventKind, Events, Hub, Options};
use grpc::{Boundaries, PREFIX, frame};
use pb::response_op::Response;
use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message;
use state::{
    Allowance, Command, DeleteRange, Entry, KeyRange, KeyTable, Layout, Op, OpReply, Pause, Put,
    RangeQuery, Records, Reply, Revision, Selection, Sort, SortOrder, SortTarget, State, Turn, Txn,
    ValueFile, ValueReadError, Values, View,
};
use wire::{etcdserverpb as pb, mvccpb};

use super::*;
use crate::pacing::UNPACED;
use crate::translate::key_value;

const HEADER: pb::ResponseHeader =
    pb::ResponseHeader { cluster_id: u64::MAX, member_id: 7, revision: 300, raft_term: 2 };

fn apply(state: &mut State, command: Command) -> Reply {
    let entry = Entry {
        epoch: state.epoch(),
        clock: state.clock(),
        commands: vec![command],
        origins: Vec::new(),
    };
    state.apply(state.slot().next(), &entry).remove(0).result.unwrap()
}

fn put(key: usize, length: usize) -> Put {
    let value = (0..length).map(|at| (at % 251) as u8).collect::<Vec<_>>().into();
    Put { key: format!("{key:04}").into(), value, prev_kv: true, ..Put::default() }
}

/// A key for each length.
fn state_of(lengths: &[usize]) -> State {
    let mut state = State::new();
    for (key, length) in lengths.iter().enumerate() {
        apply(&mut state, Command::Put(put(key, *length)));
    }
    state
}

fn everything(limit: i64) -> RangeQuery {
    RangeQuery { range: KeyRange::everything(), limit, ..RangeQuery::default() }
}

/// Calls `step` with turns of `work` until it has a result.
fn finish<T>(
    work: usize,
    mut step: impl FnMut(&mut Turn) -> Result<T, Halt>,
) -> Result<T, Failure> {
    loop {
        match step(&mut Turn::of(work)) {
            Ok(result) => return Ok(result),
            Err(Halt::Failed(failure)) => return Err(failure),
            Err(Halt::TurnOver) => {}
        }
    }
}

/// All messages of an encoder, with their prefixes, and the size of its largest piece.
fn messages_of(mut encoder: impl Encoder, view: &View, work: usize) -> (Vec<Bytes>, usize) {
    let mut messages = Vec::new();
    let mut message = Vec::new();
    let mut largest = 0;
    let mut boundaries = Boundaries::default();
    loop {
        let piece = finish(work, |turn| encoder.next_piece(view, turn)).unwrap();
        largest = largest.max(piece.bytes.len());
        message.extend_from_slice(&piece.bytes);

        let is_last = boundaries.place_of(&piece.bytes).is_last;
        assert_eq!(is_last, piece.remainder != Remainder::OfMessage);
        if is_last {
            messages.push(std::mem::take(&mut message).into());
        }
        if piece.remainder == Remainder::Nothing {
            return (messages, largest);
        }
    }
}

fn unary(reply: OpReply, view: &View, memory: &Allowance, work: usize) -> (Bytes, usize) {
    let mut response = UnaryResponse::of_op(HEADER, reply, memory);
    finish(work, |turn| response.measure(view, turn)).unwrap();
    let (mut messages, largest) = messages_of(response, view, work);
    assert_eq!(messages.len(), 1);
    (messages.remove(0), largest)
}

fn range_by_prost(selection: Selection, view: &View) -> pb::RangeResponse {
    let mut records = Records::new(selection, Allowance::unlimited());
    let turn = &mut Turn::endless();
    let mut kvs = Vec::new();
    let copy = |kv: &state::KvRef<'_>, turn: &mut Turn| {
        kvs.push(key_value(turn.copy(kv)?));
        Ok::<_, Pause>(())
    };
    records.visit(view, Values::Read, turn, copy).unwrap();
    let totals = records.totals(view, turn).unwrap();
    pb::RangeResponse { header: None, kvs, more: totals.more, count: totals.count }
}

fn by_prost(header: pb::ResponseHeader, reply: OpReply, view: &View) -> Response {
    let header = Some(header);
    let kvs =
        |keys: Option<Selection>| keys.map_or_else(Vec::new, |keys| range_by_prost(keys, view).kvs);
    match reply {
        OpReply::Range(keys) => {
            Response::ResponseRange(pb::RangeResponse { header, ..range_by_prost(keys, view) })
        }
        OpReply::Put { prev_kv } => {
            Response::ResponsePut(pb::PutResponse { header, prev_kv: kvs(prev_kv).pop() })
        }
        OpReply::DeleteRange { deleted, prev_kvs } => {
            Response::ResponseDeleteRange(pb::DeleteRangeResponse {
                header,
                deleted,
                prev_kvs: kvs(prev_kvs),
            })
        }
        OpReply::Txn(txn) => {
            let op = |(revision, reply): (Revision, OpReply)| {
                let header = pb::ResponseHeader { revision: revision.0, ..Default::default() };
                pb::ResponseOp { response: Some(by_prost(header, reply, view)) }
            };
            let responses = txn.responses.into_iter().map(op).collect();
            Response::ResponseTxn(pb::TxnResponse { header, succeeded: txn.succeeded, responses })
        }
    }
}

/// Mostly short values, and some that span pieces.
fn lengths() -> impl Strategy<Value = Vec<usize>> {
    vec(prop_oneof![20 => 0..300usize, 2 => 10_000..40_000usize, 1 => Just(200_000)], 0..40)
}

fn allowance() -> impl Strategy<Value = Allowance> {
    prop_oneof![Just(0), Just(usize::MAX)].prop_map(Allowance::new)
}

/// The events that a watcher of everything gets from revision 2 on in its first response.
fn events_of(state: &State, create: Create, max_response_bytes: usize) -> Events {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let (_views, published) = tokio::sync::watch::channel(Arc::new(state.view()));
    let options = Options { max_response_bytes, ..Options::default() };
    let (hub, _dispatch) = Hub::new(published, HeldViews::default(), options);
    runtime.block_on(async {
        let mut stream = hub.stream();
        stream.create(Create {
            range: KeyRange::everything(),
            start_revision: Revision(2),
            ..create
        });
        assert!(stream.next().await.unwrap().created);
        stream.next().await.unwrap().events.unwrap()
    })
}

fn decoded<M: Message + Default>(messages: &[Bytes]) -> Vec<M> {
    messages.iter().map(|message| M::decode(&message[PREFIX..]).unwrap()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn transactions(
        lengths in lengths(),
        limit in 0..40i64,
        memory in allowance(),
        work in 1..3000usize,
    ) {
        let mut state = state_of(&lengths);
        let some = KeyRange { key: "0002".into(), range_end: "0020".into() };
        let inner = vec![
            Op::DeleteRange(DeleteRange { range: some, prev_kv: true }),
            Op::Range(RangeQuery { keys_only: true, ..everything(0) }),
            Op::Txn(Txn::default()),
        ];
        let success = vec![
            Op::Range(everything(limit)),
            Op::Put(put(0, 5)),
            Op::Txn(Txn { success: inner, ..Txn::default() }),
            Op::Put(put(9999, 0)),
            Op::Range(RangeQuery { count_only: true, ..everything(0) }),
        ];
        let txn = Txn { success, ..Txn::default() };
        let Reply::Txn(reply) = apply(&mut state, Command::Txn(txn)) else {
            panic!("a transaction has such a reply");
        };

        let view = state.view();
        let expected = by_prost(HEADER, OpReply::Txn(reply.clone()), &view);
        let Response::ResponseTxn(expected) = expected else {
            panic!("a transaction has such a response");
        };
        let left = memory.left();
        prop_assert_eq!(unary(OpReply::Txn(reply), &view, &memory, work).0, frame(&expected));
        prop_assert_eq!(memory.left(), left);
    }

    #[test]
    fn single_keys(lengths in vec(0..300usize, 0..2)) {
        let view = state_of(&lengths).view();
        let reply = OpReply::Range(Selection::range(everything(0), view.revision()));
        let expected = unary(reply, &view, &Allowance::unlimited(), 100).0;
        prop_assert_eq!(single_key(&HEADER, view.get(b"0000")), Some(expected));
    }

    #[test]
    fn range_streams(
        lengths in lengths(),
        limit in 0..40i64,
        memory in allowance(),
        work in 1..3000usize,
    ) {
        let view = state_of(&lengths).view();
        let selection = Selection::range(everything(limit), view.revision());
        let chunks = RangeChunks::new(HEADER, selection.clone(), 1000, &memory);
        let chunks: Vec<pb::RangeStreamResponse> = decoded(&messages_of(chunks, &view, work).0);

        let mut chunks: Vec<_> =
            chunks.into_iter().map(|chunk| chunk.range_response.unwrap()).collect();
        let kvs = chunks.iter_mut().flat_map(|chunk| std::mem::take(&mut chunk.kvs)).collect();
        let merged = pb::RangeResponse { kvs, ..chunks.pop().unwrap() };
        let whole = range_by_prost(selection, &view);
        prop_assert_eq!(merged, pb::RangeResponse { header: Some(HEADER), ..whole });
        prop_assert!(chunks.iter().all(|earlier| *earlier == pb::RangeResponse::default()));
    }

    #[test]
    fn watch_responses(
        lengths in lengths(),
        prev_kv in any::<bool>(),
        memory in allowance(),
        work in 1..3000usize,
    ) {
        let mut state = state_of(&lengths);
        apply(&mut state, Command::Put(put(0, 50_000)));
        let delete = DeleteRange { range: KeyRange::everything(), prev_kv: false };
        apply(&mut state, Command::DeleteRange(delete));
        let events = events_of(&state, Create { prev_kv, ..Create::default() }, usize::MAX);

        let wire_event = |event: engine::watch::Event| mvccpb::Event {
            r#type: i32::from(event.kind == EventKind::Delete),
            kv: Some(key_value(event.kv)),
            prev_kv: event.prev_kv.map(key_value),
        };
        let expected = pb::WatchResponse {
            header: Some(HEADER),
            watch_id: -7,
            events: events.to_vec().unwrap().into_iter().map(wire_event).collect(),
            ..Default::default()
        };
        let messages = EventMessages::new(HEADER, -7, events, &memory);
        prop_assert_eq!(messages_of(messages, &state.view(), work).0, [frame(&expected)]);
    }
}

#[test]
fn fragments_end_between_events_and_the_last_is_marked() {
    let mut state = State::new();
    let puts = [400, 400, 400, 1400, 0].into_iter().enumerate();
    let success = puts.map(|(key, length)| Op::Put(put(key, length))).collect();
    apply(&mut state, Command::Txn(Txn { success, ..Txn::default() }));

    let shapes = |fragment| {
        let events = events_of(&state, Create { fragment, ..Create::default() }, 1000);
        let messages = EventMessages::new(HEADER, 0, events, &Allowance::unlimited());
        let responses: Vec<pb::WatchResponse> = decoded(&messages_of(messages, &state.view(), 1).0);
        responses
            .iter()
            .map(|response| (response.events.len(), response.fragment))
            .collect::<Vec<_>>()
    };
    assert_eq!(shapes(true), [(2, true), (1, true), (1, true), (1, false)]);
    assert_eq!(shapes(false), [(5, false)]);
}

#[test]
fn pieces_are_small_whatever_the_size_of_the_values() {
    let view = state_of(&[2000, 1_000_000, 2000, 1_000_000]).view();
    let reply = || OpReply::Range(Selection::range(everything(0), view.revision()));
    assert!(unary(reply(), &view, &Allowance::unlimited(), usize::MAX).1 < 140 << 10);
    assert!(unary(reply(), &view, &Allowance::new(0), usize::MAX).1 < 24 << 10);
}

#[test]
fn a_response_that_grpc_cannot_carry_is_refused_before_its_first_byte() {
    let mut state = state_of(&[1_000_000; 20]);
    let success = vec![Op::Range(everything(0)); 127];
    let Reply::Txn(reply) = apply(&mut state, Command::Txn(Txn { success, ..Txn::default() }))
    else {
        panic!("a transaction has such a reply");
    };

    let mut response = UnaryResponse::of_op(HEADER, OpReply::Txn(reply), &Allowance::new(0));
    let Err(failure) = finish(1000, |turn| response.measure(&state.view(), turn)) else {
        panic!("2.5 GB do not fit");
    };
    let message = failure.after_write(Revision(22)).message;
    assert!(message.starts_with("grpc: trying to send message larger than max (2540"), "{message}");
    assert!(message.contains("has taken effect, and the store is at revision 22"), "{message}");
}

/// A value file of zeros that counts the values which were announced before its first read.
#[derive(Default)]
struct ColdFile {
    announced: AtomicUsize,
    before_first_read: OnceLock<usize>,
}

impl ValueFile for ColdFile {
    fn id(&self) -> u64 {
        1
    }

    fn read(&self, _: u32, len: u32) -> Result<Vec<u8>, ValueReadError> {
        self.before_first_read.get_or_init(|| self.announced.load(Ordering::Relaxed));
        Ok(vec![0; len as usize])
    }

    fn prefetch(&self, _: std::ops::Range<u32>) {
        self.announced.fetch_add(1, Ordering::Relaxed);
    }

    fn repair(&self, _: u32, _: &[u8]) -> std::io::Result<()> {
        unreachable!("no value is damaged")
    }
}

#[test]
fn the_previous_values_of_events_are_requested_before_any_is_awaited() {
    let mut state = state_of(&[100; 20]);
    let file = Arc::new(ColdFile::default());
    let mut layout = Layout::from(&mut state);
    let moved = layout.begin_move(0..layout.segments().len());
    let Ok(table) = moved.write(|_| Ok::<_, !>(0));
    layout.finish_move(&moved, Some(KeyTable::decode(&table, file.clone()).unwrap()));
    for key in 0..20 {
        apply(&mut state, Command::Put(put(key, 100)));
    }

    let events = events_of(&state, Create { prev_kv: true, ..Create::default() }, 1 << 20);
    let messages = EventMessages::new(HEADER, 0, events, &Allowance::unlimited());
    messages_of(messages, &state.view(), 1000);
    assert_eq!(file.before_first_read.get(), Some(&20));
}

/// A range of all keys by their values, in an account on a host whose allowance is used up.
fn sorted_range(budget: &MemoryBudget) -> (Reader, UnaryResponse) {
    let view = Arc::new(state_of(&[4096; 1024]).view());
    let revision = view.revision();
    let sort = Sort { order: SortOrder::Descend, target: SortTarget::Value };
    let selection = Selection::range(RangeQuery { sort, ..everything(0) }, revision);

    let response = UnaryResponse::of_op(HEADER, OpReply::Range(selection), &Allowance::new(0));
    (Reader::new(view, revision, &HeldViews::default(), &UNPACED, Some(budget)), response)
}

/// Leaves nothing of the budget for clients until the result is dropped.
fn use_up(budget: &MemoryBudget) -> budget::Charge {
    let left = budget.clients_limit() - budget.client_bytes();
    budget.charge(Purpose::Call, left as usize).unwrap()
}

#[tokio::test]
async fn a_sort_is_charged_while_it_waits_for_a_turn() {
    let budget = MemoryPool::new(Some(256 << 20)).budget();
    let (mut reader, response) = sorted_range(&budget);

    let mut measuring = Box::pin(reader.run(response, UnaryResponse::measure));
    assert!(futures::poll!(&mut measuring).is_pending());
    assert!(budget.client_bytes() >= 16 << 10, "{}", budget.client_bytes());

    drop(measuring);
    drop(reader);
    assert_eq!(budget.client_bytes(), 0);
}

#[tokio::test]
async fn a_full_budget_refuses_a_long_read_but_not_the_response_to_a_write() {
    let budget = MemoryPool::new(Some(256 << 20)).budget();
    let _others = use_up(&budget);

    let (mut reader, response) = sorted_range(&budget);
    let refusal = reader.run(response, UnaryResponse::measure).await.err();
    assert_eq!(refusal, Some(Failure::OverBudget));

    let (mut reader, response) = sorted_range(&budget);
    reader.mark_committed();
    assert!(reader.run(response, UnaryResponse::measure).await.is_ok());
}

#[tokio::test]
async fn a_response_that_has_begun_is_charged_and_completes_on_a_full_budget() {
    let budget = MemoryPool::new(Some(256 << 20)).budget();
    let (mut reader, response) = sorted_range(&budget);
    let (response, _) = reader.run(response, UnaryResponse::measure).await.unwrap();

    let (mut response, mut piece) = next_piece(&mut reader, response).await.unwrap();
    assert!(budget.client_bytes() >= 32 << 10, "{}", budget.client_bytes());

    let _others = use_up(&budget);
    while piece.remainder != Remainder::Nothing {
        (response, piece) = next_piece(&mut reader, response).await.unwrap();
    }
}
