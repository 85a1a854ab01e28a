//! The simulated network. Like TCP, a connection delivers bytes once and in order after some delay,
//! and retransmits while a link is cut. Nothing happens between steps of the simulation.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::geography::Geography;
use super::journal_message::JournalMessage;
use crate::runtime::counts::Counts;
use crate::runtime::node::{JOURNAL, Node};
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND, TICK};
use crate::runtime::trace::Trace;

/// The bytes that may be in flight in one direction of a connection.
const WINDOW: usize = 256 << 10;
/// Connections that may wait to be accepted.
const BACKLOG: usize = 128;
/// The first retransmission delay. It doubles up to the maximum.
const RETRANSMIT_DELAY: Nanos = 200 * MILLISECOND;
const MAX_RETRANSMIT_DELAY: Nanos = 5 * SECOND;

/// A connection id and one of its sides; side 0 is the client.
pub(crate) type End = (u64, usize);

/// A scheduled delivery.
pub(crate) enum Event {
    Packet(Packet),
    Journal(JournalMessage),
}

pub(crate) struct Packet {
    conn: u64,
    /// The receiving side.
    to: usize,
    tries: u32,
    payload: Payload,
}

enum Payload {
    Connect { port: u16 },
    Accepted,
    Refused,
    Data { number: u64, bytes: Bytes },
    Fin { number: u64 },
    Ack { bytes: usize },
    Reset,
}

/// The latencies and partitions of the links between nodes.
#[derive(Clone, Debug)]
pub(crate) struct Links {
    /// The minimum and maximum latency of a normal packet.
    pub(crate) usual: (Nanos, Nanos),
    /// The range of the extra latency to or from the journal.
    pub(crate) journal_latency: (Nanos, Nanos),
    /// Delayed packets per thousand, and their maximum delay.
    pub(crate) delayed: (u64, Nanos),
    /// The directed links that drop everything.
    pub(crate) cut: BTreeSet<(Node, Node)>,
    /// The extra latency of directed links.
    pub(crate) slow: BTreeMap<(Node, Node), Nanos>,
    pub(crate) geography: Geography,
}

#[derive(Default)]
pub(crate) struct Machine {
    /// False after a machine crash: packets get no response.
    pub(crate) is_up: bool,
    /// The process crashed within a step, so its further actions have no effect.
    pub(crate) is_dead: bool,
    /// The number of effects after which the process crashes.
    pub(crate) dies_after: Option<u64>,
    /// The process is an observer that has started, so it must not append.
    pub(crate) is_observing: bool,
    /// How often its processes have written to a connection.
    pub(crate) messages: u64,
    listeners: BTreeMap<u16, Listener>,
}

#[derive(Default)]
struct Listener {
    waiting: VecDeque<u64>,
    waker: Option<Waker>,
}

struct Conn {
    ends: [Side; 2],
    /// Completes the client's connect.
    connected: Option<oneshot::Sender<bool>>,
}

/// One side of a connection and its buffers.
struct Side {
    node: Node,
    /// A process has this side open.
    is_open: bool,
    next: u64,
    out_of_order: BTreeMap<u64, Payload>,
    inbox: VecDeque<Bytes>,
    at_end: bool,
    is_reset: bool,
    reader: Option<Waker>,
    /// The next sequence number to send.
    sent: u64,
    in_flight: usize,
    has_finished: bool,
    writer: Option<Waker>,
}

impl Side {
    fn new(node: Node) -> Self {
        Self {
            node,
            is_open: true,
            next: 0,
            out_of_order: BTreeMap::new(),
            inbox: VecDeque::new(),
            at_end: false,
            is_reset: false,
            reader: None,
            sent: 0,
            in_flight: 0,
            has_finished: false,
            writer: None,
        }
    }

    fn wake(&mut self, wakers: &mut Vec<Waker>) {
        wakers.extend(self.reader.take());
        wakers.extend(self.writer.take());
    }
}

/// A cheap handle of the world's network.
#[derive(Clone)]
pub(crate) struct Net(pub(crate) Arc<Mutex<State>>);

impl Net {
    /// Begins the next tick, and returns its time.
    pub(crate) fn advance(&self) -> Nanos {
        let mut net = self.0.lock();
        net.now += TICK;
        net.trace.at(net.now);
        net.now
    }
}

