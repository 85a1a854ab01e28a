//! `meridian cosmos init`: plans and then creates the database and the container.

use std::fmt;
use std::time::Duration;

use address::cosmos::Address;
use boxed::boxed;

use crate::failure::Failure;
use crate::guarantee::Guarantee;
use crate::throughput::Throughput;
use crate::wire::{Control, Found};

/// The timeout of one request.
const DEADLINE: Duration = Duration::from_secs(30);

/// The resources that must be created. Making a plan changes nothing.
pub struct Plan {
    control: Control,
    address: Address,
    found: Found,
    throughput: Throughput,
}

impl Plan {
    /// Reads the account and finds the existing resources. `throughput` applies to a new container.
    ///
    /// # Errors
    /// If the account is unsafe or an existing container cannot hold a journal.
    #[boxed]
    pub async fn make(address: Address, throughput: Throughput) -> Result<Self, Failure> {
        let control = Control::open(&address, DEADLINE).await?;
        let found = control.find().await?;
        Ok(Self { control, address, found, throughput })
    }

    /// The guarantee of the account's settings.
    #[must_use]
    pub fn guarantee(&self) -> Guarantee {
        Guarantee::of(&self.control.account)
    }

    /// Returns true if all resources exist.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        matches!(self.found, Found::Container(..))
    }

    /// Creates the missing resources.
    ///
    /// # Errors
    /// If the service refuses. Resources created before that remain.
    #[boxed]
    pub async fn apply(&self) -> Result<(), Failure> {
        if self.found == Found::Nothing {
            self.control.create_database().await?;
        }
        if !self.is_empty() {
            self.control.create_container(self.throughput).await?;
        }
        // Validate the container, which another client may have created concurrently.
        self.control.find().await.map(drop)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Address { database, container, .. } = &self.address;
        match &self.found {
            Found::Nothing => writeln!(f, "+ database {database}")?,
            _ => writeln!(f, "  database {database} is there")?,
        }
        match &self.found {
            Found::Container(throughput, _) => {
                write!(f, "  container {container} is there ({throughput})")
            }
            _ => write!(
                f,
                "+ container {container}: partitioned by /pk, indexed by slot alone, nothing \
                 expires, {}",
                self.throughput
            ),
        }
    }
}
