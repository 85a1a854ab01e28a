//! Turns the outcome of a pass into the resource's status, and into the time of the next pass.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;

use super::problem::{Problem, Reason};
use super::secret::Valid;
use crate::admin::View;
use crate::resource::{Account, Status};

/// The longest wait after a pass that has met a problem.
pub(crate) const RETRY: Duration = Duration::from_secs(10);
/// The shortest wait, however soon a certificate is due.
pub(crate) const SOON: Duration = Duration::from_secs(1);

/// How a pass has ended.
pub(crate) enum Outcome {
    /// It has not got to the account, and has left the Secret as it was.
    Blocked(Problem),
    /// The document and the Secret fail separately, so that a mistake in the document cannot make
    /// a certificate expire.
    Reached {
        view: View,
        /// The service's warnings about the document.
        document: Result<Vec<String>, Problem>,
        /// `None` if the resource asks for no Secret.
        secret: Option<Result<Valid, Problem>>,
    },
}

/// The message of a condition that is true, or why it is not.
type Finding = Result<String, Problem>;

impl Outcome {
    /// The new status of `account`. It equals the old one unless something has changed.
    pub(crate) fn status(&self, account: &Account, now: Timestamp) -> Status {
        let mut status = account.status.clone();
        status.observed_generation = account.metadata.generation;

        let ready = self.ready().map(|warnings| with_origin(account, warnings));
        let mut findings = vec![("Ready", ready), ("Synced", self.synced())];
        if account.spec.secret.is_some() {
            findings.push(("SecretReady", self.secret_ready()));
        } else {
            status.certificate_expires = None;
        }
        let conditions = findings.into_iter().map(|(kind, it)| condition(account, kind, it, now));
        status.conditions = conditions.collect();

        match self {
            Self::Blocked(_) => status.state = None,
            Self::Reached { view, secret, .. } => {
                status.state = Some(view.state.clone());
                status.endpoints = Some(view.endpoints.clone());
                if let Some(Ok(valid)) = secret {
                    status.certificate_expires = Some(Time(valid.expires));
                }
            }
        }
        status
    }

    /// How long to wait for the next pass, unless something changes in Kubernetes.
    pub(crate) fn wait(&self, resync: Duration, now: Timestamp) -> Duration {
        let usual = match self.ready() {
            Ok(_) => resync,
            Err(Problem { reason: Reason::Erasing, .. }) => 2 * SOON,
            Err(_) => RETRY.min(resync),
        };
        let Self::Reached { secret: Some(Ok(valid)), .. } = self else { return usual };
        let until_due = Duration::try_from(valid.due.duration_since(now)).unwrap_or_default();
        usual.min(until_due).max(SOON)
    }

    fn ready(&self) -> Finding {
        let view = match self {
            Self::Blocked(problem) => return Err(problem.clone()),
            Self::Reached { view, .. } => view,
        };
        let warnings = self.synced()?;
        self.secret_ready()?;

        let View { name, state, .. } = view;
        let not_serving = ["failed", "waiting", "unplaced", "leaderless", "filling", "suspended"];
        if not_serving.contains(&state.as_str()) {
            let message = format!("the account is {state}: see 'meridian account show {name}'");
            return Err(Problem::new(Reason::NotServing, message));
        }
        Ok(warnings)
    }

    fn synced(&self) -> Finding {
        match self {
            Self::Blocked(problem) | Self::Reached { document: Err(problem), .. } => {
                Err(problem.clone())
            }
            Self::Reached { document: Ok(warnings), .. } => Ok(warnings.join("; ")),
        }
    }

    fn secret_ready(&self) -> Finding {
        match self {
            Self::Blocked(problem) | Self::Reached { secret: Some(Err(problem)), .. } => {
                Err(problem.clone())
            }
            Self::Reached { .. } => Ok(String::new()),
        }
    }
}

