//! The journal in PostgreSQL or a compatible database: one row per slot.
//!
//! The shared client in `journal::remote` does everything that is not specific to PostgreSQL;
//! `backend` implements its primitives. Statements are never cancelled; an unresponsive
//! connection is dropped.
//!
//! What the journal's promises rest on, in the order in which to read it:
//!
//! * `entries` appends and reads, with the SQL of `statements`.
//! * `barrier` explains why a read returns only what is durable, and `witnesses` when it needs no
//!   write for that.
//! * `session` and `echo` keep the server's settings, or a pooler, from weakening either.
//! * `guarantee` finds out what "durable" means on this server, and `lifetime` whether it is still
//!   the same server.
//! * `continuity` decides whether another server may be used, and whether it has lost anything.
//!
//! Of several hosts, `search` finds the primary, and `lookout` and `scouts` notice a failover.
//!
//! A `Link` is a socket with a session, a `Connection` adds the statements of one role,
//! the `Database` is what all connections share, and a `Log` is what belongs to one journal. A
//! single server's journal has connections of its own (`backend`). Those of a host share theirs
//! (`pool`).

mod backend;
mod barrier;
mod connection;
mod continuity;
mod database;
mod echo;
mod entries;
mod failure;
mod guarantee;
mod heartbeats;
mod inspection;
mod journal;
mod lifetime;
mod link;
mod log;
mod log_session;
mod lookout;
mod managed;
mod pace;
mod password;
mod pool;
mod query;
mod reader;
mod records;
mod removal;
mod requirements;
mod rights;
mod schema;
mod scouts;
mod search;
mod session;
mod statement;
mod statements;
mod stats;
mod stillness;
mod survey;
mod tls;
mod unasked;
mod witnesses;

pub use ::journal::remote::MAX_BODY;
pub use address::postgres::Address;
pub use database::Options;
pub use failure::{Failure, FailureKind};
pub use guarantee::{Guarantee, Level};
pub use inspection::{Catalog, Inspection, Transaction, inspect};
pub use journal::PostgresJournal;
pub use lifetime::Lifetime;
pub use pool::{Pool, PoolStats};
pub use reader::Reader;
pub use rights::{MissingRight, missing_rights};
pub use stats::Stats;

pub use self::tls::server_verifier;
