//! The pauses between the attempts of a retry loop.

use std::time::Duration;

/// Yields pauses that double, up to a longest one. The caller sleeps and decides when to give up.
///
/// The pauses have no random part: few processes retry against one service, and the simulator needs
/// the same run from the same seed.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    next: Duration,
}

impl Backoff {
    /// Begins with `first`, which must not exceed `longest`.
    #[must_use]
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, next: first }
    }

    /// The pause that [`Self::next_pause`] will return.
    #[must_use]
    pub const fn peek(&self) -> Duration {
        self.next
    }

    /// Returns the pause to make now, and doubles the following one.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.next;
        self.next = pause.saturating_mul(2).min(self.longest);
        pause
    }

    /// Starts over after a success.
    pub const fn reset(&mut self) {
        self.next = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest_and_start_over() {
        let mut backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(30));
        let pauses: Vec<u128> = (0..5).map(|_| backoff.next_pause().as_millis()).collect();
        assert_eq!(pauses, [5, 10, 20, 30, 30]);

        backoff.reset();
        assert_eq!(backoff.peek(), Duration::from_millis(5));
    }
}
