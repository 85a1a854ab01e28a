//! The help of the program and of its subcommands.

use std::ffi::OsString;

use clap::builder::StyledStr;
use clap::builder::styling::Style;

use super::definition::{self, COMMANDS, Entry, Group, SETTINGS};
use crate::commands::contract::{Purpose, parse_switch};

/// The styles that clap gives to the help of subcommands.
pub(super) const HEADING: Style = Style::new().bold().underline();
pub(super) const LITERAL: Style = Style::new().bold();

/// A text of help, for a person and for a script.
#[derive(Debug)]
pub struct Help {
    /// The text if standard output is a terminal.
    pub on_terminal: StyledStr,
    /// The text for a pipe or a file.
    pub elsewhere: StyledStr,
}

impl From<StyledStr> for Help {
    fn from(text: StyledStr) -> Self {
        Self { on_terminal: text.clone(), elsewhere: text }
    }
}

/// How much a subcommand says about itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Length {
    /// One screen, for `-h`.
    Short,
    /// Everything, for `--help`.
    Long,
}

impl Length {
    /// What the first `-h` or `--help` in `line` asks for.
    pub(super) fn asked_in(line: &[OsString]) -> Option<Self> {
        line.iter().find_map(|word| match word.to_str()? {
            "-h" => Some(Self::Short),
            "--help" => Some(Self::Long),
            word => parse_switch(word.strip_prefix("--help=")?).ok()?.then_some(Self::Long),
        })
    }
}

/// The help for a line of the server that has `-h`, `--help` or `--help-all`.
///
/// Installers find out whether etcd has a flag by searching its `--help`, so a pipe gets every
/// flag. Under the name `etcd` that holds for `-h` too, because there the two are the same.
pub(super) fn of_server(line: &[OsString], program: &str) -> Help {
    let has = |name: &str| {
        let flags = line.iter().filter_map(|word| word.to_str()?.strip_prefix('-'));
        flags.map(|flag| flag.strip_prefix('-').unwrap_or(flag)).any(|flag| flag == name)
    };
    let screen = overview(program);
    let whole = format!("{}\n{SETTINGS}\n{}", screen.ansi(), config::flag_reference()).into();

    if has("help-all") {
        Help::from(whole)
    } else if has("h") && program != "etcd" {
        Help::from(screen)
    } else {
        Help { on_terminal: screen, elsewhere: whole }
    }
}

/// What the program is, its commands and some examples, on one screen.
pub(super) fn overview(program: &str) -> StyledStr {
    let root = definition::root(program, Purpose::Help);
    let about = root.get_about().unwrap_or_default();
    let mut text = format!(
        "{about}\n\n\
         {HEADING}Usage:{HEADING:#} {LITERAL}{program}{LITERAL:#} [FLAGS]          \
         Run the server, with the flags of etcd\n       \
         {LITERAL}{program}{LITERAL:#} COMMAND [FLAGS]  Run a command\n"
    );

    let width = COMMANDS.iter().map(|entry| entry.name.len()).max().unwrap_or_default();
    for group in COMMANDS.chunk_by(|one, next| one.group == next.group) {
        text += &format!("{HEADING}{}:{HEADING:#}", group[0].group.heading());
        if group[0].group == Group::Other {
            let names: Vec<&str> = group.iter().map(|entry| entry.name).collect();
            text += &format!(" {LITERAL}{}, help{LITERAL:#}\n", names.join(", "));
            continue;
        }

        text.push('\n');
        for entry in group {
            let command = entry.command(program);
            let about = command.get_about().unwrap_or_default();
            text += &format!("  {LITERAL}{:width$}{LITERAL:#}  {about}\n", entry.name);
        }
    }

    let examples = root.get_after_help().unwrap_or_default();
    text += &format!(
        "\n{examples}\n\n\
         See '{program} help COMMAND', and '{program} --help-all' for the server's flags.\n"
    );
    with_styled_examples(&text)
}

/// The help of a subcommand, or of its action if `line` begins with one.
pub(super) fn of_command(entry: &Entry, line: &[OsString], length: Length, program: &str) -> Help {
    let mut command = entry.command(program);
    command.build();
    if let Some(action) = line.first().and_then(|name| command.find_subcommand(name)) {
        command = action.clone();
    }

    let text = match length {
        Length::Short => command.render_help(),
        Length::Long => command.render_long_help(),
    };
    with_styled_examples(&text.ansi().to_string()).into()
}

fn with_styled_examples(text: &str) -> StyledStr {
    text.replace("\nExamples:\n", &format!("\n{HEADING}Examples:{HEADING:#}\n")).into()
}
