//! The processes that run, and the ways from one to another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::{fmt, io};

use account::Name;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use grpc::ByteStream;
use host::Host;
use host::life::history::keeps_lost_entries;
use host::life::jobs::Progress;
use host::life::{Hosts, Life};
use parking_lot::Mutex;
use server::hosted::Site;
use tokio::runtime::Handle;

const PIPE_BYTES: usize = 64 << 10;

/// A process that has opened its data directory.
#[derive(Clone)]
pub(super) struct Running {
    pub(super) host: Host,
    pub(super) site: Arc<Site>,
    pub(super) life: Arc<Life>,
    pub(super) runtime: Handle,
}

/// Those processes, by the names of their hosts.
#[derive(Default)]
pub(super) struct Network(Mutex<BTreeMap<String, Running>>);

impl Network {
    pub(super) fn join(&self, running: Running) {
        self.0.lock().insert(running.host.name().to_owned(), running);
    }

    pub(super) fn leave(&self, host: &str) -> Option<Running> {
        self.0.lock().remove(host)
    }

    pub(super) fn get(&self, host: &str) -> Option<Running> {
        self.0.lock().get(host).cloned()
    }

    pub(super) fn all(&self) -> Vec<Running> {
        self.0.lock().values().cloned().collect()
    }
}

impl peers::Network for Network {
    fn connect(&self, host: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn ByteStream>>> {
        let Some(Running { host, runtime, .. }) = self.get(host) else {
            return ready(Err(io::ErrorKind::ConnectionRefused.into())).boxed();
        };
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        runtime.spawn(async move { host.serve_link(Box::new(theirs)).await });
        ready(Ok(Box::new(ours) as Box<dyn ByteStream>)).boxed()
    }
}

impl Hosts for Network {
    fn progress<'a>(
        &'a self,
        account: &'a Name,
    ) -> BoxFuture<'a, BTreeMap<String, Option<Progress>>> {
        let answer = |Running { host, life, .. }| {
            let keeps_lost_entries = keeps_lost_entries(&life, account);
            let progress = Progress { job: life.job_of(account), keeps_lost_entries };
            (host.name().to_owned(), Some(progress))
        };
        ready(self.all().into_iter().map(answer).collect()).boxed()
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a simulated network")
    }
}
