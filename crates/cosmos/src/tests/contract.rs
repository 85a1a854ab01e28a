//! The contract's suites over a container in memory, with and without faults.

use std::sync::Arc;

use journal::faulty::Odds as Faults;
use journal::{Faulty, Journal, Slot, Writers};
use tokio::runtime::Runtime;

use crate::fake::{Container, Odds};
use crate::suite::{Log, contract};
use crate::{CosmosJournal, Options, Stats};

contract!(in_a_container, FakeLog::new(Odds { creates: 0, others: 0 }, None));
contract!(with_faults, FakeLog::new(Odds { creates: 200, others: 50 }, None));
contract!(@ FakeLog::new(Odds { creates: 0, others: 0 }, None), a_log_can_begin_at_a_later_slot);
contract!(under_a_faulty_one, FakeLog::new(Odds { creates: 0, others: 0 }, Some(11)));
contract!(with_heads, FakeLog::new(Odds { creates: 0, others: 0 }, None).with_heads());
contract!(
    with_heads_and_faults,
    FakeLog::new(Odds { creates: 200, others: 50 }, None).with_heads()
);

struct FakeLog {
    runtime: Runtime,
    container: Container,
    seed: Option<u64>,
    writers: Writers,
}

impl FakeLog {
    fn new(odds: Odds, seed: Option<u64>) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread();
        let container = Container::new(7);
        container.odds(odds);
        let runtime = { runtime }.worker_threads(2).enable_all().build().expect("a runtime");
        Self { runtime, container, seed, writers: Writers::Any }
    }

    fn with_heads(self) -> Self {
        Self { writers: Writers::HeedingHeads, ..self }
    }

    fn open(&self, opener: u64) -> Arc<dyn Journal> {
        let stats = Arc::new(Stats::default());
        let opening = CosmosJournal::over(self.container.client(&stats), stats, Options::default());
        let journal = self.runtime.block_on(opening).expect("open");
        journal.serve(self.writers);
        match self.seed {
            None => Arc::new(journal),
            Some(seed) => Arc::new(Faulty::seeded(journal, seed + opener, Faults::default())),
        }
    }
}

impl Log for FakeLog {
    fn openers(&self) -> [Arc<dyn Journal>; 2] {
        [self.open(0), self.open(1)]
    }

    fn reopen(&mut self) -> Option<()> {
        Some(())
    }

    fn forget(&mut self, from: Slot) -> bool {
        self.container.forget(from.0);
        true
    }

    fn trim_grain(&self) -> u64 {
        0
    }
}
