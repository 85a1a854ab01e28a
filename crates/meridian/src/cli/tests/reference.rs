//! Checks that the generated parts of `docs/reference/commands.md` match the definition of the
//! commands. `UPDATE=1` regenerates them.

use std::fs;
use std::path::Path;

use clap::{Arg, Args, Command};

use crate::cli::definition::COMMANDS;
use crate::commands::admin_flags::AdminFlags;
use crate::commands::remote_flags::RemoteFlags;

/// Flags that many commands take, and that the page therefore lists once.
struct SharedFlags {
    /// The name in the page's marker.
    part: &'static str,
    /// The section that has their table.
    link: &'static str,
    flags: Vec<Arg>,
}

impl SharedFlags {
    fn new<A: Args>(part: &'static str, link: &'static str) -> Self {
        let mut command = A::augment_args(Command::new(part));
        command.build();
        Self { part, link, flags: listed_flags(&command) }
    }

    /// Takes these flags out of a command's own, and returns the sentence that stands for them.
    fn take_from(&self, own: &mut Vec<Arg>) -> Option<String> {
        let is_shared = |flag: &Arg| self.flags.iter().any(|shared| row(shared) == row(flag));
        if !own.iter().any(is_shared) {
            return None;
        }

        let taken: Vec<_> = own.iter().filter_map(Arg::get_long).collect();
        let names = self.flags.iter().filter_map(Arg::get_long);
        let absent = names.filter(|name| !taken.contains(name));
        let absent: Vec<String> = absent.map(|name| format!("`--{name}`")).collect();

        // A flag that the command describes in its own words keeps its row.
        own.retain(|flag| !is_shared(flag));
        Some(match absent.as_slice() {
            [] => format!("It takes the flags for {}.", self.link),
            _ => format!("It takes the flags for {}, except {}.", self.link, absent.join(", ")),
        })
    }
}

/// Leaves out `--help` and `--write-out`, which the page explains for all commands, and the flags
/// that a command only hands to its actions.
fn listed_flags(command: &Command) -> Vec<Arg> {
    let is_listed = |flag: &&Arg| {
        let is_common = matches!(flag.get_long(), Some("help" | "write-out"));
        let is_for_actions = command.has_subcommands() && flag.is_global_set();
        !(flag.is_hide_set() || is_common || is_for_actions)
    };
    command.get_arguments().filter(is_listed).cloned().collect()
}

fn row(flag: &Arg) -> String {
    let mut meaning = flag.get_long_help().or(flag.get_help()).unwrap_or_default().to_string();
    if flag.get_action().takes_values() {
        let words = flag.get_possible_values();
        let words: Vec<&str> = words.iter().map(|word| word.get_name()).collect();
        if !words.is_empty() && !flag.is_hide_possible_values_set() {
            meaning += &format!(" [one of: {}]", words.join(", "));
        }
        if let Some(default) = flag.get_default_values().first() {
            meaning += &format!(" [default: {}]", default.to_string_lossy());
        }
    }

    let meaning = meaning.replace('<', "&lt;").replace('*', "\\*");
    let meaning = meaning.replace("\n\n", "<br>").replace('\n', " ");
    let form = flag.to_string();
    format!("| `{}` | {} |\n", form.replace('|', "\\|"), meaning.replace('|', "\\|"))
}

fn table(flags: &[Arg]) -> String {
    let rows: String = flags.iter().map(row).collect();
    format!("\n| flag | meaning |\n|---|---|\n{rows}")
}

/// Describes a command that has been built, and then each of its actions.
fn section(command: &Command, shared: &[SharedFlags]) -> String {
    let title = command.get_bin_name().unwrap();
    let summary = command.get_about().unwrap();
    let usage = command.clone().render_usage().to_string();
    let usage: Vec<&str> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
    let mut text = format!("\n### {title}\n\n{summary}.\n\n```text\n{}\n```\n", usage.join("\n"));

    let mut own = listed_flags(command);
    let sentences: Vec<_> = shared.iter().filter_map(|flags| flags.take_from(&mut own)).collect();
    if !own.is_empty() {
        text += &table(&own);
    }
    if !sentences.is_empty() {
        text += &format!("\n{}\n", sentences.join("\n"));
    }

    for action in command.get_subcommands().filter(|action| !action.is_hide_set()) {
        text += &section(action, shared);
    }
    text
}

/// Replaces what stands between the markers of `part`.
fn replace_part(page: &mut String, part: &str, text: &str) {
    let marker = format!("<!-- generated: {part} -->\n");
    let start = page.find(&marker).expect(&marker) + marker.len();
    let length = page[start..].find("\n<!-- end -->").expect("the end of the part");
    page.replace_range(start..start + length, text);
}

#[test]
fn commands_md_matches_the_definition() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/commands.md");
    let current = fs::read_to_string(&path).unwrap();
    let mut page = current.clone();

    let shared = [
        SharedFlags::new::<RemoteFlags>("members", "[naming members](#naming-members)"),
        SharedFlags::new::<AdminFlags>("service", "[naming a service](#naming-a-service)"),
    ];
    for SharedFlags { part, flags, .. } in &shared {
        replace_part(&mut page, part, &table(flags));
    }

    let mut sections = String::new();
    for entry in COMMANDS {
        let mut command = entry.command("meridian");
        command.build();
        sections += &section(&command, &shared);
    }
    replace_part(&mut page, "commands", &sections);

    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, page).unwrap();
    } else {
        let remedy = "UPDATE=1 cargo test -p meridian --lib commands_md";
        assert!(current == page, "docs/reference/commands.md is old: {remedy}");
    }
}
