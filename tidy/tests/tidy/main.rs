//! Checks of the repository's shape: dependencies, cycles, and pages that name code.

mod cycles;
mod dependencies;
mod errors;
mod exits;
mod flags;
mod headers;
mod limits;
mod links;
mod logs;
mod pages;
mod planted;
mod production;
mod width;

use std::fs;
use std::path::{Path, PathBuf};

use production::production;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().expect("the workspace")
}

/// The Rust files of all crates, tests included.
fn sources() -> Vec<PathBuf> {
    rust_files(&root().join("crates"))
}

fn rust_files(top: &Path) -> Vec<PathBuf> {
    let is_rust = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "rs");
    files(top).into_iter().filter(is_rust).collect()
}

fn files(top: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![top.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a readable folder") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                folders.push(path);
            } else {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

fn is_test(path: &Path) -> bool {
    let text = path.to_string_lossy();
    text.contains("/tests/") || text.ends_with("tests.rs") || text.ends_with("_test.rs")
}
