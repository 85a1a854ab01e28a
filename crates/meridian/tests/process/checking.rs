//! `meridian check` on the data directory of a real process.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::running::{Process, free_address, meridian, run};

/// Returns the exit code and the output.
fn check(data: &Path) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    let output = command.arg("check").arg(data).output().expect("the binary");
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

fn assert_check(data: &Path, code: i32, words: &[&str]) {
    let (exit, text) = check(data);
    assert_eq!(exit, Some(code), "{text}");
    for word in words {
        assert!(text.contains(word), "no {word:?} in {text}");
    }
}

async fn start_with_data(data: &Path) -> Process {
    let process = Process::start(data);
    let mut client = process.client().await;
    for n in 0..20 {
        client.put(&format!("key-{n}"), "value").await;
    }
    process
}

#[tokio::test]
async fn check_needs_a_stopped_server_and_finds_damage() {
    let dir = tempfile::tempdir().expect("a directory");
    let process = start_with_data(dir.path()).await;
    assert_check(dir.path(), 2, &["in use by process", &process.id().to_string()]);
    process.signal("KILL");
    drop(process.ended());
    assert_check(
        dir.path(),
        0,
        &["no damage", "revision 21", "20 keys", "epoch 1", "journal: 1 file of"],
    );
    let process = Process::start(dir.path());
    process.signal("TERM");
    drop(process.ended());
    assert_check(dir.path(), 0, &["no damage", "revision 21", "epoch 2"]);
    let segment = dir.path().join("member/meridian/00000000000000000001.journal");
    let mut contents = fs::read(&segment).expect("read");
    contents[4096 + 60] ^= 4;
    fs::write(&segment, contents).expect("written");
    assert_check(dir.path(), 1, &["DAMAGE", "00000000000000000001.journal at byte 4096", "slot 1"]);
    assert_check(&dir.path().join("absent"), 2, &["absent"]);
    assert_check(Path::new("--fast"), 2, &["unknown flag"]);
    assert_check(Path::new("--help"), 0, &["Exit code"]);
}

/// A member never takes its ids from a damaged file.
#[tokio::test]
async fn damaged_identity_file_is_reported() {
    let dir = tempfile::tempdir().expect("a directory");
    let process = start_with_data(dir.path()).await;
    process.signal("TERM");
    drop(process.ended());
    let file = dir.path().join("member/meridian/identity");
    let whole = fs::read(&file).expect("read");
    let digit = whole.iter().position(|byte| byte.is_ascii_digit()).expect("a digit");
    let mut flipped = whole.clone();
    flipped[digit] ^= 1;
    fs::write(&file, flipped).expect("written");
    assert_check(dir.path(), 1, &["DAMAGE", "identity", "checksum"]);
    run(meridian(dir.path(), free_address())).said(1, &["identity"]);
    // Older releases wrote no checksum.
    let text = String::from_utf8(whole).expect("text");
    let two: Vec<_> = text.lines().take(2).map(|line| format!("{line}\n")).collect();
    fs::write(&file, two.concat()).expect("written");
    assert_check(dir.path(), 0, &["no damage"]);
    fs::write(&file, two.concat() + "journal shared\n").expect("written");
    assert_check(dir.path(), 2, &["with a shared journal"]);
}
