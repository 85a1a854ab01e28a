//! Carries a plan out: the steps that all targets have in common.

use backup::{Heritage, Progress};
use engine::Clock;
use state::{Checkpoint, FirstRevision, Revision};

use crate::plan::{Content, Plan, Revisions, Source};

/// The warning for a timeline whose first revision is not from the clock.
pub const WRONG_CLOCK: &str = "the clock is behind the store's revisions or a century ahead, so \
                               the new ones may not be above those of a history that left no \
                               trace. Set the clocks right; if another copy of this store has \
                               served clients, restart the API servers";

/// A place that takes a state. [`targets`](crate::targets) has them all.
#[expect(
    async_fn_in_trait,
    reason = "an installation stays on the thread that reports its progress"
)]
pub trait Target {
    /// What it tells of a finished installation.
    type Receipt;
    /// Tells whether the target may have changed.
    type Error;

    /// Does what has to come before the choice of the revision. Returns the present one, if the
    /// target holds a store.
    async fn prepare(&mut self, _: &mut Plan) -> Result<Option<Revision>, Self::Error> {
        Ok(None)
    }

    /// Makes the delivery the store's state, in one step.
    async fn receive(
        self,
        delivery: Delivery,
        progress: Progress<'_>,
    ) -> Result<Self::Receipt, Self::Error>;
}

/// What a target gets.
pub struct Delivery {
    /// It has its final epoch. For a target without a store, it has its final revision too.
    pub(crate) content: Content,
    /// Where the timeline begins in a target that holds a store, which jumps there by an entry.
    pub(crate) first: FirstRevision,
    pub(crate) heritage: Option<Heritage>,
}

/// A finished installation.
pub struct Installed<Receipt> {
    /// The revision at which the store goes on.
    pub revision: Revision,
    /// It should have come from the clock and could not; see [`WRONG_CLOCK`].
    pub is_clock_wrong: bool,
    /// The state that was installed; `None` if the target has kept its own.
    pub content: Option<Checkpoint>,
    /// What the target tells.
    pub receipt: Receipt,
}

impl<Receipt> Installed<Receipt> {
    /// What all targets tell alike.
    #[must_use]
    pub fn without_receipt(self) -> Installed<()> {
        let Self { revision, is_clock_wrong, content, .. } = self;
        Installed { revision, is_clock_wrong, content, receipt: () }
    }
}

/// Gives `target` the state of `plan`. After an interruption, plan and install again.
///
/// # Errors
/// As the target's.
pub async fn install<T: Target>(
    mut plan: Plan,
    mut target: T,
    clock: &dyn Clock,
    progress: Progress<'_>,
) -> Result<Installed<T::Receipt>, T::Error> {
    plan.forget_present();
    let present = target.prepare(&mut plan).await?;
    let mut revision = plan.revision();
    let Plan { source: Source { mut content, highest, heritage, .. }, revisions, .. } = plan;

    // The leases that the plan has ended may have taken revisions.
    if let Content::Whole(state) = &content {
        revision = state.revision();
    }
    let highest = highest.max(revision).max(present.unwrap_or_default());
    let first = state::first_revision(clock.wall(), highest);
    let is_new_timeline = revisions == Revisions::NewTimeline || present.is_some();
    let after = match revisions {
        Revisions::RaisedBy(by) if !is_new_timeline => {
            Revision(revision.0.saturating_add_unsigned(by))
        }
        Revisions::Kept if !is_new_timeline => revision,
        _ => first.revision,
    };

    let pinned = match &mut content {
        Content::Whole(state) => {
            state.raise_epoch(first.epoch());
            if present.is_none() {
                let bumped = state.bump_revision(after.0.abs_diff(revision.0));
                assert!(bumped.is_ok(), "the plan has checked the revision");
            }
            Some(state.checkpoint())
        }
        Content::Written(written) => Some(written.rest.checkpoint()),
        Content::OfTarget => None,
    };

    let receipt = target.receive(Delivery { content, first, heritage }, progress).await?;
    let is_clock_wrong = is_new_timeline && first.is_clock_wrong;
    Ok(Installed { revision: after, is_clock_wrong, content: pinned, receipt })
}
