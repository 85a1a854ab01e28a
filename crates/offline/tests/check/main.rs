//! Tests of `check` on intact and damaged directories of a real engine.

mod entries;
mod flips;
mod places;
mod support;
mod whole;
