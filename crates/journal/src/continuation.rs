//! The question that a store asks its database after a change of the server, and the answer.

/// What a store's member knows, and its database cannot find out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The member has applied an entry before the change, and stops if the journal lacks it.
    pub remembers_entry: bool,
    /// No member is of a release that appends without registering its process with the database.
    pub are_all_registered: bool,
}

/// What a database knows about the way from an earlier life of its server to the present one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuation {
    /// No acknowledged entry has been lost.
    Lossless,
    /// The database will know within seconds.
    Pending,
    /// A loss cannot be ruled out.
    Unproven,
}
