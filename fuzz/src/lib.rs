//! The targets of `cargo fuzz`. `crates/meridian/tests/hostile` runs the same ones on stable.

pub mod targets;
