//! The input of the checks of reads, writes, leases and watches.

use super::compaction::Compactions;
use super::history::{GroundTruth, History};
use super::timeline::Timeline;
use super::visibility::Visibility;

/// A history, its ground truth, and what is derived from them once.
pub(super) struct Context<'a> {
    pub(super) history: &'a History,
    pub(super) truth: &'a GroundTruth,
    pub(super) timeline: &'a Timeline,
    pub(super) visibility: &'a Visibility,
    pub(super) compactions: &'a Compactions,
}
