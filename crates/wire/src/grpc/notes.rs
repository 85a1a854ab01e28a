//! What a status notes for the server that has made it. None of this is sent to the client.

/// What the clients of an account may learn of a status. They share the process, the disk and the
/// database with others, so a message that can quote those is replaced by a fixed one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disclosure {
    /// The message itself, which is fixed or speaks only of the request.
    Message,
    /// That the request has failed on the host.
    HostFailure,
    /// That the account cannot use its storage.
    StorageOutage,
    /// That a value cannot be read.
    UnreadableValue,
    /// That the request has taken effect, and a value of its response cannot be read.
    LostResponse,
}

impl Disclosure {
    /// What those clients get instead of the message; `None` if they get the message.
    #[must_use]
    pub const fn substitute(self) -> Option<&'static str> {
        Some(match self {
            Self::Message => return None,
            Self::HostFailure => {
                "meridian: the request has failed on the host; the service's operator sees why"
            }
            Self::StorageOutage => {
                "etcdserver: no leader (the account cannot use its storage at present)"
            }
            Self::UnreadableValue => {
                "meridian: a value cannot be read; the service's operator sees why"
            }
            Self::LostResponse => {
                "meridian: a value cannot be read at present; the request has taken effect; only \
                 its response is lost"
            }
        })
    }
}

/// A limit that ends calls which are correct in themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// The commands that wait for the journal, or the large requests that are being received.
    Queue,
    /// The passwords that wait to be checked, or the tokens in use.
    Logins,
    /// The snapshots in progress.
    Snapshots,
    /// The old data that slow readers keep from being freed.
    HeldViews,
    /// The memory for a single request.
    RequestMemory,
    /// The level of the cluster.
    Level,
    /// Any other limit with the code RESOURCE_EXHAUSTED, so that a new one is not overlooked.
    Other,
}
