//! Runs the requests of a script. Each command is validated as in the server, encoded as an entry
//! of its own, decoded and applied.

use state::{
    Allowance, CheckpointLoader, Command, Entry, Epoch, LeaseId, ReadOnlyTxn, Revision, State,
    Timestamp, check,
};

use super::words::Words;
use super::{parse, print};
use crate::responses::{self, in_turns, respond};

pub(crate) struct Machine {
    state: State,
    epoch: Epoch,
    clock: Timestamp,
    max_txn_ops: usize,
}

impl Default for Machine {
    fn default() -> Self {
        let epoch = Epoch(0);
        let clock = Timestamp(0);
        Self { state: State::new(), epoch, clock, max_txn_ops: 128 }
    }
}

impl Machine {
    /// The response to a line.
    pub(crate) fn line(&mut self, line: &str, place: &str) -> String {
        let mut words = Words::of(line, place);
        let verb = words.text();
        let response = match parse::command(&verb, &mut words) {
            Some(command) => self.apply(command),
            None => self.read(&verb, &mut words),
        };
        words.end();
        response
    }

    fn apply(&mut self, command: Command) -> String {
        if let Err(refusal) = check(&command, self.max_txn_ops) {
            return format!("refused {refusal:?} by validation");
        }
        let entry = Entry {
            epoch: self.epoch,
            clock: self.clock,
            commands: vec![command],
            origins: Vec::new(),
        };
        let entry = Entry::decode(&entry.encode()).expect("an encoded entry");
        let slot = self.state.slot().next();
        let outcomes = self.state.apply(slot, &entry);
        let view = self.state.view();
        outcomes
            .iter()
            .map(|outcome| print::outcome(&respond(outcome, &[&view])))
            .collect::<Vec<_>>()
            .join("\n")
    }

    fn read(&mut self, verb: &str, words: &mut Words<'_>) -> String {
        match verb {
            "get" | "range" => self.range(words),
            "read" => self.read_only(words),
            "events" => self.events(words),
            "lease" => self.lease(LeaseId(words.number())),
            "leases" => {
                let lease = |(id, ttl)| format!("{id} ttl={ttl}");
                list(self.state.leases().iter().map(lease).collect(), "no leases")
            }
            "alarms" => print::alarms(&self.state.alarms().collect::<Vec<_>>()),
            "cluster" => print::cluster(self.state.cluster()),
            "hash" => self.hash(words.setting_number("rev").unwrap_or(0)),
            "digest" => format!("digest={}", self.state.digest()),
            "where" => format!(
                "rev={} compacted={} epoch={} clock={}",
                self.state.revision(),
                self.state.view().compact_revision(),
                self.state.epoch(),
                self.state.clock(),
            ),
            _ => self.set(verb, words),
        }
    }

    fn set(&mut self, verb: &str, words: &mut Words<'_>) -> String {
        match verb {
            "epoch" => self.epoch = Epoch(words.number().unsigned_abs()),
            "clock" => self.clock = Timestamp(words.number().unsigned_abs()),
            "max_txn_ops" => self.max_txn_ops = words.number().unsigned_abs() as usize,
            "maintain" => while self.state.maintain(1) {},
            "reload" => self.reload(),
            _ => words.fail(&format!("no request {verb:?}")),
        }
        String::new()
    }

    fn range(&self, words: &mut Words<'_>) -> String {
        let query = parse::range(words);
        if let Err(refusal) = query.check() {
            return format!("refused {refusal:?} by validation");
        }
        match self.state.view().range(&query) {
            Err(refusal) => format!("refused {refusal:?}"),
            Ok(page) => {
                let kvs: Vec<_> = page.iter().map(|kv| kv.to_owned()).collect();
                print::range(&kvs, page.more, page.count, 0)
            }
        }
    }

    fn read_only(&self, words: &mut Words<'_>) -> String {
        if !words.take("txn") {
            words.fail("read txn …");
        }
        let txn = parse::txn(words);
        if !txn.is_read_only() {
            return "not read-only".to_owned();
        }
        let view = self.state.view();
        let mut txn = ReadOnlyTxn::new(txn, &view, Allowance::new(0));
        let succeeded = in_turns(&[&view], |view, turn| txn.decide(view, turn));
        match txn.reply(succeeded) {
            Ok(reply) => print::txn(&responses::txn(reply, &[&view]), 0),
            Err(refusal) => format!("refused {refusal:?}"),
        }
    }

    fn events(&self, words: &mut Words<'_>) -> String {
        let from = words.setting_number("from").unwrap_or(1);
        let view = self.state.view();
        match view.events(Revision(from)) {
            Ok(events) => list(events.map(|event| print::event(&event)).collect(), "no events"),
            Err(refusal) => format!("refused {refusal:?}"),
        }
    }

    fn lease(&self, id: LeaseId) -> String {
        let Some(lease) = self.state.leases().get(id) else { return "no such lease".to_owned() };
        let keys: Vec<String> = lease.keys.iter().map(|key| print::bytes(key)).collect();
        format!("ttl={} keys: {}", lease.ttl, list(keys, "none").replace('\n', " "))
    }

    fn hash(&self, revision: i64) -> String {
        match self.state.view().hash(Revision(revision)) {
            Ok(hash) => format!(
                "hash={} rev={} compacted={}",
                hash.hash, hash.revision, hash.compact_revision
            ),
            Err(refusal) => format!("refused {refusal:?}"),
        }
    }

    /// Continues with the state restored from a checkpoint.
    fn reload(&mut self) {
        let mut loader = CheckpointLoader::new();
        for chunk in self.state.checkpoint().chunks() {
            loader.push(&chunk).expect("a complete checkpoint");
        }
        self.state = loader.finish().expect("a complete checkpoint");
    }
}

fn list(lines: Vec<String>, none: &str) -> String {
    if lines.is_empty() { none.to_owned() } else { lines.join("\n") }
}
