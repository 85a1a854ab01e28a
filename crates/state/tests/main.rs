//! Tests of the state machine. They share one program, so that their helpers are compiled once.

mod auth;
mod checkpoint;
mod cluster;
mod entry;
mod files;
mod import;
mod model;
mod naive;
mod packed;
mod presence;
mod random;
mod responses;
mod script;
mod scripts;
mod timeline;