impl std::fmt::Debug for Net {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Net")
    }
}

/// The connections, machines and scheduled events, and the simulated clock.
pub(crate) struct State {
    pub(crate) now: Nanos,
    pub(crate) rng: Rng,
    pub(crate) links: Links,
    pub(crate) trace: Trace,
    pub(crate) counts: Counts,
    events: BTreeMap<(Nanos, u64), Event>,
    last_id: u64,
    conns: BTreeMap<u64, Conn>,
    machines: BTreeMap<Node, Machine>,
}

impl State {
    pub(crate) fn new(rng: Rng, links: Links, trace: Trace) -> Self {
        Self {
            now: 0,
            rng,
            links,
            trace,
            counts: Counts::default(),
            events: BTreeMap::new(),
            last_id: 0,
            conns: BTreeMap::new(),
            machines: BTreeMap::new(),
        }
    }

    pub(crate) fn machine(&mut self, node: Node) -> &mut Machine {
        self.machines.entry(node).or_default()
    }

    /// The number of connections of which a side is open.
    pub(crate) fn connections(&self) -> usize {
        self.conns.len()
    }

    /// Counts an externally visible action of a process, which is a possible crash point. Returns
    /// false if the process has crashed.
    pub(crate) fn effect(&mut self, node: Node) -> bool {
        let machine = self.machine(node);
        if let Some(left) = &mut machine.dies_after {
            *left = left.saturating_sub(1);
            machine.is_dead |= *left == 0;
        }
        !machine.is_dead
    }

    /// Schedules an event.
    pub(crate) fn after(&mut self, delay: Nanos, event: Event) {
        self.last_id += 1;
        self.events.insert((self.now + delay, self.last_id), event);
    }

    /// Takes the next event that is due.
    pub(crate) fn due(&mut self) -> Option<Event> {
        let first = self.events.first_entry()?;
        (first.key().0 <= self.now).then(|| first.remove())
    }

    /// Picks the latency of one packet.
    pub(crate) fn latency(&mut self, from: Node, to: Node) -> Nanos {
        let Links { usual, journal_latency, delayed, slow, geography, .. } = &self.links;
        let mut delay = self.rng.between(usual.0, usual.1);
        if journal_latency.1 > 0 && [from, to].contains(&JOURNAL) {
            delay += self.rng.between(journal_latency.0, journal_latency.1);
        }
        delay += slow.get(&(from, to)).copied().unwrap_or_default();
        delay += geography.delay(from, to);
        if self.rng.chance(delayed.0) {
            self.counts.packets_delayed += 1;
            delay += self.rng.below(delayed.1);
        }
        delay
    }

    pub(crate) fn is_cut(&self, from: Node, to: Node) -> bool {
        self.links.cut.contains(&(from, to)) || self.links.geography.is_cut(from, to)
    }

    /// Counts a lost packet and picks the delay of its retransmission.
    pub(crate) fn retransmit_delay(&mut self, tries: u32) -> Nanos {
        let pause = (RETRANSMIT_DELAY << tries.min(10)).min(MAX_RETRANSMIT_DELAY);
        self.counts.packets_lost += 1;
        pause + self.rng.below(pause / 4)
    }

    fn send(&mut self, conn: u64, to: usize, payload: Payload) {
        let Some(found) = self.conns.get(&conn) else { return };
        let source = found.ends[1 - to].node;
        let target = found.ends[to].node;
        let delay = self.latency(source, target);
        self.after(delay, Event::Packet(Packet { conn, to, tries: 0, payload }));
    }

    /// Delivers, retransmits or drops a packet.
    pub(crate) fn arrive(&mut self, packet: Packet, wakers: &mut Vec<Waker>) {
        let Packet { conn, to, tries, payload } = packet;
        let Some(found) = self.conns.get(&conn) else { return };
        let source = found.ends[1 - to].node;
        let target = found.ends[to].node;
        if self.is_cut(source, target) || !self.machine(target).is_up {
            // Only a running machine retransmits.
            if self.machine(source).is_up {
                let pause = self.retransmit_delay(tries);
                self.after(pause, Event::Packet(Packet { conn, to, tries: tries + 1, payload }));
            }
            return;
        }
        self.trace_packet(conn, to, &payload);
        match payload {
            Payload::Connect { port } => self.handle_connect(conn, target, port, wakers),
            Payload::Accepted => self.complete_connect(conn, true),
            Payload::Refused => {
                self.complete_connect(conn, false);
                self.conns.remove(&conn);
            }
            Payload::Reset => self.reset(conn, to, wakers),
            Payload::Ack { bytes } => {
                if let Some(found) = self.conns.get_mut(&conn) {
                    let side = &mut found.ends[to];
                    side.in_flight = side.in_flight.saturating_sub(bytes);
                    wakers.extend(side.writer.take());
                }
            }
            Payload::Data { number, .. } | Payload::Fin { number } => {
                self.take(conn, to, number, payload, wakers);
            }
        }
    }

