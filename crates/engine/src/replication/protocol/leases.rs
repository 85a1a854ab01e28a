//! Routes lease requests to the leader's lease clock, and repeats them until they have a response.
//!
//! Unlike a command, such a request may be served any number of times: a second renewal only moves
//! the deadline once more. So after a broken connection or a new epoch, all are simply sent again.
//! Whether a response can be trusted is decided by the caller, in the crate's `leases.rs`.

use std::collections::BTreeMap;

use super::event::{Action, Step};
use crate::replication::message::{FollowerMessage, LeaseRequest, LeaseResponse};

/// The requests in flight to the leader. They share the connection's queue with commands and must
/// not fill it.
const MAX_IN_FLIGHT: usize = 512;

/// Where a lease request goes in the member's present role.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// To this member's own lease clock.
    Local,
    /// Over the peer connection.
    Leader,
    /// Nowhere until there is a connection.
    Wait,
    /// A renewal goes back to the caller, which then puts it into the journal. The local clock
    /// tells the remaining time, once the leader puts its renewals there too.
    Unreachable(Renewals),
}

/// Where the leader keeps the renewals that it takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Renewals {
    /// Only the first of each lease in an epoch goes into the journal.
    InMemory,
    InJournal,
}

/// The lease requests without a response, by id. They outlive connections and epochs.
#[derive(Default)]
pub(super) struct LeaseRequests {
    /// Those that a lease clock is working on.
    sent: BTreeMap<u64, LeaseRequest>,
    /// Those that have to be sent, for the first time or again.
    waiting: BTreeMap<u64, LeaseRequest>,
}

impl LeaseRequests {
    /// Sends a request along `route`, or keeps it for later.
    pub(super) fn add(
        &mut self,
        step: &mut Step<'_>,
        id: u64,
        request: LeaseRequest,
        route: Route,
    ) {
        let is_full = route == Route::Leader && self.sent.len() >= MAX_IN_FLIGHT;
        let route = match (route, request) {
            _ if is_full => Route::Wait,
            (Route::Unreachable(Renewals::InJournal), LeaseRequest::Remaining(_)) => Route::Local,
            (Route::Unreachable(Renewals::InMemory), LeaseRequest::Remaining(_)) => Route::Wait,
            _ => route,
        };
        match route {
            Route::Local => step.push(Action::ServeLease { id, request }),
            Route::Leader => {
                step.push(Action::SendToLeader(FollowerMessage::Lease { id, request }))
            }
            Route::Wait => {}
            Route::Unreachable(_) => {
                return step.push(Action::CompleteLease { id, response: LeaseResponse::Unknown });
            }
        }
        let requests = if route == Route::Wait { &mut self.waiting } else { &mut self.sent };
        requests.insert(id, request);
    }

    /// Completes a request. After [`LeaseResponse::Unknown`] it waits for the next retry instead.
    pub(super) fn response(
        &mut self,
        step: &mut Step<'_>,
        id: u64,
        response: &LeaseResponse,
        route: Route,
    ) {
        let Some(request) = self.sent.remove(&id) else { return };
        if *response == LeaseResponse::Unknown {
            self.waiting.insert(id, request);
        } else {
            step.push(Action::CompleteLease { id, response: response.clone() });

            // This response has made room for a request that had to wait.
            if route == Route::Leader
                && let Some((id, request)) = self.waiting.pop_first()
            {
                self.add(step, id, request, route);
            }
        }
    }

    /// Sends the waiting requests, if there is a way.
    pub(super) fn retry(&mut self, step: &mut Step<'_>, route: Route) {
        if route != Route::Wait {
            for (id, request) in std::mem::take(&mut self.waiting) {
                self.add(step, id, request, route);
            }
        }
    }

    /// Gives up on the responses to all sent requests. They wait for the next retry.
    pub(super) fn connection_closed(&mut self) {
        self.waiting.append(&mut self.sent);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty() && self.waiting.is_empty()
    }

    pub(super) fn cancel(&mut self, id: u64) {
        self.sent.remove(&id);
        self.waiting.remove(&id);
    }
}
