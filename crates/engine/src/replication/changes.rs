//! The log lines about members that come, go and lead (`docs/reference/output.md`).
//!
//! Where etcd has a line for the same thing, its message and the names of its fields are used,
//! because installers and alerts match on them. The names of members are added.

use std::time::Duration;

use state::{Epoch, Member, MemberId};

/// etcd's words for a member that must not run any more.
pub(super) const REMOVED: &str = "the member has been permanently removed from the cluster";

/// A member's id and its name, which is empty until it has started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Named {
    pub(super) id: MemberId,
    pub(super) name: String,
}

/// Something that the log tells once.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// The list of members has changed.
    Listed(MemberId, Member, Listing),
    /// The connection to this member has changed.
    Linked(Named, Linking),
    /// An epoch has begun, or this member has started in it.
    Leads { leader: Named, previous: Option<Named>, epoch: Epoch },
}

/// What has happened to a member's place in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listing {
    Added,
    /// A new process runs as the member.
    Started,
    Promoted,
    /// It has other peer URLs.
    Updated,
    /// It is off the list, and may join again.
    Retired,
    Removed,
}

/// What has happened between a leader and one of its followers, seen from either end. An `error`
/// tells why a follower's last attempt to connect has failed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Linking {
    /// `absence` is for how long the member was reported as away.
    Connected { absence: Option<Duration> },
    /// The connection has ended without notice, and no new one has opened.
    Lost { error: Option<String> },
    /// The member has announced its stop, and closed the connection.
    Left,
    /// No connection has opened in this epoch.
    Missing { error: Option<String> },
    /// The last leader has handed over and gone, as one does that stops.
    HandedOver,
}

impl Change {
    /// Writes the line of the member `local`.
    pub(super) fn log(&self, local: MemberId) {
        match self {
            Self::Listed(id, member, listing) => log_listing(local, *id, member, *listing),
            Self::Linked(peer, linking) => log_linking(local, peer, linking),
            Self::Leads { leader, previous, epoch } => tracing::info!(
                "leader-name" = leader.name,
                "leader-id" = %leader.id,
                "previous-leader-name" = previous.as_ref().map(|it| it.name.as_str()),
                "previous-leader-id" = previous.as_ref().map(|it| it.id.to_string()),
                %epoch,
                "{} member is the leader",
                if leader.id == local { "this" } else { "another" }
            ),
        }
    }
}

fn log_listing(local: MemberId, id: MemberId, member: &Member, listing: Listing) {
    let name = member.name.as_str();
    let peer_urls = member.peer_urls.join(",");
    match listing {
        Listing::Added => tracing::info!(
            "added-peer-name" = name,
            "added-peer-id" = %id,
            "added-peer-peer-urls" = peer_urls,
            "added-peer-is-learner" = member.learner,
            "local-member-id" = %local,
            "added member"
        ),
        Listing::Started => tracing::info!(
            "remote-peer-name" = name,
            "remote-peer-id" = %id,
            "remote-peer-client-urls" = member.client_urls.join(","),
            "local-member-id" = %local,
            "remote peer has started"
        ),
        Listing::Promoted => tracing::info!(
            "promoted-member-name" = name,
            "promoted-member-id" = %id,
            "local-member-id" = %local,
            "promote member"
        ),
        Listing::Updated => tracing::info!(
            "updated-remote-peer-name" = name,
            "updated-remote-peer-id" = %id,
            "updated-remote-peer-urls" = peer_urls,
            "local-member-id" = %local,
            "updated member"
        ),
        Listing::Retired => tracing::info!(
            "retired-member-name" = name,
            "retired-member-id" = %id,
            "local-member-id" = %local,
            "retired member"
        ),
        Listing::Removed => tracing::info!(
            "removed-remote-peer-name" = name,
            "removed-remote-peer-id" = %id,
            "removed-remote-peer-urls" = peer_urls,
            "local-member-id" = %local,
            "removed member"
        ),
    }
}

fn log_linking(local: MemberId, peer: &Named, linking: &Linking) {
    /// Logs a line with the fields that name both ends.
    macro_rules! log {
        ($level:ident, $($rest:tt)*) => {
            tracing::$level!(
                "remote-peer-name" = peer.name,
                "remote-peer-id" = %peer.id,
                "local-member-id" = %local,
                $($rest)*
            )
        };
    }

    match linking {
        Linking::Connected { absence } => log!(
            info,
            "back-after" = absence.map(|absence| format!("{:.1}s", absence.as_secs_f64())),
            "established TCP streaming connection with remote peer"
        ),
        Linking::Lost { error } => {
            log!(warn, error = error.as_deref(), "lost TCP streaming connection with remote peer")
        }
        Linking::Left => log!(info, "remote peer has shut down"),
        Linking::Missing { error } => {
            log!(warn, error = error.as_deref(), "remote peer is not connected")
        }
        Linking::HandedOver => log!(info, "remote peer has handed over and is not connected"),
    }
}

/// Logs, as etcd does, that the member `local` has found its own removal.
pub(super) fn log_own_removal(local: MemberId) {
    tracing::warn!(member = %local, error = REMOVED, "server error");
    tracing::warn!("data-dir used by this member must be removed");
}
