//! `meridian doctor --local` foresees the refusals of a start, in the server's own words.

use std::collections::BTreeMap;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::running::{Process, free_address, meridian, run};
use super::standby::Pair;

/// A folder in which members run. Its flags have relative paths.
struct Machine {
    dir: tempfile::TempDir,
    clients: SocketAddr,
    peers: SocketAddr,
}

impl Machine {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap(), clients: free_address(), peers: free_address() }
    }

    /// `flags` begins with the data directory.
    fn server(&self, flags: &str) -> Command {
        let mut words = flags.split(' ');
        let mut command = meridian(words.next().unwrap().as_ref(), self.clients);
        command.arg(format!("--listen-peer-urls=http://{}", self.peers));
        command.args(words).current_dir(&self.dir);
        command
    }

    fn start(&self, flags: &str) -> Process {
        Process::run(self.server(flags), self.clients)
    }

    fn start_and_stop(&self, flags: &str) {
        let member = self.start(flags);
        member.signal("TERM");
        member.ended().said(0, &[]);
    }

    /// Returns `CHECK: PROBLEM` of each critical finding that does not depend on the machine.
    fn doctor(&self, flags: &str) -> Vec<String> {
        let mut doctor = Command::new(env!("CARGO_BIN_EXE_meridian"));
        doctor.args(["doctor", "-w=json", "--local"]).args(self.server(flags).get_args());
        let output = doctor.current_dir(&self.dir).output().unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).expect(flags);

        let mut critical = Vec::new();
        for finding in report["findings"].as_array().unwrap() {
            let [severity, check, problem] =
                ["severity", "check", "problem"].map(|name| finding[name].as_str().unwrap());
            if severity == "critical" && check != "disk-space" {
                assert_eq!(output.status.code(), Some(2), "{flags}");
                critical.push(format!("{check}: {problem}"));
            }
        }
        critical
    }

    /// Checks that doctor changes no file, and that its one critical finding is the server's error.
    fn refuses(&self, flags: &str, cause: &str) {
        let before = contents(self.dir.path());
        let found = self.doctor(flags);
        assert!(before == contents(self.dir.path()), "{flags}: doctor has changed files");
        assert!(found.len() == 1 && found[0].contains(cause), "{flags}: {found:?}");

        let ended = run(self.server(flags));
        assert!(!ended.status.success(), "{flags}: {ended:?}");
        let line: Value = serde_json::from_str(&ended.last).unwrap_or_default();
        let logged = line["error"].as_str().unwrap_or(&ended.last);
        // Findings leave out the numbers of the system's errors.
        let logged = (1..200)
            .fold(logged.to_owned(), |text, n| text.replace(&format!(" (os error {n})"), ""));
        let foreseen =
            found[0].strip_prefix("settings: A member cannot start with these settings: ");
        assert!(logged.contains(foreseen.expect(&found[0])), "{flags}: {found:?}, but {logged}");
    }
}

/// All that is below `dir`, with the bytes of each regular file.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(contents(&path));
        }
        let bytes = if path.is_file() { fs::read(&path).unwrap() } else { Vec::new() };
        all.insert(path, bytes);
    }
    all
}

#[test]
fn refusals_with_a_file_journal_are_foreseen() {
    let machine = Machine::new();
    let root = machine.dir.path();
    for folder in ["etcd/member/wal", "restoring", "backups"] {
        fs::create_dir_all(root.join(folder)).unwrap();
    }
    fs::write(root.join("restoring").join(journal::stored::RESTORING), "").unwrap();
    let occupant = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = occupant.local_addr().unwrap();
    let archive = format!("--archive=file://{}/backups", root.display());

    let good = format!("m {archive} --listen-metrics-urls=unix://metrics:1");
    assert_eq!(machine.doctor(&good), [""; 0]);
    let member = machine.start(&good);
    assert_eq!(machine.doctor(&good), [""; 0], "beside the member");
    drop(member);
    assert_eq!(machine.doctor(&good), [""; 0], "after a crash");

    for (flags, cause) in [
        ("none --initial-cluster-state=existing", "holds no member"),
        ("etcd", "the data directory of an etcd"),
        ("restoring", "was interrupted"),
        (&format!("new {archive}/missing"), "the folder must exist"),
        (&format!("m {archive}/missing"), "the folder must exist"),
        (&format!("new {archive}"), "in use by another cluster"),
        ("new --log-outputs=no/such/log", "cannot open the log"),
        ("new --max-request-bytes=100000000", "does not fit"),
        ("new --encryption-config=missing", "--encryption-config"),
        ("new --audit-policy=missing", "missing"),
        (&format!("new --listen-metrics-urls=http://{}", machine.clients), "on the same url"),
        (&format!("m --listen-client-urls=http://{taken}"), "Address already in use"),
    ] {
        machine.refuses(flags, cause);
    }

    // A member starts without the archive that it has used before.
    fs::remove_dir_all(root.join("backups")).unwrap();
    assert_eq!(machine.doctor(&good), [""; 0]);
    machine.start_and_stop(&good);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn refusals_with_postgres_are_foreseen_and_not_taken_for_lost_entries() {
    let pair = Pair::start();
    let machine = Machine::new();
    let backups = machine.dir.path().join("backups");
    fs::create_dir(&backups).unwrap();
    let archive = format!("--archive=file://{}", backups.display());
    let journal = format!("--journal={}", pair.url());
    let [other, empty] = ["other", "empty"].map(|name| {
        pair.ask(0, &format!("CREATE DATABASE {name}"));
        let (server, rest) = journal.rsplit_once("/postgres").unwrap();
        format!("{server}/{name}{rest}")
    });

    let good = format!("m {journal} {archive}");
    assert_eq!(machine.doctor(&good), [""; 0]);
    assert_eq!(pair.ask(0, "SELECT to_regclass('meridian_log') IS NULL"), "t");
    let member = machine.start(&good);
    assert_eq!(machine.doctor(&good), [""; 0], "beside the member");
    member.signal("TERM");
    member.ended().said(0, &[]);
    machine.start_and_stop(&format!("neighbour {other}"));
    machine.start_and_stop("file");

    let typo = "--initial-cluster-token=typo";
    for (flags, cause) in [
        (format!("new {journal} {typo} --initial-cluster-state=existing"), "holds no cluster"),
        (format!("m {journal} {typo}"), "use the token it was created with"),
        (format!("m {other}"), "belongs to store"),
        (format!("m {empty}"), "Check --journal first"),
        (format!("m {journal} {archive}/missing"), "the folder must exist"),
        ("m".to_owned(), "belongs to a shared journal"),
        (format!("file {journal}"), "contains a file journal"),
    ] {
        machine.refuses(&flags, cause);
    }

    fs::remove_dir_all(&backups).unwrap();
    assert_eq!(machine.doctor(&good), [""; 0], "without the archive that it has used before");
    pair.ask(0, "DELETE FROM meridian_journal WHERE slot > 1");
    let found = machine.doctor(&good);
    assert!(found.len() == 1 && found[0].starts_with("lost-entries"), "{found:?}");
}
