//! Limits for files and functions, module comments, and file names.

use std::fs;

use crate::{is_test, production, sources};

const FUNCTION_LIMIT: usize = 70;
const FILE_LIMIT: usize = 800;
const TEST_LIMIT: usize = 200;

#[test]
fn every_file_begins_with_a_module_comment() {
    for path in sources() {
        let text = fs::read_to_string(&path).expect("a source");
        let first = text.lines().next().unwrap_or_default();
        assert!(first.starts_with("//!"), "{} must begin with //!", path.display());
    }
}

#[test]
fn files_have_a_limited_length() {
    for path in sources() {
        let text = fs::read_to_string(&path).expect("a source");
        let lines = text.lines().count();
        let ahead = production(&text).len();
        if is_test(&path) {
            continue;
        }
        assert!(ahead <= FILE_LIMIT, "{} has {ahead} production lines", path.display());
        let tests = lines - ahead;
        assert!(tests <= TEST_LIMIT, "{} has {tests} lines of tests: move them", path.display());
    }
}

#[test]
fn functions_have_a_limited_length() {
    for path in sources() {
        let text = fs::read_to_string(&path).expect("a source");
        for (line, name, length) in functions(&text) {
            assert!(
                length <= FUNCTION_LIMIT,
                "{}:{line} {name} has {length} lines",
                path.display()
            );
        }
    }
}

/// Line, name and length of each function. Relies on rustfmt's indentation.
fn functions(text: &str) -> Vec<(usize, String, usize)> {
    let mut found = Vec::new();
    let mut open: Option<(usize, usize, String)> = None;
    for (number, line) in text.lines().enumerate() {
        let indent = line.len() - line.trim_start().len();
        let trimmed = line.trim_start();
        if let Some((start, at, name)) = &open {
            if indent == *at && trimmed.starts_with('}') {
                found.push((start + 1, name.clone(), number - start + 1));
                open = None;
            }
        } else if let Some(name) = function_name(trimmed)
            && !trimmed.ends_with(';')
            && !trimmed.ends_with('}')
        {
            open = Some((number, indent, name));
        }
    }
    found
}

pub(crate) fn function_name(line: &str) -> Option<String> {
    let before = line.split("fn ").next()?;
    let words = ["pub", "pub(crate)", "pub(super)", "const", "async", "unsafe", ""];
    let is_function = line.contains("fn ") && before.split(' ').all(|word| words.contains(&word));
    let name = line.split("fn ").nth(1)?.split(['(', '<']).next()?;
    is_function.then(|| name.to_owned())
}

#[test]
fn file_names_are_specific() {
    for path in sources() {
        let name = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default().to_owned();
        for vague in ["core", "common", "utils", "util", "manager", "helper", "helpers", "misc"] {
            assert_ne!(name, vague, "{} needs a specific name", path.display());
        }
    }
}
