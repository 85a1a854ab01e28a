//! Only `main` ends the process, because one process may run many stores.

use std::fs;

use crate::{is_test, production, root, sources};

/// The functions that end a process, in every way in which they can be imported or called.
const EXITS: [&str; 3] = ["exit", "_exit", "abort"];

#[test]
fn nothing_but_main_ends_the_process() {
    let main = root().join("crates/meridian/src/main.rs");
    let mut found = Vec::new();
    for path in sources().iter().filter(|path| !is_test(path) && **path != main) {
        let text = fs::read_to_string(path).expect("a source");
        if ends_the_process(&production(&text).join("\n")) {
            found.push(path.clone());
        }
    }
    assert!(found.is_empty(), "return an error, or report to the `FailureSignal`: {found:?}");
}

#[test]
fn a_panic_unwinds_in_every_profile() {
    for file in ["Cargo.toml", ".cargo/config.toml"] {
        let settings = fs::read_to_string(root().join(file)).expect("settings");
        let aborts = |line: &str| line.contains("panic") && line.contains("abort");
        assert!(!settings.lines().any(aborts), "with {file}, one store's panic would end all");
    }
}

#[test]
fn exits_are_found_in_every_form() {
    for code in [
        "std::process::exit(1)",
        "process::abort();",
        "use std::process::exit;",
        "use std::process::{\n    Command, abort,\n};",
        "unsafe { libc::_exit(1) }",
    ] {
        assert!(ends_the_process(code), "{code}");
    }
    for code in ["task.abort();", "use std::process::ExitCode;", "let exit = process::id();"] {
        assert!(!ends_the_process(code), "{code}");
    }
}

fn ends_the_process(code: &str) -> bool {
    let is_separator = |letter: char| !letter.is_alphanumeric() && letter != '_';
    let mut paths = ["process::", "libc::"].iter().flat_map(|module| code.split(module).skip(1));
    paths.any(|rest| {
        let names = match rest.strip_prefix('{') {
            Some(list) => list.split('}').next(),
            None => rest.split(is_separator).next(),
        };
        names.unwrap_or_default().split(is_separator).any(|name| EXITS.contains(&name))
    })
}
