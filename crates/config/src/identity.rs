//! Derives member and cluster ids as etcd does, so that the same flags give the ids that existing
//! clients, dashboards and scripts expect.

use sha1::{Digest, Sha1};

use super::url::Url;

/// A member id and a cluster id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// In every response header as `member_id`.
    pub member_id: u64,
    /// In every response header as `cluster_id`.
    pub cluster_id: u64,
}

impl Identity {
    /// The identity of a cluster whose one member advertises `peer_urls`.
    #[must_use]
    pub fn of_single_member(peer_urls: &[Url], token: &str) -> Self {
        let member_id = member_id(peer_urls, token);
        Self { member_id, cluster_id: cluster_id(&mut [member_id]) }
    }
}

/// The cluster id with a shared journal. It depends only on the token, because a member can join
/// without knowing the others.
#[must_use]
pub fn shared_cluster_id(token: &str) -> u64 {
    sha1_prefix([token.as_bytes()].into_iter())
}

/// The id of a member added at Unix time `seconds`.
#[must_use]
pub fn added_member_id(peer_urls: &[Url], seconds: u64) -> u64 {
    member_id(peer_urls, &seconds.to_string())
}

/// Derives a member id from its peer URLs and the cluster token.
#[must_use]
pub fn member_id(peer_urls: &[Url], token: &str) -> u64 {
    let mut texts: Vec<&str> = peer_urls.iter().map(Url::as_str).collect();
    texts.sort_unstable();
    sha1_prefix(texts.into_iter().chain([token]).map(str::as_bytes))
}

/// Derives a cluster id from the ids of the initial members.
#[must_use]
pub fn cluster_id(members: &mut [u64]) -> u64 {
    members.sort_unstable();
    let bytes: Vec<u8> = members.iter().flat_map(|id| id.to_be_bytes()).collect();
    sha1_prefix([bytes.as_slice()].into_iter())
}

fn sha1_prefix<'a>(parts: impl Iterator<Item = &'a [u8]>) -> u64 {
    let mut hash = Sha1::new();
    for part in parts {
        hash.update(part);
    }
    hash.finalize().iter().take(8).fold(0, |number, byte| number << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::{Identity, cluster_id, member_id};
    use crate::url::parse_list;

    #[test]
    fn default_flags_give_the_same_ids_as_etcd() {
        let urls = parse_list("http://localhost:2380").unwrap();
        let identity = Identity::of_single_member(&urls, "etcd-cluster");
        assert_eq!(identity.member_id, 0x8e9e_05c5_2164_694d);
        assert_eq!(identity.cluster_id, 0xcdf8_1819_4e3a_8c32);
    }

    #[test]
    fn the_order_of_urls_and_members_does_not_matter_but_the_token_does() {
        let one = parse_list("http://a:1,http://b:2").unwrap();
        let other: Vec<_> = one.iter().rev().cloned().collect();
        assert_eq!(member_id(&one, "t"), member_id(&other, "t"));
        assert_ne!(member_id(&one, "t"), member_id(&one, "u"));
        assert_eq!(cluster_id(&mut [1, 2]), cluster_id(&mut [2, 1]));
    }
}
