//! Members that share a journal in a bucket.

use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use super::rollback::program;
use super::running::{Ended, Process, free_address, meridian, run};
use crate::flags::bucket::Bucket;
use crate::support::everything;

/// A bucket and a folder for data directories.
pub(super) struct Site {
    pub(super) bucket: Bucket,
    pub(super) folder: TempDir,
}

/// One start of a member, at addresses of its own. A later flag replaces an earlier one.
pub(super) struct Start {
    pub(super) command: Command,
    pub(super) address: std::net::SocketAddr,
    pub(super) peer_url: String,
}

impl Site {
    pub(super) async fn new() -> Self {
        Self { bucket: Bucket::start().await, folder: tempfile::tempdir().unwrap() }
    }

    pub(super) fn dir(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The flag for the journal under another prefix than the usual `log`.
    pub(super) fn journal(&self, prefix: &str) -> String {
        self.bucket.member_flags("", "")[0].replace("/log?", &format!("/{prefix}?"))
    }

    pub(super) fn member(&self, name: &str) -> Start {
        self.member_at(name, format!("http://{}", free_address()))
    }

    pub(super) fn member_at(&self, name: &str, peer_url: String) -> Start {
        let address = free_address();
        let mut command = meridian(&self.dir(name), address);
        command.args(self.bucket.member_flags(name, &peer_url));
        Start { command, address, peer_url }
    }

    /// Starts the member `a`, and writes one key.
    pub(super) async fn found(&self, flags: &[&str]) -> Process {
        let member = self.member("a").with(flags).serve();
        member.client().await.put("key", "value").await;
        member
    }
}

impl Start {
    pub(super) fn with(mut self, flags: &[&str]) -> Self {
        self.command.args(flags);
        self
    }

    /// Adds an `--initial-cluster` with only this member.
    pub(super) fn alone(self, name: &str) -> Self {
        let flag = format!("--initial-cluster={name}={}", self.peer_url);
        self.with(&[&flag])
    }

    pub(super) fn serve(self) -> Process {
        Process::run(self.command, self.address)
    }

    /// Runs `meridian repair` with these flags instead.
    pub(super) fn repair(self, keep: &str) -> Ended {
        let mut repair = Command::new(env!("CARGO_BIN_EXE_meridian"));
        repair.args(["repair", keep]).args(self.command.get_args());
        repair.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::piped());
        run(repair)
    }

    /// Runs `meridian recover` with these flags instead. Returns the exit code and all output.
    pub(super) fn recover(self, flags: &str) -> (i32, String) {
        let of_member = self.command.get_args().map(|it| it.to_str().unwrap());
        program(&format!("recover {flags} {}", shlex::try_join(of_member).unwrap()))
    }

    pub(super) fn end(self) -> Ended {
        run(self.command)
    }
}

pub(super) async fn keys(member: &Process) -> i64 {
    member.client().await.range(everything()).await.unwrap().count
}
