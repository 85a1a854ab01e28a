//! A primary and an asynchronous standby of it, made for one test from the PostgreSQL that is
//! installed here. The tests that need them are ignored, and `.ci/postgres` runs them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::ports::free_address;

/// How long a server may take for anything.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A primary and its standby. Dropping the pair stops both. A failed test leaves their files.
pub(crate) struct Pair {
    programs: PathBuf,
    dir: tempfile::TempDir,
    pub(crate) ports: [u16; 2],
}

/// The folder with the newest server's programs.
fn programs() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?;
    let folders = versions.filter_map(|version| Some(version.ok()?.path().join("bin")));
    folders.filter(|folder| folder.join("postgres").exists()).max()
}

/// Returns true for root, as which PostgreSQL refuses to run.
fn is_root() -> bool {
    let id = Command::new("id").arg("-u").output().expect("id");
    id.stdout == b"0\n"
}

impl Pair {
    /// Starts both.
    pub(crate) fn start() -> Self {
        let programs = programs().expect("PostgreSQL must be installed; .ci/postgres does that");
        let dir = tempfile::tempdir().expect("a directory");
        if is_root() {
            let owned = Command::new("chown").arg("postgres").arg(dir.path()).status();
            assert!(owned.expect("chown").success());
        }
        let ports = [free_address().port(), free_address().port()];
        let pair = Self { programs, dir, ports };
        let [primary, standby] = [pair.data(0), pair.data(1)];
        pair.run(
            "initdb",
            &["-D", &primary, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-sync"],
        );
        pair.launch(0);
        let port = pair.ports[0].to_string();
        let source = ["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-c", "fast"];
        pair.run("pg_basebackup", &[&source[..], &["-D", &standby, "-R", "--no-sync"]].concat());
        pair.launch(1);
        pair
    }

    fn data(&self, server: usize) -> String {
        self.dir.path().join(["primary", "standby"][server]).display().to_string()
    }

    /// One of PostgreSQL's programs, as a user who may run it.
    fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let program = self.programs.join(program);
        let mut command = if is_root() {
            let mut command = Command::new("setpriv");
            command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups", "--"]);
            command.arg(program);
            command
        } else {
            Command::new(program)
        };
        command.args(arguments).current_dir(self.dir.path()).stdin(Stdio::null());
        command
    }

    fn run(&self, program: &str, arguments: &[&str]) -> String {
        // To a file: the server that pg_ctl starts keeps a pipe open.
        let said = self.dir.path().join("said");
        let file = fs::File::create(&said).expect("a file");
        let mut command = self.command(program, arguments);
        let status = command.stderr(file.try_clone().expect("a file")).stdout(file).status();
        let text = fs::read_to_string(&said).unwrap_or_default();
        assert!(status.expect(program).success(), "{program} {arguments:?}: {text}{}", self.logs());
        text
    }

    /// The logs of both servers.
    fn logs(&self) -> String {
        let log = |server| fs::read_to_string(format!("{}.log", self.data(server)));
        [0, 1].map(|server| log(server).unwrap_or_default()).join("\n")
    }

    /// Starts the primary (0) or the standby (1).
    pub(crate) fn launch(&self, server: usize) {
        let folder = Path::new(self.dir.path()).display();
        let port = self.ports[server];
        let options = format!("-p {port} -c listen_addresses=127.0.0.1 -k {folder}");
        let log = format!("{}.log", self.data(server));
        self.run("pg_ctl", &["-D", &self.data(server), "-l", &log, "-o", &options, "-w", "start"]);
    }

    /// Runs a statement on the primary (0) or the standby (1) and returns its output.
    pub(crate) fn ask(&self, server: usize, statement: &str) -> String {
        let port = self.ports[server].to_string();
        let server = ["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-d", "postgres"];
        self.run("psql", &[&server[..], &["-XtAc", statement]].concat()).trim().to_owned()
    }

