//! Fills a running, empty store from a running etcd or kine, follows that, and
//! takes over from it (docs/operate/migrate.md).
//!
//! The importer keeps nothing of its own. Where it stands is part of the store's state
//! (`state/src/intake.rs`), so after any failure, and after `kill -9`, it does the same: it
//! connects, begins a new session, reads the phase, and goes on from there.
//!
//! ```text
//! copying --> following --> fencing --> verified --> (the store serves)
//!    ^           |  ^          |           |
//!    +-- behind -+  +------ given up ------+
//! ```

mod comparison;
mod copy;
mod cut_over;
mod departure;
mod driver;
mod error;
mod feed;
mod fence;
mod follower;
mod halt;
mod importer;
mod keys;
mod preview;
mod settings;
mod snapshot;
mod source;
mod target;

use observe::progress::Lines;

use self::driver::Driver;
pub use self::error::ImportError;
pub use self::halt::Halt;
pub use self::importer::Ending;
use self::importer::Importer;
pub use self::preview::Preview;
pub use self::settings::{CutOver, Settings};

/// Runs until the store serves, or until a signal or another run ends the following. Blocks.
///
/// # Errors
/// The text says what state the source is left in, and how to go on.
pub fn import(settings: &Settings, lines: &mut Lines<'_>) -> Result<Ending, ImportError> {
    let driver = Driver::new().map_err(ImportError::Threads)?;
    let ending = Importer::new(&driver, settings).and_then(|mut it| it.run(lines));

    // Do not wait for blocked threads, such as a DNS lookup.
    driver.runtime.shutdown_background();
    ending
}

/// Checks both stores, and tells what [`import`] would bring. Blocks.
///
/// # Errors
/// If a store does not answer, or the import would be refused at its beginning.
pub fn preview(settings: &Settings) -> Result<Preview, ImportError> {
    let driver = Driver::new().map_err(ImportError::Threads)?;
    let preview = Importer::new(&driver, settings).and_then(|it| Ok(it.preview()?));
    driver.runtime.shutdown_background();
    preview
}
