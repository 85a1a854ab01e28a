//! The flags that name the data directory of a stopped server: shared by `check`, `salvage` and
//! `revert`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::ValueHint;
use storage::values::Scratch;

use super::contract::{Sources, UsageError};
use super::memory::MemoryFlags;

#[derive(clap::Args)]
pub(super) struct DirectoryFlags {
    /// The data directory of a stopped server
    #[arg(value_name = "DATA-DIR", value_hint = ValueHint::DirPath)]
    #[arg(required_unless_present = "data_dir")]
    directory: Option<OsString>,

    // A list, so that two directories are refused and none is changed by mistake.
    /// Another way to give DATA-DIR
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, hide_short_help = true)]
    data_dir: Vec<OsString>,

    /// The keys of an encrypted store
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    encryption_config: Option<OsString>,

    #[command(flatten)]
    memory: MemoryFlags,
}

/// A data directory, and the keys that read it.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(super) path: PathBuf,
    pub(super) encryption_config: Option<PathBuf>,
    pub(super) scratch: Scratch,
}

impl DirectoryFlags {
    /// Here `--` only says that the next word is the directory, and more flags may follow that.
    pub(super) fn respell(words: Vec<OsString>) -> Vec<OsString> {
        let respell = |word: OsString| if word == "--" { "--data-dir".into() } else { word };
        words.into_iter().map(respell).collect()
    }

    pub(super) fn resolve(self, sources: &Sources<'_>) -> Result<Directory, UsageError> {
        let given: Vec<OsString> = self.directory.into_iter().chain(self.data_dir).collect();
        let Ok([path]) = <[OsString; 1]>::try_from(given) else {
            return Err("give exactly one data directory".into());
        };
        let encryption_config = self.encryption_config.map(PathBuf::from);
        let scratch = self.memory.resolve(Some(path.as_ref()), sources);
        Ok(Directory { path: path.into(), encryption_config, scratch })
    }
}
