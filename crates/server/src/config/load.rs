//! Combines the sources of settings: the command line and the environment, or the configuration file.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use text::Cause;

use super::flags::Flags;
use super::notice::Notice;
use super::table::{self, CONFIG_FILE};
use super::{Config, environment, file, resolve};

/// Completes the command-line `flags` from `env` or the configuration file, and validates the result.
pub(crate) fn load(
    mut flags: Flags,
    env: &[(OsString, OsString)],
    read: impl FnOnce(&Path) -> Result<String, Cause>,
) -> Result<(Config, Vec<Notice>), String> {
    let in_env = || environment::lookup(env, CONFIG_FILE).map(PathBuf::from);
    let path = flags.path(CONFIG_FILE).or_else(in_env);
    let from_file = path.is_some();
    if let Some(path) = path {
        flags = load_file(flags, env, &path, read)?;
    } else {
        environment::read(&mut flags, env)?;
    }
    let mut notices = flags.take_notices();
    let (config, more) = resolve::resolve(&flags, from_file)?;
    notices.extend(more);
    Ok((config, notices))
}

/// Reads the file and ignores all other sources, as etcd does. `--journal` is honored from any
/// source, because silently using a different journal would lose data.
fn load_file(
    mut command_line: Flags,
    env: &[(OsString, OsString)],
    path: &Path,
    read: impl FnOnce(&Path) -> Result<String, Cause>,
) -> Result<Flags, String> {
    let text = read(path).map_err(|cause| match cause.io() {
        Some(error) => format!("cannot read the configuration file {}: {error}", path.display()),
        None => format!("{}: {cause}", path.display()),
    })?;
    let mut flags = file::read(path, &text)?;
    let in_arguments = command_line.remove("journal");
    let in_env = environment::lookup(env, "journal");
    let sources = [in_arguments.is_some(), in_env.is_some(), flags.is_set("journal")];
    if sources.iter().filter(|given| **given).count() > 1 {
        return Err(
            "the journal is given twice: keep only one of --journal, MERIDIAN_JOURNAL and the \
             file's key 'journal'"
                .to_owned(),
        );
    }
    if let Some(journal) = in_env {
        flags.set_os("journal", journal).map_err(|why| format!("MERIDIAN_JOURNAL: {why}"))?;
    }
    if let (Some(journal), Some(flag)) = (in_arguments, table::find("journal")) {
        flags.set(flag, journal);
    }
    let ignored: Vec<_> = command_line.given().filter(|name| *name != CONFIG_FILE).collect();
    let mut message = "loaded server configuration, other configuration command line flags and \
                    environment variables will be ignored if provided"
        .to_owned();
    if !ignored.is_empty() {
        message += &format!("; ignored: {}", ignored.join(", "));
    }
    flags.note(Notice::info(&path.display().to_string(), &message));
    Ok(flags)
}
