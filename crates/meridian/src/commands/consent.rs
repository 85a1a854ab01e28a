//! The one rule by which commands ask.
//!
//! Whatever cannot be undone asks if standard input is a terminal, unless it is given `--yes`.
//! Without a terminal nobody can answer, so [`Unattended`] decides.

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;

/// Whether the operator wants something changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consent {
    Given,
    ToBeAsked,
    PreviewOnly,
}

/// What a command does without `--yes` and without a terminal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unattended {
    /// The command goes ahead, because scripts rely on that.
    Proceeds,
    /// The command shows what it would do, and asks for `--yes`.
    Refuses,
}

/// The reason why a command does not go ahead.
#[derive(Debug, thiserror::Error)]
pub(super) enum Declined {
    #[error("add --yes to do it, or --dry-run to only look")]
    NoTerminal,
    #[error("the answer was not {0}")]
    Answer(String),
    #[error("cannot read the answer: {0}")]
    Unreadable(io::Error),
}

impl Declined {
    /// The error of a command that has changed nothing for this reason.
    pub(super) fn unchanged(self) -> String {
        format!("nothing was changed: {self}")
    }
}

/// The flags of a command that asks.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(super) struct ConsentFlags {
    /// Do not ask on a terminal
    #[arg(long)]
    yes: bool,

    /// Only show what would change
    #[arg(long)]
    dry_run: bool,
}

impl ConsentFlags {
    pub(super) fn resolve(self, unattended: Unattended) -> Consent {
        if self.dry_run { Consent::PreviewOnly } else { Consent::of(self.yes, unattended) }
    }
}

impl Consent {
    pub(super) fn of(yes: bool, unattended: Unattended) -> Self {
        let proceeds = unattended == Unattended::Proceeds && !io::stdin().is_terminal();
        if yes || proceeds { Self::Given } else { Self::ToBeAsked }
    }

    /// Fails unless the operator has agreed, or does so now by typing yes.
    pub(super) fn confirm(self, out: &mut dyn Write, question: &str) -> Result<(), Declined> {
        self.confirm_by(out, &format!("{question} Type yes:"), "yes")
    }

    /// As [`Consent::confirm`], for a `question` that says which `word` to type.
    pub(super) fn confirm_by(
        self,
        out: &mut dyn Write,
        question: &str,
        word: &str,
    ) -> Result<(), Declined> {
        if self == Self::Given || ask(out, question)? == word {
            return Ok(());
        }
        Err(Declined::Answer(word.to_owned()))
    }
}

/// Writes `question` to `out`, and returns the line that the operator types.
pub(super) fn ask(out: &mut dyn Write, question: &str) -> Result<String, Declined> {
    if !io::stdin().is_terminal() {
        return Err(Declined::NoTerminal);
    }
    drop(writeln!(out, "{question}"));

    // With its output in a file, the command would seem to hang.
    if !(io::stdout().is_terminal() && io::stderr().is_terminal())
        && let Ok(terminal) = io::stdin().as_fd().try_clone_to_owned()
    {
        drop(writeln!(std::fs::File::from(terminal), "{question}"));
    }

    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(Declined::Unreadable)?;
    Ok(answer.trim().to_owned())
}
