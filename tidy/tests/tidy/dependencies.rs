//! The crates of ours that each crate may use, and the purity of the state machine.

use std::fs;

use crate::{is_test, production, root, sources};

/// The floors of ARCHITECTURE.md, from the bottom. A crate may use only those of lower floors, so
/// the crates of one floor are compiled side by side.
const FLOORS: [&[&str]; 13] = [
    &["basics", "boxed", "compression", "text", "bolt", "http2", "tls", "dns"],
    &["state", "journal", "address", "account", "budget"],
    &["postgres", "cosmos", "object", "encryption", "etcd-db", "wire", "config", "fairness"],
    &["storage"],
    &["engine", "security"],
    &["backup", "offline", "observe", "remote"],
    &["grpc", "audit", "diagnosis", "importer", "recovery"],
    &["services", "peers"],
    &["gateway", "dashboard"],
    &["server"],
    &["host"],
    &["admin"],
    &["meridian"],
];

const BACKENDS: [&str; 3] = ["postgres", "cosmos", "object"];

/// The crates whose independence is part of the design, with all of ours that they may use. For
/// example, the engine knows no backend and no network, and a backend does not know what an entry
/// holds.
const NARROW: [(&str, &[&str]); 11] = [
    ("state", &["basics", "compression"]),
    ("journal", &["basics"]),
    ("etcd-db", &["basics", "bolt", "state"]),
    ("postgres", &["basics", "boxed", "address", "journal", "text", "tls", "dns"]),
    ("cosmos", &["basics", "boxed", "address", "journal", "text"]),
    ("object", &["basics", "boxed", "address", "journal", "text"]),
    ("encryption", &["basics", "boxed", "journal"]),
    ("storage", &["basics", "boxed", "budget", "compression", "state", "journal", "encryption"]),
    (
        "engine",
        &["basics", "boxed", "budget", "compression", "state", "journal", "encryption", "storage"],
    ),
    (
        "backup",
        &["basics", "boxed", "compression", "state", "journal", "encryption", "storage", "engine"],
    ),
    (
        "offline",
        &[
            "basics",
            "boxed",
            "state",
            "journal",
            "encryption",
            "storage",
            "engine",
            "bolt",
            "etcd-db",
            "config",
        ],
    ),
];

/// Crates that the state machine must not use, because their results differ between members.
const IMPURE: [&str; 7] = ["tokio", "rand", "parking_lot", "futures", "tracing", "time", "rustix"];

/// The folders of the crates of ours that the crate in `folder` uses outside its tests.
fn uses(folder: &str) -> Vec<&'static str> {
    let manifest = root().join(format!("crates/{folder}/Cargo.toml"));
    let manifest = fs::read_to_string(manifest).expect("a manifest");
    let (_, rest) = manifest.split_once("[dependencies]").expect("dependencies");
    let section = rest.split("\n[").next().unwrap_or_default();

    // The package of the backend in `postgres/` is called `postgres-journal`.
    let packages = section.lines().filter_map(|line| line.split(['.', ' ', '=']).next());
    let named: Vec<&str> = packages.map(|name| name.trim_end_matches("-journal")).collect();
    FLOORS.concat().into_iter().filter(|ours| named.contains(ours)).collect()
}

#[test]
fn crates_use_only_those_below_them() {
    for entry in fs::read_dir(root().join("crates")).expect("the crates") {
        let name = entry.expect("a crate").file_name().to_string_lossy().into_owned();
        let Some(floor) = FLOORS.iter().position(|floor| floor.contains(&name.as_str())) else {
            panic!("give {name} its floor");
        };
        for other in uses(&name) {
            assert!(FLOORS[..floor].concat().contains(&other), "{name} must not import {other}");
        }
    }
}

#[test]
fn crates_use_only_the_allowed_crates() {
    assert!(uses("server").contains(&"postgres"), "the manifests have another form now");
    for (name, allowed) in NARROW {
        for other in uses(name) {
            assert!(allowed.contains(&other), "{name} must not import {other}");
        }
    }
}

/// Whatever uses a backend is compiled again after each change in it, with all crates above.
#[test]
fn only_what_opens_a_backend_uses_it() {
    let mut users = FLOORS.concat();
    users.retain(|name| uses(name).iter().any(|used| BACKENDS.contains(used)));
    assert_eq!(users, ["server", "meridian"]);
}

/// Files whose hash tables are sorted before their order matters, or are never listed.
const UNORDERED: [&str; 2] =
    ["crates/state/src/mvcc/newest.rs", "crates/state/src/checkpoint/streamed.rs"];

#[test]
fn the_state_machine_is_deterministic() {
    let manifest = fs::read_to_string(root().join("crates/state/Cargo.toml")).expect("a manifest");
    let dependencies = manifest.split("[dev-dependencies]").next().unwrap_or_default();
    for impure in IMPURE {
        let named = dependencies.lines().any(|line| line.starts_with(impure));
        assert!(!named, "state must not depend on {impure}");
    }
    for path in sources() {
        let text = fs::read_to_string(&path).expect("a source");
        if !path.to_string_lossy().contains("/crates/state/src/") || is_test(&path) {
            continue;
        }
        for word in ["std::fs", "std::net", "std::time", "std::env", "async fn", "HashMap<"] {
            if word == "HashMap<" && UNORDERED.iter().any(|file| path.ends_with(file)) {
                continue;
            }
            let used = production(&text).iter().any(|line| line.contains(word));
            assert!(
                !used,
                "{} uses {word}: the state machine must be deterministic",
                path.display()
            );
        }
    }
}
