//! The record of the service as a whole, and the rotation of its CA.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::place::{Database, Relocation};
use crate::record::KeyPair;

/// What belongs to the service as a whole. The first host writes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// The version of the catalogue's records. A host refuses a newer one than it knows.
    pub format: u32,
    /// The CA that signs the certificates of hosts, for clients and for each other.
    pub authority: KeyPair,
    /// The second CA, which is trusted during a rotation and signs nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
    /// How often the set of trusted CAs has changed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub trust_changes: u32,
    /// The move of the default backend, while it is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relocation: Option<Relocation>,
    /// By the name of a backend, the database that has its accounts.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub databases: BTreeMap<String, Database>,
}

/// How far a rotation of the service's CA is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rotation {
    /// This CA will sign, once all clients trust it.
    Begun(KeyPair),
    /// This CA has signed until the switch, and could again.
    Switched(KeyPair),
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Service {
    /// The format that this program writes.
    pub const FORMAT: u32 = 1;

    /// The record of a new service.
    #[must_use]
    pub const fn new(authority: KeyPair) -> Self {
        Self {
            format: Self::FORMAT,
            authority,
            rotation: None,
            trust_changes: 0,
            relocation: None,
            databases: BTreeMap::new(),
        }
    }

    /// The CAs that a host's certificate may have, the one that signs first.
    pub fn authorities(&self) -> impl Iterator<Item = &KeyPair> {
        let second = self.rotation.as_ref().map(|rotation| match rotation {
            Rotation::Begun(authority) | Rotation::Switched(authority) => authority,
        });
        std::iter::once(&self.authority).chain(second)
    }

    /// Their certificates in PEM, which is what clients and hosts must trust.
    #[must_use]
    pub fn trusted(&self) -> String {
        self.authorities().map(|authority| authority.certificate.as_str()).collect()
    }

    /// Trusts `new` too, unless a rotation is under way.
    pub fn begin_rotation(&mut self, new: KeyPair) {
        if self.rotation.is_none() {
            self.rotation = Some(Rotation::Begun(new));
            self.trust_changes += 1;
        }
    }

    /// Has the new CA of a rotation sign.
    pub fn switch_to_new(&mut self) {
        if let Some(Rotation::Begun(new)) = self.rotation.clone() {
            self.rotation = Some(Rotation::Switched(std::mem::replace(&mut self.authority, new)));
        }
    }

    /// Has the old CA of a rotation sign again.
    pub fn switch_to_old(&mut self) {
        if let Some(Rotation::Switched(old)) = self.rotation.clone() {
            self.rotation = Some(Rotation::Begun(std::mem::replace(&mut self.authority, old)));
        }
    }

    /// Forgets the CA that does not sign.
    pub fn end_rotation(&mut self) {
        if self.rotation.take().is_some() {
            self.trust_changes += 1;
        }
    }
}
