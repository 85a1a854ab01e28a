//! The target of a store in a shared journal, whose members may run or not.

use backup::Progress;
use offline::restore::StoreError;
use offline::timeline::{Begun, OpenStore};
use state::Revision;

use crate::install::{Delivery, Target};
use crate::plan::{Content, Plan};

/// A store that is reached through its shared journal. An entry there reaches every member, also
/// one that still runs where nobody expects it.
pub struct Cluster(pub OpenStore);

impl Target for Cluster {
    type Receipt = Begun;
    type Error = StoreError;

    async fn prepare(&mut self, plan: &mut Plan) -> Result<Option<Revision>, StoreError> {
        // An entry can bring other users only with a whole state.
        if let Some(auth) = plan.access.take() {
            let mut state = self.0.read_again().await?;
            state.set_auth(auth);
            plan.source.content = Content::Whole(state);
        }
        Ok(Some(self.0.state().revision()))
    }

    async fn receive(self, delivery: Delivery, _: Progress<'_>) -> Result<Begun, StoreError> {
        let Delivery { content, first, heritage } = delivery;
        let content = match content {
            Content::Whole(mut state) => {
                state.start_new_journal();
                Some(state)
            }
            Content::Written(_) | Content::OfTarget => None,
        };

        // With its entries, the database may have lost the id by which the archive knows the store.
        let objects = self.0.objects();
        if let Some(owner) = heritage.as_ref().and_then(|it| it.owner.as_ref()) {
            owner.return_to(&*objects).await.map_err(|error| {
                StoreError(format!("no timeline has begun: {error}; run the command again"))
            })?;
        }
        let begun = self.0.begin_timeline(content, first).await?;

        // An outdated store must not get this, so it comes after the new state.
        if let Some(heritage) = heritage {
            heritage.give_to(&*objects).await.map_err(|error| {
                StoreError(format!(
                    "the new timeline has begun, but the archive may refuse it: {error}; run the \
                     command again"
                ))
            })?;
        }
        Ok(begun)
    }
}
