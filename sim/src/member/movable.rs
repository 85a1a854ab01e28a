//! What a member needs to open a journal that moves: its flags, and clients of any database.

use std::path::Path;
use std::sync::Arc;

use config::{Config, JournalPlace, Parsed};
use futures::future::{BoxFuture, ready};
use journal::{FailureSignal, JournalError};
use parking_lot::Mutex;
use server::start::{Supplied, Supplier};

use crate::machine::addresses::CLUSTER;
use crate::machine::database::Database;
use crate::machine::databases::{Databases, address};
use crate::machine::journal::{SimJournal, SimObjects};
use crate::machine::net::Net;
use crate::runtime::node::Node;

/// Makes one member's clients of the databases.
pub(super) struct Clients {
    pub(super) node: Node,
    pub(super) net: Net,
    pub(super) databases: Databases,
}

impl Clients {
    fn database(&self, place: &JournalPlace) -> &Arc<Mutex<Database>> {
        self.databases.at(&place.to_string())
    }
}

impl Supplier for Clients {
    fn open<'a>(
        &'a self,
        place: &'a JournalPlace,
        _: FailureSignal,
    ) -> BoxFuture<'a, Result<Supplied, JournalError>> {
        let mut journal = SimJournal::new(self.node, &self.net, self.database(place));
        journal.databases = Some(self.databases.clone());
        let database = Arc::clone(self.database(place));
        let objects = Arc::new(SimObjects { node: self.node, net: self.net.clone(), database });
        Box::pin(ready(Ok(Supplied { journal: Arc::new(journal), objects, database: None })))
    }
}

/// The configuration of a member whose `--journal` names the database with this number.
pub(super) fn config_of(node: Node, database: usize, folder: &Path) -> Config {
    let arguments = [
        "meridian".to_owned(),
        format!("--journal={}", address(database)),
        format!("--name={node}"),
        format!("--data-dir={}", folder.display()),
    ];
    let mut config =
        match config::from_process(arguments.map(Into::into), [], |_| Ok(String::new())) {
            Parsed::Serve(config, _) => *config,
            other => panic!("the flags of a simulated member are refused: {other:?}"),
        };
    config.identity.cluster_id = CLUSTER;
    config
}
