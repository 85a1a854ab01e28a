//! Checks that `docs/reference/flags.md` matches the flag table. `UPDATE=1` regenerates it.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use super::super::file;
use super::super::gates::GATES;
use super::super::table::{self, Effect, Flag, SECTIONS};

const HEAD: &str = "\
# Flags

Meridian takes the flags of etcd 3.7.1, so an existing command line keeps working. Its own flags are
in the first table. A flag that is marked **shared** concerns a cluster, and has no effect with a
file journal.

There are three ways to give a setting:

* **On the command line**, write `--name=x` or `--name x`, with one dash or two. A boolean takes its
  value only after `=`, and a list is separated by commas.
* **In the environment**, etcd's flags begin with `ETCD_` and Meridian's own with `MERIDIAN_`: for
  example, `--data-dir` is `ETCD_DATA_DIR` and `--journal` is `MERIDIAN_JOURNAL`. Only `--version`
  has no variable. It is an error to set both a flag and its variable.
* **In a YAML or JSON file**, which `--config-file` or `ETCD_CONFIG_FILE` names. As in etcd, other
  flags and variables are then ignored. Meridian's own flags and variables still apply, unless the
  file has the same setting. In the file, lists are YAML lists, and URLs are one string with commas.
  An unknown key is logged with its line. Text files may be UTF-8 or UTF-16.

Sizes and durations may have units in all three:

* **A size** is written as in `8GiB`, `1.5Gi` or `500MB`. `k`, `M`, `G` and `T` are powers of 1,000,
  and with an `i` they are powers of 1,024.
* **A duration** is written as in `100ms`, `1h30m` or `7d`. The units are `ns`, `us`, `ms`, `s`,
  `m`, `h`, and `d` for 24 hours.
* **A number without a unit** means what it means to etcd: bytes, or the unit that the flag's
  description names, such as milliseconds for `--election-timeout`. If you do write a unit, the
  value must equal a whole number of bytes, or of the flag's unit. A duration whose flag names no
  unit must be written with one, except in the file, where a bare number counts nanoseconds.

etcd itself does not accept the unit `d`. It accepts no unit at all on a size, on a flag with a
fixed unit such as `--election-timeout`, or on a duration in the file. Keep to its forms in settings
that etcd may have to read again.

The server exits with 2 for an unknown flag, or for a value that is not of its flag's type, such as
a word for a number. It exits with 1 for every other wrong setting: a wrong variable, a wrong
setting in the file, flags that conflict, or a wrong value of a flag that takes text, such as
`--archive-retention`.

It accepts the `--experimental-…` names of etcd 3.5 and 3.6, with a warning.

This page is generated from `crates/config/src/table.rs` by
`UPDATE=1 cargo test -p config flags_md`.
";

fn page() -> String {
    let mut text = HEAD.to_owned();
    for (heading, flags) in SECTIONS {
        write!(text, "\n## {heading}\n\n").unwrap();
        text += "| flag | default | |\n|---|---|---|\n";
        flags.iter().for_each(|flag| text += &row(flag));
    }
    text += &without_effect();
    let gates: Vec<_> = GATES.iter().map(|gate| format!("`{}`", gate.name)).collect();
    writeln!(
        text,
        "\nFeature gates (`--help-all` has defaults and reasons): {}.",
        gates.join(", ")
    )
    .unwrap();
    text + &file_keys()
}

/// Lists the configuration file keys that are not simply the name of their flag.
fn file_keys() -> String {
    let mut sections = BTreeMap::<String, Vec<String>>::new();
    let mut without_key = Vec::new();
    for flag in table::all().chain(table::FILE_ONLY) {
        let Some(path) = file::key_of(flag.name) else {
            without_key.push(format!("`--{}`", flag.name));
            continue;
        };
        let Some((section, key)) = path.rsplit_once('.') else { continue };
        let prefix = section.split('-').next().unwrap();
        let note = if path == flag.name {
            " (no flag)".to_owned()
        } else if flag.name == key || flag.name == format!("{prefix}-{key}") {
            String::new()
        } else {
            format!(" (`--{}`)", flag.name)
        };
        sections.entry(section.to_owned()).or_default().push(format!("`{key}`{note}"));
    }
    let mut text =
        "\n## Configuration file keys\n\nA key has the name of its flag. These keys belong in a \
        section, without the prefix `peer-`, `socket-` or `discovery-`:\n\n"
            .to_owned();
    for (section, keys) in sections {
        writeln!(text, "* `{section}`: {}", keys.join(", ")).unwrap();
    }
    text + &format!(
        "\n`allowed-cn` restricts common names; `discovery-config` keys without a flag have no \
         effect. There is no key for {}.\n",
        without_key.join(", ")
    )
}

/// Returns the table row of a flag, or nothing for an ignored flag.
fn row(flag: &Flag) -> String {
    if matches!(flag.effect, Effect::Ignored(_)) {
        return String::new();
    }
    let default = match flag.default {
        "" => String::new(),
        default => format!("`{default}`"),
    };
    format!("| `--{}` | {default} | {} |\n", flag.name, description(flag))
}

fn description(flag: &Flag) -> String {
    let description = match flag.effect {
        Effect::Used(what) => what.to_owned(),
        Effect::Shared(what) => format!("**shared**: {what}"),
        Effect::Ignored(why) => format!("No effect: {why}."),
        Effect::Refused(why) => format!("**refused**: {why}"),
    };
    description.replace('|', "\\|")
}

/// Lists the ignored flags, grouped by reason.
fn without_effect() -> String {
    let mut reasons: Vec<(&str, Vec<String>)> = Vec::new();
    for flag in SECTIONS.iter().flat_map(|(_, flags)| flags.iter()) {
        let Effect::Ignored(why) = flag.effect else { continue };
        let named = format!("`--{}`", flag.name);
        match reasons.iter_mut().find(|(reason, _)| *reason == why) {
            Some((_, flags)) => flags.push(named),
            None => reasons.push((why, vec![named])),
        }
    }
    let mut text =
        "\n## Without effect\n\nThese are validated as in etcd, and logged when set.\n\n"
            .to_owned();
    text += "| reason | flags |\n|---|---|\n";
    for (reason, flags) in reasons {
        writeln!(text, "| {} | {} |", reason.replace('|', "\\|"), flags.join(", ")).unwrap();
    }
    let gone: Vec<String> = table::OBSOLETE.iter().map(|name| format!("`--{name}`")).collect();
    writeln!(text, "| obsolete in etcd 3, not in `--help-all` | {} |", gone.join(", ")).unwrap();
    text
}

#[test]
fn flags_md_matches_the_table() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/flags.md");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, page()).unwrap();
    }
    let current = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        current == page(),
        "docs/reference/flags.md is old: UPDATE=1 cargo test -p config flags_md"
    );
}

#[test]
fn file_keys_map_back_to_their_flags() {
    for flag in table::all() {
        match file::key_of(flag.name) {
            Some(key) => assert_eq!(file::target(&key).map(|f| f.name), Some(flag.name), "{key}"),
            None => assert!(file::target(flag.name).is_none(), "{}", flag.name),
        }
    }
}
