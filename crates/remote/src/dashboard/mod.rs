//! The way of `meridian dashboard` to a member: the files of its page, and the page's calls.

mod link;
mod page;

pub use self::link::{Link, NoMember};
pub use self::page::{INDEX, Page, tagged};
