//! `meridian completion`: prints the script with which a shell completes commands and flags.

use std::io::ErrorKind;

use clap_complete::Shell;

use super::contract::{Job, Purpose, Sources, Subcommand, UsageError};
use super::output::Console;

const EXAMPLES: &str = "\
Examples:
  source <(meridian completion bash)
  meridian completion zsh > ~/.zfunc/_meridian
  meridian completion fish > ~/.config/fish/completions/meridian.fish";

/// Print the script with which a shell completes commands and flags
///
/// The script covers the flags of the server too. It completes the name under which the program was
/// started. -w has no effect on it.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(mut_arg("write_out", |flag| flag.hide(true)))]
pub(crate) struct CompletionFlags {
    /// The shell
    shell: Shell,
}

/// What `meridian completion` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    shell: Shell,
    root: clap::Command,
}

impl Subcommand for CompletionFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        Ok(Arguments {
            shell: self.shell,
            root: (sources.definition)(sources.program, Purpose::Completion),
        })
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        // The generator panics if it cannot write, as into a pipe that `head` has closed.
        let mut script = Vec::new();
        let program = self.root.get_name();
        clap_complete::generate(self.shell, &mut self.root.clone(), program, &mut script);

        match console.out.write_all(&script) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                drop(writeln!(console.err, "Error: cannot write the script: {error}"));
                1
            }
            _ => 0,
        }
    }
}
