//! The state of a run, on which faults and checks work.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tempfile::TempDir;

use super::schedule::Nemesis;
use crate::clients::filler::Stage;
use crate::clients::workload::Workload;
use crate::machine::database::Database;
use crate::machine::databases::Databases;
use crate::machine::net::Net;
use crate::machine::volume::Volume;
use crate::member::machine::Member;
use crate::member::server::ServerConfig;
use crate::member::single::SingleServer;
use crate::plan::{Deployment, Plan};
use crate::runtime::host::Host;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::Nanos;

/// The members, their clients and all that lies between them.
pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) net: Net,
    /// The one of `databases` that has the store at present.
    pub(crate) database: Arc<Mutex<Database>>,
    pub(crate) databases: Databases,
    /// Decides the scheduling order.
    pub(crate) rng: Rng,
    pub(crate) members: Vec<Member>,
    pub(crate) clients: Host,
    pub(crate) workload: Workload,
    pub(crate) nemesis: Nemesis,
    pub(crate) findings: Vec<String>,
    /// Contains the data directories of all members.
    pub(crate) folder: TempDir,
    pub(crate) server_config: ServerConfig,
    pub(crate) kind: Deployment,
    /// The number of clients that only hold leases.
    pub(crate) lease_holders: u8,
    pub(crate) has_regions: bool,
    /// Bits flip often. A single server has flips only then.
    pub(crate) flips_bits: bool,
    pub(crate) flips: Vec<Flip>,
    /// The progress of the client that fills the disk or the memory, if there is one.
    pub(crate) filler: Option<Arc<Mutex<Stage>>>,
}

impl World {
    pub(crate) fn now(&self) -> Nanos {
        self.net.0.lock().now
    }

    pub(crate) fn record(&self, node: Node, what: fmt::Arguments<'_>) {
        self.net.0.lock().trace.record(node, what);
    }

    /// The server of a run on the file journal.
    pub(crate) fn single(&self) -> Option<&SingleServer> {
        self.members[0].spec.single.as_ref()
    }

    /// The volume of a run that fills the disk or the memory.
    pub(crate) fn volume(&self) -> Option<&Volume> {
        self.single()?.volume.as_ref()
    }

    /// Returns true if the server rightly refused to start after its disk lost synced data, which
    /// ends the run.
    pub(crate) fn is_refused(&self) -> bool {
        self.single().is_some_and(SingleServer::is_refused)
    }
}

/// A bit that was flipped.
pub(crate) struct Flip {
    pub(crate) path: PathBuf,
    pub(crate) offset: u64,
    pub(crate) before: u8,
    pub(crate) after: u8,
}
