//! The real disk, with syncs that fail or panic on request.

use std::io;
use std::sync::Arc;

use journal::file::{Disk, DiskFaults, FaultyDisk, Operation, RealDisk};
use parking_lot::Mutex;

#[derive(Clone, Copy, Default)]
pub(super) enum Syncs {
    #[default]
    Work,
    Fail,
    Panic,
}

#[derive(Default)]
pub(super) struct Breaker {
    pub(super) syncs: Mutex<Syncs>,
}

impl Breaker {
    pub(super) fn disk(self: &Arc<Self>) -> Arc<dyn Disk> {
        Arc::new(FaultyDisk::new(RealDisk, self.clone()))
    }
}

impl DiskFaults for Breaker {
    fn check(&self, operation: Operation<'_>) -> io::Result<()> {
        let syncs = *self.syncs.lock();
        match (operation, syncs) {
            (Operation::Sync, Syncs::Fail) => Err(io::Error::other("the disk is on fire")),
            (Operation::Sync, Syncs::Panic) => panic!("a bug below the journal"),
            _ => Ok(()),
        }
    }
}
