//! Moves the journal of a running store to another backend (docs/operate/migrate.md).
//!
//! The target first becomes a copy of the journal's end: it begins at the present slot, gets every
//! further entry with the same slot and nonce, and a checkpoint that reaches it. Then the old
//! journal is sealed with the target's address. So a finished move leaves an ordinary journal that
//! looks as if it had been trimmed, and nothing needs the old one.
//!
//! ```text
//! old      ... 7 8 9 10 11 | sealed: go to the target
//! target         8 9 10 11   12 13 ...
//!                  ^ checkpoint
//! ```
//!
//! The seal is the one step that decides. Before it, a move that fails leaves the store where it
//! was. After it, any member that meets the seal completes the copy, and only then appends to the
//! target (`switch.rs`). Slots are written once, so it does no harm if several do that.
//!
//! | file | job |
//! |---|---|
//! | `switch.rs` | the journal below the engine, which follows seals |
//! | `mirror.rs` | copies entries |
//! | `marks.rs` | the objects by which members know of a move |
//! | `leading.rs` | the leader's steps up to the seal |
//! | `member.rs` | what every member does after it |
//! | `arrival.rs` | decides whether a starting process follows a seal |
//! | `record.rs` | starts a member where its data directory knows the store to have gone |
//! | `supplied.rs` | lets the simulation run all this on its own databases |

mod arrival;
mod backend;
mod leading;
mod marks;
mod member;
mod mirror;
mod record;
mod service;
mod supplied;
mod switch;

pub(super) use self::arrival::check_arrival;
pub(super) use self::marks::name_cluster;
pub(crate) use self::marks::{read as read_object, unfinished_move, write as write_object};
pub(super) use self::member::Movable;
pub use self::record::after_moves;
pub(crate) use self::record::{after_any_moves, explain};
pub(super) use self::record::{forget_unless_member, with_journal};
pub(crate) use self::service::Moves;
pub use self::supplied::SuppliedJournal;
pub(super) use self::switch::Switch;
