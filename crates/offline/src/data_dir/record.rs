//! What a data directory knows of its store, and the text of the files that hold it. No other
//! module reads or writes that text.
//!
//! Earlier releases write a file anew without the lines that they do not know, so each part of the
//! record has a file of its own.

use config::Identity;
use engine::StoreId;

/// The beginning of the checksum's line. Earlier releases neither write nor read it.
const CHECKSUM: &str = "checksum ";
/// The line that marks a member of a shared journal.
const SHARED: &str = "journal shared";
/// The first line of a host's identity.
const HOST: &str = "host";

/// All that a data directory has recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// `None` until a start has succeeded in it.
    pub role: Option<Role>,
    /// `None` until the store has had a shared journal.
    pub store: Option<KnownStore>,
    /// `None` unless the store has moved.
    pub moves: Option<Moves>,
    /// The `--archive` that a host has last run with.
    pub archive: Option<String>,
    /// A part that is there but cannot be understood, and is left out above.
    pub damaged: Option<Part>,
}

/// A part of the record that has a file of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The role of a member.
    Ids,
    /// The role of a host.
    Host,
    /// [`Record::store`]
    Store,
    /// [`Record::moves`]
    Moves,
}

/// Whose directory it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// That of a member whose journal is in it.
    File(Identity),
    /// That of a member of a shared journal, for which it is a cache.
    Shared(Identity),
    /// That of a host, whose members each have a folder of their own.
    Host(Service),
}

/// What a host's directory remembers, so that a forgotten or mistyped flag founds no new service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// `--service`
    pub name: String,
    /// The kind of journal. Its address may change, as after a restore of the database.
    pub journal: String,
}

/// The store that a directory was last used with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownStore {
    /// Its identity.
    pub id: StoreId,
    /// The member's `--initial-advertise-peer-urls` at that time.
    pub peer_urls: String,
    /// The id by which its archive knows it, if it has had one.
    pub archive_owner: Option<String>,
}

/// Where a store has moved, so that a member with an old `--journal` starts without that journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moves {
    /// The store's cluster id, which no longer follows from the flags.
    pub cluster_id: u64,
    /// The address of the present journal. `None` if the flags are right about it.
    pub journal: Option<String>,
    /// The earlier journals, without their parameters.
    pub former: Vec<String>,
    /// The [fingerprint](super::DataDir::fingerprint) of the directory that has seen the move.
    /// Earlier releases record none.
    pub seen_by: Option<String>,
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(name))
}

fn number(text: &str, name: &str) -> Option<u64> {
    u64::from_str_radix(field(text, name)?.trim(), 16).ok()
}

impl Record {
    /// The ids of the member whose directory it is.
    #[must_use]
    pub const fn ids(&self) -> Option<Identity> {
        match self.role {
            Some(Role::File(ids) | Role::Shared(ids)) => Some(ids),
            Some(Role::Host(_)) | None => None,
        }
    }

    /// The role that the directory has once it is adapted to the last move.
    #[must_use]
    pub fn role_after_moves(&self) -> Option<Role> {
        let journal = self.moves.as_ref().and_then(|moves| moves.journal.as_deref());
        match (self.ids(), journal) {
            (Some(ids), Some("file")) => Some(Role::File(ids)),
            (Some(ids), Some(_)) => Some(Role::Shared(ids)),
            _ => self.role.clone(),
        }
    }
}

impl Role {
    pub(super) fn parse(text: &str) -> Result<Self, Part> {
        if text.lines().next() == Some(HOST) {
            let field = |name| field(text, name).map(str::to_owned).ok_or(Part::Host);
            return Ok(Self::Host(Service {
                name: field("service ")?,
                journal: field("journal ")?,
            }));
        }

        let id = |name| number(text, name).ok_or(Part::Ids);
        let ids = Identity { member_id: id("member ")?, cluster_id: id("cluster ")? };
        let is_shared = text.lines().any(|line| line == SHARED);
        if field(text, CHECKSUM).is_some() && id(CHECKSUM)? != u64::from(checksum(ids, is_shared)) {
            return Err(Part::Ids);
        }
        Ok(if is_shared { Self::Shared(ids) } else { Self::File(ids) })
    }

    pub(super) fn text(&self) -> String {
        let of_member = |ids: Identity, is_shared| {
            let Identity { member_id, cluster_id } = ids;
            let sum = checksum(ids, is_shared);
            format!("member {member_id:016x}\ncluster {cluster_id:016x}\n{CHECKSUM}{sum:08x}\n")
        };
        match self {
            Self::File(ids) => of_member(*ids, false),
            Self::Shared(ids) => format!("{}{SHARED}\n", of_member(*ids, true)),
            Self::Host(Service { name, journal }) => {
                format!("{HOST}\nservice {name}\njournal {journal}\n")
            }
        }
    }
}

/// Covers the values, not their text.
fn checksum(ids: Identity, is_shared: bool) -> u32 {
    let member = crc32c::crc32c(&ids.member_id.to_le_bytes());
    let both = crc32c::crc32c_append(member, &ids.cluster_id.to_le_bytes());
    crc32c::crc32c_append(both, &[u8::from(is_shared)])
}

impl KnownStore {
    pub(super) fn parse(text: &str) -> Option<Self> {
        Some(Self {
            id: StoreId::parse(field(text, "store ")?)?,
            peer_urls: field(text, "peer-urls ")?.to_owned(),
            archive_owner: field(text, "archive-owner ").map(str::to_owned),
        })
    }

    pub(super) fn text(&self) -> String {
        let mut text = format!("store {}\npeer-urls {}\n", self.id, self.peer_urls);
        text.extend(self.archive_owner.iter().map(|owner| format!("archive-owner {owner}\n")));
        text
    }
}

impl Moves {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let former = text.lines().filter_map(|line| line.strip_prefix("former "));
        Some(Self {
            cluster_id: number(text, "cluster ")?,
            journal: field(text, "journal ").map(str::to_owned),
            former: former.map(str::to_owned).collect(),
            seen_by: field(text, "seen-by ").map(str::to_owned),
        })
    }

    pub(super) fn text(&self) -> String {
        let mut text = format!("cluster {:016x}\n", self.cluster_id);
        text.extend(self.journal.iter().map(|journal| format!("journal {journal}\n")));
        text.extend(self.former.iter().map(|former| format!("former {former}\n")));
        text.extend(self.seen_by.iter().map(|directory| format!("seen-by {directory}\n")));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bit_flips_never_yield_different_ids() {
        let ids = Identity { member_id: 0x8e9e_05c5_2164_694d, cluster_id: 0xcdf8_1819_4e3a_8c32 };
        for role in [Role::File(ids), Role::Shared(ids)] {
            let whole = role.text();
            assert_eq!(Role::parse(&whole), Ok(role));
            let mut refused = 0;
            for at in 0..whole.len() {
                for bit in 0..8 {
                    let mut flipped = whole.clone().into_bytes();
                    flipped[at] ^= 1 << bit;
                    let role = Role::parse(&String::from_utf8_lossy(&flipped)).ok();
                    let found = Record { role, ..Record::default() }.ids();
                    assert!(found.is_none_or(|found| found == ids), "byte {at} bit {bit}");
                    refused += u32::from(found.is_none());
                }
            }
            assert!(refused > 200, "{refused}");
        }
    }
}
