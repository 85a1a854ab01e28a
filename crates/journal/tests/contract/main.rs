//! The contracts of [`journal::Journal`] and [`journal::Objects`]: a suite each, run over every
//! backend and wrapper, and what the file journal and the faulty one promise beyond them.

mod archives;
mod backends;
mod bucket;
mod crash;
mod faulty;
mod flush;
mod objects;
mod size;
mod suite;
mod trim;
