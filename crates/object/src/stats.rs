//! Counters for `/metrics`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A type of request, as object stores bill them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Reads an object or its header.
    Get,
    /// Writes an object.
    Put,
    /// Lists a prefix, with all its pages.
    List,
    /// Deletes an object.
    Delete,
}

impl Operation {
    /// Every operation.
    pub const ALL: [Self; 4] = [Self::Get, Self::Put, Self::List, Self::Delete];

    /// The value of the metric's label.
    #[must_use]
    pub const fn name(self) -> &'static str {
        ["get", "put", "list", "delete"][self as usize]
    }
}

/// The requests that one client of a bucket has sent.
#[derive(Debug, Default)]
pub struct Stats {
    /// The counters that all remote journals have.
    pub client: Arc<journal::remote::Stats>,
    requests: [AtomicU64; 4],
    failures: AtomicU64,
}

impl Stats {
    pub(crate) fn count_request(&self, operation: Operation) {
        self.requests[operation as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    /// Requests of one type, including failed ones.
    #[must_use]
    pub fn requests(&self, operation: Operation) -> u64 {
        self.requests[operation as usize].load(Ordering::Relaxed)
    }

    /// Requests that failed. A missing key and a failed condition are not failures.
    #[must_use]
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }
}
