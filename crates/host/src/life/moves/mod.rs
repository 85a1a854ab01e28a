//! Moves accounts to the backends that they belong in, and the whole service to a new one.
//!
//! The catalogue says what is wanted, and the host whose member leads a store moves it as a single
//! server moves its own. The seal in the old journal decides, and the catalogue only follows. So
//! nothing needs to be remembered across a crash: the next attempt loads the store, sees where it
//! has got to, and does the rest.
//!
//! `account` has the steps for one account, and `service` those for the catalogue, which goes last.
//! `lost_target` sends a move elsewhere.

mod account;
mod lost_target;
mod service;
mod store;

pub(super) use self::account::{clean_up, go};
pub use self::lost_target::replace_target;
pub(super) use self::service::advance;
pub use self::service::{begin, prepare};
