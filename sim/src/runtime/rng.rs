//! The seeded random number generator of the simulation.

use super::entropy::mix;

/// A generator whose output depends only on its seed and on the number of earlier calls.
#[derive(Clone, Debug)]
pub(crate) struct Rng(u64);

impl Rng {
    /// Each `stream` gives an independent sequence for the same seed.
    #[must_use]
    pub(crate) fn new(seed: u64, stream: u64) -> Self {
        let mut state = seed ^ stream.wrapping_mul(0xd1b5_4a32_d192_ed03);
        let state = mix(&mut state);
        Self(state)
    }

    /// Returns a uniformly distributed number.
    pub(crate) fn number(&mut self) -> u64 {
        mix(&mut self.0)
    }

    /// Returns a number in `0..end`.
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.number() % end.max(1)
    }

    /// Returns a number in `low..=high`.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// Returns true with a probability of `thousandths` / 1000.
    pub(crate) fn chance(&mut self, thousandths: u64) -> bool {
        self.below(1000) < thousandths
    }

    /// Picks an element.
    ///
    /// # Panics
    /// If the slice is empty.
    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len() as u64) as usize]
    }

    /// Picks an element, or returns `other` if the slice is empty.
    pub(crate) fn pick_or<T: Copy>(&mut self, items: &[T], other: T) -> T {
        if items.is_empty() { other } else { *self.pick(items) }
    }

    /// Picks an element by weight.
    ///
    /// # Panics
    /// If the slice is empty.
    pub(crate) fn weighted<T: Copy>(&mut self, items: &[(T, u64)]) -> T {
        let mut at = self.below(items.iter().map(|(_, weight)| weight).sum());
        for (item, weight) in items {
            if at < *weight {
                return *item;
            }
            at -= weight;
        }
        items[0].0
    }

    /// Shuffles the slice.
    pub(crate) fn shuffle<T>(&mut self, items: &mut [T]) {
        for n in (1..items.len()).rev() {
            items.swap(n, self.below(n as u64 + 1) as usize);
        }
    }
}
