//! The index of files at the end of ARCHITECTURE.md is made from the first words of each file, so
//! that it is complete and stays true. `UPDATE=1 cargo test -p tidy index` writes it.

use std::fmt::Write;
use std::path::Path;
use std::{env, fs};

use crate::dependencies::FLOORS;
use crate::{is_test, root, rust_files};

/// The index is all that follows this line.
const BEGINNING: &str =
    "<!-- What follows is written by `UPDATE=1 cargo test -p tidy index`. -->\n";

/// A first sentence that is shorter is only a title, and gets the next one too.
const SHORTEST_SUMMARY: usize = 22;

#[test]
fn the_index_has_every_file() {
    let path = root().join("ARCHITECTURE.md");
    let page = fs::read_to_string(&path).expect("the page");
    let (text, written) = page.split_once(BEGINNING).expect("the beginning of the index");

    let index: String = FLOORS.concat().into_iter().map(index_of).collect();
    if env::var_os("UPDATE").is_some() {
        fs::write(&path, format!("{text}{BEGINNING}{index}")).expect("a writable page");
    } else {
        assert!(written == index, "run `UPDATE=1 cargo test -p tidy index`");
    }
}

#[test]
fn a_summary_is_the_first_sentence_or_a_title_and_the_next() {
    let long =
        "//! Reads the [`Config`] of a member from its\n//! [flags](crate::flags). More.\nuse a;";
    assert_eq!(summary(long), "Reads the `Config` of a member from its flags.");
    assert_eq!(summary("//! Trimming.\n//!\n//! Rows go later. More."), "Trimming. Rows go later.");
    assert_eq!(summary("use a;"), "");
}

fn index_of(name: &str) -> String {
    let source = root().join("crates").join(name).join("src");
    let mut text = format!("\n<details><summary><code>{name}/src/</code></summary>\n\n");
    for file in rust_files(&source) {
        // The table of crates says what `lib.rs` would.
        if is_test(&file) || file.ends_with("lib.rs") {
            continue;
        }
        text += &line(&file, &source);
    }
    writeln!(text, "\n</details>").expect("a string takes any text");
    text
}

fn line(file: &Path, source: &Path) -> String {
    let summary = summary(&fs::read_to_string(file).expect("a source"));
    assert!(!summary.is_empty(), "begin {} with what it is for", file.display());
    let name = file.strip_prefix(source).expect("a file of the crate").display();
    format!("* `{name}`: {summary}\n")
}

/// The beginning of the comment at the top of a source file.
fn summary(source: &str) -> String {
    let lines = source.lines().map_while(|line| line.strip_prefix("//!")).map(str::trim);
    let prose = lines.take_while(|line| !line.starts_with(['#', '*', '|']) && *line != "```text");
    let words: Vec<&str> = prose.flat_map(str::split_whitespace).collect();
    let text = without_links(&words.join(" "));

    let mut sentences = text.split_inclusive(". ");
    let mut summary = sentences.next().unwrap_or_default().to_owned();
    if summary.len() < SHORTEST_SUMMARY {
        summary += sentences.next().unwrap_or_default();
    }
    summary.trim_end().to_owned()
}

/// Keeps only the text of rustdoc's links, whose targets mean nothing in the page.
fn without_links(text: &str) -> String {
    let mut parts = text.split("](");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let opening = plain.rfind('[').expect("a link begins with a bracket");
        plain.remove(opening);
        plain += part.split_once(')').map_or(part, |(_, rest)| rest);
    }
    plain.replace("[`", "`").replace("`]", "`")
}
