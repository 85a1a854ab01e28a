//! One pass over one Account.
//!
//! The order of its writes makes it safe to stop after any of them: the finalizer, the account, its
//! document, the record of its id, the Secret, the claim to that, the conditions.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use super::{Context, describe, secret};
use crate::admin::View;
use crate::decide::claim::{self, Ruling};
use crate::decide::deletion::{self, Disposal, Protection};
use crate::decide::problem::{Problem, Reason};
use crate::decide::record::{RECORD, Record};
use crate::decide::secret::Valid;
use crate::decide::status::Outcome;
use crate::decide::{document, identity};
use crate::resource::{Account, Claim, Status};

struct Pass<'a> {
    context: &'a Context,
    /// As the API server has last returned it. Each write is refused if it has changed since.
    account: Account,
}

/// How a pass has come by its account.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Created,
    Found,
}

/// Returns how long to wait for the next pass, or `None` if the resource needs no more.
pub(super) async fn run(context: &Context, name: &str) -> kube::Result<Option<Duration>> {
    // The watch's copy may lack the id that was just recorded, or still say `Erase`.
    let Some(account) = context.accounts().get_opt(name).await? else { return Ok(None) };
    let mut pass = Pass { context, account };

    let outcome = match deletion::disposal(&pass.account) {
        None => {
            pass.set_finalizers(deletion::finalizers(&pass.account)).await?;
            pass.bring_in_line().await?
        }
        Some(disposal) => match pass.dispose(disposal).await {
            Ok(()) => {
                pass.set_finalizers(deletion::without_finalizer(&pass.account)).await?;
                return Ok(None);
            }
            Err(problem) => Outcome::Blocked(problem),
        },
    };

    let now = Timestamp::now();
    pass.set_status(outcome.status(&pass.account, now)).await?;
    Ok(Some(outcome.wait(context.flags.resync_interval, now)))
}

