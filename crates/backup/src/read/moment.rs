//! Finds a time in a timeline whose clocks may have been wrong. No I/O.
//!
//! Slots give the order of events, and times are only claims. A clock that was wrong and is right
//! again leaves two traces in the names: a *step* back, and a *leap* forward that is at least as
//! long. The leap comes first if the clock was ahead, and second if it was behind. The times
//! between the two are wrong, and a requested time can then fit in several places. A place inside a
//! leap fits only because the leap is so long, so any other place is the better one.

use state::Timestamp;

use crate::catalog::Timeline;
use crate::error::Error;
use crate::name::Point;
use crate::timestamp;

/// A step back of the clock between two points.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClockStep {
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
}

/// The place of a time among the points that the names of a timeline have.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) time: Timestamp,
    /// The last point that is not later.
    pub(super) after: Point,
    /// The point that follows it; `None` at the end of the timeline.
    pub(super) before: Option<Point>,
    /// The step that makes this place uncertain.
    pub(super) step: Option<ClockStep>,
}

impl Moment {
    /// True if a checkpoint holds nothing that came after the time.
    pub(super) fn follows(&self, checkpoint: Point) -> bool {
        if checkpoint.link.slot <= self.after.link.slot {
            return true;
        }
        self.before.is_none_or(|before| checkpoint.link.slot < before.link.slot)
            && checkpoint.time <= self.time
            && !timestamp::goes_back(self.after.time, checkpoint.time)
    }
}

/// The surroundings of one step. An index stands for the interval between that point and the next.
struct Stretch {
    step: ClockStep,
    /// The interval in which the clock goes back.
    at: usize,
    /// The nearest intervals before and after it that are long enough to be its leap.
    leap_before: Option<usize>,
    leap_after: Option<usize>,
}

impl Stretch {
    /// True if the interval may be the one in which the clock has leapt forward.
    fn is_leap(&self, index: usize) -> bool {
        [self.leap_before, self.leap_after].contains(&Some(index))
    }

    /// True if the times around the interval may be wrong.
    fn contains(&self, index: usize) -> bool {
        match (self.leap_before, self.leap_after) {
            // One of the two clocks was wrong for as long as it wrote to this timeline.
            (None, None) => true,
            (before, after) => (before.unwrap_or(0)..=after.unwrap_or(self.at)).contains(&index),
        }
    }
}

/// True if `timeline` has a point that is not later than `time`.
pub(super) fn has_begun(timeline: &Timeline, time: Timestamp) -> bool {
    points(timeline).iter().any(|point| point.time <= time)
}

/// Finds `time` in a timeline that [`has_begun`] by then.
///
/// # Errors
/// Several places fit equally well.
pub(super) fn locate(timeline: &Timeline, time: Timestamp) -> Result<Moment, Error> {
    let points = points(timeline);
    let stretches = stretches(&points);

    // With right clocks, the time fits between exactly one point and the next.
    let fits = |index: &usize| {
        points[*index].time <= time && points.get(index + 1).is_none_or(|next| next.time > time)
    };
    let places: Vec<usize> = (0..points.len()).filter(fits).collect();
    let mut best = places.clone();
    if places.len() > 1 {
        best.retain(|index| !stretches.iter().any(|stretch| stretch.is_leap(*index)));
    }

    // Between two places that fit, the clock has gone back.
    let is_near = |stretch: &&Stretch| match places[..] {
        [first, .., last] => (first..last).contains(&stretch.at),
        _ => places.iter().any(|index| stretch.contains(*index)),
    };
    let step = stretches.iter().find(is_near).map(|stretch| stretch.step);

    let [index] = best[..] else {
        let revisions = places.iter().map(|index| points[*index].revision.to_string());
        return Err(Error::Refused(format!(
            "the leader's clock went back in timeline {}, so {} occurs more than once: at or soon \
             after the revisions {}. Choose the state with --revision",
            timeline.id(),
            timestamp::format(time),
            revisions.collect::<Vec<_>>().join(" and ")
        )));
    };
    Ok(Moment { time, after: points[index], before: points.get(index + 1).copied(), step })
}

/// The start and the ends of the segments, in the order of their slots. Small differences between
/// the clocks of members are evened out, so that the times go back only at a step.
fn points(timeline: &Timeline) -> Vec<Point> {
    let start = timeline.start();
    let head = timeline.head();
    let segments = timeline.segments().iter().map(|segment| segment.end);
    let checkpoints = timeline.checkpoints().iter().map(|checkpoint| checkpoint.end);

    let mut points = vec![start];
    points.extend(segments.filter(|end| end.link.slot > start.link.slot));
    points.extend(checkpoints.filter(|end| end.link.slot > head.link.slot));

    for index in 1..points.len() {
        let previous = points[index - 1].time;
        if !timestamp::goes_back(previous, points[index].time) {
            points[index].time = points[index].time.max(previous);
        }
    }
    points
}

/// Every step back among `points`, with the leaps that may belong to it.
fn stretches(points: &[Point]) -> Vec<Stretch> {
    let length = |index: usize| points[index + 1].time.0.saturating_sub(points[index].time.0);
    let mut stretches = Vec::new();

    for (at, pair) in points.windows(2).enumerate() {
        let step = ClockStep { from: pair[0].time, to: pair[1].time };
        if step.to < step.from {
            let is_leap = |index: &usize| length(*index) >= step.from.0 - step.to.0;
            let leap_before = (0..at).rfind(is_leap);
            let leap_after = (at + 1..points.len() - 1).find(is_leap);
            stretches.push(Stretch { step, at, leap_before, leap_after });
        }
    }
    stretches
}
