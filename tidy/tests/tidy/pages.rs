//! Checks that the code and tests named in documentation and scripts exist.

use std::fs;

use crate::{root, rust_files, sources};

#[test]
fn the_architecture_names_every_crate() {
    let page = fs::read_to_string(root().join("ARCHITECTURE.md")).expect("the page");
    for entry in fs::read_dir(root().join("crates")).expect("the crates") {
        let name = entry.expect("a crate").file_name().to_string_lossy().into_owned();
        assert!(page.contains(&format!("{name}/")), "ARCHITECTURE.md does not name {name}");
    }
}

/// `pitfalls.txt` names the tests that show that a known fault is absent; they exist, in Rust or in
/// Go.
#[test]
fn every_pitfall_has_its_test() {
    let list = include_str!("../../pitfalls.txt");
    let rust: String =
        sources().iter().map(|path| fs::read_to_string(path).expect("a source")).collect();
    let mut go = String::new();
    let judges =
        ["compatibility/client", "compatibility/differential", "data/kill", "k8s/kubernetes"];
    for folder in judges {
        for entry in fs::read_dir(root().join("conformance").join(folder)).expect("a judge") {
            let path = entry.expect("an entry").path();
            if path.extension().is_some_and(|extension| extension == "go") {
                go += &fs::read_to_string(path).expect("a source");
            }
        }
    }
    let is_go = |name: &str| {
        let function = format!("func {name}(");
        let method = format!(") {name}(");
        go.lines().any(|line| {
            line.starts_with(&function) || (line.starts_with("func (") && line.contains(&method))
        })
    };
    let mut pitfall = "";
    let mut tests = 0;
    for line in list.lines().skip_while(|line| !line.is_empty()).skip(1) {
        let Some(name) = line.strip_prefix("    ") else {
            assert!(pitfall.is_empty() || tests > 0, "no test: {pitfall}");
            (pitfall, tests) = (line, 0);
            continue;
        };
        let known = rust.contains(&format!("fn {name}(")) || is_go(name);
        assert!(known, "{pitfall}: no test is called {name}");
        tests += 1;
    }
    assert!(tests > 0, "no test: {pitfall}");
}

/// Each row of the table names a test; the test exists.
#[test]
fn every_invariant_has_its_test() {
    check_tests_of("docs/internals/invariants.md");
}

#[test]
fn every_claim_about_tenants_has_its_test() {
    check_tests_of("SECURITY.md");
}

/// The tests are in the fourth column.
fn check_tests_of(page: &str) {
    let table = fs::read_to_string(root().join(page)).expect("the table");
    let files = [sources(), rust_files(&root().join("tidy"))].concat();
    let all: String =
        files.iter().map(|path| fs::read_to_string(path).expect("a source")).collect();
    let mut rows = 0;
    for row in table.lines().filter(|line| line.starts_with("| ")).skip(1) {
        let tests = row.split('|').nth(4).unwrap_or_default();
        for name in tests.split('`').skip(1).step_by(2) {
            assert!(all.contains(&format!("fn {name}(")), "no test is called {name}");
            rows += 1;
        }
    }
    assert!(rows >= 8, "{page} names only {rows} tests");
}

/// `deploy/postgres/tables.sql`, for roles that may not create tables, matches the server's own
/// DDL.
#[test]
fn the_tables_of_the_manual_are_the_programs() {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let source =
        fs::read_to_string(root().join("crates/postgres/src/schema.rs")).expect("a source");
    let source = words(&source.replace("\\\n", " "));
    let script = fs::read_to_string(root().join("deploy/postgres/tables.sql")).expect("the script");
    let code: Vec<&str> = script.lines().filter(|line| !line.starts_with("--")).collect();
    let code = words(&code.join("\n"));
    let statements: Vec<&str> = code.split(';').map(str::trim).collect();
    let made = statements.iter().filter(|each| !each.is_empty() && !each.starts_with("GRANT"));
    for statement in made {
        assert!(
            source.contains(&format!("\"{statement}\"")),
            "not what the program runs: {statement}"
        );
    }
    for kind in ["\"CREATE TABLE", "\"ALTER TABLE"] {
        let count = statements.iter().filter(|each| each.starts_with(&kind[1..])).count();
        assert_eq!(source.matches(kind).count(), count, "{kind}");
    }
}

#[test]
fn the_files_that_the_maps_name_exist() {
    let sources = sources();
    for page in
        ["ARCHITECTURE.md", "docs/internals/invariants.md", "docs/internals/journal-backends.md"]
    {
        let text = fs::read_to_string(root().join(page)).expect("the page");
        for name in text.split('`').skip(1).step_by(2).filter(|name| name.ends_with(".rs")) {
            assert!(sources.iter().any(|path| path.ends_with(name)), "{page} names {name}");
        }
    }
}
