//! Intact directories, and directories that `check` refuses.

use std::fs;
use std::time::SystemTime;

use offline::check::Severity;
use state::Epoch;

use crate::support::{Fixture, all_files, check_dir, checkpoints, files, segments};

#[tokio::test]
async fn an_intact_directory_is_described() {
    for checkpoint in [true, false] {
        let fixture = Fixture::make(checkpoint).await;
        let report = check_dir(&fixture.dir()).await.expect("checked");
        let worse = report.findings.iter().filter(|found| found.severity != Severity::Note);
        assert_eq!(worse.count(), 0, "{:?}", report.findings);
        assert!(!report.is_damaged());
        assert_eq!(report.checkpoints.len(), usize::from(checkpoint));
        assert!(report.segments.len() >= 5, "{:?}", report.segments);
        let reached = report.reached.expect("replayed");
        assert_eq!(
            (reached.slot, reached.revision),
            (fixture.served.slot, fixture.served.revision)
        );
        assert_eq!(reached.digest, Some(fixture.served.digest));
        assert_eq!((reached.epoch, reached.void), (Epoch(2), 0), "two starts");
        assert_eq!(reached.member, Some(state::MemberId(7)));
        assert_eq!(reached.from.0 > 0, checkpoint);
    }
}

/// Also where there is no lock file: that would be made otherwise.
#[tokio::test]
async fn nothing_is_written() {
    let fixture = Fixture::make(true).await;
    let (_kept, dir) = fixture.copy();
    let last = segments(&dir).pop().expect("a segment");
    let mut torn = fs::read(&last).expect("read");
    let end = torn.len() - 9;
    torn[end] = 1;
    fs::write(&last, torn).expect("written");
    fs::remove_file(dir.join("LOCK")).expect("removed");
    fs::write(dir.join("spare.tmp"), "half").expect("written");
    fs::write(dir.join("checkpoints/00000000000000009999.unfinished"), "half").expect("written");
    let seen = || {
        let seen = all_files(&dir).into_iter().map(|path| {
            let changed: SystemTime =
                path.metadata().and_then(|file| file.modified()).expect("read");
            (fs::read(&path).expect("read"), path, changed)
        });
        seen.collect::<Vec<_>>()
    };
    let before = seen();
    let report = check_dir(&dir).await.expect("checked");
    assert!(report.findings.iter().any(|found| found.file == last), "the torn tail is reported");
    assert!(!report.is_damaged(), "{:?}", report.findings);
    assert_eq!(report.findings.len(), 4, "{:?}", report.findings);
    assert!(seen() == before, "changed");
}

#[tokio::test]
async fn a_directory_in_use_is_refused() {
    let fixture = Fixture::make(false).await;
    let open = files(&fixture.dir());
    let why = check_dir(&fixture.dir()).await.expect_err("in use").0;
    assert!(why.contains("in use") && why.contains(&std::process::id().to_string()), "{why}");
    drop(open);
    check_dir(&fixture.dir()).await.expect("free again");
}

#[tokio::test]
async fn other_directories_are_refused() {
    let kept = tempfile::tempdir().expect("a directory");
    let why = check_dir(kept.path()).await.expect_err("empty").0;
    assert!(why.contains("no data directory"), "{why}");
    check_dir(&kept.path().join("absent")).await.expect_err("absent");
    fs::create_dir_all(kept.path().join("member/wal")).expect("made");
    let why = check_dir(kept.path()).await.expect_err("an etcd's").0;
    assert!(why.contains("of an etcd"), "{why}");
    let fixture = Fixture::make(true).await;
    fs::write(fixture.dir().join("RESTORING"), "").expect("written");
    let why = check_dir(&fixture.dir()).await.expect_err("incomplete").0;
    assert!(why.contains("incomplete"), "{why}");
    assert_eq!(checkpoints(&fixture.dir()).len(), 1);
}
