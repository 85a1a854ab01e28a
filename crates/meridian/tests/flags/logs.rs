//! Flags for the server's own log.

use std::fs;

use super::{Started, command};
use crate::process::running::{Process, free_address};

#[test]
fn the_console_format_has_columns() {
    let server = Started::with(&["--log-format=console"]);
    server.process.signal("TERM");
    let last = server.process.ended().last;
    assert!(last.contains("\tinfo\t") && !last.starts_with('{'), "{last}");
}

#[tokio::test]
async fn lines_below_the_level_are_left_out() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let flags = ["--log-level=warn", "--log-outputs=stderr,log", "--warning-apply-duration=1ns"];
    let process = Process::spawn(command(dir.path(), address, &flags), address);
    super::until(async || tokio::net::TcpStream::connect(address).await.is_ok()).await;
    process.client().await.put("k", "v").await;
    process.signal("TERM");
    drop(process.ended());

    let log = fs::read_to_string(dir.path().join("log")).unwrap();
    assert!(log.contains(r#""level":"warn""#) && !log.contains(r#""level":"info""#), "{log}");
}

#[test]
fn a_full_log_file_is_rotated() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("log"), "\n".repeat(1 << 20)).unwrap();
    let flags = [
        "--log-outputs=stderr,log",
        "--enable-log-rotation",
        r#"--log-rotation-config-json={"maxsize": 1}"#,
    ];
    let Started { process, dir } = Started::in_dir(dir, &flags);
    process.signal("TERM");
    drop(process.ended());
    assert!(fs::metadata(dir.path().join("log")).unwrap().len() < 1 << 20);
}

#[tokio::test]
async fn requests_above_the_warning_durations_are_logged() {
    let server =
        Started::with(&["--warning-apply-duration=1ns", "--warning-unary-request-duration=1ns"]);
    let mut client = server.client().await;
    client.put("first", "v").await;
    server.process.says(&["apply request took too long", "first", r#""expected-duration":"1ns""#]);
    client.put("second", "v").await;
    server.process.says(&["request stats", "second"]);
}
