//! Charges an account for what its reads keep in memory while they wait.
//!
//! A read that gets nothing from the allowance still needs some memory to make progress, which is
//! many times what its call is charged. An account can have thousands of reads that wait for their
//! next turn or for their client.

use budget::{Charge, MemoryBudget, Purpose};
use state::{ReadOnlyTxn, Records};

/// Work on a view that is done in turns.
pub(crate) trait Job: Send + 'static {
    /// The memory that it keeps between two turns, besides what it has from the allowance.
    fn held_bytes(&self) -> usize;
}

impl Job for Records {
    fn held_bytes(&self) -> usize {
        self.unreserved_bytes()
    }
}

impl Job for ReadOnlyTxn {
    fn held_bytes(&self) -> usize {
        self.unreserved_bytes()
    }
}

/// How far a call has come, which decides whether a lack of memory ends it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum CallStage {
    /// It has had no effect, and is refused when the budget is used up.
    #[default]
    Reading,
    /// Its write has taken effect. It loses its response only when the budget is overdrawn.
    Committed,
    /// A part of its response is on its way, so a client could not read a refusal. It goes on, and
    /// an overdrawn budget closes its connection instead.
    Sending,
}

/// What the jobs of one call have taken from its account's budget. The default charges nobody.
#[derive(Default)]
pub(super) struct JobCharge {
    charge: Option<Charge>,
    pub(super) stage: CallStage,
}

impl JobCharge {
    pub(super) fn new(budget: Option<&MemoryBudget>) -> Self {
        let charge = budget.map(|budget| budget.empty_charge(Purpose::Call));
        Self { charge, stage: CallStage::Reading }
    }

    /// Changes the charge to `bytes`. Returns false if the call must end.
    #[must_use]
    pub(super) fn resize(&mut self, bytes: usize) -> bool {
        let Some(charge) = &mut self.charge else { return true };
        match self.stage {
            CallStage::Reading => charge.resize(bytes),
            CallStage::Committed => charge.force(bytes),
            CallStage::Sending => {
                charge.force(bytes);
                true
            }
        }
    }
}
