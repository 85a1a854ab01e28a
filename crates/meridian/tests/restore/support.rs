//! Copies and restores recorded stores.

use std::fs;
use std::path::{Path, PathBuf};

use meridian::cli::{Invocation, from_process};
use meridian::commands::output::Console;
use state::{Revision, State};
use tempfile::TempDir;

/// A folder with a copy of a recorded store.
pub(crate) struct Store {
    folder: TempDir,
    pub(crate) source: PathBuf,
}

impl Store {
    /// A copy of `tests/data/restore/<name>`, a file or a folder.
    pub(crate) fn of(name: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let source = folder.path().join(name);
        copy(&recorded(name), &source);
        Self { folder, source }
    }

    /// Where it is restored to.
    pub(crate) fn target(&self) -> PathBuf {
        self.folder.path().join("target")
    }

    /// Restores it, with more arguments.
    pub(crate) fn restore(&self, arguments: &[&str]) -> Result<String, String> {
        self.restore_from(&self.source, arguments)
    }

    /// Restores something else into its target.
    pub(crate) fn restore_from(&self, source: &Path, arguments: &[&str]) -> Result<String, String> {
        let mut line = vec!["meridian".into(), "restore".into(), source.as_os_str().to_owned()];
        line.push("--write-out=json".into());
        line.push(format!("--data-dir={}", self.target().display()).into());
        line.extend(arguments.iter().map(Into::into));
        let invocation = from_process(line, [], |_| unreachable!("no file is named"));
        let Invocation::Run(job, format) = invocation else { panic!("{invocation:?}") };

        let mut document = Vec::new();
        let mut said = Vec::new();
        let exit_code = job.run(&mut Console { format, out: &mut document, err: &mut said });
        let document: serde_json::Value = serde_json::from_slice(&document).expect("JSON");
        if exit_code != 0 {
            return Err(document["error"].as_str().expect("an error").to_owned());
        }

        let said = String::from_utf8(said).expect("text");
        assert!(said.contains(&format!("restored revision {} ", document["revision"])), "{said}");
        Ok(said)
    }

    /// Asserts that the restore fails with these words and leaves no files.
    pub(crate) fn refused(&self, arguments: &[&str], words: &[&str]) {
        let why = self.restore(arguments).expect_err("refused");
        for word in words {
            assert!(why.contains(word), "no {word:?} in {why:?}");
        }
        let left = fs::read_dir(self.target()).map_or(0, Iterator::count);
        assert_eq!(left, 0, "something is left behind");
    }

    /// The state that was restored.
    pub(crate) fn restored(&self) -> State {
        state_in(&self.target())
    }
}

/// The digest without the epoch, which a restore takes from the clock.
pub(crate) fn content(mut state: State) -> state::Digest {
    state.raise_epoch(state::Epoch(1 << 60));
    state.digest()
}

/// The state of a data directory.
pub(crate) fn state_in(dir: &Path) -> State {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let opened = offline::restore::Directory::open(dir, &Default::default(), &mut |_, _| {});
    runtime
        .expect("a runtime")
        .block_on(opened.expect("a directory").replay(&mut |_, _| {}))
        .expect("a state")
}

/// Where a recording is.
pub(crate) fn recorded(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/restore").join(name)
}

fn copy(from: &Path, to: &Path) {
    if !from.is_dir() {
        fs::copy(from, to).expect("a recording");
        return;
    }
    fs::create_dir_all(to).expect("a folder");
    for file in fs::read_dir(from).expect("a recording") {
        let file = file.expect("a file");
        copy(&file.path(), &to.join(file.file_name()));
    }
}

/// Asserts that a state has the revisions and checksums that etcd reported.
pub(crate) fn agrees(state: &State, expected: &str) {
    let expected = fs::read_to_string(recorded(expected)).expect("a recording");
    let mut checked = 0;
    for line in expected.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let number = |at: usize| words[at].parse::<i64>().expect("a number");
        match words[0] {
            "revision" => assert_eq!(state.revision().0, number(1)),
            "compacted" => assert_eq!(state.compact_revision().0, number(1)),
            "hash" => {
                let hash = state.view().hash(Revision(number(1))).expect("a checksum");
                assert_eq!(i64::from(hash.hash), number(2), "{line}");
            }
            _ => continue,
        }
        checked += 1;
    }
    assert!(checked > 6, "only {checked} lines were compared");
}
