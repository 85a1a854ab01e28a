//! The commit that this program is built from.
//!
//! Only the crate of `main` is told that by its build, so a new commit recompiles no other.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Notes the commit, once, at the start of the process. An empty text means that it is not known.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The first digits of the commit's hash; `None` if the sources did not tell it.
#[must_use]
pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied().filter(|commit| !commit.is_empty())
}
