//! The page of a subcommand. It shows the command's progress and no stored data.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use boxed::boxed;
use config::{Listen, ListenAddress};
use futures::future::BoxFuture;
use grpc::{Peer, Status};
use observe::jobs::Jobs;
use serde::Serialize;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use super::call::{UNKNOWN_CALL, to_json};
use super::jobs::{self, JobJson};
use super::site::{Api, Call, serve_connection};

const MAX_CONNECTIONS: usize = 64;
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// Time for an open page, which polls twice a second, to fetch the last state.
const LINGER: Duration = Duration::from_millis(1500);

/// Serves the page on a thread of its own until it is dropped. If a browser has opened the page,
/// dropping blocks for a moment.
pub struct CommandPage {
    progress: Arc<Progress>,
    _runtime: Runtime,
}

/// The reason why a [`CommandPage`] could not start.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PageError(String);

struct Progress {
    command: &'static str,
    jobs: Jobs,
    watched: AtomicBool,
    ended: AtomicBool,
}

#[derive(Serialize)]
struct Session {
    /// The subcommand.
    name: &'static str,
    /// Always true. It tells the page to show only the progress.
    command: bool,
}

#[derive(Serialize)]
struct Report {
    /// The command is about to exit.
    ended: bool,
    jobs: Vec<JobJson>,
}

impl CommandPage {
    /// Fails if an address cannot be bound.
    pub fn start(
        command: &'static str,
        listens: &[Listen],
        jobs: &Jobs,
    ) -> Result<Self, PageError> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime =
            runtime.map_err(|error| PageError(format!("cannot start threads: {error}")))?;
        let (watched, ended) = Default::default();
        let progress = Arc::new(Progress { command, jobs: jobs.clone(), watched, ended });
        for Listen { url, address } in listens {
            let bound = match address {
                ListenAddress::Tcp(address) => runtime.block_on(TcpListener::bind(address)),
                ListenAddress::Unix(_) => Err(io::ErrorKind::Unsupported.into()),
            };
            let failed =
                |error| PageError(format!("cannot listen on {url}: {error}; choose another port"));
            runtime
                .spawn(serve_listener(bound.map_err(failed)?, Arc::<Progress>::clone(&progress)));
        }
        Ok(Self { progress, _runtime: runtime })
    }
}

impl Drop for CommandPage {
    fn drop(&mut self) {
        self.progress.ended.store(true, SeqCst);
        if self.progress.watched.load(SeqCst) {
            std::thread::sleep(LINGER);
        }
    }
}

/// Serves the page of a subcommand without TLS. Never completes; dropping it closes the
/// connections.
#[boxed]
pub async fn serve_listener(listener: TcpListener, api: Arc<dyn Api>) {
    let mut connections = JoinSet::new();
    loop {
        if connections.len() >= MAX_CONNECTIONS {
            connections.join_next().await;
        }
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let api = Arc::clone(&api);
        let never = std::future::pending();
        connections.spawn(async move {
            serve_connection(&*api, Box::new(stream), Peer::default(), false, Box::pin(never))
                .await;
        });
    }
}

impl Api for Progress {
    fn hosts(&self) -> &[String] {
        &[]
    }

    fn call(&self, call: Call) -> BoxFuture<'_, Result<Value, Status>> {
        self.watched.store(true, SeqCst);
        Box::pin(std::future::ready(match call.name.as_str() {
            "session" => Ok(to_json(&Session { name: self.command, command: true })),
            "progress" => Ok(to_json(&Report {
                ended: self.ended.load(SeqCst),
                jobs: jobs::describe(&self.jobs),
            })),
            _ => Err(UNKNOWN_CALL),
        }))
    }
}