    fn trace_packet(&self, conn: u64, to: usize, payload: &Payload) {
        let (kind, number, bytes) = match payload {
            Payload::Connect { port } => (1, u64::from(*port), &[][..]),
            Payload::Accepted => (2, 0, &[][..]),
            Payload::Refused => (3, 0, &[][..]),
            Payload::Data { number, bytes } => (4, *number, &bytes[..]),
            Payload::Fin { number } => (5, *number, &[][..]),
            Payload::Ack { bytes } => (6, *bytes as u64, &[][..]),
            Payload::Reset => (7, 0, &[][..]),
        };
        self.trace.sum(&[conn, to as u64, kind, number], bytes);
    }

    fn handle_connect(&mut self, conn: u64, target: Node, port: u16, wakers: &mut Vec<Waker>) {
        let listener = self.machine(target).listeners.get_mut(&port);
        match listener.filter(|listener| listener.waiting.len() < BACKLOG) {
            Some(listener) => {
                listener.waiting.push_back(conn);
                wakers.extend(listener.waker.take());
                self.send(conn, 0, Payload::Accepted);
            }
            None => self.send(conn, 0, Payload::Refused),
        }
    }

    fn complete_connect(&mut self, conn: u64, accepted: bool) {
        let found = self.conns.get_mut(&conn);
        if let Some(connected) = found.and_then(|found| found.connected.take()) {
            // The client may have timed out.
            let _gave_up = connected.send(accepted);
        }
    }

    fn take(
        &mut self,
        conn: u64,
        to: usize,
        number: u64,
        payload: Payload,
        wakers: &mut Vec<Waker>,
    ) {
        let Some(found) = self.conns.get_mut(&conn) else { return };
        let side = &mut found.ends[to];
        if !side.is_open {
            // This side is closed.
            return self.send(conn, 1 - to, Payload::Reset);
        }
        if number >= side.next {
            side.out_of_order.insert(number, payload);
        }
        while let Some(payload) = side.out_of_order.remove(&side.next) {
            side.next += 1;
            match payload {
                Payload::Data { bytes, .. } => side.inbox.push_back(bytes),
                _ => side.at_end = true,
            }
            wakers.extend(side.reader.take());
        }
    }

    fn reset(&mut self, conn: u64, to: usize, wakers: &mut Vec<Waker>) {
        if let Some(found) = self.conns.get_mut(&conn) {
            let side = &mut found.ends[to];
            side.is_reset = true;
            side.wake(wakers);
        }
        self.complete_connect(conn, false);
    }

    pub(crate) fn listen(&mut self, node: Node, port: u16) {
        self.machine(node).listeners.insert(port, Listener::default());
    }

    /// Accepts the next pending connection, or registers `waker`.
    pub(crate) fn accept(&mut self, node: Node, port: u16, waker: &Waker) -> Option<(End, Node)> {
        loop {
            let listener = self.machine(node).listeners.get_mut(&port)?;
            let Some(conn) = listener.waiting.pop_front() else {
                listener.waker = Some(waker.clone());
                return None;
            };
            // The connection is gone if the client gave up and this side was closed by a crash.
            if let Some(found) = self.conns.get(&conn) {
                return Some(((conn, 1), found.ends[0].node));
            }
        }
    }

    /// Starts to connect. The receiver yields true if the connection is accepted.
    pub(crate) fn call(
        &mut self,
        from: Node,
        to: Node,
        port: u16,
    ) -> (End, oneshot::Receiver<bool>) {
        self.last_id += 1;
        let conn = self.last_id;
        let (connected, answer) = oneshot::channel();
        let ends = [Side::new(from), Side::new(to)];
        self.conns.insert(conn, Conn { ends, connected: Some(connected) });
        if self.effect(from) {
            self.send(conn, 1, Payload::Connect { port });
        }
        ((conn, 0), answer)
    }

