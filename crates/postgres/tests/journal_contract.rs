//! The contract suite over a log in a real PostgreSQL, named by `MERIDIAN_TEST_POSTGRES`.

mod pool;
#[allow(dead_code)]
mod proxy;
#[allow(dead_code)]
mod server;
#[path = "../../journal/tests/contract/suite.rs"]
mod suite;

use std::sync::Arc;

use journal::faulty::Odds;
use journal::{Faulty, Journal, Slot};
use postgres_journal::{Options, Pool};

use crate::server::{address, name, open, run, runtime};
use crate::suite::{Log, contract};

/// Creates a fresh log, or returns from the test if there is no server.
macro_rules! database {
    ($seed:expr, $pipeline:expr) => {
        match address() {
            Some(_) => Database::new($seed, $pipeline),
            None => return,
        }
    };
}

/// The same, with the log's two journals in this many pools.
macro_rules! pooled {
    ($pools:expr) => {
        match address() {
            Some(address) => Database {
                pools: (0..$pools).map(|_| pool::open(&address)).collect(),
                ..Database::new(None, 1)
            },
            None => return,
        }
    };
}

contract!(pooled_postgres, pooled!(1));
contract!(postgres, database!(None, 4));
contract!(one_at_a_time, database!(None, 1));
contract!(faulty_postgres, database!(Some(11), 4));
contract!(@ database!(None, 4), a_log_can_begin_at_a_later_slot);

/// The tests in which two members meet, as they do on two hosts.
mod two_pools {
    use super::*;

    contract!(@ pooled!(2), racing_writers_have_one_winner, the_tail_is_linearizable,
        seal_ends_the_log);
}

struct Database {
    name: String,
    seed: Option<u64>,
    pipeline: usize,
    /// Empty for journals with connections of their own.
    pools: Vec<Pool>,
}

impl Database {
    fn new(seed: Option<u64>, pipeline: usize) -> Self {
        Self { name: name(), seed, pipeline, pools: Vec::new() }
    }

    fn journal(&self, opener: u64) -> Arc<dyn Journal> {
        let options =
            Options { log: self.name.clone(), pipeline: self.pipeline, ..Options::default() };
        let journal = match self.pools.iter().cycle().nth(opener as usize) {
            Some(pool) => runtime().block_on(pool.journal(options)),
            None => open(options),
        };
        let journal = journal.expect("open");
        match self.seed {
            None => Arc::new(journal),
            Some(seed) => Arc::new(Faulty::seeded(journal, seed + opener, Odds::default())),
        }
    }
}

impl Log for Database {
    fn openers(&self) -> [Arc<dyn Journal>; 2] {
        [self.journal(0), self.journal(1)]
    }

    fn reopen(&mut self) -> Option<()> {
        Some(())
    }

    fn forget(&mut self, from: Slot) -> bool {
        let log = &self.name;
        run(&format!("DELETE FROM meridian_journal WHERE log = '{log}' AND slot >= {from}"));
        true
    }

    fn trim_grain(&self) -> u64 {
        0
    }
}
