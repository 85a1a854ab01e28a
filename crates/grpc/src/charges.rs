//! Charges the calls of an account to its memory budget.

use budget::{Charge, MemoryBudget, Purpose};
use wire::grpc::{Code, Limit, Status};

/// With this code, etcd's clients recognise the error and do not repeat the request.
pub const TOO_MANY_REQUESTS: Status =
    Status::fixed(Code::ResourceExhausted, "etcdserver: too many requests").at_limit(Limit::Queue);

/// A request is in memory as it has arrived, and once more in its entry of the journal.
const COPIES_OF_REQUEST: usize = 2;

/// The memory of a call besides its headers and messages.
#[derive(Clone, Copy, Debug)]
pub struct CallMemory {
    /// Whether the call ends by itself.
    pub purpose: Purpose,
    /// The size of its handler's state.
    pub bytes: usize,
}

impl CallMemory {
    /// That of most calls which end by themselves.
    pub const SHORT: Self = Self { purpose: Purpose::Call, bytes: 4 << 10 };
}

/// What a call has taken from the budget of its account. That of a single server is empty.
#[derive(Debug, Default)]
pub struct CallCharge(Option<Charge>);

impl CallCharge {
    /// Charges a call whose headers have `head` bytes.
    ///
    /// # Errors
    /// [`TOO_MANY_REQUESTS`] if the budget is used up.
    pub fn begin(
        budget: Option<&MemoryBudget>,
        call: CallMemory,
        head: usize,
    ) -> Result<Self, Status> {
        let mut charge = Self(budget.map(|budget| budget.empty_charge(call.purpose)));
        charge.add(call.bytes + head)?;
        Ok(charge)
    }

    /// Charges a request message as well.
    ///
    /// # Errors
    /// [`TOO_MANY_REQUESTS`] if the budget is used up.
    pub fn add_request(&mut self, bytes: usize) -> Result<(), Status> {
        self.add(COPIES_OF_REQUEST * bytes)
    }

    fn add(&mut self, bytes: usize) -> Result<(), Status> {
        let fits = self.0.as_mut().is_none_or(|charge| charge.resize(charge.bytes() + bytes));
        if fits { Ok(()) } else { Err(TOO_MANY_REQUESTS) }
    }
}
