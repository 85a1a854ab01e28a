//! What the deletion of a resource does to its account, and the finalizer that makes it wait.

use kube::ResourceExt;

use super::identity;
use super::problem::{Problem, Reason};
use crate::resource::{Account, DeletionPolicy};

const FINALIZER: &str = "meridian.internal/account";

/// What must be done in the service before a deleted resource may go.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Disposal {
    Nothing,
    Delete { id: String },
    Erase { id: String },
}

/// `None` unless the resource is being deleted.
pub(crate) fn disposal(account: &Account) -> Option<Disposal> {
    account.metadata.deletion_timestamp.as_ref()?;

    // Whoever removes the finalizer by hand wants the resource gone without its account.
    if !account.finalizers().iter().any(|it| it == FINALIZER) {
        return Some(Disposal::Nothing);
    }
    Some(match (account.spec.deletion_policy, identity::owned(account)) {
        (DeletionPolicy::Retain, _) | (_, None) => Disposal::Nothing,
        (DeletionPolicy::Delete, Some(id)) => Disposal::Delete { id },
        (DeletionPolicy::Erase, Some(id)) => Disposal::Erase { id },
    })
}

/// What the resource says about its account's protection, when the account is to go.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    /// The service decides.
    Unstated,
    /// The service may not know yet, because a resource that is being deleted is not synced.
    Lifted,
}

/// Refuses for a resource that is protected, even if it was deleted before the service heard that.
pub(crate) fn protection(account: &Account) -> Result<Protection, Problem> {
    match account.spec.document.get("protected").and_then(serde_json::Value::as_bool) {
        None => Ok(Protection::Unstated),
        Some(false) => Ok(Protection::Lifted),
        Some(true) => Err(Problem::new(
            Reason::Refused,
            "the account is protected from deletion: set spec.protected to false, or keep the \
             account with the deletionPolicy Retain",
        )),
    }
}

/// The finalizers of a resource that lives. With `Retain` ours is not among them, so that the
/// resource can be deleted even if no controller runs.
pub(crate) fn finalizers(account: &Account) -> Vec<String> {
    if account.spec.deletion_policy == DeletionPolicy::Retain {
        return without_finalizer(account);
    }
    let mut all = account.finalizers().to_vec();
    if !all.iter().any(|it| it == FINALIZER) {
        all.push(FINALIZER.to_owned());
    }
    all
}

/// The finalizers of others.
pub(crate) fn without_finalizer(account: &Account) -> Vec<String> {
    account.finalizers().iter().filter(|it| *it != FINALIZER).cloned().collect()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::decide::examples::{ID, account, at};

    fn deleted(policy: DeletionPolicy) -> Account {
        let mut account = account();
        account.spec.deletion_policy = policy;
        account.metadata.finalizers = Some(vec![FINALIZER.into(), "other".into()]);
        account.metadata.deletion_timestamp = Some(Time(at(0)));
        account
    }

    #[test]
    fn the_policy_decides() {
        let id = ID.to_owned();
        for (policy, expected) in [
            (DeletionPolicy::Retain, Disposal::Nothing),
            (DeletionPolicy::Delete, Disposal::Delete { id: id.clone() }),
            (DeletionPolicy::Erase, Disposal::Erase { id }),
        ] {
            assert_eq!(disposal(&deleted(policy)), Some(expected));
        }
    }

    #[test]
    fn nothing_is_erased_without_a_deletion_an_id_and_the_finalizer() {
        let mut living = deleted(DeletionPolicy::Erase);
        living.metadata.deletion_timestamp = None;
        assert_eq!(disposal(&living), None);

        let mut unbound = deleted(DeletionPolicy::Erase);
        unbound.status.id = None;
        assert_eq!(disposal(&unbound), Some(Disposal::Nothing));

        let mut released = deleted(DeletionPolicy::Erase);
        released.metadata.finalizers = Some(vec!["other".into()]);
        assert_eq!(disposal(&released), Some(Disposal::Nothing));
    }

    #[test]
    fn only_an_explicit_false_lifts_a_protection() {
        let mut account = deleted(DeletionPolicy::Erase);
        assert_eq!(protection(&account), Ok(Protection::Unstated));

        account.spec.document.insert("protected".into(), true.into());
        assert_eq!(protection(&account).unwrap_err().reason, Reason::Refused);

        account.spec.document.insert("protected".into(), false.into());
        assert_eq!(protection(&account), Ok(Protection::Lifted));
    }

    #[test]
    fn only_our_finalizer_comes_and_goes_with_the_policy() {
        let mut account = deleted(DeletionPolicy::Delete);
        assert_eq!(finalizers(&account), [FINALIZER, "other"]);

        account.spec.deletion_policy = DeletionPolicy::Retain;
        assert_eq!(finalizers(&account), ["other"]);

        account.metadata.finalizers = None;
        account.spec.deletion_policy = DeletionPolicy::Erase;
        assert_eq!(finalizers(&account), [FINALIZER]);
    }
}
