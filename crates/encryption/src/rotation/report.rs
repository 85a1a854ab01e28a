//! The report that a member publishes about its keys, and the rule for changing the write key.

use std::collections::BTreeSet;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use crate::data_key::fingerprint;
use crate::write_key::WriteKey;

/// The keys of one member. It holds no secret, and cannot make another member write with a key
/// that is not the first in that member's own configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    /// The name of its first provider's key.
    pub(super) wants: String,
    /// The fingerprint of the data key that it proposes; `None` for clear text.
    proposal: Option<String>,
    /// The envelopes of its proposal and its write key.
    pub(super) data_keys: BTreeSet<Vec<u8>>,
    /// The fingerprints of the members' data keys that it holds in memory.
    unwrapped: BTreeSet<String>,
    /// The names of its write key, and of earlier ones that a write still holds.
    pub(super) writing: BTreeSet<String>,
    /// The keys of its checkpoints and value files.
    pub(super) checkpoints: BTreeSet<String>,
    /// The keys of the states that it has kept for `meridian repair`.
    pub(super) preserved: BTreeSet<String>,
    /// It agrees to entries with anchors. The reports of versions that cannot read them lack this.
    pub(super) accepts_anchors: bool,
}

/// A member. It has no report if it never ran with `--encryption-config`.
pub(super) struct Peer {
    pub(super) name: String,
    pub(super) report: Option<Report>,
}

impl Report {
    pub(super) fn new(proposal: &WriteKey, write_key: &WriteKey) -> Self {
        let own = || proposal.0.iter().chain(&write_key.0).map(|key| &key.envelope);
        Self {
            wants: proposal.name().to_owned(),
            proposal: proposal.0.as_ref().map(|key| id_of(&key.envelope)),
            data_keys: own().cloned().collect(),
            unwrapped: own().map(|envelope| id_of(envelope)).collect(),
            ..Self::default()
        }
    }

    pub(super) fn note_unwrapped(&mut self, envelope: &[u8]) {
        self.unwrapped.insert(id_of(envelope));
    }

    pub(super) fn encode(&self) -> String {
        let data_keys: Vec<_> = self.data_keys.iter().map(|k| BASE64_STANDARD.encode(k)).collect();
        let report = json!({
            "wants": self.wants,
            "proposal": self.proposal,
            "data_keys": data_keys,
            "unwrapped": self.unwrapped,
            "writing": self.writing,
            "checkpoints": self.checkpoints,
            "preserved": self.preserved,
            "accepts_anchors": self.accepts_anchors,
        });
        report.to_string()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let report: Value = serde_json::from_slice(bytes).ok()?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let set = |field: &str| -> Option<BTreeSet<String>> {
            report[field].as_array()?.iter().map(text).collect()
        };
        let data_keys = set("data_keys")?.into_iter().map(|key| BASE64_STANDARD.decode(key).ok());
        Some(Self {
            wants: text(&report["wants"])?,
            proposal: text(&report["proposal"]),
            data_keys: data_keys.collect::<Option<_>>()?,
            unwrapped: set("unwrapped")?,
            writing: set("writing")?,
            checkpoints: set("checkpoints")?,
            preserved: set("preserved")?,
            accepts_anchors: report["accepts_anchors"] == true,
        })
    }
}

fn id_of(envelope: &[u8]) -> String {
    fingerprint(envelope, 8)
}

/// The reason why no member may begin to write with the key `wanted`, if there is one.
///
/// Every member must have unwrapped every proposal. Proposals are new at each start, so the old
/// report of a member that has since stopped or been downgraded does not count as consent.
pub(super) fn obstacle(wanted: &str, peers: &[Peer]) -> Option<String> {
    let configuration = peers.iter().find_map(|Peer { name, report }| match report {
        None => Some(format!("member {name} runs without --encryption-config")),
        Some(Report { wants, .. }) => (wants != wanted)
            .then(|| format!("the first key of member {name} is {wants}, not {wanted}")),
    });

    let reports = || peers.iter().filter_map(|peer| Some((&peer.name, peer.report.as_ref()?)));
    configuration.or_else(|| {
        let proposals = reports().filter_map(|(_, report)| report.proposal.clone()).collect();
        let (name, _) = reports().find(|(_, report)| !report.unwrapped.is_superset(&proposals))?;
        Some(format!("member {name} has not loaded the new data keys"))
    })
}
