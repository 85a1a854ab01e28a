//! Decides whether this host may use the target of its service's move.
//!
//! A copy of the catalogue from the middle of a move names that target too, and in another
//! container it has the address at which the move began. So a host that has not taken part in the
//! beginning asks those that use the target, as for a named backend. Once the catalogue has
//! arrived there, nobody need answer: a catalogue that is still elsewhere is a copy.

use std::sync::Arc;

use config::backends::JournalAddress;
use journal::Objects;
use tokio::sync::OnceCell;

use super::application::{self, Admission, Application};
use super::{Backends, NEXT_BACKEND, open_without_member};
use crate::hosted::tenant::{self, StoreName};
use crate::start::moves::unfinished_move;
use crate::start::{Clients, StartError};

/// The target of one move, as far as this host has dealt with it.
#[derive(Default)]
pub(super) struct Target {
    address: String,
    application: Application,
    admission: OnceCell<Admission>,
    /// Those beside the journal that is reserved for the catalogue.
    objects: OnceCell<Arc<dyn Objects>>,
}

impl Backends {
    /// Notes that this host takes part in the beginning of a move to `address`.
    pub(in crate::hosted) fn admit_to_target(&self, address: &JournalAddress) {
        drop(self.target(address).admission.set(Admission::Granted));
    }

    /// The target of the move that is under way, unless the catalogue is there already.
    fn pending_target(&self) -> Result<Option<JournalAddress>, StartError> {
        let address = self.address(NEXT_BACKEND)?;
        Ok((address.place() != self.default_address().place()).then_some(address))
    }

    /// Refuses a copy the target of the original's move.
    pub(super) async fn check_target(&self) -> Result<(), StartError> {
        let Some(address) = self.pending_target()? else { return Ok(()) };
        let target = self.target(&address);
        let ask = async || self.apply_to_target(&target, &address).await;
        match target.admission.get_or_try_init(ask).await? {
            Admission::Granted => Ok(()),
            Admission::Refused => Err(StartError::Flags(format!(
                "this catalogue is a copy from the middle of a move, and {address} belongs to the \
                 original. To join the original, wait until its move has ended, and start a \
                 host with that --journal and an empty --data-dir. To use the copy, give it a \
                 database or a --data-dir whose address the original has not had. Only if this \
                 is the original, stop the copy, and start this host again"
            ))),
        }
    }

    async fn apply_to_target(
        &self,
        target: &Target,
        address: &JournalAddress,
    ) -> Result<Admission, StartError> {
        let objects = self.objects_in(target, address).await?;
        let admission =
            target.application.outcome(objects, self.catalogue_objects().await?).await?;

        // A move seals the old journal before it frees the new one. So this order finds the seal
        // if the catalogue that has arrived is this host's.
        let has_arrived =
            unfinished_move(&**objects).await?.is_none() && !objects.names().await?.is_empty();
        self.catalogue_objects().await?;
        Ok(match self.pending_target()? {
            None => Admission::Granted,
            Some(_) if has_arrived => Admission::Refused,
            Some(_) => admission,
        })
    }

    /// Answers a host that applies for the target, if this one uses it.
    pub(super) async fn answer_in_target(&self) -> Result<(), StartError> {
        let Some(address) = self.pending_target()? else { return Ok(()) };
        let target = self.target(&address);
        if target.admission.get() != Some(&Admission::Granted) {
            return Ok(());
        }
        let objects = self.objects_in(&target, &address).await?;
        application::answer(&**objects, self.catalogue_objects()).await
    }

    fn target(&self, address: &JournalAddress) -> Arc<Target> {
        let address = address.to_string();
        let mut known = self.target.lock();
        known.take_if(|known| known.address != address);
        let new = || Target { address, ..Target::default() };
        Arc::clone(known.get_or_insert_with(|| Arc::new(new())))
    }

    async fn objects_in<'a>(
        &self,
        target: &'a Target,
        address: &JournalAddress,
    ) -> Result<&'a Arc<dyn Objects>, StartError> {
        let open = async || {
            let mut config = self.template.clone();
            tenant::name_store(&mut config, StoreName::Catalogue.token(&self.service), address);
            let connections = Some(Arc::clone(&self.connections));
            let clients = Clients { connections, ..Clients::default() };
            let opened = open_without_member(&config, clients).await?;
            Ok::<_, StartError>(opened.objects.expect("a shared journal stores objects"))
        };
        target.objects.get_or_try_init(open).await
    }
}
