//! The status and the metrics of each shared backend.

mod bucket;
mod cosmos;
mod postgres;

use std::sync::Arc;

/// Shows an open journal as a [`SharedJournal`](observe::journal::SharedJournal).
pub(crate) struct Status<J>(pub(crate) Arc<J>);
