//! Limits the request units of uploads and deletions, so that they leave the container's throughput
//! to appends, and do not make an autoscaled container expensive. Reads are never delayed.
//!
//! The work gets a base rate, and [`PER_APPENDED`] units for each that an append has cost. Costs
//! are not estimated: a request waits until the actual charges of earlier ones are covered.
//!
//! An upload that somebody waits for gets three quarters of the throughput, or all that the service
//! grants if that is unknown. Once a request has been throttled, it keeps to the base rate a while.

use std::time::Duration;

use journal::remote::items::Purpose;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::throughput::Throughput;

/// The base rate in RU/s if the throughput is unknown: a quarter of the smallest autoscale maximum.
const DEFAULT_RATE: f64 = 250.0;

/// The minimum base rate in RU/s.
const MIN_RATE: f64 = 1.0;

/// An entry is deleted, and its bytes are uploaded in a checkpoint which is deleted too. Each of
/// the three costs about as much as the append, so the work keeps up with any load.
const PER_APPENDED: f64 = 3.0;

/// For how long after a throttled request no upload gets more than the base rate.
const RESTRAINT: Duration = Duration::from_secs(2);

/// How often waiting work looks whether appends have paid for it.
const POLL: Duration = Duration::from_millis(50);

/// The pace of the background work on one container.
#[derive(Debug)]
pub(crate) struct Pace(Mutex<Debt>);

#[derive(Debug)]
struct Debt {
    /// The request units that the work is ahead by.
    units: f64,
    /// Up to when the base rate has been counted.
    counted: Instant,
    /// When a request was last throttled.
    throttled: Option<Instant>,
}

impl Pace {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Debt { units: 0.0, counted: Instant::now(), throttled: None }))
    }

    /// Notes the charge for creating or deleting an item.
    pub(crate) fn note_write(&self, purpose: Purpose, units: f64) {
        let mut debt = self.0.lock();
        if debt.units <= 0.0 {
            debt.counted = Instant::now();
        }

        match purpose {
            // No more than one append's worth is saved up.
            Purpose::Append => debt.units = debt.units.max(0.0) - units * PER_APPENDED,
            Purpose::Objects | Purpose::Trim => debt.units += units,
            _ => {}
        }
    }

    pub(crate) fn note_throttled(&self) {
        self.0.lock().throttled = Some(Instant::now());
    }

    /// Waits until earlier charges are covered. The base rate is a quarter of the container's
    /// throughput, if that is known.
    pub(crate) async fn turn(&self, throughput: Throughput) {
        self.wait(quarter_of(throughput).unwrap_or(DEFAULT_RATE)).await;
    }

    /// The same for an upload that somebody waits for.
    pub(crate) async fn awaited_turn(&self, throughput: Throughput) {
        if self.0.lock().throttled.is_some_and(|at| at.elapsed() < RESTRAINT) {
            return self.turn(throughput).await;
        }
        match quarter_of(throughput) {
            Some(quarter) => self.wait(quarter * 3.0).await,
            None => self.0.lock().units = 0.0,
        }
    }

    async fn wait(&self, rate: f64) {
        while let Some(wait) = self.pay(rate.max(MIN_RATE)) {
            sleep(wait.min(POLL)).await;
        }
    }

    /// Counts the time that has passed, and returns how much more the debt needs.
    fn pay(&self, rate: f64) -> Option<Duration> {
        let mut debt = self.0.lock();
        if debt.units <= 0.0 {
            return None;
        }

        let now = Instant::now();
        let passed = now - std::mem::replace(&mut debt.counted, now);
        debt.units = (debt.units - passed.as_secs_f64() * rate).max(0.0);
        let wait = Duration::from_secs_f64(debt.units / rate);
        (!wait.is_zero()).then_some(wait)
    }
}

#[expect(clippy::cast_precision_loss, reason = "a rate, and no counter")]
fn quarter_of(throughput: Throughput) -> Option<f64> {
    throughput.max_rate().map(|most| most as f64 / 4.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn seconds_to_wait(pace: &Pace, throughput: Throughput) -> f64 {
        let began = Instant::now();
        pace.turn(throughput).await;
        began.elapsed().as_secs_f64().round()
    }

    #[tokio::test(start_paused = true)]
    async fn background_charges_delay_the_next_request() {
        let pace = Pace::new();
        sleep(Duration::from_secs(60)).await;
        pace.note_write(Purpose::Objects, 500.0);
        assert_eq!(seconds_to_wait(&pace, Throughput::Unknown).await, 2.0);
        pace.note_write(Purpose::Trim, 1000.0);
        assert_eq!(seconds_to_wait(&pace, Throughput::Autoscale(4000)).await, 1.0);
        assert_eq!(seconds_to_wait(&pace, Throughput::Autoscale(4000)).await, 0.0);
    }

    #[tokio::test(start_paused = true)]
    async fn an_awaited_upload_hurries_until_a_request_is_throttled() {
        let pace = Pace::new();
        let seconds_for = async |units, throughput| {
            let began = Instant::now();
            pace.note_write(Purpose::Objects, units);
            pace.awaited_turn(throughput).await;
            began.elapsed().as_secs_f64().round()
        };
        assert_eq!(seconds_for(3000.0, Throughput::Manual(1000)).await, 4.0);
        assert_eq!(seconds_for(3000.0, Throughput::Unknown).await, 0.0);
        pace.note_throttled();
        assert_eq!(seconds_for(750.0, Throughput::Unknown).await, 3.0);
        assert_eq!(seconds_for(750.0, Throughput::Unknown).await, 0.0);
    }

    #[tokio::test(start_paused = true)]
    async fn appends_pay_for_the_work_that_they_cause_and_save_nothing_up() {
        let pace = Pace::new();
        for _ in 0..100 {
            pace.note_write(Purpose::Append, 1000.0);
        }
        pace.note_write(Purpose::Objects, 3000.0);
        assert_eq!(seconds_to_wait(&pace, Throughput::Unknown).await, 0.0);
        pace.note_write(Purpose::Objects, 500.0);
        assert_eq!(seconds_to_wait(&pace, Throughput::Unknown).await, 2.0);
    }
}
