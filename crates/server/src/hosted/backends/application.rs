//! Shows that a host which is about to use a named backend has the same catalogue as those that
//! use it already.
//!
//! The proof is that of two [peers](engine::replication): the *applicant* stores a random value
//! beside its catalogue, and a running host looks for it beside its own. The named backend only
//! carries the question and the answer. If nobody answers, no other host runs, and the applicant
//! counts as the original, as a service must after its recovery.
//!
//! All applicants share one object for the question, so that a running host reads that each second
//! and lists nothing. They take turns.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use journal::Objects;
use journal::stored;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::CHECK_TIMEOUT;
use super::notes::{create, read};
use crate::start::StartError;
use crate::start::moves::write_object;

/// The object with the random value of the present applicant.
const QUESTION: &str = stored::APPLICANT;
/// The beginning of the name of an answer, which ends with that value.
const ANSWER: &str = stored::ANSWER;
const PROOF: &str = stored::PEER;
const SAME: &str = "same";
const OTHER: &str = "other";

/// A question that is unanswered after so many looks has no running host. Looks are counted instead
/// of time, because a slow backend delays the answer as well.
const LOOKS: u32 = 12;
const PAUSE: Duration = Duration::from_millis(200);
/// A running host has [`CHECK_TIMEOUT`] for an answer, which takes at most twice the requests of a
/// look. After a slower look, its silence proves nothing.
const STEP_TIMEOUT: Duration = CHECK_TIMEOUT.checked_div(2).unwrap();

/// Whether a host may use a backend, as far as the others that use it are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Granted,
    Refused,
}

/// The application of this host for one backend. It takes longer than a check of a slow backend
/// may wait, so it goes on by itself, and the next caller waits for the same one.
#[derive(Default)]
pub(super) struct Application(Mutex<JoinSet<Result<Admission, StartError>>>);

impl Application {
    /// Asks the hosts that use `backend`, unless that is under way. `catalogue` is `None` for one
    /// on files, which no other host can share.
    pub(super) async fn outcome(
        &self,
        backend: &Arc<dyn Objects>,
        catalogue: Option<Arc<dyn Objects>>,
    ) -> Result<Admission, StartError> {
        let mut running = self.0.lock().await;
        if running.is_empty() {
            let backend = Arc::clone(backend);
            running.spawn(async move { apply(&*backend, catalogue.as_deref()).await });
        }
        running.join_next().await.expect("one has begun").map_err(StartError::part)?
    }
}

async fn apply(
    backend: &dyn Objects,
    catalogue: Option<&dyn Objects>,
) -> Result<Admission, StartError> {
    let value = format!("{:016x}", rand::random::<u64>());
    let proof = format!("{PROOF}{value}");
    let asked = async {
        if let Some(catalogue) = catalogue {
            in_time(write_object(catalogue, &proof, Bytes::new())).await?;
        }
        ask(backend, &value).await
    };
    let admission = match asked.await {
        // Only a host that runs can make room, by compacting and deleting.
        Err(error) if error.is_full() => Admission::Granted,
        asked => asked?,
    };

    // Whoever loses an answer to this asks again, and what stays is left to the next applicant.
    if let Some(catalogue) = catalogue {
        drop(in_time(catalogue.delete(&proof)).await);
    }
    let names = in_time(backend.names()).await;
    for name in names.iter().flatten().filter(|name| name.starts_with(ANSWER)) {
        drop(in_time(backend.delete(name)).await);
    }
    Ok(admission)
}

async fn ask(backend: &dyn Objects, value: &str) -> Result<Admission, StartError> {
    let mut waiting = String::new();
    let mut looks = 0;
    loop {
        // The answer is written before the question is deleted, so it is read after that.
        let look = async {
            let question = read(backend, QUESTION).await?;
            Ok::<_, StartError>((question, read(backend, &format!("{ANSWER}{value}")).await?))
        };
        let (question, answer) = in_time(look).await?;
        match answer.as_deref() {
            Some(SAME) => return Ok(Admission::Granted),
            Some(_) => return Ok(Admission::Refused),
            None => {}
        }

        // The question of another applicant that stays unanswered shows as much as this one's.
        let question = match question {
            Some(question) => question,
            None => in_time(create(backend, QUESTION, value.to_owned())).await?,
        };
        looks = if question == waiting { looks + 1 } else { 0 };
        waiting = question;
        if looks == LOOKS {
            in_time(backend.delete(QUESTION)).await?;
            return Ok(Admission::Granted);
        }
        sleep(PAUSE).await;
    }
}

async fn in_time<T>(
    step: impl Future<Output = Result<T, impl Into<StartError>>>,
) -> Result<T, StartError> {
    let late = format!(
        "no answer within {STEP_TIMEOUT:?} while this host asked whether another one uses the \
         backend: check that the backend is up, and that the host is near it"
    );
    timeout(STEP_TIMEOUT, step).await.map_err(|_| StartError::part(late))?.map_err(Into::into)
}

