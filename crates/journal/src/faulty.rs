//! Fault injection for any journal. A fault has two parts: its effect on the backend, and the
//! outcome that the caller sees.
//!
//! The wrapper stays within the contract: *committed*, *lost* and *refused* are always true,
//! *unknown* can hide any effect, and a read may lag. Code that confuses the outcomes fails on it.

use std::collections::{HashSet, VecDeque};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use parking_lot::Mutex;

use crate::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor};

/// The effect of an append on the backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The append reaches the backend.
    Written,
    /// The append is dropped.
    NotWritten,
    /// The append reaches the backend later, like a delayed packet.
    WrittenLater {
        /// The delay, in calls to any method of this journal.
        after: u32,
    },
}

/// The outcome that the caller sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reported {
    /// The backend's own outcome. Requires [`Effect::Written`].
    Actual,
    /// [`Append::Unknown`].
    Unknown,
    /// Refused for lack of space. Requires [`Effect::NotWritten`].
    Refused,
}

/// The fault injected into one append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendFault {
    /// The effect on the backend.
    pub effect: Effect,
    /// The outcome that the caller sees.
    pub reported: Reported,
    /// How many times the future returns `Pending` first.
    pub stall: u32,
}

impl AppendFault {
    /// A normal append.
    pub const NONE: Self = Self { effect: Effect::Written, reported: Reported::Actual, stall: 0 };

    /// Returns true if the contract allows this outcome for this effect.
    #[must_use]
    pub const fn is_valid(&self) -> bool {
        match self.reported {
            Reported::Unknown => true,
            Reported::Actual => matches!(self.effect, Effect::Written),
            Reported::Refused => matches!(self.effect, Effect::NotWritten),
        }
    }
}

/// The fault rates of a seeded [`Faulty`].
#[derive(Clone, Copy, Debug)]
pub struct Odds {
    /// Faults per thousand appends.
    pub append: u32,
    /// Faults per thousand other calls. A faulty read fails or lags; any other call fails.
    pub other: u32,
    /// The maximum number of times that a future returns `Pending`.
    pub stall: u32,
}

impl Default for Odds {
    fn default() -> Self {
        Self { append: 400, other: 200, stall: 3 }
    }
}

/// The maximum size of `Plan::submitted`. Once it is reached, no more refusals are injected.
const MAX_SUBMITTED: usize = 1 << 16;

/// A journal that injects scripted or random faults into the calls to another journal.
pub struct Faulty<J> {
    inner: J,
    plan: Mutex<Plan>,
}

struct Plan {
    script: VecDeque<AppendFault>,
    odds: Option<Odds>,
    random: Random,
    delayed: Vec<DelayedAppend>,
    /// Appends that may have reached the backend. A retry of one must not be reported as refused.
    submitted: HashSet<(Slot, Nonce)>,
}

struct DelayedAppend {
    calls: u32,
    slot: Slot,
    nonce: Nonce,
    body: Body,
}

impl<J: std::fmt::Debug> std::fmt::Debug for Faulty<J> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Faulty").field("inner", &self.inner).finish_non_exhaustive()
    }
}

impl<J: Journal> Faulty<J> {
    /// Injects random faults. The same seed and sequence of calls give the same faults.
    pub fn seeded(inner: J, seed: u64, odds: Odds) -> Self {
        Self::new(inner, VecDeque::new(), Some(odds), seed)
    }

    /// Injects one fault of `script` into each append, and none after the script ends.
    ///
    /// # Panics
    /// If a fault would violate the journal contract.
    pub fn scripted(inner: J, script: impl IntoIterator<Item = AppendFault>) -> Self {
        let script: VecDeque<_> = script.into_iter().collect();
        assert!(script.iter().all(AppendFault::is_valid), "a fault violates the journal contract");
        Self::new(inner, script, None, 0)
    }

    fn new(inner: J, script: VecDeque<AppendFault>, odds: Option<Odds>, seed: u64) -> Self {
        let random = Random(seed);
        let plan = Plan { script, odds, random, delayed: Vec::new(), submitted: HashSet::new() };
        Self { inner, plan: Mutex::new(plan) }
    }

    /// The wrapped journal.
    pub fn inner(&self) -> &J {
        &self.inner
    }

    /// Stops injecting faults. The next call delivers all delayed appends.
    pub fn heal(&self) {
        let mut plan = self.plan.lock();
        plan.script.clear();
        plan.odds = None;
        plan.delayed.iter_mut().for_each(|delayed| delayed.calls = 0);
    }

    /// Counts a call and delivers the delayed appends that are due.
    fn tick(&self) {
        let due: Vec<_> = {
            let mut plan = self.plan.lock();
            plan.delayed
                .iter_mut()
                .for_each(|delayed| delayed.calls = delayed.calls.saturating_sub(1));
            plan.delayed.extract_if(.., |delayed| delayed.calls == 0).collect()
        };
        for delayed in due {
            // The caller already has its outcome.
            drop(self.inner.append(delayed.slot, delayed.nonce, delayed.body).now_or_never());
        }
    }

