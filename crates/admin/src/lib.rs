//! The HTTP API by which the accounts and hosts of a service are managed.
//!
//! Every host serves the same API, because a change is a write to the catalogue. `serve` accepts
//! connections, `connection` guards and bounds their requests, and `routes` lists the handlers.
//! What a host has loaded only that host knows, so the others ask it through the same API.
//!
//! The commands use [`AdminClient`] and [`Request`], the answers in [`model`] and [`report`], and
//! [`document`].

mod api;
mod apply;
mod authority;
pub mod backends;
mod call;
mod certificates;
mod client;
mod connection;
mod credentials;
mod deletion;
pub mod document;
mod error;
mod findings;
mod guard;
pub mod history;
mod hosts;
pub mod jobs;
mod limited;
mod metrics;
pub mod model;
mod openapi;
mod others;
mod regions;
pub mod report;
mod request;
mod residents;
mod rights;
mod routes;
mod serve;
pub mod service_record;
mod suspension;
mod transfer;
mod views;
mod withdrawal;

pub use client::{AdminClient, ClientError};
pub use error::{ApiError, Code};
pub use request::Request;
pub use serve::Admin;
pub use transfer::{Download, Pieces, Transfer};

#[cfg(test)]
mod schemas;
