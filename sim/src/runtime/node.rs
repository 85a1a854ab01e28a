//! The names of the simulated machines.

use std::fmt;

/// The node of the journal's database.
pub(crate) const JOURNAL: Node = Node(0);
/// The node for client activity that belongs to no particular client.
pub(crate) const CLIENTS: Node = Node(10);
/// The first host of a large service.
pub(crate) const MANY_HOSTS: Node = Node(100);

/// A simulated machine: 0 is the journal, 1 to 9 and those from 100 on are members or hosts, and
/// clients start at 11.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Node(pub(crate) u8);

impl Node {
    pub(crate) fn named(name: &str) -> Option<Self> {
        name.strip_prefix('r')?.parse().ok().map(Self)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self.0 {
            0 => "journal".to_owned(),
            n @ (1..=9 | 100..) => format!("r{n}"),
            10 => "clients".to_owned(),
            n => format!("c{}", n - 10),
        };
        f.pad(&text)
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
