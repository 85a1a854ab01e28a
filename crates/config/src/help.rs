//! The flags as `--help-all` shows them, and `--version`, in etcd's layout because scripts parse
//! them. The flags are also described for completion and the man page.

use super::gates::GATES;
use super::table::{Effect, Flag, SECTIONS, host};
use super::value::ValueType;

/// The version of etcd that clients see.
pub const ETCD_VERSION: &str = "3.7.1";

/// One flag of the server, as a user is told about it.
#[derive(Clone, Debug)]
pub struct FlagHelp {
    /// The heading under which it is listed.
    pub section: &'static str,
    /// Its name, without dashes.
    pub name: &'static str,
    /// What its value is; `None` for a switch.
    pub value: Option<Placeholder>,
    /// Its default, which may be empty.
    pub default: &'static str,
    /// What it does.
    pub description: String,
}

/// What stands for the value of a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placeholder {
    /// The name of a file or directory.
    Path,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// A value of the kind that has this name, such as `SIZE`.
    Named(&'static str),
}

/// The operating system and the architecture, by Go's names.
#[must_use]
pub fn platform() -> String {
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    format!("{}/{arch}", std::env::consts::OS)
}

/// The output of `--version`.
#[must_use]
pub fn version() -> String {
    format!(
        "etcd Version: {ETCD_VERSION}\n\
         Git SHA: none (Meridian, not etcd's own source)\n\
         Go Version: none (Meridian is written in Rust)\n\
         Go OS/Arch: {}\n\
         Meridian Version: {}\n\
         Meridian Commit: {}\n",
        platform(),
        env!("CARGO_PKG_VERSION"),
        crate::build::commit().unwrap_or("unknown"),
    )
}

/// Every flag of the server, in the order of the table.
pub fn flag_help() -> impl Iterator<Item = FlagHelp> {
    SECTIONS.iter().flat_map(|(section, flags)| flags.iter().map(|flag| help_of(section, flag)))
}

/// The flags that have an effect on a host: first those that it has or reads in its own way, in the
/// section `Host`, then the rest of the server's.
pub fn host_flag_help() -> impl Iterator<Item = FlagHelp> {
    let is_inherited = |flag: &&Flag| {
        matches!(flag.effect, Effect::Used(_) | Effect::Shared(_))
            && host::refusal(flag.name).is_none()
            && host::all().all(|own| own.name != flag.name)
    };
    let inherited = SECTIONS.iter().flat_map(move |(section, flags)| {
        flags.iter().filter(is_inherited).map(|flag| help_of(section, flag))
    });
    host::all().map(|flag| help_of("Host", flag)).chain(inherited)
}

fn help_of(section: &'static str, flag: &Flag) -> FlagHelp {
    FlagHelp {
        section,
        name: flag.name,
        value: placeholder(flag.kind),
        default: flag.default,
        description: description(flag.effect),
    }
}

fn placeholder(kind: ValueType) -> Option<Placeholder> {
    let name = match kind {
        ValueType::Bool | ValueType::Ignored => return None,
        ValueType::Path => return Some(Placeholder::Path),
        ValueType::OneOf(words) => return Some(Placeholder::OneOf(words)),
        ValueType::Int | ValueType::Uint | ValueType::Uint32 => "N",
        ValueType::IntOf(unit) | ValueType::UintOf(unit) if unit.is_size() => "SIZE",
        ValueType::IntOf(_) | ValueType::UintOf(_) | ValueType::Duration => "DURATION",
        ValueType::Urls | ValueType::Origins => "URL,...",
        ValueType::List | ValueType::Set | ValueType::AnyOf(_) | ValueType::Gates => "LIST",
        ValueType::Text => "TEXT",
    };
    Some(Placeholder::Named(name))
}

/// The list of all flags with their defaults.
#[must_use]
pub fn flag_reference() -> String {
    let mut text = String::new();
    for (heading, flags) in SECTIONS {
        text += &format!("\n{heading}:\n");
        flags.iter().for_each(|flag| text += &entry(flag));
    }
    text
}

fn entry(flag: &Flag) -> String {
    let default = match (flag.kind, flag.default) {
        (ValueType::Bool, "false") => String::new(),
        (_, default) => format!(" '{default}'"),
    };
    let mut text = format!("  --{}{default}\n    {}\n", flag.name, description(flag.effect));
    if flag.kind == ValueType::Gates {
        for gate in GATES {
            text += &format!(
                "    {}=true|false (default={}; no effect: {})\n",
                gate.name, gate.default, gate.reason
            );
        }
    }
    text
}

fn description(effect: Effect) -> String {
    match effect {
        Effect::Used(text) => text.to_owned(),
        Effect::Shared(text) => format!("With a shared journal: {text}"),
        Effect::Ignored(why) => format!("No effect: {why}."),
        Effect::Refused(why) => format!("Refused: {why}."),
    }
}
