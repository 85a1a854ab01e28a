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
use tokio::time::sleep;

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

/// Whether a host may use a backend, as far as the others that use it are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Granted,
    Refused,
}

/// Asks the hosts that use `backend`. `catalogue` is `None` for one on files, which no other host
/// can share.
pub(super) async fn apply(
    backend: &dyn Objects,
    catalogue: Option<&dyn Objects>,
) -> Result<Admission, StartError> {
    let value = format!("{:016x}", rand::random::<u64>());
    let proof = format!("{PROOF}{value}");
    let asked = async {
        if let Some(catalogue) = catalogue {
            write_object(catalogue, &proof, Bytes::new()).await?;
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
        drop(catalogue.delete(&proof).await);
    }
    for name in backend.names().await.iter().flatten().filter(|name| name.starts_with(ANSWER)) {
        drop(backend.delete(name).await);
    }
    Ok(admission)
}

async fn ask(backend: &dyn Objects, value: &str) -> Result<Admission, StartError> {
    let mut waiting = String::new();
    let mut looks = 0;
    loop {
        // The answer is written before the question is deleted, so it is read after that.
        let question = read(backend, QUESTION).await?;
        match read(backend, &format!("{ANSWER}{value}")).await?.as_deref() {
            Some(SAME) => return Ok(Admission::Granted),
            Some(_) => return Ok(Admission::Refused),
            None => {}
        }

        // The question of another applicant that stays unanswered shows as much as this one's.
        let question = match question {
            Some(question) => question,
            None => create(backend, QUESTION, value.to_owned()).await?,
        };
        looks = if question == waiting { looks + 1 } else { 0 };
        waiting = question;
        if looks == LOOKS {
            backend.delete(QUESTION).await?;
            return Ok(Admission::Granted);
        }
        sleep(PAUSE).await;
    }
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
    use futures::future::{join_all, ready};
    use journal::MemoryObjects;

    use super::*;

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
}
