//! What the operator chooses for a rollback, of a store or of an account: the state, and whether to
//! go there.

use std::io::Write;

use admin::history::model::{Rollback, RollbackRequest};
use backup::{Selection, Target};
use recovery::partial::Scope;
use state::Revision;

use super::error::RollbackError;
use crate::commands::consent::{Consent, ConsentFlags, Declined, Unattended};
use crate::commands::contract::UsageError;
use crate::commands::selection;

/// The flags that both rollback commands have.
#[derive(clap::Args)]
pub(in crate::commands) struct ChoiceFlags {
    // What decides over the data has no variable, which may have been set for another purpose.
    /// Go back to this time, or to an age such as "5m ago"
    #[arg(long, alias = "at", value_name = "TIME")]
    to: Option<String>,

    /// Go back to the state at this revision
    #[arg(long, value_name = "N")]
    revision: Option<String>,

    /// The timeline, if several have that state
    #[arg(long, value_name = "N")]
    timeline: Option<String>,

    /// Take only the keys with this prefix back
    ///
    /// These are ordinary writes: no revision jumps, and no watch ends. If you use --namespace and
    /// several Kubernetes clusters share the store, set --prefix to kube-apiserver's --etcd-prefix.
    #[arg(long, value_name = "PREFIX")]
    prefix: Vec<String>,

    /// Roll back only this Kubernetes namespace and its objects
    #[arg(long, value_name = "NAME")]
    namespace: Vec<String>,

    /// Skip keys that have changed after this revision
    ///
    /// With --prefix or --namespace, the preview prints a command that includes this flag. If that
    /// rollback is interrupted, run the same command again to finish it.
    #[arg(long, value_name = "N", value_parser = selection::revision, hide_short_help = true)]
    unchanged_since: Option<Revision>,

    #[command(flatten)]
    consent: ConsentFlags,
}

/// What those flags say.
#[derive(Debug)]
pub(in crate::commands) struct Choice {
    pub(in crate::commands) selection: Selection,
    /// `None` for the whole store.
    pub(in crate::commands) scope: Option<Scope>,
    unchanged_since: Option<Revision>,
    pub(in crate::commands) consent: Consent,
}

impl ChoiceFlags {
    pub(in crate::commands) fn resolve(self) -> Result<Choice, UsageError> {
        let to = read("to", self.to, selection::past_time)?;
        let revision = read("revision", self.revision, selection::revision)?;
        let target = match (to, revision) {
            (Some(time), None) => Target::Time(time),
            (None, Some(revision)) => Target::Revision(revision),
            _ => return Err("give either --to TIME or --revision N".into()),
        };
        let timeline = read("timeline", self.timeline, selection::timeline)?;
        let selection = Selection { target, timeline };

        // A second one would otherwise replace the first, and leave those keys out unseen.
        if self.prefix.len() > 1 || self.namespace.len() > 1 {
            return Err(
                "give one --prefix or --namespace, and run the command again for another".into()
            );
        }
        let scope = Scope::new(self.prefix.into_iter().next(), self.namespace.into_iter().next())?;
        if self.unchanged_since.is_some() && scope.is_none() {
            return Err("--unchanged-since needs --prefix or --namespace".into());
        }

        let consent = self.consent.resolve(Unattended::Refuses);
        Ok(Choice { selection, scope, unchanged_since: self.unchanged_since, consent })
    }
}

impl Choice {
    /// The request for this choice. After a `preview`, some keys go back only as that has seen
    /// them.
    pub(in crate::commands) fn request(&self, preview: Option<&Rollback>) -> RollbackRequest {
        let scope = self.scope.as_ref();
        let previewed = scope.and(preview).map(|preview| preview.from_revision);
        RollbackRequest {
            to: self.selection.into(),
            prefix: scope.and_then(Scope::prefix).map(str::to_owned),
            namespace: scope.and_then(Scope::namespace).map(str::to_owned),
            unchanged_since: previewed.or(self.unchanged_since.map(|revision| revision.0)),
        }
    }
}

/// Puts the question, and fails unless the operator types yes.
pub(in crate::commands) fn ask(out: &mut dyn Write, question: &str) -> Result<(), RollbackError> {
    Consent::ToBeAsked.confirm(out, question).map_err(|why| match why {
        Declined::Answer(_) => RollbackError::NotDone("nothing was rolled back".to_owned()),
        why => RollbackError::not_done(why.to_string()),
    })
}

/// Parses the value of a flag. An empty one, as an unset variable of a script leaves it, is none.
fn read<T>(
    flag: &str,
    value: Option<String>,
    parse: fn(&str) -> Result<T, &'static str>,
) -> Result<Option<T>, UsageError> {
    let parsed = value.filter(|text| !text.is_empty()).map(|text| parse(&text));
    parsed.transpose().map_err(|why| format!("--{flag}: {why}").into())
}