/// Answers the applicant in `backend`, if there is one. Only then is `catalogue` awaited.
pub(super) async fn answer(
    backend: &dyn Objects,
    catalogue: impl Future<Output = Result<Option<Arc<dyn Objects>>, StartError>>,
) -> Result<(), StartError> {
    let Some(value) = read(backend, QUESTION).await? else { return Ok(()) };
    let is_same = match catalogue.await? {
        Some(catalogue) => catalogue.holds(&format!("{PROOF}{value}")).await?,
        None => false,
    };

    let answer = if is_same { SAME } else { OTHER };
    create(backend, &format!("{ANSWER}{value}"), answer.to_owned()).await?;
    Ok(backend.delete(QUESTION).await?)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use futures::FutureExt;
    use futures::future::{BoxFuture, join_all, ready};
    use journal::{JournalError, MemoryObjects, Object, Pieces};

    use super::*;

    /// Objects whose every request takes this long.
    struct Slow(Arc<dyn Objects>, Duration);

    impl Slow {
        fn delay<'a, T: 'a>(&self, request: BoxFuture<'a, T>) -> BoxFuture<'a, T> {
            sleep(self.1).then(|()| request).boxed()
        }
    }

    impl Objects for Slow {
        fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
            self.delay(self.0.put(name, pieces))
        }

        fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
            self.delay(self.0.get(name))
        }

        fn get_range(
            &self,
            name: &str,
            range: Range<u64>,
        ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
            self.delay(self.0.get_range(name, range))
        }

        fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
            self.delay(self.0.list())
        }

        fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
            self.delay(self.0.delete(name))
        }
    }

    fn objects() -> Arc<dyn Objects> {
        Arc::new(MemoryObjects::default())
    }

    /// The admissions of applicants with these catalogues, beside a host with the `running` one.
    async fn admissions(
        applicants: &[Option<&Arc<dyn Objects>>],
        running: Option<Option<&Arc<dyn Objects>>>,
    ) -> Vec<Admission> {
        let backend = objects();
        let applying = applicants.iter().map(|it| apply(&*backend, it.map(|it| &**it)));
        let answering = async {
            loop {
                sleep(Duration::from_secs(1)).await;
                if let Some(catalogue) = running {
                    answer(&*backend, ready(Ok(catalogue.cloned()))).await.unwrap();
                }
            }
        };
        let admissions = tokio::select! {
            admissions = join_all(applying) => admissions,
            never = answering => never,
        };

        for left in applicants.iter().flatten().chain([&&backend]) {
            assert_eq!(left.names().await.unwrap(), [""; 0]);
        }
        admissions.into_iter().map(Result::unwrap).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn applicants_that_come_together_each_get_their_own_answer() {
        let (original, copy) = (objects(), objects());
        let applicants = [Some(&original), Some(&copy), None, Some(&original), Some(&copy)];
        let (yes, no) = (Admission::Granted, Admission::Refused);
        assert_eq!(admissions(&applicants, Some(Some(&original))).await, [yes, no, no, yes, no]);
        assert_eq!(admissions(&applicants, Some(None)).await, [no; 5]);
        assert_eq!(admissions(&applicants, None).await, [yes; 5]);
    }

    /// The admission that one of ten checks gets, if requests take `millis`. Checks and the answers
    /// of a `running` host have the time limit that they have in a host.
    async fn checked(
        millis: u64,
        catalogue: &Arc<dyn Objects>,
        running: Option<&Arc<dyn Objects>>,
    ) -> Option<Admission> {
        let backend: Arc<dyn Objects> = Arc::new(Slow(objects(), Duration::from_millis(millis)));
        let application = Application::default();
        let checking = async {
            for _ in 0..10 {
                let outcome = application.outcome(&backend, Some(Arc::clone(catalogue)));
                if let Ok(Ok(admission)) = timeout(CHECK_TIMEOUT, outcome).await {
                    return Some(admission);
                }
            }
            None
        };
        let answering = async {
            loop {
                sleep(Duration::from_secs(1)).await;
                if running.is_some() {
                    let catalogue = ready(Ok(running.cloned()));
                    drop(timeout(CHECK_TIMEOUT, answer(&*backend, catalogue)).await);
                }
            }
        };
        tokio::select! {
            admission = checking => admission,
            never = answering => never,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_original_gets_a_slow_backend_and_a_copy_does_not() {
        for millis in [10, 100, 300, 1000] {
            let original = objects();
            let copy = objects();
            let yes = Some(Admission::Granted);
            let no = Some(Admission::Refused);

            assert_eq!(checked(millis, &original, None).await, yes, "{millis}");
            assert_eq!(checked(millis, &original, Some(&original)).await, yes, "{millis}");
            assert_eq!(checked(millis, &copy, Some(&original)).await, no, "{millis}");
            assert_eq!(original.names().await.unwrap(), [""; 0]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_backend_that_is_too_slow_for_an_answer_admits_nobody() {
        let backend: Arc<dyn Objects> = Arc::new(Slow(objects(), CHECK_TIMEOUT * 2 / 5));
        let error = Application::default().outcome(&backend, Some(objects())).await.unwrap_err();
        assert!(error.to_string().contains("no answer within 2.5s"), "{error}");
    }
}
