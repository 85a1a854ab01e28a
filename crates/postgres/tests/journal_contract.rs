//! The contract suite over a log in a real PostgreSQL, named by `MERIDIAN_TEST_POSTGRES`.

use std::sync::Arc;

use journal::faulty::Odds;
use journal::{Faulty, Journal, Slot};
use postgres_journal::{Options, Pool};

use crate::pool;
use crate::server::{address, name, open, run, runtime};
use crate::suite::{Log, contract};

contract!(pooled_postgres, Database::pooled(1), ignore = "needs PostgreSQL");
contract!(postgres, Database::new(None, 4), ignore = "needs PostgreSQL");
contract!(one_at_a_time, Database::new(None, 1), ignore = "needs PostgreSQL");
contract!(faulty_postgres, Database::new(Some(11), 4), ignore = "needs PostgreSQL");
contract!(@ Database::new(None, 4), ignore = "needs PostgreSQL", a_log_can_begin_at_a_later_slot);

/// The tests in which two members meet, as they do on two hosts.
mod two_pools {
    use super::*;

    contract!(@ Database::pooled(2), ignore = "needs PostgreSQL", racing_writers_have_one_winner,
        the_tail_is_linearizable, seal_ends_the_log);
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

    /// A log whose two journals are in this many pools.
    fn pooled(pools: usize) -> Self {
        let pools = (0..pools).map(|_| pool::open(&address())).collect();
        Self { pools, ..Self::new(None, 1) }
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
