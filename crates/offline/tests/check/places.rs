//! Files that are missing, foreign, misnamed or not needed.

use std::fs;
use std::path::Path;

use offline::check::{Report, Severity};

use crate::support::{Fixture, check_dir, checkpoints, segments, start};

fn found<'a>(
    report: &'a Report,
    severity: Severity,
    words: &[&str],
) -> &'a offline::check::Anomaly {
    let mut of = report.findings.iter().filter(|found| found.severity == severity);
    let fits = |found: &&offline::check::Anomaly| {
        let said = found.to_string();
        words.iter().all(|word| said.contains(word))
    };
    of.find(fits).unwrap_or_else(|| panic!("no {words:?} in {:?}", report.findings))
}

fn corrupt(file: &Path, at: usize) {
    let mut contents = fs::read(file).expect("read");
    contents[at] ^= 0x10;
    fs::write(file, contents).expect("written");
}

fn name(file: &Path) -> &str {
    file.file_name().and_then(|name| name.to_str()).expect("a name")
}

#[tokio::test]
async fn a_segment_missing_in_the_middle_is_damage() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    let files = segments(&dir);
    let gone = files.len() - 2;
    fs::remove_file(&files[gone]).expect("removed");
    let report = check_dir(&dir).await.expect("checked");
    let before = name(&files[gone - 1]);
    let damage = found(&report, Severity::Damage, &[before, "a file between the two is missing"]);
    let first = name(&files[gone]);
    let last = name(&files[gone + 1]);
    let slot = |name: &str| name.trim_end_matches(".journal").parse::<u64>().expect("a slot");
    let lost = format!("slots {} to {}", slot(first), slot(last) - 1);
    assert!(damage.means.contains(&lost), "{lost}: {damage}");
    let reached = report.reached.expect("as far as it goes");
    assert_eq!(reached.slot.0, slot(first) - 1);
    assert!(start(&dir).await.expect_err("refused").contains(before));
}

#[tokio::test]
async fn foreign_files_mean_nothing_unless_they_are_named_like_ours() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    fs::write(dir.join("notes.txt"), "hello").expect("written");
    fs::write(dir.join("checkpoints/7.checkpoint"), "hello").expect("written");
    fs::create_dir(dir.join("backup")).expect("made");
    let report = check_dir(&dir).await.expect("checked");
    for file in ["notes.txt", "7.checkpoint", "backup"] {
        found(&report, Severity::Note, &[file]);
    }
    assert!(!report.is_damaged());
    assert_eq!(start(&dir).await.expect("starts").digest.keys, fixture.served.digest.keys);
    fs::write(dir.join("old.journal"), "hello").expect("written");
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Damage, &["old.journal", "invalid name"]);
    assert!(start(&dir).await.expect_err("refused").contains("old.journal"));
}

/// The advice, followed.
#[tokio::test]
async fn damage_that_a_checkpoint_covers_can_be_moved_away() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    let files = segments(&dir);
    corrupt(&files[1], 5000);
    let report = check_dir(&dir).await.expect("checked");
    let spared = found(&report, Severity::Harmless, &[name(&files[1])]);
    assert!(spared.advice.contains("this file and all journal files before it"), "{spared}");
    assert!(report.is_damaged());
    start(&dir).await.expect_err("refused");
    for file in &files[..2] {
        fs::remove_file(file).expect("removed");
    }
    assert!(!check_dir(&dir).await.expect("checked").is_damaged());
    assert_eq!(start(&dir).await.expect("starts").digest.keys, fixture.served.digest.keys);
}

#[tokio::test]
async fn the_replay_skips_a_damaged_checkpoint() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    let checkpoint = checkpoints(&dir).pop().expect("a checkpoint");
    corrupt(&checkpoint, 4000);
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Harmless, &[name(&checkpoint), "at byte", "its parity"]);

    // This journal was never trimmed: it has everything.
    fs::remove_file(checkpoint.with_extension("parity")).expect("removed");
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Harmless, &[name(&checkpoint), "at byte", "the journal still has"]);
    let reached = report.reached.expect("replayed from the beginning");
    assert_eq!((reached.from.0, reached.digest), (0, Some(fixture.served.digest)));
    assert_eq!(start(&dir).await.expect("starts").digest.keys, fixture.served.digest.keys);
    assert!(!check_dir(&dir).await.expect("checked").is_damaged());

    // Without the beginning, an older checkpoint will do.
    let newest = checkpoints(&dir).pop().expect("a checkpoint");
    fs::remove_file(newest.with_extension("parity")).expect("removed");
    fs::write(&newest, "").expect("written");
    fs::remove_file(&segments(&dir)[0]).expect("removed");
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Damage, &[name(&newest), "does not start"]);
    start(&dir).await.expect_err("refused");
    fs::copy(checkpoints(&fixture.dir()).pop().expect("a checkpoint"), &checkpoint)
        .expect("copied");
    assert_eq!(start(&dir).await.expect("starts").digest.keys, fixture.served.digest.keys);

    // Without both there is nothing to go on.
    checkpoints(&dir).iter().for_each(|file| fs::remove_file(file).expect("removed"));
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Damage, &["the journal begins at slot", "slots 1 to"]);
    assert_eq!(report.reached, None);
    start(&dir).await.expect_err("refused");
}

#[tokio::test]
async fn an_older_checkpoint_is_not_needed() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    let newest = checkpoints(&dir).pop().expect("a checkpoint");
    let older = newest.with_file_name("00000000000000000001.checkpoint");
    fs::copy(&newest, &older).expect("copied");
    corrupt(&older, 4000);
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Harmless, &[name(&older), "a newer checkpoint"]);
    assert_eq!(start(&dir).await.expect("starts").digest.keys, fixture.served.digest.keys);
}

#[tokio::test]
async fn a_renamed_or_extended_checkpoint_is_reported() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    let newest = checkpoints(&dir).pop().expect("a checkpoint");
    let mut longer = fs::read(&newest).expect("read");
    longer.extend_from_slice(b"more");
    fs::write(&newest, longer).expect("written");
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Harmless, &[name(&newest), "4 bytes after its end"]);
    let renamed = newest.with_file_name("00000000000000000002.checkpoint");
    fs::rename(&newest, &renamed).expect("renamed");
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Damage, &[name(&renamed), "the name says slot 2"]);
}

/// A newer format is not damage, so the message must not suggest a backup.
#[tokio::test]
async fn a_checkpoint_of_a_newer_version_is_not_judged() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    let newest = checkpoints(&dir).pop().expect("a checkpoint");
    let mut newer = fs::read(&newest).expect("read");
    newer[7] = b'3';
    fs::write(&newest, newer).expect("written");
    let why = check_dir(&dir).await.expect_err("of another version").to_string();
    assert!(why.contains(name(&newest)) && why.contains("newer version"), "{why}");
    assert!(!why.contains("backup"), "{why}");
}

#[tokio::test]
async fn a_missing_journal_is_reported() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    segments(&dir).iter().for_each(|file| fs::remove_file(file).expect("removed"));
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Damage, &["there is no journal file"]);
    start(&dir).await.expect_err("refused");
}

/// The length is checked before the allocation, which could take a gigabyte.
#[tokio::test]
async fn a_length_that_is_damaged_is_not_believed() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    let newest = checkpoints(&dir).pop().expect("a checkpoint");
    let mut contents = fs::read(&newest).expect("read");
    contents[11] ^= 0x20;
    fs::write(&newest, contents).expect("written");
    let report = check_dir(&dir).await.expect("checked");
    found(&report, Severity::Harmless, &[name(&newest), "longer than the rest of the file"]);
}
