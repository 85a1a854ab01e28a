//! The requests and answers about the backends of a service.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The backends of the service, and what is moving between them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackendList {
    /// In the order of their names.
    pub backends: Vec<BackendView>,
    /// The move of the default backend, while it is under way.
    pub relocation: Option<RelocationView>,
    /// The stores that hosts are copying now, or have failed to move.
    pub moves: Vec<MoveView>,
    /// Why this may be incomplete or out of date.
    #[cfg_attr(test, schemars(with = "crate::schemas::Texts"))]
    pub warnings: Vec<String>,
}

/// One backend.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct BackendView {
    /// Its name; `default` has the catalogue.
    pub name: String,
    /// Its address without parameters; `None` if the host that was asked lacks it.
    pub journal: Option<String>,
    /// The address that each host has last recorded for it, also one that is down. Releases before
    /// 0.2.0 do not tell it.
    #[serde(default)]
    pub hosts: BTreeMap<String, String>,
    /// The number of accounts whose journals it has.
    pub accounts: u64,
    /// What they count as against its capacity.
    pub used_bytes: u64,
    /// The accounts that are elsewhere, and have left a journal or an unfinished copy in it.
    pub leftovers: Vec<String>,
    /// Up to this it takes accounts that name no backend.
    pub capacity_bytes: Option<u64>,
    /// The hosts for which it does not answer, each with the reason.
    pub outages: BTreeMap<String, String>,
}

/// The move of the default backend.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct RelocationView {
    /// The target, without parameters.
    pub to: String,
    /// The accounts that are there.
    pub moved: u64,
    /// Those that have yet to go. The catalogue follows the last.
    pub remaining: u64,
}

/// The move of one store.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct MoveView {
    /// The account; `None` for the catalogue.
    pub account: Option<String>,
    /// The bytes that are copied.
    pub done_bytes: u64,
    /// Their total; 0 if it is not known.
    pub total_bytes: u64,
    /// What holds it up. The hosts go on trying.
    pub obstacle: Option<String>,
}

/// Asks for a move of the default backend.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MoveRequest {
    /// The new backend, as `--journal` names it. Its files and variables are those of the hosts.
    pub to: String,
    /// Gives up the target of the move that is under way. The accounts that had arrived there are
    /// stopped until they are restored. Refused if that target answers and still has the move.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub target_lost: bool,
}
