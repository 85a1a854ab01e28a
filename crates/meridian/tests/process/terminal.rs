//! The log on a pseudo-terminal.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

use rustix::fs::{Mode, OFlags};
use rustix::pty::{self, OpenptFlags};
use tempfile::TempDir;
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian};
use crate::auth::support as auth;
use crate::tls::support::{Ca, Leaf};

const READY: &str = "ready to serve client requests";
const ESCAPE: char = '\u{1b}';

/// A member that is about to start in a folder of its own.
struct Start {
    command: Command,
    address: SocketAddr,
    folder: TempDir,
}

impl Start {
    fn with(flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let address = free_address();
        let mut command = meridian("data".as_ref(), address);
        command.current_dir(&folder).args(flags).env("TERM", "xterm").env("NO_COLOR", "1");
        Self { command, address, folder }
    }

    /// Starts the member with a terminal as its standard error.
    fn spawn(mut self) -> (Process, TempDir) {
        let (screen, terminal) = open_terminal();
        let child = self.command.stderr(terminal).spawn().unwrap();
        (Process::logging_to(screen, child, self.address), self.folder)
    }
}

/// The operator's end of a pseudo-terminal, and the program's.
pub(crate) fn open_terminal() -> (File, File) {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let screen = pty::openpt(flags).unwrap();
    pty::grantpt(&screen).unwrap();
    pty::unlockpt(&screen).unwrap();
    let name = pty::ptsname(&screen, Vec::new()).unwrap();
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let terminal = rustix::fs::open(OsStr::from_bytes(name.as_bytes()), flags, Mode::empty());
    (screen.into(), terminal.unwrap().into())
}

/// The lines up to the next that has `last`.
fn lines_until(process: &Process, last: &str) -> Vec<String> {
    let mut lines = vec![process.says(&[])];
    while !lines[lines.len() - 1].contains(last) {
        lines.push(process.says(&[]));
    }
    lines
}

