//! Packed checkpoints: the form in which a state goes to a backend or an archive.
//!
//! A record never changes, and history grows only at its end. So the records of a state can be cut,
//! in the order of their revisions, into *packs* that stay valid: a later state has some of each
//! pack's records, and newer ones behind them. A checkpoint is then a short *manifest*, which names
//! its packs and says which of their records are still *live*. It costs what has changed since the
//! last one, and is the same whichever member writes it.
//!
//! A pack is blocks of records, as in a full checkpoint. Its *keys* repeat those records without
//! their values, for a member that serves before it has them.
//!
//! `manifest` has the encoding, `plan` chooses the packs that are named again, `packer` makes the
//! others, and `reader` reads them.

mod manifest;
mod packer;
mod plan;
mod reader;
mod revisions;

pub use manifest::{Pack, PackPlace, PackedCheckpoint};
pub use packer::{NewPack, Packer};
pub use plan::packs_worth_keeping;
pub use reader::{PackReader, for_each_record};
