//! The targets that begin with a checkpoint of the state.

use backup::Progress;
use config::Identity;
use offline::data_dir::Role;
use offline::restore::{Destination, EmptyJournal, Saved, StoreError};
use offline::salvage::History;
use state::{Digest, State};

use crate::install::{Delivery, Target};
use crate::plan::Content;

/// A new data directory with a file journal.
pub struct Directory {
    /// The directory.
    pub destination: Destination,
    /// The member that it is to belong to.
    pub identity: Identity,
}

impl Target for Directory {
    type Receipt = Saved;
    type Error = StoreError;

    async fn receive(
        self,
        delivery: Delivery,
        progress: Progress<'_>,
    ) -> Result<Saved, StoreError> {
        let Self { destination, identity } = self;
        let saved = match delivery.content {
            Content::Written(written) => Saved { bytes: written.bytes, digest: written.digest },
            content => {
                let mut state = whole(content)?;
                state.start_new_journal();
                let total = state.sizes().in_use;
                destination.write(&state, &mut |bytes| progress(bytes, total.max(bytes)))?
            }
        };

        let data_dir = destination.data_dir();
        if let Some(heritage) = delivery.heritage {
            let local = data_dir.create_archive_objects().map_err(failed)?;
            heritage.give_to(&local).await.map_err(failed)?;
        }
        data_dir.set_role(&Role::File(identity))?;
        destination.finish().map(|()| saved)
    }
}

/// A shared journal without a store.
pub struct Journal {
    /// The journal.
    pub journal: EmptyJournal,
    /// Holds the checkpoint until it is uploaded.
    pub scratch: Destination,
}

impl Target for Journal {
    type Receipt = Digest;
    type Error = StoreError;

    async fn receive(
        self,
        delivery: Delivery,
        progress: Progress<'_>,
    ) -> Result<Digest, StoreError> {
        let mut state = whole(delivery.content)?;
        let reserved = self.journal.reserve().await?;
        if let Some(heritage) = delivery.heritage {
            heritage.give_to(reserved.objects()).await.map_err(failed)?;
        }
        let digest = reserved.fill(&mut state, &self.scratch, progress).await?;
        self.scratch.remove_downloads().map(|()| digest)
    }
}

/// The data directory of a salvage, which gets the state that follows from an assumption.
pub struct Salvaged(pub History);

impl Target for Salvaged {
    type Receipt = ();
    type Error = StoreError;

    async fn receive(self, delivery: Delivery, _: Progress<'_>) -> Result<(), StoreError> {
        self.0.replace_by(&whole(delivery.content)?).await
    }
}

fn whole(content: Content) -> Result<State, StoreError> {
    match content {
        Content::Whole(state) => Ok(state),
        Content::Written(_) | Content::OfTarget => Err(failed("there is no state to install")),
    }
}

fn failed(error: impl std::fmt::Display) -> StoreError {
    StoreError(error.to_string())
}
