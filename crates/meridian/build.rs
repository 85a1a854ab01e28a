//! Finds the commit that the program is built from, for `meridian version`.

use std::path::Path;
use std::process::Command;

/// `git archive` replaces this text by the commit (`export-subst` in `.gitattributes`).
const ARCHIVED: &str = "$Format:%H$";
const DIGITS: usize = 12;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let commit = if ARCHIVED.starts_with('$') { checked_out() } else { Some(ARCHIVED.to_owned()) };
    let commit = commit.unwrap_or_default();
    println!("cargo:rustc-env=BUILT_FROM={}", commit.get(..DIGITS).unwrap_or_default());
}

/// `None` without git, or if the sources only lie inside the checkout of another project.
fn checked_out() -> Option<String> {
    git(&["ls-files", "--error-unmatch", "build.rs"])?;

    // Whatever changes the commit writes one of these. To Cargo, a missing file has changed.
    for name in ["HEAD", "logs/HEAD"] {
        let file = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&file).exists() {
            println!("cargo:rerun-if-changed={file}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    if !output.status.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
