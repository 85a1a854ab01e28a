//! One measurement of the round trip for all journals that share a way to their database.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

/// For how long a measurement answers further pings.
const VALID_FOR: Duration = Duration::from_secs(1);

/// The last round trip that was measured. A thousand journals cost one request a second.
#[derive(Debug, Default)]
pub struct SharedPing(Mutex<Option<Measurement>>);

#[derive(Clone, Copy, Debug)]
struct Measurement {
    target: u64,
    at: Instant,
    /// `None` for the first of a target, which may have had to open a connection and so is not
    /// given to others.
    took: Option<Duration>,
}

impl SharedPing {
    /// A recent round trip to `target`, or else the result of `measure`. `target` is any number
    /// that changes with a failover. Concurrent callers wait for one measurement.
    ///
    /// # Errors
    /// That of `measure`.
    pub async fn get<E>(
        &self,
        target: u64,
        measure: impl Future<Output = Result<Duration, E>>,
    ) -> Result<Duration, E> {
        let mut last = self.0.lock().await;
        let of_target = last.filter(|last| last.target == target);
        if let Some(Measurement { at, took: Some(took), .. }) = of_target
            && at.elapsed() < VALID_FOR
        {
            return Ok(took);
        }

        let took = measure.await?;
        let shared = of_target.is_some().then_some(took);
        *last = Some(Measurement { target, at: Instant::now(), took: shared });
        Ok(took)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_measurement_serves_until_it_is_old_or_of_another_server() {
        let shared = SharedPing::default();
        let ping = async |target, millis| {
            let measure = async { Ok::<_, ()>(Duration::from_millis(millis)) };
            shared.get(target, measure).await.expect("measured").as_millis()
        };

        assert_eq!(ping(1, 280).await, 280);
        assert_eq!(ping(1, 70).await, 70, "the first of a server is not repeated");
        assert_eq!(ping(1, 71).await, 70);

        assert_eq!(ping(2, 60).await, 60);
        assert_eq!(ping(2, 1).await, 1);
        tokio::time::advance(VALID_FOR).await;
        assert_eq!(ping(2, 2).await, 2);
        assert_eq!(ping(2, 3).await, 2);
    }
}
