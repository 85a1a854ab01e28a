//! No type has much more than 20 inherent methods, or inherent `impl` blocks in several files.

use std::collections::BTreeMap;
use std::fs;

use crate::sizes::function_name;
use crate::{is_test, root, sources};

const METHOD_LIMIT: usize = 24;

/// Types that still break the rule, as `crate::Type`. None may be added.
const EXCEPTIONS: &[&str] = &[];

#[test]
fn types_have_few_methods_and_one_file() {
    let (mut report, mut unused) = (Vec::new(), EXCEPTIONS.to_vec());
    for path in sources().iter().filter(|path| !is_test(path)) {
        let file = path.strip_prefix(root().join("crates")).expect("a file of a crate");
        let package = file.iter().next().expect("a crate").to_string_lossy();
        for (name, problem) in violations(&fs::read_to_string(path).expect("a source")) {
            let name = format!("{package}::{name}");
            unused.retain(|exception| *exception != name);
            if !EXCEPTIONS.contains(&name.as_str()) {
                report.push(format!("{}: {name} {problem}", file.display()));
            }
        }
    }
    report.extend(unused.iter().map(|name| format!("remove {name} from EXCEPTIONS")));
    assert!(report.is_empty(), "\n{}", report.join("\n"));
}

/// The types that break the rule in one file. Relies on rustfmt's indentation.
fn violations(text: &str) -> Vec<(&str, String)> {
    let mut methods: BTreeMap<&str, usize> = BTreeMap::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if let Some(name) = inherent_impl(line) {
            let body = lines.by_ref().take_while(|line| *line != "}");
            let items = body.filter_map(|line| line.strip_prefix("    "));
            let items = items.filter(|line| !line.starts_with(' '));
            *methods.entry(name).or_default() += items.filter_map(function_name).count();
        }
    }
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let words: Vec<_> = code.flat_map(|line| line.split(is_separator)).collect();
    let is_defined =
        |name| words.windows(2).any(|pair| matches!(pair[0], "struct" | "enum") && pair[1] == name);
    let check = |(name, count)| {
        if !is_defined(name) {
            return Some((name, "has methods outside the file that defines it".to_owned()));
        }
        (count > METHOD_LIMIT).then(|| (name, format!("has {count} methods")))
    };
    methods.into_iter().filter_map(check).collect()
}

/// The type of an `impl` line without a trait.
fn inherent_impl(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl").filter(|rest| !rest.contains(" for "))?;
    let mut depth = 0;
    let start = rest.find(|c| {
        depth += i32::from(c == '<') - i32::from(c == '>');
        c == ' ' && depth <= 0
    })?;
    rest[start + 1..].split(is_separator).next()
}

fn is_separator(c: char) -> bool {
    !c.is_alphanumeric() && c != '_'
}

#[test]
fn large_and_scattered_types_are_detected() {
    let methods = "    pub fn f() {}\n".repeat(METHOD_LIMIT);
    let text = format!(
        "struct A<T>;\nenum B {{}}\nimpl<T: Into<u8>> A<T> {{\n{methods}}}\n\
         impl A<u8> {{\n    fn g() {{}}\n}}\nimpl B {{\n{methods}}}\n\
         impl X for B {{\n{methods}}}\nimpl C {{\n}}\n"
    );
    let names: Vec<_> = violations(&text).into_iter().map(|(name, _)| name).collect();
    assert_eq!(names, ["A", "C"]);
}
