//! The keys with which a hosted store is encrypted.

use std::fmt;

use encryption::{Encryption, Provider};

use crate::start::{AccountKey, StartError};

const KEY_BYTES: usize = 32;

/// The source of a store's encryption keys.
#[derive(Clone, PartialEq, Eq)]
pub enum Keys {
    /// The store is not encrypted.
    None,
    /// Those of the host's `--encryption-config`, if it has one.
    OfService,
    /// A key of the store's own.
    Own {
        /// The key itself.
        secret: Vec<u8>,
        /// The store may hold data from before it had a key.
        reads_plaintext: bool,
    },
}

impl Keys {
    /// The encryption of a store, on a host whose own keys are `of_service`.
    ///
    /// # Errors
    /// If the store's own key is damaged.
    pub fn encryption(&self, of_service: &Encryption) -> Result<Encryption, StartError> {
        match self {
            Self::None => Ok(Encryption::default()),
            Self::OfService => Ok(of_service.clone()),
            Self::Own { secret, .. } if secret.len() != KEY_BYTES => {
                Err(StartError::part(format!(
                    "the key in the account's record is damaged, because it does not have \
                     {KEY_BYTES} bytes: bring back a state of the catalogue that has the key"
                )))
            }
            Self::Own { secret, reads_plaintext } => {
                let mut providers = vec![Provider::of_account(secret)];
                if *reads_plaintext {
                    providers.push(Provider::Identity);
                }
                Encryption::new(providers).map_err(|error| {
                    StartError::part(format!("cannot use the account's key: {error}"))
                })
            }
        }
    }

    /// `None` unless the store has a key of its own.
    pub(super) const fn account_key(&self) -> Option<AccountKey> {
        match self {
            Self::None | Self::OfService => None,
            Self::Own { reads_plaintext: false, .. } => Some(AccountKey::FromTheStart),
            Self::Own { reads_plaintext: true, .. } => Some(AccountKey::CameLate),
        }
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("None"),
            Self::OfService => f.write_str("OfService"),
            Self::Own { reads_plaintext, .. } => f
                .debug_struct("Own")
                .field("reads_plaintext", reads_plaintext)
                .finish_non_exhaustive(),
        }
    }
}
