//! An error that leaves a crate is a value, so that no caller has to search its text.

use std::fs;

use crate::{is_test, root, sources};

#[test]
fn no_public_function_returns_a_string_as_its_error() {
    let mut found = Vec::new();
    for path in sources().iter().filter(|path| !is_test(path)) {
        let file = path.strip_prefix(root().join("crates")).expect("a file of a crate");
        if file.iter().nth(1).is_none_or(|folder| folder != "src") {
            continue;
        }
        let text = fs::read_to_string(path).expect("a source");
        found.extend(offenders(&text).iter().map(|name| format!("{}: {name}", file.display())));
    }
    assert!(found.is_empty(), "return an enum that derives `thiserror::Error`: {found:#?}");
}

#[test]
fn string_errors_are_found_in_every_form() {
    for code in [
        "pub fn f() -> Result<(), String> {",
        "pub const fn f() -> Result<[u8; 4], String> {",
        "    pub async fn f(\n        a: u8,\n    ) -> Result<Vec<(u8, u8)>, String> {",
        "pub fn f() -> Result<\n    Box<dyn Fn() -> u8>,\n    String,\n> {",
        "pub fn f<T: Fn() -> u8>(g: T) -> Option<Result<T, String>>\nwhere\n    T: Send,\n{",
        "pub trait T {\n    fn e();\n\n    fn f(&self) -> BoxFuture<'_, Result<(), String>>;\n}",
        "pub trait T {\n    async fn f() -> Result<(), String> {\n        Ok(())\n    }\n}",
    ] {
        assert_eq!(offenders(code), ["f"], "{code}");
    }
    for code in [
        "fn f() -> Result<(), String> {",
        "pub(crate) fn f() -> Result<(), String> {",
        "pub fn f() -> Result<String, Error> {",
        "pub fn f() -> io::Result<String> {",
        "pub fn f() -> Result<BTreeMap<String, String>, Error> {",
        "pub fn f(g: impl Fn() -> Result<(), String>) -> bool {",
        "pub fn f() {\n    let result: Result<(), String> = g();\n}",
        "pub(crate) trait T {\n    fn f() -> Result<(), String>;\n}",
        "pub trait T {}\nimpl S {\n    fn f() -> Result<(), String> {",
        "pub trait T {\n    fn e();\n}\n\nfn f() -> Result<(), String> {",
    ] {
        assert!(offenders(code).is_empty(), "{code}");
    }
}

/// The names of the public functions, and of the methods of public traits, that return a
/// `Result<_, String>`. `code` is formatted, so a trait ends at the brace with its indentation.
fn offenders(code: &str) -> Vec<&str> {
    let mut names = Vec::new();
    let mut end_of_trait = None;
    let mut rest = code;
    for line in code.split_inclusive('\n') {
        let item = line.trim();
        let indentation = line.len() - line.trim_start().len();
        if item.starts_with("pub trait ") && !item.ends_with('}') {
            end_of_trait = Some((indentation, "}"));
        } else if end_of_trait == Some((indentation, item)) {
            end_of_trait = None;
        }

        if let Some((before, after)) = item.split_once("fn ")
            && before.split_whitespace().all(|word| QUALIFIERS.contains(&word))
            && (before.starts_with("pub ") || end_of_trait.is_some())
            && has_string_error(&return_type(rest))
        {
            names.extend(after.split(['(', '<']).next());
        }
        rest = &rest[line.len()..];
    }
    names
}

/// What may stand before `fn` in a public function.
const QUALIFIERS: [&str; 4] = ["pub", "const", "async", "unsafe"];

/// The return type of the function with which `code` begins, without white space.
fn return_type(code: &str) -> String {
    // The `>` of an arrow closes no bracket.
    let code = code.replace("->", "→");
    let signature = &code[..find_outside_brackets(&code, &['{', ';'])];
    let returned = &signature[find_outside_brackets(signature, &['→'])..];
    returned.split_whitespace().take_while(|word| *word != "where").collect()
}

fn has_string_error(returned: &str) -> bool {
    returned.match_indices("Result<").any(|(at, name)| {
        let arguments = &returned[at + name.len()..];
        let error = &arguments[find_outside_brackets(arguments, &[',', '>'])..];
        error.starts_with(",String>") || error.starts_with(",String,>")
    })
}

/// The position of the first of `wanted` that stands in no brackets, or else the end.
fn find_outside_brackets(text: &str, wanted: &[char]) -> usize {
    let mut depth = 0;
    for (at, letter) in text.char_indices() {
        match letter {
            _ if depth == 0 && wanted.contains(&letter) => return at,
            '(' | '[' | '<' => depth += 1,
            ')' | ']' | '>' => depth -= 1,
            _ => {}
        }
    }
    text.len()
}
