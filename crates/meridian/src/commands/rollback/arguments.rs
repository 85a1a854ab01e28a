//! The command line of `meridian rollback`.

use std::ffi::OsString;

use backup::{Selection, Target};

use crate::commands::remote::{Flags, Given, Remote};
use crate::commands::selection;

/// The text of `meridian rollback --help`.
pub const HELP: &str = include_str!("../../help/rollback.txt");

const FLAGS: Flags =
    Flags { switches: &["yes", "dry-run"], values: &["to", "revision", "timeline"] };

/// The parsed arguments.
#[derive(Debug, PartialEq)]
pub struct Arguments {
    pub(super) remote: Remote,
    pub(super) selection: Selection,
    pub(super) consent: Consent,
}

/// Whether the operator wants the store changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consent {
    Given,
    ToBeAsked,
    PreviewOnly,
}

impl Arguments {
    /// Parses the arguments after `rollback`. Returns `None` for `--help`.
    ///
    /// # Errors
    /// A message about the wrong argument.
    pub fn parse(
        arguments: &[OsString],
        env: &[(OsString, OsString)],
    ) -> Result<Option<Self>, String> {
        let Some(given) = Given::read(arguments, env, FLAGS)? else { return Ok(None) };
        // What decides over the data never comes from a variable that was set for another purpose.
        let own = given.without_environment();
        if own.text("to").is_some() == own.text("revision").is_some() {
            return Err("give either --to TIME or --revision N".to_owned());
        }

        let mut selection = Selection { target: Target::Latest, timeline: None };
        for (flag, meaning) in [("to", "at"), ("revision", "revision"), ("timeline", "timeline")] {
            let Some(value) = own.text(flag) else { continue };
            if let Err(why) = selection::set(&mut selection, meaning, &value) {
                let why = why.split(", or omit").next().unwrap_or(why);
                return Err(format!("--{flag}={value}: {why}"));
            }
        }

        let consent = match (own.switch("dry-run", false)?, own.switch("yes", false)?) {
            (true, _) => Consent::PreviewOnly,
            (false, true) => Consent::Given,
            (false, false) => Consent::ToBeAsked,
        };
        Ok(Some(Self { remote: given.remote()?, selection, consent }))
    }
}
