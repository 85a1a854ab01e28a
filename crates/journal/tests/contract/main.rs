//! The contracts of [`journal::Journal`] and [`journal::Objects`]: a suite each, run over every
//! backend and wrapper.

mod archives;
mod backends;
mod bucket;
mod objects;
mod suite;
