//! Pitfall ac: the last log line gives the reason for the exit, and only a requested stop exits
//! with 0.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use super::running::{Process, free_address, meridian, run};

#[tokio::test]
async fn sigterm_and_sigint_shut_down_gracefully() {
    for name in ["TERM", "INT"] {
        let dir = tempfile::tempdir().unwrap();
        let process = Process::start(dir.path());
        let mut client = process.client().await;
        client.put("a", "1").await;
        // An open watch does not delay the shutdown.
        let watch = crate::support::Client::talk::<_, wire::etcdserverpb::WatchResponse>;
        let path = "/etcdserverpb.Watch/Watch";
        let create = wire::etcdserverpb::WatchRequest::default();
        let (requests, _responses) = watch(&mut client, path).await;
        requests.send(create).await.unwrap();
        process.signal(name);
        let words = ["\"stopped\"", &format!("SIG{name}")];
        tokio::task::spawn_blocking(move || process.ended()).await.unwrap().said(0, &words);
    }
}

/// Log rotation scripts send the first two.
#[tokio::test]
async fn other_signals_are_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let process = Process::start(dir.path());
    for name in
        ["HUP", "USR1", "USR2", "ALRM", "PIPE", "VTALRM", "PROF", "XCPU", "XFSZ", "29", "30", "50"]
    {
        process.signal(name);
    }
    // All signals are delivered before this put returns.
    process.client().await.put("a", "1").await;
    process.signal("TERM");
    tokio::task::spawn_blocking(move || process.ended()).await.unwrap().said(0, &["SIGTERM"]);
}

#[test]
fn sigterm_interrupts_waiting_for_the_database() {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key");
    fs::write(&key, "a2V5").unwrap();
    let account = format!("/db/container?emulator=on&key_file={}", key.display());
    for (scheme, rest) in [("postgres://me@", "/db"), ("cosmos://", &account)] {
        let database = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = free_address();
        let mut command = meridian(&dir.path().join("data"), address);
        command.arg(format!("--journal={scheme}{}{rest}", database.local_addr().unwrap()));
        command.env("COSMOS_DISABLE_IMDS", "1");
        let process = Process::spawn(command, address);
        let _silent = database.accept().unwrap();
        process.signal("TERM");
        // A startup timeout would exit with 1.
        process.ended().said(0, &["\"stopped\"", "SIGTERM"]);
    }
}

/// Starts a process that blocks in a system call: its identity file is a FIFO without data.
fn stuck(data: &Path) -> (Process, File) {
    fs::create_dir(data).unwrap();
    let pipe = data.join("identity");
    let made = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(made.unwrap().success());
    let address = free_address();
    let mut command = meridian(data, address);
    command.arg("--max-wals=7");
    let process = Process::spawn(command, address);
    process.says(&["max-wals"]);
    // A non-blocking open succeeds only once the FIFO has a reader.
    let mut options = File::options();
    options.write(true).custom_flags(rustix::fs::OFlags::NONBLOCK.bits().cast_signed());
    loop {
        match options.open(&pipe) {
            Ok(pipe) => return (process, pipe),
            Err(_) => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}

#[test]
fn blocked_process_exits_after_the_shutdown_timeout() {
    let dir = tempfile::tempdir().unwrap();
    let (process, _pipe) = stuck(&dir.path().join("data"));
    process.signal("TERM");
    process.ended().said(0, &["\"stopped\"", "SIGTERM; ", "not done within 8 s"]);
}

#[test]
fn second_signal_exits_immediately() {
    let dir = tempfile::tempdir().unwrap();
    let (process, _pipe) = stuck(&dir.path().join("data"));
    process.signal(&format!("TERM {0}; kill -INT", process.id()));
    process.ended().said(0, &["\"stopped\"", "SIGTERM, then SIGINT"]);
}

#[test]
fn unknown_flag_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = meridian(&dir.path().join("data"), free_address());
    command.arg("--no-such-flag=1");
    let ended = run(command);
    ended.said(2, &["no-such-flag"]);
    assert!(!dir.path().join("data").exists(), "the data directory was created");
}

#[test]
fn invalid_value_is_named_with_its_flag() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = meridian(dir.path(), free_address());
    command.arg("--quota-backend-bytes=plenty");
    let ended = run(command);
    assert!(!ended.status.success());
    for word in ["quota-backend-bytes", "plenty"] {
        assert!(ended.last.contains(word), "{ended:?}");
    }
}

#[test]
fn port_in_use_is_named_and_no_files_are_created() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    run(meridian(&data, address)).said(1, &["cannot listen on", &address.to_string()]);
    assert!(!data.exists());
}

/// A stale socket is replaced, but a regular file is not.
#[test]
fn regular_file_at_a_socket_path_is_preserved() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("notes");
    let data = dir.path().join("data");
    fs::write(&file, b"of somebody").unwrap();
    let listen = |path: &Path| {
        let url = format!("unix://{}", path.display());
        let mut command = meridian(&data, free_address());
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
        command
    };
    run(listen(&file)).said(1, &["cannot listen on unix://", file.to_str().unwrap()]);
    assert_eq!(fs::read(&file).unwrap(), b"of somebody");
    assert!(!data.exists());
    let left = dir.path().join("left.sock");
    drop(std::os::unix::net::UnixListener::bind(&left).unwrap());
    let process = Process::run(listen(&left), free_address());
    process.signal("TERM");
    process.ended().said(0, &["SIGTERM"]);
    assert!(!left.exists(), "the socket file must be removed, as etcd does");
}

#[test]
fn second_process_on_a_data_directory_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let first = Process::start(dir.path());
    let folder = dir.path().to_str().unwrap();
    run(meridian(dir.path(), free_address())).said(1, &["stopped", folder]);
    first.signal("TERM");
    first.ended().said(0, &["SIGTERM"]);
}

#[test]
fn damaged_etcd_data_directory_is_rejected_and_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    for folder in ["member/snap", "member/wal"] {
        fs::create_dir_all(dir.path().join(folder)).unwrap();
    }
    fs::write(dir.path().join("member/snap/db"), b"bolt").unwrap();
    run(meridian(dir.path(), free_address())).said(1, &["etcd", dir.path().to_str().unwrap()]);
    assert_eq!(names(dir.path()), ["member"]);
}

#[tokio::test]
async fn a_damaged_journal_is_refused_with_file_and_offset() {
    let dir = tempfile::tempdir().unwrap();
    let process = Process::start(dir.path());
    let mut client = process.client().await;
    for n in 0..50 {
        client.put(&format!("k{n}"), "a value that is easily found").await;
    }
    drop(process);
    let (file, mut bytes, at) = files(dir.path())
        .into_iter()
        .find_map(|file| {
            let bytes = fs::read(&file).unwrap();
            let found = bytes.windows(12).position(|window| window == b"easily found");
            found.map(|at| (file, bytes, at))
        })
        .expect("the journal holds the value");
    bytes[at] ^= 0x20;
    fs::write(&file, &bytes).unwrap();
    let name = file.file_name().unwrap().to_str().unwrap();
    run(meridian(dir.path(), free_address())).said(1, &["stopped", name, "at byte"]);
    assert_eq!(fs::read(&file).unwrap(), bytes, "the damaged file must be preserved");
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names: Vec<_> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn files(folder: &Path) -> Vec<std::path::PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let (folders, mut found): (Vec<_>, Vec<_>) = entries.partition(|path| path.is_dir());
    found.extend(folders.iter().flat_map(|folder| files(folder)));
    found
}
