//! Runs the importer's calls one after the other, and ends the wait for any of them at a signal.

use std::io::{self, IsTerminal};
use std::time::Duration;

use config::Url;
use prost::Message;
use remote::{Channel, Client, Failure, Remote};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::halt::Halt;

/// The importer's threads. Its steps are plain functions that block here, while the tasks that read
/// watches go on.
pub(super) struct Driver {
    pub(super) runtime: Runtime,
    interrupted: watch::Sender<bool>,
}

impl Driver {
    pub(super) fn new() -> io::Result<Self> {
        let runtime = Runtime::new()?;
        let interrupted = watch::Sender::new(false);

        // A terminal that closes must not leave the source fenced either. Without one, a handler
        // would undo `nohup`.
        let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
        kinds.extend(io::stderr().is_terminal().then(SignalKind::hangup));
        let entered = runtime.enter();
        for kind in kinds {
            let mut signals = signal(kind)?;
            let interrupted = interrupted.clone();
            runtime.spawn(async move {
                while signals.recv().await.is_some() {
                    interrupted.send_replace(true);
                }
            });
        }
        drop(entered);
        Ok(Self { runtime, interrupted })
    }

    pub(super) fn wait<T>(&self, work: impl Future<Output = T>) -> Result<T, Halt> {
        let mut interrupted = self.interrupted.subscribe();
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                _ = interrupted.wait_for(|it| *it) => Err(Halt::Interrupted),
                done = work => Ok(done),
            }
        })
    }

    pub(super) fn pause(&self, duration: Duration) -> Result<(), Halt> {
        self.wait(async { sleep(duration).await })
    }

    /// Lets calls run again after a signal, in order to tidy up. Another signal ends those too.
    pub(super) fn resume(&self) {
        self.interrupted.send_replace(false);
    }
}

/// A connection to one member of the source or of the store.
#[derive(Clone)]
pub(super) struct Link<'a> {
    pub(super) driver: &'a Driver,
    pub(super) url: Url,
    pub(super) channel: Channel,
    limit: Duration,
}

impl<'a> Link<'a> {
    /// Connects to the first endpoint that answers. `turn` says with which to begin, so that a
    /// member that answers and cannot work is not chosen for ever.
    pub(super) fn to_any(
        driver: &'a Driver,
        client: &Client<'_>,
        remote: &Remote,
        turn: usize,
    ) -> Result<Self, Halt> {
        let endpoints = &remote.endpoints;
        let mut failures = Vec::new();
        for url in endpoints.iter().cycle().skip(turn % endpoints.len()).take(endpoints.len()) {
            match driver.wait(client.open(url))? {
                Ok(channel) => return Ok(Self::new(driver, url, channel, remote)),
                Err(failure) => failures.push(format!("{url}: {failure}")),
            }
        }
        Err(Halt::Outage(failures.join("\n")))
    }

    pub(super) fn new(driver: &'a Driver, url: &Url, channel: Channel, remote: &Remote) -> Self {
        Self { driver, url: url.clone(), channel, limit: remote.command_timeout }
    }

    /// The same connection, for calls whose time grows with the store.
    pub(super) fn patient(&self) -> Self {
        Self { limit: self.limit * 20, ..self.clone() }
    }

    pub(super) async fn try_call<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, Failure> {
        let mut channel = self.channel.clone();
        let answer = timeout(self.limit, channel.unary(method, request)).await;
        answer.unwrap_or(Err(Failure::Late(self.limit)))
    }

    pub(super) fn call<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, Halt> {
        self.driver.wait(self.try_call(method, request))?.map_err(|it| self.failed(&it))
    }

    /// As [`Link::call`], with `None` if the server has no such method.
    pub(super) fn call_if_known<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<Option<R>, Halt> {
        match self.driver.wait(self.try_call(method, request))? {
            Ok(response) => Ok(Some(response)),
            Err(Failure::Status(wire::grpc::Code::Unimplemented, _)) => Ok(None),
            Err(failure) => Err(self.failed(&failure)),
        }
    }

    pub(super) fn failed(&self, failure: &Failure) -> Halt {
        Halt::of_call(&self.url, failure)
    }
}
