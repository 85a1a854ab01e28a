//! Starts `meridian` processes and observes their log, exit status and memory.

use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

pub(crate) use crate::ports::free_address;
use crate::support::Client;

const TIMEOUT: Duration = Duration::from_secs(60);

/// How a process ended.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) status: ExitStatus,
    /// The last line that it wrote to its log.
    pub(crate) last: String,
}

impl Ended {
    /// Asserts the exit code, and that the last log line contains all `words`.
    pub(crate) fn said(&self, code: i32, words: &[&str]) {
        assert_eq!(self.status.code(), Some(code), "{self:?}");
        for word in words {
            assert!(self.last.contains(word), "no {word:?} in {self:?}");
        }
    }
}

/// A running `meridian`, killed on drop.
pub(crate) struct Process {
    pub(crate) address: SocketAddr,
    child: Child,
    lines: std::sync::mpsc::Receiver<String>,
}

impl Process {
    /// Starts a server and waits until it is ready.
    pub(crate) fn start(data: &Path) -> Self {
        let address = free_address();
        Self::run(meridian(data, address), address)
    }

    /// Runs `command`, which listens on `address`, and waits until it is ready.
    pub(crate) fn run(command: Command, address: SocketAddr) -> Self {
        let process = Self::spawn(command, address);
        process.says(&["ready to serve client requests"]);
        process
    }

    /// Runs `command` without waiting.
    pub(crate) fn spawn(mut command: Command, address: SocketAddr) -> Self {
        let mut child = command.spawn().expect("the binary");
        let log = child.stderr.take().expect("piped");
        Self::logging_to(log, child, address)
    }

    /// Takes over a `child` whose log can be read from `log`.
    pub(crate) fn logging_to(
        log: impl Read + Send + 'static,
        child: Child,
        address: SocketAddr,
    ) -> Self {
        let (sender, lines) = std::sync::mpsc::channel();
        let log = BufReader::new(log);
        std::thread::spawn(move || {
            for line in log.lines().map_while(Result::ok) {
                // The test harness shows this only for a test that fails.
                eprintln!("{address} {line}");
                drop(sender.send(line));
            }
        });
        Self { address, child, lines }
    }

    /// Consumes the log up to the next line that contains all `words`.
    pub(crate) fn says(&self, words: &[&str]) -> String {
        let started = Instant::now();
        loop {
            let line = self.lines.recv_timeout((3 * TIMEOUT).saturating_sub(started.elapsed()));
            let line = line.unwrap_or_else(|_| panic!("no log line contains {words:?}"));
            if words.iter().all(|word| line.contains(word)) {
                return line;
            }
        }
    }

    pub(crate) async fn client(&self) -> Client {
        Client::of(self.address).await
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// The resident set size in bytes.
    pub(crate) fn resident(&self) -> u64 {
        let page = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let line = page.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a size");
        line.trim().trim_end_matches("kB").trim().parse::<u64>().expect("a number") << 10
    }

    /// Sends a signal, by its name.
    pub(crate) fn signal(&self, name: &str) {
        let id = self.child.id().to_string();
        let sent = Command::new("sh").args(["-c", &format!("kill -{name} {id}")]).status();
        assert!(sent.expect("a shell").success());
    }

    /// Waits for the process to exit.
    pub(crate) fn ended(mut self) -> Ended {
        let status = wait(&mut self.child);
        let last = self.lines.iter().filter(|line| !line.trim().is_empty()).last();
        Ended { status, last: last.unwrap_or_default() }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn wait(child: &mut Child) -> ExitStatus {
    let started = Instant::now();
    loop {
        if let Some(status) = child.try_wait().expect("a child") {
            return status;
        }
        if started.elapsed() > TIMEOUT {
            drop(child.kill());
            panic!("the process did not exit");
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The binary with its usual flags; more can be added.
pub(crate) fn meridian(data: &Path, address: SocketAddr) -> Command {
    let url = format!("http://{address}");
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.arg("--data-dir").arg(data);
    command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    command
}

/// Runs a command that is expected to exit.
pub(crate) fn run(mut command: Command) -> Ended {
    let mut child = command.spawn().expect("the binary");
    let log = BufReader::new(child.stderr.take().expect("piped"));
    let reader = std::thread::spawn(move || {
        let lines = log.lines().map_while(Result::ok);
        lines.filter(|line| !line.trim().is_empty()).last().unwrap_or_default()
    });
    let status = wait(&mut child);
    Ended { status, last: reader.join().expect("a reader") }
}
