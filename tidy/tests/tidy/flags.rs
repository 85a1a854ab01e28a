//! Checks that every flag with an effect has a test of that effect.

use std::collections::BTreeSet;
use std::fs;

use crate::{root, sources};

const LIST: &str = "tidy/flags.txt";

/// The flags that `docs/reference/flags.md` lists as used. Another test keeps that page equal to
/// the table.
fn used_flags() -> BTreeSet<String> {
    let page = fs::read_to_string(root().join("docs/reference/flags.md")).expect("the page");
    let rows = page.lines().filter(|row| !row.contains("**refused**"));
    let names = rows.filter_map(|row| row.strip_prefix("| `--")?.split('`').next());
    names.map(str::to_owned).collect()
}

/// True if `source` has this test, and gives the flag somewhere.
fn tests_flag(source: &str, test: &str, flag: &str) -> bool {
    let Some((before, _)) = source.split_once(&format!("fn {test}(")) else { return false };
    let attribute = before.lines().rev().find(|line| line.trim_start().starts_with("#["));
    let is_test = attribute.is_some_and(|attribute| attribute.contains("test"));
    is_test && ['=', '"', '`', ' '].iter().any(|end| source.contains(&format!("--{flag}{end}")))
}

#[test]
fn every_used_flag_has_a_test_of_its_effect() {
    // The tests beside the parser show only that a flag is parsed.
    let paths =
        sources().into_iter().filter(|path| !path.to_string_lossy().contains("/crates/config/"));
    let sources: Vec<_> = paths.map(|path| fs::read_to_string(path).expect("a source")).collect();
    let mut untested = used_flags();
    assert!(
        untested.contains("data-dir"),
        "the rows of docs/reference/flags.md have another form now"
    );

    let list = fs::read_to_string(root().join(LIST)).expect("the list");
    for line in list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let [flag, test] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            panic!("{LIST}: expected a flag and a test in {line:?}");
        };
        assert!(untested.remove(flag), "{LIST}: --{flag} is listed twice, or is not used");
        assert!(
            sources.iter().any(|source| tests_flag(source, test, flag)),
            "{LIST}: no file that gives --{flag} has a test called {test}"
        );
    }
    assert!(untested.is_empty(), "test the effect of {untested:?}, and add a line to {LIST}");
}
