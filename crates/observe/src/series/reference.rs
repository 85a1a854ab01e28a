//! Checks that `docs/reference/metrics.md` matches the declared series and the alert rules.
//! `UPDATE=1` regenerates its tables of series.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{Declaration, SUBJECTS};

const PAGE: &str = "docs/reference/metrics.md";

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

/// Replaces the table that follows the marker of `subject`, and keeps the text below it.
fn replace_table(page: &mut String, subject: &str, declarations: &[&Declaration]) {
    let mut table = "| series | type | meaning |\n|---|---|---|".to_owned();
    for Declaration { name, kind, labels, help } in declarations {
        let labels =
            if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
        table += &format!("\n| `{name}{labels}` | {} | {help} |", kind.name());
    }

    let marker = format!("\n<!-- generated: {subject} -->\n\n");
    let start = page.find(&marker).expect(&marker) + marker.len();
    let length = page[start..].find("\n\n").expect("the end of the table");
    page.replace_range(start..start + length, &table);
}

#[test]
fn metrics_md_matches_the_declarations() {
    let path = in_repository(PAGE);
    let current = fs::read_to_string(&path).unwrap();

    let mut page = current.clone();
    for (subject, declarations) in SUBJECTS {
        replace_table(&mut page, subject, declarations);
    }

    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, page).unwrap();
    } else {
        assert!(current == page, "the page is old: UPDATE=1 cargo test -p observe metrics_md");
    }
}

#[test]
fn no_series_or_subject_is_declared_twice() {
    let mut seen = BTreeSet::new();
    for (subject, declarations) in SUBJECTS {
        assert!(seen.insert(*subject), "{subject}");
        for Declaration { name, .. } in *declarations {
            assert!(seen.insert(*name), "{name}");
        }
    }
}

/// The page says in words when a rule fires. The rules do not, so these rows are written by hand.
#[test]
fn the_manual_has_every_alert_with_its_severity() {
    let rules = fs::read_to_string(in_repository("deploy/prometheus/alerts.yaml")).unwrap();
    let mut defined = BTreeSet::new();
    for rule in rules.split("- alert: ").skip(1) {
        let (name, rest) = rule.split_once('\n').unwrap();
        let (_, rest) = rest.split_once("labels: {severity: ").expect(name);
        let (severity, _) = rest.split_once('}').unwrap();
        defined.insert((name, severity));
    }

    let page = fs::read_to_string(in_repository(PAGE)).unwrap();
    let mut listed = BTreeSet::new();
    for row in page.lines().filter(|line| line.starts_with("| `Meridian")) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        listed.insert((cells[1].trim_matches('`'), cells[2]));
    }

    assert_eq!(listed, defined);
}
