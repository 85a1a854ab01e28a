//! The archiver's numbers, for the metrics.

use state::Timestamp;

use crate::name::{Point, TimelineId};
use crate::note::Proof;

/// The progress of one member's archiver.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stats {
    /// The newest point that this member knows to be restorable. It falls back when objects turn
    /// out to be lost.
    pub archived: Point,
    /// A timeline that was current beside this member's at the last listing.
    pub rival: Option<TimelineId>,
    /// The size of the archive at the last listing.
    pub stored_bytes: u64,
    /// The bytes uploaded since the start.
    pub uploaded_bytes: u64,
    /// The failed operations since the start.
    pub failures: u64,
    /// The newest proof that this member has made, or has found in the archive when it became the
    /// leader.
    pub proof: Option<Proof>,
    /// The proofs that have failed or could not be made since the start.
    pub proof_failures: u64,
    /// The last attempt of this member at a proof was one of those.
    pub has_last_proof_failed: bool,
    /// When a proof of this member has last failed although the archive answered.
    pub(super) refuted_at: Option<Timestamp>,
}

impl Stats {
    /// True if a backup has turned out not to restore, and no later proof is known.
    #[must_use]
    pub fn is_refuted(&self) -> bool {
        self.refuted_at > self.proof.map(|proof| proof.time)
    }

    /// Records a proof that this member has just made.
    pub(super) const fn set_proof(&mut self, proof: Proof) {
        self.proof = Some(proof);
        self.refuted_at = None;
        self.has_last_proof_failed = false;
    }

    /// Records a proof that has failed or could not be made.
    pub(super) const fn count_proof_failure(&mut self) {
        self.proof_failures += 1;
        self.has_last_proof_failed = true;
    }
}
