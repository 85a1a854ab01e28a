//! Random bit flips and truncations: `check` names the file, and recovery either names it too or
//! restores the original state.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use offline::check::Severity;

use crate::support::{Fixture, Random, Served, all_files, check_dir, start};

const FLIPS: u64 = 300;
const CUTS: u64 = 60;

/// The content of the lock file is only informational, and a start replaces a damaged parity.
fn holds_data(file: &Path) -> bool {
    !file.ends_with("LOCK") && file.extension().is_none_or(|extension| extension != "parity")
}

/// The severity that `check` reports. Asserts that it names `file` and reaches no wrong state.
async fn checked_severity(dir: &Path, file: &Path, expected: &Served, what: &str) -> Severity {
    let report = check_dir(dir).await.unwrap_or_else(|why| panic!("{what}: {why}"));
    let about = report.findings.iter().filter(|found| found.file == file);
    let severity = about.map(|found| found.severity).max();
    let severity = severity.unwrap_or_else(|| panic!("{what}: not named: {:?}", report.findings));
    let others = report.findings.iter().filter(|found| found.severity == Severity::Damage);
    let others = others.filter(|found| found.file != file && found.file != dir).count();
    assert_eq!(others, 0, "{what}: others are blamed: {:?}", report.findings);
    if severity < Severity::Damage {
        let reached = report.reached.unwrap_or_else(|| panic!("{what}: nothing replayed"));
        assert_eq!(reached.digest, Some(expected.digest), "{what}");
        assert_eq!(reached.slot, expected.slot, "{what}");
    }
    severity
}

/// Asserts that recovery either names the damaged file or restores the expected state.
async fn started(
    dir: &Path,
    file: &Path,
    severity: Severity,
    expected: &Served,
    what: &str,
) -> bool {
    match start(dir).await {
        Ok(served) => {
            assert_eq!(
                served.digest.keys, expected.digest.keys,
                "{what}: something wrong is served"
            );
            assert_eq!(served.revision, expected.revision, "{what}: something wrong is served");
            assert_ne!(
                severity,
                Severity::Damage,
                "{what}: check calls it damage, and a server starts"
            );
            true
        }
        Err(why) => {
            let name = file.file_name().and_then(|name| name.to_str()).expect("a name");
            assert!(why.contains(name), "{what}: not named: {why}");
            assert_ne!(
                severity,
                Severity::Note,
                "{what}: check sees nothing, and a server refuses: {why}"
            );
            false
        }
    }
}

#[tokio::test]
async fn a_flip_anywhere_is_named_and_nothing_wrong_is_served() {
    let fixture = Fixture::make(true).await;
    let mut random = Random(77);
    let mut outcomes: BTreeMap<(Severity, bool), u32> = BTreeMap::new();
    for flip in 0..FLIPS {
        let (_kept, dir) = fixture.copy();
        let mut files = all_files(&dir);
        files.retain(|path| holds_data(path));
        let file = &files[(flip % files.len() as u64) as usize];
        let mut contents = fs::read(file).expect("read");
        // Flip bits both in the frames and in the zeros after them.
        let end = contents.iter().rposition(|byte| *byte != 0).map_or(1, |at| at + 1);
        let within = match random.below(3) {
            0 if end < contents.len() => end..contents.len(),
            1 => 0..end,
            _ => 0..contents.len(),
        };
        let at = within.start as u64 + random.below(within.len() as u64);
        let bit = random.below(8);
        contents[at as usize] ^= 1 << bit;
        fs::write(file, contents).expect("written");
        let what = format!("flip {flip}: bit {bit} of byte {at} of {}", file.display());
        let severity = checked_severity(&dir, file, &fixture.served, &what).await;
        let serves = started(&dir, file, severity, &fixture.served, &what).await;
        *outcomes.entry((severity, serves)).or_default() += 1;
    }
    let of = |severity, serves| outcomes.get(&(severity, serves)).copied().unwrap_or_default();
    assert!(of(Severity::Damage, false) > 60, "{outcomes:?}");
    assert!(of(Severity::Harmless, false) > 20, "covered by the checkpoint: {outcomes:?}");
    assert!(of(Severity::Harmless, true) > 0, "behind the frames of an older file: {outcomes:?}");
    assert!(of(Severity::Note, true) > 0, "behind the tail: {outcomes:?}");
}

#[tokio::test]
async fn a_file_cut_anywhere_is_named_and_refused_or_mended() {
    let fixture = Fixture::make(true).await;
    let mut random = Random(78);
    for cut in 0..CUTS {
        let (_kept, dir) = fixture.copy();
        let mut files = all_files(&dir);
        files.retain(|path| holds_data(path));
        let file = &files[(cut % files.len() as u64) as usize];
        let contents = fs::read(file).expect("read");
        let length = match cut / files.len() as u64 {
            0 => 0,
            1 => contents.len() - 1,
            _ => random.below(contents.len() as u64) as usize,
        };
        fs::write(file, &contents[..length]).expect("written");
        let what = format!("{} cut to {length} bytes", file.display());
        let severity = checked_severity(&dir, file, &fixture.served, &what).await;
        assert_ne!(severity, Severity::Note, "{what}");
        let is_checkpoint = file.extension().is_some_and(|extension| extension == "checkpoint");
        let serves = started(&dir, file, severity, &fixture.served, &what).await;
        assert_eq!(serves, is_checkpoint, "{what}");
    }
}