impl Pass<'_> {
    async fn bring_in_line(&mut self) -> kube::Result<Outcome> {
        let existing = match self.read_secret().await {
            Ok(existing) => existing,
            Err(problem) => return Ok(Outcome::Blocked(problem)),
        };

        // The claim is settled first, so that it holds also while the account is away.
        let Ruling { claim, permission } = self.ask_for_secret(existing.as_ref()).await?;
        let recorded = identity::recorded(&self.account, existing.as_ref());
        let status = Status { secret_claim: claim, ..self.account.status.clone() };
        self.remember(recorded, status).await?;

        let required = identity::required(&self.account, existing.as_ref());
        let document = self.document().await;
        let (mut view, origin) = match self.find_or_create(required.as_deref(), &document).await {
            Ok(found) => found,
            Err(problem) => return Ok(Outcome::Blocked(problem)),
        };
        let document = match document {
            Ok(document) => self.context.admin.apply(&view, &document).await.map_err(Problem::from),
            Err(problem) => Err(problem),
        };

        if self.account.status.id.as_ref() != Some(&view.id) {
            // Whoever deletes a faulty resource does not expect it to take an account along.
            if let (Origin::Found, Err(problem)) = (origin, &document) {
                return Ok(Outcome::Blocked(identity::not_taken_over(&view, problem)));
            }

            // Nobody may get credentials before this is stored. Otherwise the account could have
            // data and vanish, and the next pass would take it for one that is yet to be created.
            let id = Some(view.id.clone());
            let adopted = Some(origin == Origin::Found);
            let status = Status { id: id.clone(), adopted, ..self.account.status.clone() };
            self.remember(id, status).await?;
        }

        if !self.context.flags.endpoints.is_empty() {
            view.endpoints.clone_from(&self.context.flags.endpoints);
        }
        let secret = match permission {
            Ok(()) => self.keep_secret(&view, existing).await?,
            Err(problem) => Some(Err(problem)),
        };
        Ok(Outcome::Reached { view, document, secret })
    }

    async fn ask_for_secret(&self, existing: Option<&Secret>) -> kube::Result<Ruling> {
        let Some(spec) = &self.account.spec.secret else {
            return Ok(Ruling { claim: None, permission: Ok(()) });
        };
        if let Some(secret) = existing {
            return Ok(claim::of_existing(&self.account, spec, secret));
        }

        // The watch's copies may lack a claim that was just recorded.
        let all = self.context.accounts().list(&ListParams::default()).await?;
        Ok(claim::of_missing(&self.account, spec, &all.items))
    }

    /// `None` if the resource asks for no Secret.
    async fn keep_secret(
        &mut self,
        view: &View,
        existing: Option<Secret>,
    ) -> kube::Result<Option<Result<Valid, Problem>>> {
        let Some(spec) = &self.account.spec.secret else { return Ok(None) };
        let keeper = secret::Keeper { context: self.context, account: &self.account, spec };
        let kept = keeper.keep(view, existing).await?;

        if kept.is_ok() {
            let secret_claim = Some(Claim::new(spec, self.account.name()));
            let status = Status { secret_claim, ..self.account.status.clone() };
            self.remember(Some(view.id.clone()), status).await?;
        }
        Ok(Some(kept))
    }

    /// The Secret that the resource names, whoever it belongs to.
    async fn read_secret(&self) -> Result<Option<Secret>, Problem> {
        let Some(spec) = &self.account.spec.secret else { return Ok(None) };
        let secret = self.context.secrets(&spec.namespace).get_opt(&spec.name).await;
        secret.map_err(|error| Problem::new(Reason::SecretNotWritten, describe(&error)))
    }

    async fn document(&self) -> Result<Value, Problem> {
        let Some(entry) = &self.account.spec.client_ca_secret else {
            return Ok(document::of(&self.account, None));
        };
        let secret = self.context.secrets(&entry.namespace).get_opt(&entry.name).await;
        let secret = secret.map_err(|it| Problem::new(Reason::ClientCAMissing, describe(&it)))?;
        let ca = document::client_ca(entry, secret.as_ref())?;
        Ok(document::of(&self.account, Some(ca)))
    }

    /// An account is created only for a resource that requires no id. If the service has one of
    /// that name already, that is returned: it may well be from a pass that was cut off.
    async fn find_or_create(
        &self,
        required: Option<&str>,
        document: &Result<Value, Problem>,
    ) -> Result<(View, Origin), Problem> {
        let admin = &self.context.admin;
        let name = self.account.name();

        let mut origin = Origin::Found;
        let mut found = admin.show(name).await?;
        if found.is_none() && required.is_none() {
            let created = admin.create(document.as_ref().map_err(Problem::clone)?).await;
            if created.is_ok() {
                origin = Origin::Created;
                tracing::info!(account = name, "created an account");
            }

            // A refusal does not count if another controller has only been quicker.
            found = admin.show(name).await?;
            if found.is_none() {
                created?;
            }
        }
        Ok((identity::accept(&self.account, required, found)?, origin))
    }

    /// Succeeds once the resource may go.
    async fn dispose(&self, disposal: Disposal) -> Result<(), Problem> {
        let admin = &self.context.admin;
        let account = self.account.name();

        if let Disposal::Delete { id } | Disposal::Erase { id } = &disposal
            && deletion::protection(&self.account)? == Protection::Lifted
        {
            admin.lift_protection(account, id).await?;
        }

        match disposal {
            Disposal::Nothing => {}
            Disposal::Delete { id } => match admin.delete(account, &id).await? {
                Some(_) => tracing::info!(account, id, "deleted an account"),
                None => tracing::warn!(account, id, "the service has no such account to delete"),
            },
            Disposal::Erase { id } => match admin.erase(account, &id).await? {
                Some(view) => return Err(identity::erasing(&view)),
                None => tracing::info!(account, id, "the service no longer has the account"),
            },
        }
        Ok(())
    }

    async fn set_finalizers(&mut self, finalizers: Vec<String>) -> kube::Result<()> {
        if finalizers == self.account.finalizers() {
            return Ok(());
        }
        let patch = self.if_unchanged(json!({ "metadata": { "finalizers": finalizers } }));
        let accounts = self.context.accounts();
        self.account = accounts.patch(self.account.name(), &PatchParams::default(), &patch).await?;
        Ok(())
    }

    /// Writes the record for a backup, and then `status`. The record has an `id` of its own,
    /// because a restored resource knows one that it has not taken over yet.
    async fn remember(&mut self, id: Option<String>, status: Status) -> kube::Result<()> {
        let account = self.account.name().to_owned();
        let record = Record { account, id, secret_claim: status.secret_claim.clone() };
        if record != Record::of(&self.account) {
            let annotations = json!({ RECORD: json!(record).to_string() });
            let patch = self.if_unchanged(json!({ "metadata": { "annotations": annotations } }));
            let accounts = self.context.accounts();
            self.account = accounts.patch(&record.account, &PatchParams::default(), &patch).await?;
        }
        self.set_status(status).await
    }

    async fn set_status(&mut self, status: Status) -> kube::Result<()> {
        if status == self.account.status {
            return Ok(());
        }
        let account = self.account.name();
        let patch = self.if_unchanged(json!({ "status": status }));
        let accounts = self.context.accounts();
        let written = accounts.patch_status(account, &PatchParams::default(), &patch).await?;

        log_change(account, &self.account.status, &status);
        self.account = written;
        Ok(())
    }

    /// A merge patch that the API server refuses if the resource is no longer as this pass has it.
    fn if_unchanged(&self, mut patch: Value) -> Patch<Value> {
        patch["metadata"]["resourceVersion"] = json!(self.account.metadata.resource_version);
        Patch::Merge(patch)
    }
}

/// Logs the condition `Ready` if it says something new.
fn log_change(account: &str, old: &Status, new: &Status) {
    let Some(ready) = new.ready() else { return };
    if old.ready().is_some_and(|old| old.reason == ready.reason && old.message == ready.message) {
        return;
    }
    if ready.status == "True" {
        tracing::info!(account, "an Account is ready");
    } else {
        let cause = &ready.message;
        tracing::warn!(account, reason = ready.reason, cause, "an Account is not ready");
    }
}