    /// Runs a file of `pg_dump` on the primary.
    #[allow(dead_code, reason = "shared with other tests")]
    pub(crate) fn load(&self, dump: &Path) {
        let mut psql = self.command("psql", &["-X", "-v", "ON_ERROR_STOP=1", &self.url()]);
        let output = psql.stdin(fs::File::open(dump).expect("a dump")).output().expect("psql");
        assert!(output.status.success(), "{output:?}");
    }

    /// The address that names both, as clients with a failover do.
    pub(crate) fn url(&self) -> String {
        let [primary, standby] = self.ports;
        format!(
            "postgres://postgres@127.0.0.1:{primary},127.0.0.1:{standby}/postgres?sslmode=disable"
        )
    }

    /// Waits until the standby has all that the primary has, and cuts it off from there.
    pub(crate) fn detach_standby(&self) {
        let end = self.ask(0, "SELECT pg_current_wal_flush_lsn()");
        self.until(1, &format!("SELECT pg_last_wal_replay_lsn() >= '{end}'"));
        self.ask(1, "ALTER SYSTEM SET primary_conninfo = ''");
        self.ask(1, "SELECT pg_reload_conf()");
        self.until(1, "SELECT count(*) = 0 FROM pg_stat_wal_receiver");
    }

    /// Waits until a query on the primary (0) or the standby (1) returns true.
    pub(crate) fn until(&self, server: usize, question: &str) {
        let began = Instant::now();
        while self.ask(server, question) != "t" {
            assert!(began.elapsed() < TIMEOUT, "{question}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Kills the primary and promotes the standby.
    pub(crate) fn fail_over(&self) {
        self.kill_primary();
        self.promote();
    }

    /// Shuts the primary down in order, and promotes the standby.
    #[allow(dead_code, reason = "shared with other tests")]
    pub(crate) fn switch_over(&self) {
        self.run("pg_ctl", &["-D", &self.data(0), "-m", "fast", "-w", "stop"]);
        self.promote();
    }

    /// Promotes the standby, whether or not the primary runs.
    pub(crate) fn promote(&self) {
        self.run("pg_ctl", &["-D", &self.data(1), "-w", "promote"]);
    }

    #[allow(dead_code, reason = "shared with other tests")]
    pub(crate) fn restart_primary(&self) {
        self.run("pg_ctl", &["-D", &self.data(0), "-m", "fast", "-w", "stop"]);
        self.launch(0);
    }

    pub(crate) fn kill_primary(&self) {
        self.run("pg_ctl", &["-D", &self.data(0), "-m", "immediate", "-w", "stop"]);
    }

    /// Receives the log from the primary (0) or the standby (1) under this name, until the
    /// connection is ended.
    #[allow(dead_code, reason = "shared with other tests")]
    pub(crate) fn follow(&self, server: usize, name: &str) -> std::process::Child {
        let port = self.ports[server];
        let source = format!("host=127.0.0.1 port={port} user=postgres application_name={name}");
        let mut receiver = self.command("pg_receivewal", &["--no-loop", "-D", ".", "-d", &source]);
        let receiver = receiver.stderr(Stdio::null()).spawn().expect("pg_receivewal");
        let named = format!("application_name = '{name}'");
        self.until(server, &format!("SELECT count(*) = 1 FROM pg_stat_replication WHERE {named}"));
        receiver
    }

    /// Runs a statement on the primary, in a transaction that stays open until its session is
    /// ended. That session waits for the event `PgSleep`.
    #[allow(dead_code, reason = "shared with other tests")]
    pub(crate) fn leave_open(&self, statement: &str) -> std::process::Child {
        let port = self.ports[0].to_string();
        let script = format!("{statement}; SELECT pg_sleep(600)");
        let arguments = ["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-Xc", &script];
        let mut psql = self.command("psql", &arguments);
        let session = psql.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("psql");
        self.until(0, "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
        session
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        for server in [0, 1] {
            let data = self.data(server);
            let mut stop = self.command("pg_ctl", &["-D", &data, "-m", "immediate", "-w", "stop"]);
            // The server may already have stopped.
            drop(stop.stdout(Stdio::null()).stderr(Stdio::null()).status());
        }
        self.dir.disable_cleanup(std::thread::panicking());
    }
}
