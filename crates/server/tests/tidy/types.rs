//! No type has much more than 20 inherent methods, or inherent `impl` blocks in several files.

use std::collections::BTreeMap;
use std::fs;

use crate::sizes::function_name;
use crate::{is_test, root, sources};

const METHOD_LIMIT: usize = 24;

#[test]
fn types_have_few_methods_and_one_file() {
    let mut types: BTreeMap<String, Vec<Methods>> = BTreeMap::new();
    for path in sources().iter().filter(|path| !is_test(path)) {
        let file = path.strip_prefix(root().join("crates")).expect("a file of a crate");
        let package = file.iter().next().expect("a crate").to_string_lossy();
        for (name, methods) in methods_by_type(&fs::read_to_string(path).expect("a source")) {
            types.entry(format!("{package}::{name}")).or_default().push(methods);
        }
    }
    types.retain(|_, files| breaks_rule(files));
    assert!(types.is_empty(), "too many methods, or methods in several files: {types:?}");
}

/// The inherent methods of one type in one file.
#[derive(Clone, Copy, Debug, Default)]
struct Methods {
    count: usize,
    /// Tells unrelated types of the same name from one type that is spread over files.
    defines_type: bool,
}

fn breaks_rule(files: &[Methods]) -> bool {
    files.iter().any(|file| file.count > METHOD_LIMIT || (files.len() > 1 && !file.defines_type))
}

/// Relies on rustfmt's indentation.
fn methods_by_type(text: &str) -> BTreeMap<&str, Methods> {
    let defines = |name| {
        ["struct ", "enum "].iter().any(|keyword| {
            text.split(keyword).skip(1).any(|rest| rest.split(is_separator).next() == Some(name))
        })
    };
    let mut types: BTreeMap<&str, Methods> = BTreeMap::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let Some(name) = inherent_impl(line) else { continue };
        let body = lines.by_ref().take_while(|line| *line != "}");
        let items = body.filter_map(|line| line.strip_prefix("    "));
        let methods = types.entry(name).or_default();
        methods.count +=
            items.filter(|line| !line.starts_with(' ')).filter_map(function_name).count();
        methods.defines_type = defines(name);
    }
    types
}

/// The type of an `impl` line without a trait.
fn inherent_impl(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl").filter(|rest| !rest.contains(" for "))?;
    let (mut depth, mut previous) = (0, ' ');
    let start = rest.find(|c| {
        depth += i32::from(c == '<') - i32::from(c == '>' && previous != '-');
        previous = c;
        c == ' ' && depth == 0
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
        "struct A<T>;\nenum B {{}}\nimpl<T: Fn() -> u8> A<T> {{\n{methods}}}\n\
         impl A<u8> {{\n    fn g() {{}}\n}}\nimpl B {{\n{methods}}}\nimpl X for B {{\n{methods}}}\n"
    );
    let (types, other_file) = (methods_by_type(&text), methods_by_type("impl B {\n}\n"));
    assert!(breaks_rule(&[types["A"]]));
    assert!(!breaks_rule(&[types["B"], types["B"]]));
    assert!(breaks_rule(&[types["B"], other_file["B"]]));
}