    /// Reads at most `limit` received bytes.
    pub(crate) fn read(&mut self, (conn, at): End, limit: usize, waker: &Waker) -> Read {
        let Some(found) = self.conns.get_mut(&conn) else { return Read::Reset };
        let side = &mut found.ends[at];
        if side.is_reset {
            return Read::Reset;
        }
        let Some(mut bytes) = side.inbox.pop_front() else {
            if side.at_end {
                return Read::End;
            }
            side.reader = Some(waker.clone());
            return Read::Pending;
        };
        if bytes.len() > limit {
            side.inbox.push_front(bytes.split_off(limit));
        }
        let node = side.node;
        if self.effect(node) {
            self.send(conn, 1 - at, Payload::Ack { bytes: bytes.len() });
        }
        Read::Bytes(bytes)
    }

    /// Sends as many bytes as the window allows. Returns `None` if it is full and `Some(None)` if
    /// the connection is closed.
    pub(crate) fn write(
        &mut self,
        (conn, at): End,
        bytes: &[u8],
        waker: &Waker,
    ) -> Option<Option<usize>> {
        let Some(found) = self.conns.get_mut(&conn) else { return Some(None) };
        let side = &mut found.ends[at];
        if side.is_reset || side.has_finished {
            return Some(None);
        }
        let room = WINDOW.saturating_sub(side.in_flight).min(bytes.len());
        if room == 0 && !bytes.is_empty() {
            side.writer = Some(waker.clone());
            return None;
        }
        let number = side.sent;
        let node = side.node;
        side.sent += 1;
        side.in_flight += room;
        self.machine(node).messages += 1;
        if self.effect(node) {
            let bytes = Bytes::copy_from_slice(&bytes[..room]);
            self.send(conn, 1 - at, Payload::Data { number, bytes });
        }
        Some(Some(room))
    }

    /// Shuts down the sending direction.
    pub(crate) fn finish(&mut self, (conn, at): End) {
        let Some(found) = self.conns.get_mut(&conn) else { return };
        let side = &mut found.ends[at];
        if side.is_reset || std::mem::replace(&mut side.has_finished, true) {
            return;
        }
        let number = side.sent;
        let node = side.node;
        side.sent += 1;
        if self.effect(node) {
            self.send(conn, 1 - at, Payload::Fin { number });
        }
    }

    pub(crate) fn close(&mut self, end: End) {
        self.finish(end);
        let (conn, at) = end;
        let Some(found) = self.conns.get_mut(&conn) else { return };
        found.ends[at].is_open = false;
        if !found.ends[1 - at].is_open {
            self.conns.remove(&conn);
        }
    }

    /// Kills the process of a node. If the machine survives, it resets the process's connections.
    pub(crate) fn crash(&mut self, node: Node, with_machine: bool) {
        let machine = self.machine(node);
        machine.is_up = !with_machine;
        machine.listeners.clear();
        machine.is_dead = true;
        machine.dies_after = None;
        machine.is_observing = false;
        let of_node = |(conn, found): (&u64, &Conn)| {
            let held = |at: usize| found.ends[at].node == node && found.ends[at].is_open;
            [held(0).then_some((*conn, 0)), held(1).then_some((*conn, 1))]
        };
        let ends: Vec<End> = self.conns.iter().flat_map(of_node).flatten().collect();
        for (conn, at) in ends {
            if !with_machine {
                self.send(conn, 1 - at, Payload::Reset);
            }
            if let Some(found) = self.conns.get_mut(&conn) {
                found.ends[at].is_open = false;
                if !found.ends[1 - at].is_open {
                    self.conns.remove(&conn);
                }
            }
        }
    }

    /// Starts the machine and a process on it.
    pub(crate) fn boot(&mut self, node: Node) {
        let machine = self.machine(node);
        (machine.is_up, machine.is_dead, machine.dies_after) = (true, false, None);
    }
}

pub(crate) enum Read {
    Bytes(Bytes),
    End,
    Pending,
    Reset,
}
