//! Generates the tables of `docs/reference/findings.md` from the list of checks.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use diagnosis::{Check, ReferenceRow};

/// Replaces the table that follows the heading of `rows`, and keeps the text below it.
fn replace_table(page: &mut String, rows: &[ReferenceRow]) {
    let mut table = "| check | state | remedy |\n|---|---|---|".to_owned();
    for ReferenceRow { name, state, remedy, .. } in rows {
        table += &format!("\n| `{name}` | {state} | {remedy} |");
    }

    let heading = format!("\n### {}\n\n", rows[0].section);
    let start = page.find(&heading).expect(&heading) + heading.len();
    let length = page[start..].find("\n\n").expect("the end of the table");
    page.replace_range(start..start + length, &table);
}

#[test]
fn findings_md_matches_the_checks() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/findings.md");
    let current = fs::read_to_string(&path).unwrap();

    let mut page = current.clone();
    for section in Check::REFERENCE.chunk_by(|one, next| one.section == next.section) {
        replace_table(&mut page, section);
    }

    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, page).unwrap();
    } else {
        assert!(current == page, "the page is old: UPDATE=1 cargo test -p admin findings_md");
    }
}

#[test]
fn no_two_checks_have_one_name() {
    let names = BTreeSet::from_iter(Check::ALL.iter().map(|check| check.name()));
    assert_eq!(names.len(), Check::ALL.len());
}
