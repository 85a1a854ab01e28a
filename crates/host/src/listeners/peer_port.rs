//! The listeners for links. A host on files binds them only when it begins to leave those.

use config::{Config, HostSettings};
use parking_lot::Mutex;
use server::member::MemberError;
use server::serve::{Gate, Traffic};
use server::start::bind_listener;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::Links;
use crate::host::Host;

/// The port at which other hosts reach this one.
pub(crate) struct PeerPort {
    config: Config,
    /// See [`HostSettings::peer_problem`].
    problem: Option<String>,
    connections: usize,
    /// `None` until they are bound, and empty once they are served.
    gates: Mutex<Option<Vec<Gate>>>,
    bound: Notify,
}

impl PeerPort {
    /// A port that is not bound, and will take this many `connections`.
    pub(crate) fn new(settings: &HostSettings, connections: usize) -> Self {
        Self {
            config: settings.member.clone(),
            problem: settings.peer_problem.clone(),
            connections,
            gates: Mutex::default(),
            bound: Notify::new(),
        }
    }

    /// Binds the listeners, unless they are bound.
    pub(crate) fn bind(&self) -> Result<(), MemberError> {
        if let Some(problem) = &self.problem {
            return Err(MemberError::refused(format!("{problem}, and restart the host")));
        }
        let mut gates = self.gates.lock();
        if gates.is_none() {
            let listeners = self.config.listen_peer_urls.iter();
            let sockets = listeners.map(|listen| bind_listener(&self.config, listen));
            let sockets = sockets.collect::<Result<_, _>>()?;
            *gates = Some(Gate::of_each(sockets, Traffic::Peers, self.connections));
            self.bound.notify_one();
        }
        Ok(())
    }

    /// Accepts links for ever, from when the listeners are bound.
    pub(crate) async fn serve(&self, links: &Links, host: &Host) {
        self.bound.notified().await;
        let gates = self.gates.lock().as_mut().map(std::mem::take).unwrap_or_default();
        let accept = |gate| links.clone().accept(host.clone(), gate);
        gates.into_iter().map(accept).collect::<JoinSet<()>>().join_all().await;
    }
}
