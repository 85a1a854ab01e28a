//! The guards: files that make etcd refuse a data directory instead of serving an empty store.
//!
//! In the nested [`Layout`](super::Layout), the folder `member` has a text in the place of etcd's
//! database, and another in the place of its log, in case somebody deletes the first. Installers
//! test those paths to learn whether a directory is in use: k0s wants `snap/db` to be a file, and
//! RKE2 wants `wal` to be a folder.
//!
//! The flat layout has no `member`, so that a script which backs it up fails instead of saving
//! nothing. Its guard is the file `proxy`. etcd takes a directory with that name in it for one of a
//! v2 proxy (`identifyDataDirOrDie` in `etcdmain/etcd.go`). From 3.6 on it has no such proxy, and
//! earlier versions need the name for a folder.
//!
//! A file `member` keeps etcd out too. Earlier releases write it, and a conversion exchanges it
//! with etcd's folder. The next start replaces it.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use journal::file::{Disk, RealDisk};
use journal::stored::{ETCD_MEMBER, ETCD_PROXY, NEXT_MEMBER, STORE_FOLDER};

/// How every guard begins, also that of an earlier release.
const BEGINNING: &str = "This is a data directory of Meridian.";
const PURPOSE: &str = "This file keeps etcd from starting here with an empty store.";
const NO_BACKUP: &str = "It holds no data. To back the store up, use `etcdctl snapshot save`.";
const AFTER_REVERT: &str =
    "If etcd says after `meridian revert` that both member and proxy exist, delete `proxy`.";

const DATABASE: &str = "snap/db";
const LOG: &str = "wal/0000000000000000-0000000000000000.wal";

/// True if `file` is a guard, or a copy of one.
pub(crate) fn is_guard(file: &Path) -> bool {
    let mut beginning = [0; BEGINNING.len()];
    let read = File::open(file).and_then(|mut file| file.read_exact(&mut beginning));
    read.is_ok() && beginning == BEGINNING.as_bytes()
}

/// True if not even a symbolic link has the name `path`.
fn is_missing(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err()
}

/// True for a guard whose text has found no room on a full disk.
fn is_empty_file(file: &Path) -> bool {
    fs::symlink_metadata(file).is_ok_and(|it| it.is_file() && it.len() == 0)
}

/// True if `dir` has a file `proxy` that is a guard, and not the operator's own.
fn has_proxy(dir: &Path) -> bool {
    let proxy = dir.join(ETCD_PROXY);
    is_guard(&proxy) || is_empty_file(&proxy)
}

/// True if `member` is a folder with guards.
pub(super) fn is_folder(member: &Path) -> bool {
    [DATABASE, LOG].iter().any(|name| is_guard(&member.join(name)))
}

/// True if `dir` has a guard of any form.
pub(super) fn is_present(dir: &Path) -> bool {
    let member = dir.join(ETCD_MEMBER);
    has_proxy(dir) || member.is_file() || is_folder(&member)
}

/// True if the folder `member` has a database that etcd or one of its tools has put there.
pub(crate) fn has_etcd_database(member: &Path) -> bool {
    let database = member.join(DATABASE);
    database.exists() && !is_guard(&database)
}

/// True if the folder `member` has anything of etcd's.
pub(super) fn has_etcd_files(member: &Path) -> bool {
    let log = member.join("wal");
    if !is_folder(member) && !member.join(STORE_FOLDER).is_dir() {
        return member.join("snap").exists() || log.exists();
    }

    let is_etcds = |name: &String| name.ends_with(".wal") && !is_guard(&log.join(name));
    has_etcd_database(member) || RealDisk.list(&log).unwrap_or_default().iter().any(is_etcds)
}

/// Fails if the folder `member` has anything but guards and the store. Such a file would have
/// nowhere to go when the flat layout removes `member`.
pub(super) fn refuse_foreign_files(member: &Path) -> io::Result<()> {
    let list = |folder: &Path| -> Vec<PathBuf> {
        let names = RealDisk.list(folder).unwrap_or_default();
        names.iter().map(|name| folder.join(name)).collect()
    };

    let mut found = list(member);
    let mut own = vec![member.join(STORE_FOLDER)];
    for guard in [DATABASE, LOG].map(|name| member.join(name)) {
        let folder = guard.parent().unwrap_or(member).to_owned();
        found.extend(list(&folder));
        own.extend([folder, guard.with_extension("unfinished"), guard]);
    }

    let Some(foreign) = found.iter().find(|it| !own.contains(it)) else { return Ok(()) };
    Err(io::Error::other(format!(
        "{} is no file of the store: move it out of `member`, and try again",
        foreign.display()
    )))
}

