//! The buckets `members` (hex id → JSON as Go writes it), `members_removed` (hex ids) and `cluster`
//! (versions). A restore creates a new cluster, so it reads only the voters' ids.

use std::fmt::Write;

use state::{Cluster, MemberId};

use super::{Pair, STORAGE_VERSION};

pub(crate) const CLUSTER_VERSION: &[u8] = b"clusterVersion";
pub(crate) const DOWNGRADE: &[u8] = b"downgrade";
const LEARNER: &[u8] = br#""isLearner":true"#;
const REMOVED: &[u8] = b"removed";

/// A member and its advertised URLs, as the `members` bucket stores it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The member id.
    pub id: u64,
    /// `--name`
    pub name: String,
    /// `--initial-advertise-peer-urls`
    pub peer_urls: Vec<String>,
    /// `--advertise-client-urls`
    pub client_urls: Vec<String>,
    /// True for a non-voting member.
    pub learner: bool,
}

impl Member {
    fn from_state(id: MemberId, member: &state::Member) -> Self {
        let state::Member { name, peer_urls, client_urls, learner, .. } = member.clone();
        Self { id: id.0, name, peer_urls, client_urls, learner }
    }

    pub(crate) fn encode(&self) -> Pair {
        let mut json = format!("{{\"id\":{},\"peerURLs\":", self.id);
        put_list(&mut json, &self.peer_urls);
        if self.learner {
            json.push_str(",\"isLearner\":true");
        }
        if !self.name.is_empty() {
            json.push_str(",\"name\":");
            put_text(&mut json, &self.name);
        }
        if !self.client_urls.is_empty() {
            json.push_str(",\"clientURLs\":");
            put_list(&mut json, &self.client_urls);
        }
        json.push('}');
        (hex(self.id), json.into_bytes())
    }
}

/// Returns the cluster's members by id, or `only` if it lists none.
pub(crate) fn members(cluster: &Cluster, only: &Member) -> Vec<Member> {
    let listed = cluster.members().iter();
    let listed: Vec<_> = listed.map(|(id, member)| Member::from_state(*id, member)).collect();
    if listed.is_empty() { vec![only.clone()] } else { listed }
}

/// The entries of `members`, in their order in the file.
pub(crate) fn encode_members(members: &[Member]) -> Vec<Pair> {
    let mut pairs: Vec<Pair> = members.iter().map(Member::encode).collect();
    pairs.sort_unstable();
    pairs
}

/// The entries of `members_removed`, in their order in the file.
pub(crate) fn encode_removed(cluster: &Cluster) -> Vec<Pair> {
    let removed = cluster.removed().iter();
    let mut pairs: Vec<Pair> = removed.map(|id| (hex(id.0), REMOVED.to_vec())).collect();
    pairs.sort_unstable();
    pairs
}

fn hex(id: u64) -> Vec<u8> {
    format!("{id:x}").into_bytes()
}

/// Returns the entries of `cluster`: its version and the target of a downgrade in progress. etcd
/// also records a cancelled downgrade, which means the same as no entry.
pub(crate) fn encode_cluster(cluster: &Cluster) -> Vec<Pair> {
    let version = cluster.downgrade().unwrap_or(STORAGE_VERSION).to_string();
    let mut pairs = vec![(CLUSTER_VERSION.to_vec(), version.into_bytes())];
    pairs.extend(cluster.downgrade().map(|to| {
        let json = format!("{{\"target-version\":\"{to}\",\"enabled\":true}}");
        (DOWNGRADE.to_vec(), json.into_bytes())
    }));
    pairs
}

/// Returns the id in an entry of `members`, or `None` for a learner or an invalid key.
pub fn decode_voter(key: &[u8], value: &[u8]) -> Option<u64> {
    // Without spaces, as Go writes it.
    let is_learner = value.windows(LEARNER.len()).any(|part| part == LEARNER);
    if is_learner {
        return None;
    }
    let id = std::str::from_utf8(key).ok()?;
    u64::from_str_radix(id, 16).ok()
}

fn put_list(json: &mut String, texts: &[String]) {
    json.push('[');
    for (nth, text) in texts.iter().enumerate() {
        if nth > 0 {
            json.push(',');
        }
        put_text(json, text);
    }
    json.push(']');
}

/// Writes a JSON string like Go's `encoding/json`, which also escapes HTML characters.
fn put_text(json: &mut String, text: &str) {
    json.push('"');
    for character in text.chars() {
        match character {
            '"' => json.push_str("\\\""),
            '\\' => json.push_str("\\\\"),
            '\n' => json.push_str("\\n"),
            '\r' => json.push_str("\\r"),
            '\t' => json.push_str("\\t"),
            '\u{8}' => json.push_str("\\b"),
            '\u{c}' => json.push_str("\\f"),
            '\0'..='\u{1f}' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                write!(json, "\\u{:04x}", u32::from(character))
                    .expect("writing to a String cannot fail");
            }
            character => json.push(character),
        }
    }
    json.push('"');
}
