//! Gives a member from [`Member::open`] a journal that can move, between databases that its owner
//! supplies. The simulation runs the real moves in this way.

use std::fs::File;
use std::sync::Arc;

use config::Config;
use observe::store::StoreMetrics;
use offline::data_dir::{DataDir, unusable};
use peers::Dialer;
use services::Mover;

use super::{Movable, Moves, Switch, after_moves, check_arrival};
use crate::member::{DirectoryLock, Member};
use crate::start::journal::Context;
use crate::start::{Clients, StartError, Supplier, backend};

/// The journal of a member that is starting. It is closed when this, or the member, is dropped.
pub struct SuppliedJournal {
    switch: Arc<Switch>,
    config: Config,
    lock: DirectoryLock,
}

impl SuppliedJournal {
    /// Opens the shared journal that `config` names, or the one to which its data directory knows
    /// the store to have moved. The caller keeps other processes out of that directory.
    ///
    /// # Errors
    /// As a server's start. If the journal is sealed, the next call opens its successor.
    pub async fn open(
        config: &Config,
        supplier: Arc<dyn Supplier>,
        store: Arc<StoreMetrics>,
    ) -> Result<Self, StartError> {
        let config = after_moves(config)?;
        let dir = &config.data_dir;
        DataDir::at(dir).create()?;
        // A switch that holds no file would take the directory's lock at the first move.
        let unlocked = File::open(dir).map_err(|error| unusable(dir, &error))?;

        let clients = Clients { supplier: Some(supplier), ..Clients::default() };
        let context = Context { clients, ..Context::of_command(store) };
        let mut opened = backend::open(&config, context.clone()).await?;
        let switch = Switch::wrap(&mut opened, &config, context, Some(unlocked));
        let lock = switch.lock();
        check_arrival(&switch, &config, None).await?;
        Ok(Self { switch, config, lock })
    }

    /// Makes this the journal, the objects and the database of an engine.
    pub fn put_into(&self, parts: &mut engine::Parts) {
        parts.journal = Arc::<Switch>::clone(&self.switch);
        parts.options.database = Some(Arc::<Switch>::clone(&self.switch));
        if let Some(cluster) = &mut parts.cluster {
            cluster.objects = Arc::<Switch>::clone(&self.switch);
        }
    }

    /// Lets the member with that engine take part in moves. The result begins one.
    pub fn hand_over(self, member: &mut Member, dialer: Dialer) -> Arc<dyn Mover> {
        let Self { switch, config, lock } = self;
        let journal = Arc::<Switch>::downgrade(&switch);
        let movable =
            Movable { switch, config, tenancy: None, store_id: None, journal, held: None };

        let services = member.serving.services.clone();
        let mover: Arc<dyn Mover> = Moves::start(movable, dialer, &services, member);
        member.serving.services = services.with_mover(Some(Arc::clone(&mover)));
        member.extras.lock = Some(lock);
        mover
    }
}
