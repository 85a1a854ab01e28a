//! A time series of bounded length.

pub(super) const MAX_POINTS: usize = 48;
const MAX_AGE_SECONDS: u64 = 24 * 3600;

/// One measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point<T> {
    /// Seconds since 1970.
    pub at: u64,
    /// The measured value.
    pub value: T,
}

/// Returns `history` with a new last point. A full series loses the point whose neighbours are
/// closest, so frequent reports do not shorten the period that it covers.
pub(super) fn extended<T: Copy>(history: &[Point<T>], at: u64, value: T) -> Vec<Point<T>> {
    let period = at.saturating_sub(MAX_AGE_SECONDS)..at;
    let kept = history.iter().copied().filter(|point| period.contains(&point.at));
    let mut points: Vec<_> = kept.chain([Point { at, value }]).collect();
    if points.len() > MAX_POINTS {
        let gap = |index: &usize| points[index + 1].at - points[index - 1].at;
        let densest = (1..points.len() - 1).min_by_key(gap).unwrap_or(0);
        points.remove(densest);
    }
    points
}