/// Writes the guards that `dir` lacks, for the layout that it has.
pub(super) fn complete(dir: &Path) -> io::Result<()> {
    let member = dir.join(ETCD_MEMBER);
    // This removes only an empty folder. One with etcd's data is refused before.
    drop(fs::remove_dir(&member));
    if member.is_dir() { make_folder(dir) } else { make_file(dir) }
}

/// Guards `dir` with a folder `member`, instead of a file.
pub(super) fn make_folder(dir: &Path) -> io::Result<()> {
    let member = dir.join(ETCD_MEMBER);
    if member.is_dir() {
        fill(&member)?;
    } else {
        remove_next(dir)?;
        fill(&dir.join(NEXT_MEMBER))?;
        replace_member(dir)?;
    }

    remove_proxy(dir)
}

/// Removes the guard `proxy`, if `dir` has one.
pub(crate) fn remove_proxy(dir: &Path) -> io::Result<()> {
    if has_proxy(dir) { fs::remove_file(dir.join(ETCD_PROXY)) } else { Ok(()) }
}

/// Fails if `dir` has a `proxy` of the operator's own, beside which etcd would not start.
pub(crate) fn refuse_foreign_proxy(dir: &Path) -> io::Result<()> {
    let proxy = dir.join(ETCD_PROXY);
    if is_missing(&proxy) || has_proxy(dir) {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "etcd does not start beside {}: move it out of the directory, and try again",
        proxy.display()
    )))
}

/// Guards `dir` with the file `proxy`, and removes its `member`, which must have no store.
pub(super) fn make_file(dir: &Path) -> io::Result<()> {
    let member = dir.join(ETCD_MEMBER);
    let proxy = dir.join(ETCD_PROXY);
    // etcd looks only at the name, so whatever the operator has under it is a guard too.
    if is_missing(&proxy) || is_empty_file(&proxy) {
        // On a full disk an empty file has to do.
        drop(writeln!(File::create(&proxy)?, "{BEGINNING} {PURPOSE}\n{AFTER_REVERT}"));
        RealDisk.sync_dir(dir)?;
    }
    remove_next(dir)?;
    if !member.exists() {
        return Ok(());
    }

    // The folder leaves in one step, because `snap` or `wal` without a guard passes for etcd's.
    refuse_foreign_files(&member)?;
    fs::rename(&member, dir.join(NEXT_MEMBER))?;
    RealDisk.sync_dir(dir)?;
    remove_next(dir)
}

/// Gives the guard of the flat directory `dir` the name `member`, so that a conversion can
/// exchange it with etcd's folder.
pub(crate) fn rename_to_member(dir: &Path) -> io::Result<()> {
    complete(dir)?;
    fs::rename(dir.join(ETCD_PROXY), dir.join(ETCD_MEMBER))?;
    RealDisk.sync_dir(dir)
}

/// Removes what an interrupted [`make_folder`] or [`make_file`] has left.
pub(super) fn remove_next(dir: &Path) -> io::Result<()> {
    remove(&dir.join(NEXT_MEMBER))
}

fn fill(member: &Path) -> io::Result<()> {
    for file in [DATABASE, LOG].map(|name| member.join(name)) {
        if file.exists() {
            continue;
        }
        let folder = file.parent().unwrap_or(member);
        RealDisk.create_dir(folder)?;

        // etcd would take an empty file for a new database, so the name comes after the text.
        let unfinished = file.with_extension("unfinished");
        fs::write(&unfinished, format!("{BEGINNING} {PURPOSE}\n{NO_BACKUP}\n"))?;
        File::open(&unfinished)?.sync_all()?;
        fs::rename(&unfinished, &file)?;
        RealDisk.sync_dir(folder)?;
    }
    Ok(())
}

fn replace_member(dir: &Path) -> io::Result<()> {
    let member = dir.join(ETCD_MEMBER);
    let next = dir.join(NEXT_MEMBER);
    if RealDisk.exchange(&member, &next).is_err() {
        // NFS has no such step, and there may be no `member` yet.
        remove(&member)?;
        fs::rename(&next, &member)?;
    }
    RealDisk.sync_dir(dir)?;
    remove(&next)
}

/// Removes a guard of either form. Fails on a folder with other files, which are somebody else's.
fn remove(member: &Path) -> io::Result<()> {
    let unless_missing = |result: io::Result<()>| match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    };
    if !member.is_dir() {
        return unless_missing(fs::remove_file(member));
    }

    for file in [DATABASE, LOG].map(|name| member.join(name)) {
        if is_guard(&file) {
            fs::remove_file(&file)?;
        }
        unless_missing(fs::remove_file(file.with_extension("unfinished")))?;
        unless_missing(fs::remove_dir(file.parent().unwrap_or(member)))?;
    }
    fs::remove_dir(member)
}
