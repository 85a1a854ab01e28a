//! The log shows the lines of every crate of ours.
//!
//! Below `warn` it keeps only the lines of the crates in `OWN_CRATES`, so those of a crate that is
//! missing there would vanish without a sign.

use std::fs;

use crate::root;

#[test]
fn every_crate_that_logs_is_known_to_the_log() {
    let source = fs::read_to_string(root().join("crates/observe/src/logs.rs")).expect("a source");
    let (_, list) = source.split_once("const OWN_CRATES").expect("the list");
    let (list, _) = list.split_once("];").expect("the end of the list");

    for folder in fs::read_dir(root().join("crates")).expect("the crates") {
        let manifest = folder.expect("a crate").path().join("Cargo.toml");
        let manifest = fs::read_to_string(manifest).expect("a manifest");
        if !manifest.contains("\ntracing.workspace") {
            continue;
        }
        let name = manifest.lines().find_map(|line| line.strip_prefix("name = ")).expect("a name");
        let name = name.replace('-', "_");
        assert!(list.contains(&name), "add {name} to OWN_CRATES");
    }
}
