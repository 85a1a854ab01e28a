//! A set of moments.

use serde::{Deserialize, Serialize};

/// Spans of Unix milliseconds, each without its end. They are in order, and none touches the next.
///
/// To add a span twice changes nothing. So any number of hosts may report the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Spans(Vec<(u64, u64)>);

impl Spans {
    /// The moments from `from` until `to`.
    #[must_use]
    pub fn of(from: u64, to: u64) -> Self {
        Self(Vec::from_iter((from < to).then_some((from, to))))
    }

    /// Adds the moments of `other`.
    pub fn add(&mut self, other: &Self) {
        self.0.extend(&other.0);
        self.0.sort_unstable();
        self.join(|gap| gap == 0);
    }

    /// The moments that `other` lacks.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let mut rest = Vec::new();
        for &(mut from, to) in &self.0 {
            for (start, end) in other.within(from, to).0 {
                rest.extend((from < start).then_some((from, start)));
                from = end;
            }
            rest.extend((from < to).then_some((from, to)));
        }
        Self(rest)
    }

    /// The moments from `from` until `to` that it has.
    #[must_use]
    pub fn within(&self, from: u64, to: u64) -> Self {
        let cut = self.0.iter().map(|(start, end)| (from.max(*start), to.min(*end)));
        Self(cut.filter(|(start, end)| start < end).collect())
    }

    /// Closes the shortest gaps until at most `count` spans are left.
    pub fn limit(&mut self, count: usize) {
        while self.0.len() > count.max(1) {
            let gaps = self.0.windows(2).map(|pair| pair[1].0.saturating_sub(pair[0].1));
            let shortest = gaps.min().unwrap_or(0);
            self.join(|gap| gap <= shortest);
        }
    }

    fn join(&mut self, closes: impl Fn(u64) -> bool) {
        self.0.dedup_by(|next, last| {
            let is_joined = closes(next.0.saturating_sub(last.1));
            if is_joined {
                last.1 = last.1.max(next.1);
            }
            is_joined
        });
    }

    /// The spans, the earliest first.
    #[must_use]
    pub fn as_slice(&self) -> &[(u64, u64)] {
        &self.0
    }

    /// The number of milliseconds in it.
    #[must_use]
    pub fn milliseconds(&self) -> u64 {
        self.0.iter().map(|(from, to)| to.saturating_sub(*from)).sum()
    }

    /// Its first moment.
    #[must_use]
    pub fn start(&self) -> Option<u64> {
        self.0.first().map(|span| span.0)
    }

    /// The end of its last span.
    #[must_use]
    pub fn end(&self) -> Option<u64> {
        self.0.last().map(|span| span.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_several_hosts_report_counts_once() {
        let mut spans = Spans::default();
        for (from, to) in [(10, 20), (40, 50), (15, 18), (20, 25), (10, 20), (7, 7)] {
            spans.add(&Spans::of(from, to));
        }
        assert_eq!(spans.0, [(10, 25), (40, 50)]);
        assert_eq!(Spans::of(12, 60).without(&spans).0, [(25, 40), (50, 60)]);
        assert_eq!(spans.within(20, 45).milliseconds(), 10);
    }

    #[test]
    fn too_many_spans_lose_their_shortest_gaps() {
        let mut spans = Spans(vec![(0, 1), (10, 11), (13, 14), (30, 31)]);
        spans.limit(3);
        assert_eq!(spans.0, [(0, 1), (10, 14), (30, 31)]);
    }
}
