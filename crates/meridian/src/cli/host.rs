//! The two meanings of `meridian host`. With an action, such as `drain`, it is a subcommand.
//! Without one it runs a host, whose flags have the syntax of the server's.

use std::ffi::OsString;

use clap::builder::StyledStr;
use config::{FlagHelp, Placeholder};

use super::help::{HEADING, Help, LITERAL, Length};
use super::{definition, words};

pub(super) const NAME: &str = "host";

/// Those of `-h`, which fits a screen.
const USUAL_FLAGS: [&str; 5] =
    ["data-dir", "journal", "name", "listen-client-urls", "listen-admin-urls"];

const WIDTH: usize = 80;
/// The column at which the description of a flag begins.
const COLUMN: usize = 32;

/// Returns true if the words after `host` have an action. A host itself takes nothing but flags, so
/// a mistyped action counts too.
pub(super) fn has_action(line: &[OsString], program: &str) -> bool {
    let Some(entry) = definition::find(NAME.as_ref()) else { return false };
    words::first_argument(line, &entry.command(program)).is_some()
}

/// The actions and the flags: the usual ones, or all that have an effect on a host.
pub(super) fn help(length: Length, program: &str) -> Help {
    let mut text = format!(
        "Run a host of a multi-tenant service, in which each account is a whole etcd\n\n\
         {HEADING}Usage:{HEADING:#} \
         {LITERAL}{program} host{LITERAL:#} --data-dir DIR [FLAGS]\n       \
         {LITERAL}{program} host{LITERAL:#} COMMAND [FLAGS]\n\n\
         {HEADING}Commands:{HEADING:#}\n"
    );
    if let Some(entry) = definition::find(NAME.as_ref()) {
        for action in entry.command(program).get_subcommands() {
            let about = action.get_about().unwrap_or_default();
            text += &format!("  {LITERAL}{:8}{LITERAL:#} {about}\n", action.get_name());
        }
    }

    text += &format!("\n{HEADING}Flags:{HEADING:#}\n");
    text += &match length {
        Length::Short => usual_flags(program),
        Length::Long => all_flags(program),
    };

    text += &format!(
        "\n{HEADING}Examples:{HEADING:#}\n  \
         {program} host --data-dir data\n  \
         {program} host --data-dir data --journal postgres://meridian@db/meridian\n  \
         {program} host drain host-1\n"
    );
    StyledStr::from(text).into()
}

fn usual_flags(program: &str) -> String {
    let usual = config::host_flag_help().filter(|flag| USUAL_FLAGS.contains(&flag.name));
    let entries: String = usual.map(|flag| entry(&flag)).collect();
    format!("{entries}\nSee '{program} host --help' for all flags.\n")
}

fn all_flags(program: &str) -> String {
    let (own, inherited): (Vec<_>, Vec<_>) =
        config::host_flag_help().partition(|flag| flag.section == "Host");
    let mut text: String = own.iter().map(entry).collect();

    text += &format!("\n{HEADING}As for the server ('{program} --help-all'):{HEADING:#}\n");
    let names = inherited.iter().map(|flag| format!("--{}", flag.name));
    text += &format!("  {}\n", wrapped(names, 2));
    text + "\nEach flag is also a variable, such as ETCD_DATA_DIR or MERIDIAN_DOMAIN.\n"
}

fn entry(flag: &FlagHelp) -> String {
    let value = match flag.value {
        Some(Placeholder::Path) => "PATH",
        Some(Placeholder::Named(name)) => name,
        Some(Placeholder::OneOf(_)) => "WORD",
        None => "",
    };
    let mut words: Vec<_> = flag.description.split(' ').map(str::to_owned).collect();
    if !flag.default.is_empty() {
        words.push(format!("[default: {}]", flag.default));
    }

    let length = format!("  --{} {value}", flag.name).len();
    let gap = match COLUMN.checked_sub(length) {
        Some(spaces @ 2..) => " ".repeat(spaces),
        _ => format!("\n{}", " ".repeat(COLUMN)),
    };
    format!("  {LITERAL}--{}{LITERAL:#} {value}{gap}{}\n", flag.name, wrapped(words, COLUMN))
}

/// Fills lines with `words`. The first line is taken to begin at `indent`, as the others do.
fn wrapped(words: impl IntoIterator<Item = String>, indent: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if indent + line.len() + 1 + word.len() <= WIDTH => {
                line.push(' ');
                line.push_str(&word);
            }
            _ => lines.push(word),
        }
    }
    lines.join(&format!("\n{}", " ".repeat(indent)))
}
