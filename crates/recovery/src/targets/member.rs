//! The target of a rollback: a store that is reached through a running member.

use std::sync::Arc;

use backup::Progress;
use engine::Engine;
use engine::timeline::{RollbackError, check_room};
use state::{Revision, State};
use storage::checkpoint::base::Bases;

use crate::install::{Delivery, Target};
use crate::plan::{Content, Plan};
use crate::sessions::{self, Change};
use crate::takeover::Takeover;

/// A running member. Its store keeps its users and alarms.
pub struct Member {
    engine: Engine,
    bases: Bases,
    is_wanted: Arc<dyn Fn() -> bool + Send + Sync>,
    takeover: Takeover,
}

/// A rollback whose entry is committed.
#[derive(Debug)]
pub struct RolledBack {
    /// The last revision before it, to which a second rollback can return.
    pub last: Revision,
    /// What the operator has to do that the plan could not know.
    pub warnings: Vec<String>,
}

impl Member {
    /// The rollback is given up if `is_wanted` turns false before its entry is appended.
    pub fn new(
        engine: Engine,
        bases: Bases,
        is_wanted: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { engine, bases, is_wanted: Arc::new(is_wanted), takeover: Takeover::default() }
    }
}

impl Target for Member {
    type Receipt = RolledBack;
    type Error = RollbackError;

    async fn prepare(&mut self, plan: &mut Plan) -> Result<Option<Revision>, RollbackError> {
        let since = plan.revision();
        let Content::Whole(earlier) = &mut plan.source.content else { return Err(no_state()) };
        check_room(&self.bases, earlier)?;

        self.takeover = std::mem::take(&mut plan.takeover);
        self.takeover.begin(&self.engine, &*self.is_wanted).await?;

        // Clients may have taken locks since the plan was made.
        let present = self.engine.inspect(State::checkpoint).await;
        let present = present.map_err(|error| RollbackError::Refused(error.to_string()))?;
        sessions::end(earlier, Some(&present), since, Change::TakenBack);
        Ok(Some(present.view().revision()))
    }

    async fn receive(
        self,
        delivery: Delivery,
        _: Progress<'_>,
    ) -> Result<RolledBack, RollbackError> {
        let Self { engine, bases, is_wanted, takeover } = self;
        let Content::Whole(earlier) = delivery.content else { return Err(no_state()) };

        let member = engine.clone();
        let roll_back = move || {
            let last =
                member.roll_back(&bases, &earlier, delivery.first.revision, || is_wanted())?;
            // The member still shows the keys from just before the entry.
            let replaced = member.view();
            let warnings = Vec::from_iter(sessions::overlooked(&earlier, &replaced));
            Ok((RolledBack { last, warnings }, replaced))
        };
        let ended = takeover.during(&engine, encryption::unblock(roll_back)).await;
        let ended = ended.unwrap_or_else(|error| Err(RollbackError::Refused(error.to_string())));
        if let Err(RollbackError::Refused(_) | RollbackError::HeldBack(_)) = ended {
            takeover.end(&engine).await;
        }

        let (mut rolled_back, replaced) = ended?;
        rolled_back.warnings.extend(takeover.missed(&replaced));
        Ok(rolled_back)
    }
}

fn no_state() -> RollbackError {
    RollbackError::Refused("there is no state to go back to".to_owned())
}