#[test]
fn a_terminal_gets_a_summary_while_a_file_gets_json() {
    let (member, folder) = Start::with(&["--name=alpha", "--log-outputs=stderr,log"]).spawn();
    let lines = lines_until(&member, "meridian dashboard");
    let text = lines.join("\n");
    for words in [
        concat!("Meridian ", env!("CARGO_PKG_VERSION")),
        "alpha",
        &format!("http://{} (no TLS)", member.address),
        READY,
        "Created a new, empty store",
        &format!("meridian status --endpoints http://{}", member.address),
    ] {
        assert!(text.contains(words), "no {words:?} in {text}");
    }
    assert!(!text.contains(['{', ESCAPE]), "{text}");

    let log = fs::read_to_string(folder.path().join("log")).unwrap();
    assert!(log.contains("starting an etcd server") && log.contains(READY), "{log}");
    assert!(log.lines().all(|line| line.starts_with(r#"{"level":"#)), "{log}");
}

#[test]
fn colours_leave_the_message_whole() {
    let mut start = Start::with(&[]);
    start.command.env_remove("NO_COLOR");
    let (member, _folder) = start.spawn();
    assert!(member.says(&[READY]).contains(ESCAPE));
}

#[test]
fn a_format_that_is_given_holds_on_a_terminal() {
    let by_flag = Start::with(&["--log-format=json"]);
    let mut by_variable = Start::with(&[]);
    by_variable.command.env("ETCD_LOG_FORMAT", "json");

    let with_file = |key: &str, flags: &[&str]| {
        let mut start = Start::with(flags);
        let url = format!("http://{}", start.address);
        let text = format!("listen-client-urls: {url}\nadvertise-client-urls: {url}\n{key}");
        fs::write(start.folder.path().join("etcd.yaml"), text).unwrap();
        start.command.arg("--config-file=etcd.yaml");
        start
    };
    let by_key = with_file("log-format: json", &[]);
    let beside_file = with_file("", &["--log-format=json"]);

    for start in [by_flag, by_variable, by_key, beside_file] {
        let (member, _folder) = start.spawn();
        let lines = lines_until(&member, READY);
        assert!(lines.iter().all(|line| line.starts_with(r#"{"level":"#)), "{lines:?}");
    }

    let (member, _folder) = with_file("", &[]).spawn();
    member.says(&["Created a new, empty store"]);
}

#[test]
fn a_new_store_is_reported_without_the_summary_too() {
    let (member, _folder) = Start::with(&["--log-level=warn"]).spawn();
    let lines = lines_until(&member, "created a new, empty store");
    assert!(lines.iter().all(|line| line.contains(" warn ")), "{lines:?}");
}

#[test]
fn the_cause_of_a_failed_start_is_plain_text() {
    let start = Start::with(&[]);
    let _taken = TcpListener::bind(start.address).unwrap();
    let (member, _folder) = start.spawn();
    member.says(&["fatal stopped"]);
    let ended = member.ended();
    assert!(ended.last.starts_with("  cannot listen on http://"), "{ended:?}");
    assert_eq!(ended.status.code(), Some(1));
}

#[tokio::test]
async fn a_client_cannot_write_to_the_terminal() {
    let (member, _folder) = Start::with(&[]).spawn();
    member.says(&[READY]);

    let mut client = member.client().await;
    let name = format!("{ESCAPE}[2J\u{9b}\nforged");
    let request = pb::AuthRoleAddRequest { name };
    let added = client.call("/etcdserverpb.Auth/RoleAdd", request).await;
    let _: pb::AuthRoleAddResponse = added.unwrap();
    let line = member.says(&["users or roles changed"]);
    assert!(line.contains("forged") && !line.contains(char::is_control), "{line:?}");
}

#[test]
fn the_suggested_command_reaches_a_member_with_mutual_tls() {
    let mut start = Start::with(&["--cert-file=the server.crt", "--key-file=server.key"]);
    let url = format!("https://{}", start.address);
    start.command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    start.command.arg("--trusted-ca-file=clients.crt");

    let clients = Ca::new("clients");
    let client = clients.sign(&Leaf::named("client"));
    let server = Ca::new("servers").sign(&Leaf::server());
    for (name, text) in [
        ("the server.crt", server.cert),
        ("server.key", server.key),
        ("clients.crt", clients.pem()),
        ("CLIENT.crt", client.cert),
        ("CLIENT.key", client.key),
    ] {
        fs::write(start.folder.path().join(name), text).unwrap();
    }

    let (member, folder) = start.spawn();
    member.says(&[&url, "(mutual TLS)"]);
    let words = shlex::split(&member.says(&["meridian status"])).unwrap();
    let mut status = Command::new(env!("CARGO_BIN_EXE_meridian"));
    let output = status.args(&words[1..]).current_dir(&folder).output().unwrap();
    assert!(output.status.success(), "{words:?}: {output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_a_password_is_asked_for_it_and_it_is_not_shown() {
    let folder = tempfile::tempdir().unwrap();
    let member = Process::start(folder.path());
    let mut client = member.client().await;
    auth::add_user(&mut client, "root", &["root"]).await;
    auth::enable(&mut client).await;

    let (mut screen, terminal) = open_terminal();
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.args(["rollback", "--revision=1", "--dry-run", "--user=root", "--command-timeout=5m"]);
    command.arg(format!("--endpoints={}", member.address));
    let mut child = command.stdin(terminal.try_clone().unwrap()).stderr(terminal).spawn().unwrap();
    drop(command);

    let mut question = [0; "Password: ".len()];
    screen.read_exact(&mut question).unwrap();
    assert_eq!(&question, b"Password: ");
    writeln!(screen, "root").unwrap();
    child.wait().unwrap();

    // The end of a terminal is an error. Only a user who is let in learns what the member lacks.
    let mut shown = Vec::new();
    drop(screen.read_to_end(&mut shown));
    let shown = String::from_utf8_lossy(&shown);
    assert!(shown.starts_with("\r\n") && shown.contains("has no --archive"), "{shown}");
}
