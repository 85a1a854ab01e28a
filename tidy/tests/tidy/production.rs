//! Separates the lines of the product from those that only tests compile.

/// The lines of a file, without the items and fields that have `#[cfg(test)]`.
///
/// An item's end is found by the indentation that rustfmt gives it. A string that is indented less
/// ends it early, so a mistake makes the checks read a test, and never hides the product.
pub(crate) fn production(text: &str) -> Vec<&str> {
    let mut kept = Vec::new();
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        if line.trim() != "#[cfg(test)]" {
            kept.push(line);
            continue;
        }

        let _first_line = lines.find(|next| !next.trim_start().starts_with(['#', '/']));
        while lines.next_if(|next| continues_item(next, indent(line))).is_some() {}
    }
    kept
}

fn continues_item(line: &str, depth: usize) -> bool {
    let code = line.trim_start();
    let is_no_beginning = code.starts_with(['{', '}', ')', ']', '>']) || code == "where";
    code.is_empty() || indent(line) > depth || (indent(line) == depth && is_no_beginning)
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

#[test]
fn only_the_item_of_the_attribute_is_left_out() {
    for item in [
        "mod tests;",
        "#[path = \"a_tests.rs\"]\nmod tests;",
        "mod tests {\n    fn a() {}\n\n    fn b() {}\n}",
        "const A: &str =\n    \"a\";",
        "/// Helps.\nfn a<T>(\n    b: T,\n) -> T\nwhere\n    T: Copy,\n{\n    b\n}",
    ] {
        let text = format!("use before;\n#[cfg(test)]\n{item}\nuse after;");
        assert_eq!(production(&text), ["use before;", "use after;"], "{item}");
    }

    let field = "struct A {\n    #[cfg(test)]\n    b: u8,\n}\nuse after;";
    assert_eq!(production(field), ["struct A {", "}", "use after;"]);
}
