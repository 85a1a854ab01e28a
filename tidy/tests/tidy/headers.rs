//! Each source file says in its first lines what it is for.

use std::fs;

use crate::{is_test, sources};

#[test]
fn every_file_begins_with_its_job() {
    for path in sources().iter().filter(|path| !is_test(path)) {
        let text = fs::read_to_string(path).expect("a source");
        assert!(text.starts_with("//! "), "begin {} with what it is for", path.display());
    }
}
