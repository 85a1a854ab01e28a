//! Listens in on peer connections, to count how often members take the ways that only distance
//! opens. A run that never takes them says nothing about them.

use std::sync::Arc;

use engine::replication::{
    ConnectError, Hello, LeaderMessage, LeaseResponse, PeerConnection, Peers, Reach,
};
use futures::FutureExt;
use futures::future::BoxFuture;
use state::MemberId;
use tokio::sync::mpsc;

use crate::machine::net::Net;
use crate::runtime::counts::Counts;

/// Counts a message on the connection that began with `hello`.
pub(crate) fn count(counts: &mut Counts, hello: &Hello, message: &LeaderMessage) {
    let is_relay = hello.reach == Some(Reach::Relay);
    let counter = match message {
        LeaderMessage::Entry { .. } if is_relay => &mut counts.entries_relayed,
        LeaderMessage::Continues(_) if !is_relay => &mut counts.supplies,
        LeaderMessage::Confirmed { end: Some(_), .. } => &mut counts.reads_confirmed,
        LeaderMessage::Lease { response: LeaseResponse::Renewed(_), .. } => {
            &mut counts.renewals_confirmed
        }
        _ => return,
    };
    *counter += 1;
}

/// A member's network, with a tap on every connection that it opens.
pub(crate) struct Tap {
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) net: Net,
}

impl Peers for Tap {
    fn connect(
        &self,
        member: MemberId,
        peer_urls: Vec<String>,
        hello: Hello,
    ) -> BoxFuture<'static, Result<PeerConnection, ConnectError>> {
        let opening = self.peers.connect(member, peer_urls, hello);
        let net = self.net.clone();
        async move {
            let PeerConnection { to_leader, from_leader: mut received } = opening.await?;
            let (pass_on, from_leader) = mpsc::channel(1);
            tokio::spawn(async move {
                while let Some(message) = received.recv().await {
                    count(&mut net.0.lock().counts, &hello, &message);
                    if pass_on.send(message).await.is_err() {
                        return;
                    }
                }
            });
            Ok(PeerConnection { to_leader, from_leader })
        }
        .boxed()
    }
}
