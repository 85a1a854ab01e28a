//! The effect of flags, seen from outside the `meridian` binary. `../flags.txt` names the test of
//! each flag, here or elsewhere.

pub(crate) mod bucket;
mod connections;
mod logs;
mod member;
mod peers;
mod requests;
mod tls;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use wire::etcdserverpb as pb;

use crate::process::running::{Process, free_address, meridian};
use crate::support::{Client, soon};
use crate::tls::served::exchange;

/// A server in a working directory of its own, with the data directory `data`.
struct Started {
    process: Process,
    dir: TempDir,
}

impl Started {
    fn with(flags: &[&str]) -> Self {
        Self::in_dir(tempfile::tempdir().unwrap(), flags)
    }

    fn in_dir(dir: TempDir, flags: &[&str]) -> Self {
        let address = free_address();
        Self { process: Process::run(command(dir.path(), address, flags), address), dir }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    async fn client(&self) -> Client {
        self.process.client().await
    }

    /// `request` is a method and a path; each of `headers` ends with a line break.
    async fn http(&self, request: &str, headers: &str) -> String {
        let head = format!("{request} HTTP/1.1\r\n{headers}connection: close\r\n\r\n");
        String::from_utf8(exchange(self.process.address, head.as_bytes()).await).unwrap()
    }

    async fn metrics(&self) -> String {
        self.http("GET /metrics", "host: localhost\r\n").await
    }

    async fn members(&self) -> pb::MemberListResponse {
        let request = pb::MemberListRequest::default();
        self.client().await.call("/etcdserverpb.Cluster/MemberList", request).await.unwrap()
    }
}

/// A later flag replaces an earlier one, so `flags` can change the usual ones.
fn command(dir: &Path, address: SocketAddr, flags: &[&str]) -> Command {
    let mut command = meridian(Path::new("data"), address);
    command.current_dir(dir).args(flags);
    command
}

/// Polls until `holds` does.
async fn until(mut holds: impl AsyncFnMut() -> bool) {
    soon(async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

/// The output of `meridian status`, with single spaces in place of line breaks and padding.
async fn status(address: SocketAddr, flags: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.env_clear().args(["status", "--command-timeout=1m"]).args(flags);
    command.arg(address.to_string());

    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
}

async fn status_json(address: SocketAddr) -> serde_json::Value {
    serde_json::from_str(&status(address, &["-w", "json"]).await).unwrap()
}