/// Puts an adoption where `kubectl get` shows it, because the policy now covers older data.
fn with_origin(account: &Account, warnings: String) -> String {
    const ADOPTED: &str = "adopted an existing account";

    match account.status.adopted {
        Some(true) if warnings.is_empty() => ADOPTED.to_owned(),
        Some(true) => format!("{ADOPTED}; {warnings}"),
        _ => warnings,
    }
}

fn condition(account: &Account, kind: &str, finding: Finding, now: Timestamp) -> Condition {
    let (status, reason, message) = match finding {
        Ok(message) => ("True", "Reconciled".to_owned(), message),
        Err(Problem { reason, message }) => {
            // The account may serve its clients well while the controller cannot reach it.
            let status = if reason == Reason::ServiceUnavailable { "Unknown" } else { "False" };
            (status, format!("{reason:?}"), message)
        }
    };

    let same = account.status.conditions.iter().find(|it| it.type_ == kind && it.status == status);
    Condition {
        type_: kind.to_owned(),
        status: status.to_owned(),
        reason,
        message,
        observed_generation: account.metadata.generation,
        last_transition_time: same.map_or(Time(now), |it| it.last_transition_time.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::examples::{ID, account, at, view};

    const MINUTE: Duration = Duration::from_secs(60);

    fn reached(state: &str, document: Result<Vec<String>, Problem>) -> Outcome {
        let view = View { state: state.into(), ..view() };
        Outcome::Reached { view, document, secret: Some(Ok(Valid::new(at(0), at(900)))) }
    }

    fn refused() -> Outcome {
        reached("serving", Err(Problem::new(Reason::Refused, "the service's text")))
    }

    fn summary(outcome: &Outcome) -> Vec<String> {
        let conditions = outcome.status(&account(), at(0)).conditions.into_iter();
        conditions.map(|it| format!("{} {} {}", it.type_, it.status, it.reason)).collect()
    }

    #[test]
    fn a_refused_document_leaves_the_secret_ready() {
        let expected =
            ["Ready False Refused", "Synced False Refused", "SecretReady True Reconciled"];
        assert_eq!(summary(&refused()), expected);
        assert_eq!(refused().status(&account(), at(0)).conditions[0].message, "the service's text");
    }

    #[test]
    fn an_account_is_ready_if_a_client_would_be_served() {
        assert_eq!(summary(&reached("unloaded", Ok(Vec::new())))[0], "Ready True Reconciled");
        assert_eq!(summary(&reached("failed", Ok(Vec::new())))[0], "Ready False NotServing");
    }

    #[test]
    fn a_service_that_is_away_makes_conditions_unknown_and_keeps_the_id() {
        let away = Outcome::Blocked(Problem::new(Reason::ServiceUnavailable, ""));
        assert_eq!(summary(&away)[0], "Ready Unknown ServiceUnavailable");
        assert_eq!(away.status(&account(), at(0)).id.as_deref(), Some(ID));
    }

    #[test]
    fn the_status_changes_only_with_the_outcome_or_the_generation() {
        let good = reached("serving", Ok(Vec::new()));
        let mut account = account();
        account.status = good.status(&account, at(0));
        assert_eq!(good.status(&account, at(1)), account.status);

        account.metadata.generation = Some(2);
        let conditions = refused().status(&account, at(2)).conditions;
        assert!(conditions.iter().all(|it| it.observed_generation == Some(2)));
        assert_eq!(conditions[0].last_transition_time, Time(at(2)));
        assert_eq!(conditions[2].last_transition_time, Time(at(0)));
    }

    #[test]
    fn the_next_pass_comes_in_time_for_a_renewal() {
        let good = reached("serving", Ok(Vec::new()));
        assert_eq!(good.wait(MINUTE, at(0)), MINUTE);
        assert_eq!(good.wait(MINUTE, at(595)), Duration::from_secs(5));
        assert_eq!(good.wait(MINUTE, at(700)), SOON);
        assert_eq!(refused().wait(MINUTE, at(0)), RETRY);
    }
}