    /// Decides what goes wrong with a call other than an append.
    fn draw_failure(&self) -> CallFault {
        let mut plan = self.plan.lock();
        let Some(odds) = plan.odds else { return CallFault { fails: None, stall: 0 } };
        let stall = plan.random.below(odds.stall + 1);
        if plan.random.below(1000) >= odds.other {
            return CallFault { fails: None, stall };
        }
        let when = if plan.random.below(2) == 0 { When::Before } else { When::After };
        CallFault { fails: Some(when), stall }
    }

    async fn with_faults<T>(
        &self,
        run: impl Future<Output = Result<T, JournalError>> + Send,
    ) -> Result<T, JournalError> {
        self.tick();
        let CallFault { fails, stall } = self.draw_failure();
        Stall(stall).await;
        if fails == Some(When::Before) {
            return Err(injected());
        }
        let result = run.await;
        if fails == Some(When::After) { Err(injected()) } else { result }
    }
}

/// What goes wrong with one call.
struct CallFault {
    /// Whether it fails, before or after taking effect.
    fails: Option<When>,
    /// How long it stalls first.
    stall: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum When {
    Before,
    After,
}

impl Plan {
    fn next_fault(&mut self, slot: Slot, nonce: Nonce) -> AppendFault {
        let mut fault = self.script.pop_front().unwrap_or_else(|| self.draw());
        if fault.reported == Reported::Refused
            && (self.submitted.contains(&(slot, nonce)) || self.submitted.len() >= MAX_SUBMITTED)
        {
            fault.reported = Reported::Unknown;
        }
        if fault.reported != Reported::Refused && self.submitted.len() < MAX_SUBMITTED {
            self.submitted.insert((slot, nonce));
        }
        fault
    }

    fn draw(&mut self) -> AppendFault {
        let Some(odds) = self.odds else { return AppendFault::NONE };
        let stall = self.random.below(odds.stall + 1);
        if self.random.below(1000) >= odds.append {
            return AppendFault { stall, ..AppendFault::NONE };
        }
        let (effect, reported) = match self.random.below(4) {
            0 => (Effect::Written, Reported::Unknown),
            1 => (Effect::NotWritten, Reported::Unknown),
            2 => (Effect::NotWritten, Reported::Refused),
            _ => (Effect::WrittenLater { after: 1 + self.random.below(10) }, Reported::Unknown),
        };
        AppendFault { effect, reported, stall }
    }
}

impl<J: Journal> Journal for Faulty<J> {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        self.tick();
        let fault = self.plan.lock().next_fault(slot, nonce);
        let result = match fault.effect {
            Effect::Written => self.inner.append(slot, nonce, body),
            Effect::NotWritten => ready(Append::Unknown(injected())).boxed(),
            Effect::WrittenLater { after } => {
                let delayed = DelayedAppend { calls: after, slot, nonce, body };
                self.plan.lock().delayed.push(delayed);
                ready(Append::Unknown(injected())).boxed()
            }
        };
        async move {
            Stall(fault.stall).await;
            match fault.reported {
                Reported::Actual => result.await,
                Reported::Refused => Append::Refused(JournalError::Full("injected".into())),
                Reported::Unknown => Append::Unknown(injected()),
            }
        }
        .boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        async move {
            self.tick();
            let CallFault { fails, stall } = self.draw_failure();
            Stall(stall).await;
            if fails == Some(When::Before) {
                return Err(injected());
            }
            let mut records = self.inner.read(from, limit).await?;
            if fails == Some(When::After) {
                // Simulate a lagging read.
                let kept = self.plan.lock().random.below(records.len() as u32 + 1);
                records.truncate(kept as usize);
            }
            Ok(records)
        }
        .boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.inner.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.with_faults(async move { self.inner.tail().await }).boxed()
    }

    fn ping(&self) -> BoxFuture<'_, Result<Duration, JournalError>> {
        self.with_faults(async move { self.inner.ping().await }).boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.with_faults(async move { self.inner.trim(before).await }).boxed()
    }

    fn start_segment(&self) {
        self.inner.start_segment();
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.with_faults(async move { self.inner.seal(successor).await }).boxed()
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.with_faults(async move { self.inner.successor().await }).boxed()
    }
}

fn injected() -> JournalError {
    JournalError::Unavailable("injected".into())
}

/// A future that returns `Pending` the given number of times.
struct Stall(u32);

impl Future for Stall {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.0 == 0 {
            return Poll::Ready(());
        }
        self.0 -= 1;
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

/// The splitmix64 generator.
struct Random(u64);

impl Random {
    fn below(&mut self, end: u32) -> u32 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % u64::from(end.max(1))) as u32
    }
}
