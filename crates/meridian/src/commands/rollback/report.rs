//! The words of a rollback, of a store or of an account, and the commands that it offers.

use admin::history::model::{Rollback, RolledBack};
use basics::without_controls;
use recovery::partial::Scope;

use crate::commands::changes;

/// Words one rollback.
pub(in crate::commands) struct Report<'a> {
    /// "the store", or the name of the account.
    pub(in crate::commands) subject: &'a str,
    /// The command, before its flags.
    pub(in crate::commands) command: String,
    /// The flags with which it reaches the same store.
    pub(in crate::commands) connection: String,
    /// `None` for the whole store.
    pub(in crate::commands) scope: Option<&'a Scope>,
}

impl Report<'_> {
    pub(in crate::commands) fn preview(&self, preview: &Rollback) -> String {
        let later_writes = match self.scope {
            None => "Whatever clients write before the rollback has ended is also taken back.",
            Some(_) if preview.warnings.is_empty() => {
                "All other keys stay, and so do those that clients change from now on."
            }
            Some(_) => {
                "All other keys stay, and so do those that clients change from now on, unless a \
                 warning below says otherwise."
            }
        };
        format!(
            "From revision {} back to revision {} of {}, in the archive's timeline {}:\n{}\n\
             {later_writes}{}",
            preview.from_revision,
            preview.to.revision,
            preview.to.time,
            preview.to.timeline,
            changes::table(&preview.changes),
            warnings(&preview.warnings)
        )
    }

    /// The end of a dry run.
    pub(in crate::commands) fn unchanged(&self, preview: &Rollback) -> String {
        match self.scope {
            None => "nothing was changed".to_owned(),
            Some(scope) => {
                format!(
                    "to do just this: {}\nnothing was changed",
                    self.as_previewed(scope, preview)
                )
            }
        }
    }

    pub(in crate::commands) fn question(&self) -> String {
        match self.scope {
            None => format!(
                "Roll {} back? Clients are interrupted while it is loaded again.",
                self.subject
            ),
            Some(_) => "Roll these keys back?".to_owned(),
        }
    }

    /// What is said before the work begins.
    pub(in crate::commands) fn beginning(&self, preview: &Rollback) -> String {
        match self.scope {
            None => "storing that state where every member finds it".to_owned(),
            Some(scope) => {
                format!(
                    "if this is interrupted, finish it with: {}",
                    self.as_previewed(scope, preview)
                )
            }
        }
    }

    /// The result. The warnings in `shown` have been printed with the preview.
    pub(in crate::commands) fn result(&self, answer: &Rollback, shown: &[String]) -> String {
        let Some(RolledBack { revision, undo_revision, .. }) = answer.done else {
            return String::new();
        };
        let Self { subject, command, connection, scope } = self;
        let outcome = match scope {
            None => format!(
                "{subject} goes on at revision {revision}, and everything before it is compacted"
            ),
            Some(_) if answer.changes.total.sum() == 0 => "no key was left to write".to_owned(),
            Some(_) => format!("the keys are written, and {subject} is at revision {revision}"),
        };

        let new = answer.warnings.iter().filter(|warning| !shown.contains(warning));
        let scope = scope.map(Scope::flags).unwrap_or_default();
        format!(
            "rolled back: {outcome}{}\n\
             to undo it: {command} --revision {undo_revision}{scope}{connection}",
            warnings(new)
        )
    }

    /// The command that makes the changes of `preview`, and no others.
    fn as_previewed(&self, scope: &Scope, preview: &Rollback) -> String {
        let Rollback { to, from_revision, .. } = preview;
        let flags = scope.flags_as_previewed(to.revision, to.timeline, *from_revision);
        format!("{}{flags}{}", self.command, self.connection)
    }
}

/// Each on a line of its own, after the text so far.
fn warnings<'a>(warnings: impl IntoIterator<Item = &'a String>) -> String {
    warnings.into_iter().map(|it| format!("\nwarning: {}", without_controls(it))).collect()
}
