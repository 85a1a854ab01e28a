//! Checks that the table of planted faults fits the source, and that no server can have one.

use std::collections::BTreeSet;
use std::fs;

use crate::{root, sources};

/// One column of `sim/planted.txt`.
fn column(index: usize) -> BTreeSet<String> {
    let table = fs::read_to_string(root().join("sim/planted.txt")).expect("the table");
    let rows = table.lines().filter(|line| line.starts_with(char::is_alphabetic));
    rows.map(|row| row.split_whitespace().nth(index).expect("a column").to_owned()).collect()
}

#[test]
fn the_table_and_the_source_have_the_same_planted_faults() {
    let mut sites = BTreeSet::new();
    for path in sources() {
        let text = fs::read_to_string(path).expect("a source");
        let calls = text.split("planted(\"").skip(1);
        sites.extend(calls.filter_map(|call| call.split('"').next()).map(str::to_owned));
    }
    assert!(!sites.is_empty(), "the calls have another form now");

    let names = column(0);
    let unmatched: Vec<_> = names.symmetric_difference(&sites).collect();
    assert!(unmatched.is_empty(), "only in sim/planted.txt or only in the source: {unmatched:?}");
}

#[test]
fn every_planted_fault_breaks_an_invariant() {
    let page = fs::read_to_string(root().join("docs/internals/invariants.md")).expect("the page");
    for number in column(1) {
        assert!(page.contains(&format!("\n| {number} |")), "there is no invariant {number}");
    }
}

/// Cargo unites the features that the packages of one build ask for, so none may ask for this one.
#[test]
fn only_the_command_line_turns_on_the_feature_of_planted_faults() {
    let crates = fs::read_dir(root().join("crates")).expect("the crates");
    let crates = crates.map(|entry| entry.expect("a crate").path());

    let mut mentions = Vec::new();
    for folder in crates.chain([root(), root().join("sim"), root().join("tidy")]) {
        let manifest = fs::read_to_string(folder.join("Cargo.toml")).expect("a manifest");
        let settings = manifest.lines().filter(|line| !line.starts_with('#'));
        mentions.extend(settings.filter(|line| line.contains("planted")).map(str::to_owned));
    }
    assert_eq!(mentions, ["planted = []", r#"planted = ["basics/planted"]"#]);
}
