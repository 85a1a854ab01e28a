//! systemd readiness notification (`Type=notify`) and `meridian probe`.

use std::fs;
use std::io;
use std::net::TcpStream;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::running::{free_address, meridian, run};
use crate::support::Client;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Time to wait when asserting that no message arrives.
const QUIET_PERIOD: Duration = Duration::from_millis(500);

/// The supervisor's socket.
struct NotifySocket(UnixDatagram);

impl NotifySocket {
    fn next(&self, within: Duration) -> io::Result<String> {
        self.0.set_read_timeout(Some(within))?;
        let mut message = [0; 1024];
        let length = self.0.recv(&mut message)?;
        Ok(String::from_utf8_lossy(&message[..length]).into_owned())
    }

    fn assert_receives(&self, first_line: &str) {
        let message = self.next(TIMEOUT).expect("a message");
        assert_eq!(message.lines().next(), Some(first_line), "{message:?}");
    }

    fn assert_silent(&self) {
        let silence = self.next(QUIET_PERIOD).expect_err("silence");
        assert!(matches!(silence.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut));
    }
}

/// A child process, killed on drop.
struct Started(Child);

impl Drop for Started {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

fn supervised(data: &Path, at: std::net::SocketAddr, socket: &str) -> Command {
    let mut command = meridian(data, at);
    command.env("NOTIFY_SOCKET", socket).stderr(Stdio::null());
    command
}

#[tokio::test]
async fn notifies_ready_when_serving_and_stopping_before_exit() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("notify");
    let supervisor = NotifySocket(UnixDatagram::bind(&socket).unwrap());
    let address = free_address();
    let mut command = supervised(&dir.path().join("data"), address, socket.to_str().unwrap());
    let mut process = Started(command.spawn().unwrap());
    supervisor.assert_receives("READY=1");
    // The first attempt must succeed.
    Client::of(address).await.put("a", "1").await;
    let kill = format!("kill -TERM {}", process.0.id());
    let kill = Command::new("sh").args(["-c", &kill]).status();
    assert!(kill.unwrap().success());
    supervisor.assert_receives("STOPPING=1");
    assert!(process.0.wait().unwrap().success());
    supervisor.assert_silent();
}

/// The identity file is read before the journal, so a FIFO there blocks recovery.
#[test]
fn does_not_notify_ready_during_recovery() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    fs::create_dir(&data).unwrap();
    let pipe = data.join("store");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let hidden = format!("meridian-test-{}", std::process::id());
    let name = SocketAddr::from_abstract_name(&hidden).unwrap();
    let supervisor = NotifySocket(UnixDatagram::bind_addr(&name).unwrap());
    let address = free_address();
    let mut command = supervised(&data, address, &format!("@{hidden}"));
    let _process = Started(command.spawn().unwrap());
    while TcpStream::connect(address).is_err() {
        std::thread::sleep(Duration::from_millis(10));
    }
    supervisor.assert_silent();
    fs::write(&pipe, format!("store {:032x}\npeer-urls \n", 1)).unwrap();
    supervisor.assert_receives("READY=1");
}

#[test]
fn failed_start_sends_no_notification() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("data/member/snap")).unwrap();
    fs::write(dir.path().join("data/member/snap/db"), b"bolt").unwrap();
    let socket = dir.path().join("notify");
    let supervisor = NotifySocket(UnixDatagram::bind(&socket).unwrap());
    let mut command = meridian(&dir.path().join("data"), free_address());
    command.env("NOTIFY_SOCKET", &socket);
    run(command).said(1, &["etcd"]);
    supervisor.assert_silent();
}

#[test]
fn missing_supervisor_is_not_fatal() {
    for socket in ["/nowhere/notify", "@nobody-listens-here", "no-address", ""] {
        let dir = tempfile::tempdir().unwrap();
        let address = free_address();
        let _process = Started(supervised(dir.path(), address, socket).spawn().unwrap());
        let page = retry(|| probe(&format!("http://{address}/health"))).expect("a page");
        assert!(page.contains(r#""health":"true""#), "with NOTIFY_SOCKET={socket:?}: {page}");
    }
}

/// Runs `meridian probe` and returns the body or the error.
fn probe(url: &str) -> Result<String, String> {
    let ended = Command::new(env!("CARGO_BIN_EXE_meridian")).args(["probe", url]).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    match ended.status.code() {
        Some(0) => Ok(text(ended.stdout)),
        Some(1) => Err(text(ended.stderr)),
        other => panic!("{other:?}"),
    }
}

/// Retries until success or the timeout.
fn retry<T, E>(attempt: impl Fn() -> Result<T, E>) -> Result<T, E> {
    let began = std::time::Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < TIMEOUT => std::thread::sleep(Duration::from_millis(20)),
            ended => return ended,
        }
    }
}

#[test]
fn probe_succeeds_only_on_status_200() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let url = |path: &str| format!("http://{address}{path}");
    let refused = probe(&url("/readyz")).unwrap_err();
    assert!(refused.contains("refused"), "{refused}");
    let _process = Started(meridian(dir.path(), address).stderr(Stdio::null()).spawn().unwrap());
    retry(|| probe(&url("/readyz"))).expect("it becomes ready");
    let named = format!("http://localhost:{}/livez", address.port());
    assert_eq!(probe(&named).as_deref(), Ok("ok\n"));
    let missing = probe(&url("/nothing-here")).unwrap_err();
    assert!(missing.contains("404"), "{missing}");
    let encrypted = probe(&url("/readyz").replace("http:", "https:")).unwrap_err();
    assert!(encrypted.contains("does it speak http?"), "{encrypted}");
}
