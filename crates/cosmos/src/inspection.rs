//! Reads the settings of an account and its container for `meridian doctor`. Writes nothing.

use std::time::Duration;

use address::cosmos::{Address, Credential};
use boxed::boxed;

use crate::failure::Failure;
use crate::guarantee::Guarantee;
use crate::throughput::Throughput;
use crate::wire::{Control, Found, Indexing};

/// The facts about an account that members accept. Holds no key.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// A description of the account's durability.
    pub guarantee: String,
    /// The number of regions.
    pub regions: usize,
    /// A forced failover can lose acknowledged writes.
    pub may_lose_writes: bool,
    /// The container's throughput and indexing policy; `None` if it does not exist.
    pub container: Option<(Throughput, Indexing)>,
    /// The SDK contacts Azure's metadata address although a key file makes that unnecessary.
    pub contacts_metadata: bool,
}

/// Inspects the account. The caller limits the total time.
///
/// # Errors
/// If the account is unreachable, or members would refuse it or the container.
#[boxed]
pub async fn inspect(address: &Address, deadline: Duration) -> Result<Inspection, Failure> {
    let control = Control::open(address, deadline).await?;
    let container = match control.find().await? {
        Found::Container(throughput, indexing) => Some((throughput, indexing)),
        Found::Nothing | Found::Database => None,
    };
    let has_key = matches!(address.credential, Credential::KeyFile(_));
    Ok(Inspection {
        guarantee: Guarantee::of(&control.account).to_string(),
        regions: control.account.regions.len(),
        may_lose_writes: control.account.may_lose(),
        container,
        contacts_metadata: has_key && std::env::var("COSMOS_DISABLE_IMDS").is_err(),
    })
}
