//! Memory that readers may take to be faster.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The bytes that all readers of one store may hold together. Clones share them.
///
/// Nobody ever waits for an allowance, because its holder may be a client that has stopped reading.
/// A reader that gets nothing takes a slower way to the same result.
#[derive(Clone, Debug)]
pub struct Allowance {
    left: Arc<AtomicUsize>,
}

impl Allowance {
    /// An allowance of `bytes`.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        Self { left: Arc::new(AtomicUsize::new(bytes)) }
    }

    /// An allowance that grants everything.
    #[must_use]
    pub fn unlimited() -> Self {
        Self::new(usize::MAX)
    }

    /// The bytes that nobody holds.
    #[must_use]
    pub fn left(&self) -> usize {
        self.left.load(Relaxed)
    }

    /// Takes `bytes`, if as many are left.
    #[must_use]
    pub fn reserve(&self, bytes: usize) -> Option<Reservation> {
        self.take(bytes).then(|| Reservation { allowance: self.clone(), bytes })
    }

    fn take(&self, bytes: usize) -> bool {
        self.left.try_update(Relaxed, Relaxed, |left| left.checked_sub(bytes)).is_ok()
    }
}

/// A part of an [`Allowance`]. Dropping it gives it back.
#[derive(Debug)]
pub struct Reservation {
    allowance: Allowance,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.allowance.left.fetch_add(self.bytes, Relaxed);
    }
}
