//! Checks that every row of `docs/reference/limits.md` has its tests in `tidy/limits.txt`.

use std::collections::BTreeMap;
use std::fs;

use crate::{root, sources};

/// The first cell of each row of the page's tables.
fn rows(page: &str) -> Vec<&str> {
    let lines: Vec<&str> = page.lines().chain([""]).collect();
    let is_row = |pair: &&[&str]| pair[0].starts_with("| ") && !pair[1].starts_with("|-");
    lines
        .windows(2)
        .filter(is_row)
        .filter_map(|pair| pair[0].split('|').nth(1))
        .map(str::trim)
        .collect()
}

/// The tests of each row. The list begins after its first blank line.
fn listed(list: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut tests: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut row = "";
    for line in list.lines().skip_while(|line| !line.is_empty()).filter(|line| !line.is_empty()) {
        match line.strip_prefix("    ") {
            Some(name) => tests.entry(row).or_default().push(name),
            None => row = line,
        }
    }
    tests
}

#[test]
fn every_limit_has_its_test() {
    let page = fs::read_to_string(root().join("docs/reference/limits.md")).expect("the page");
    let list = fs::read_to_string(root().join("tidy/limits.txt")).expect("the list");
    let code: String =
        sources().iter().map(|path| fs::read_to_string(path).expect("a source")).collect();

    let rows = rows(&page);
    let listed = listed(&list);
    for row in &rows {
        assert!(listed.contains_key(row), "add {row:?} and its tests to tidy/limits.txt");
    }
    for (row, tests) in &listed {
        assert!(
            rows.contains(row),
            "limits.txt names {row:?}, which is no row of docs/reference/limits.md"
        );
        for name in tests {
            assert!(code.contains(&format!("fn {name}(")), "{row}: no test is called {name}");
        }
    }
}
