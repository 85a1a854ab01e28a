//! Providers: the keys that the operator manages, which wrap data keys.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};

use crate::data_key::{Cipher, DataKey, Envelope, Iv, fingerprint};
use crate::error::Error;

/// The key name of clear text.
pub const IDENTITY: &str = "identity";

/// The name of an account's key, before its fingerprint.
pub(crate) const ACCOUNT_KEY: &str = "account:key";

/// A key management service. Calls block for a limited time; errors name the service's address.
pub trait Kms: Send + Sync + 'static {
    /// The provider's name in the configuration.
    fn name(&self) -> &str;

    /// The id of the key that the service encrypts with now.
    ///
    /// # Errors
    /// If the service cannot be reached, or reports that it is not healthy.
    fn key_id(&self) -> Result<String, KmsError>;

    /// Encrypts `secret`.
    ///
    /// # Errors
    /// If the service cannot be reached, or refuses.
    fn encrypt(&self, secret: &[u8]) -> Result<Wrapped, KmsError>;

    /// Reverses [`Kms::encrypt`], given the two fields of its result.
    ///
    /// # Errors
    /// If the service cannot be reached or refuses, or `wrapped` is damaged.
    fn decrypt(&self, key_id: &str, wrapped: &[u8]) -> Result<Vec<u8>, KmsError>;
}

/// A secret that a [`Kms`] has encrypted.
pub struct Wrapped {
    /// The id of the key that it has used.
    pub key_id: String,
    /// All that it needs besides that id to decrypt the secret.
    pub bytes: Vec<u8>,
}

/// A failed call to a [`Kms`], with its cause. [`Error::Key`] adds the key's name and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KmsError(pub String);

/// A key from the configuration file. Its name ends with a fingerprint of the secret, so a changed
/// secret is another key, and a wrong secret is not mistaken for damage.
pub struct FileKey {
    name: String,
    cipher: Cipher,
}

/// One key or KMS of the configuration.
#[derive(Clone)]
pub enum Provider {
    /// Clear text.
    Identity,
    /// A key named `KIND:NAME#FINGERPRINT`.
    File(Arc<FileKey>),
    /// All keys named `kms:NAME:KEY_ID`.
    Kms(Arc<dyn Kms>),
}

impl Provider {
    /// A key from the file. `kind` is only part of its name: all kinds wrap with AES-256-GCM.
    #[must_use]
    pub fn file(kind: &str, name: &str, secret: &[u8]) -> Self {
        Self::of_secret(&format!("{kind}:{name}"), secret)
    }

    /// The key of one account of a service.
    #[must_use]
    pub fn of_account(secret: &[u8]) -> Self {
        Self::of_secret(ACCOUNT_KEY, secret)
    }

    fn of_secret(name: &str, secret: &[u8]) -> Self {
        let extracted = Salt::new(HKDF_SHA256, b"meridian").extract(secret);
        Self::File(Arc::new(FileKey {
            name: format!("{name}#{}", fingerprint(secret, 4)),
            cipher: Cipher::derive(&extracted, &[b"wrap"]),
        }))
    }

    /// The name for messages. It holds no secret.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Identity => IDENTITY.to_owned(),
            Self::File(key) => key.name.clone(),
            Self::Kms(kms) => format!("kms:{}", kms.name()),
        }
    }

    /// True if this provider is the one to ask for the key of that name.
    pub(crate) fn provides(&self, key_name: &str) -> bool {
        match self {
            Self::Identity => key_name == IDENTITY,
            Self::File(key) => key_name == key.name,
            Self::Kms(kms) => key_id(&**kms, key_name).is_some(),
        }
    }

    /// The name of the key that would wrap a new data key. Calls the KMS.
    pub(crate) fn current_key(&self) -> Result<String, Error> {
        let Self::Kms(kms) = self else { return Ok(self.name()) };
        let id = kms.key_id().map_err(|why| kms_failed(&self.name(), why))?;
        Ok(format!("{}:{id}", self.name()))
    }

    /// Generates a data key; `None` for clear text. Calls the KMS.
    pub(crate) fn generate(&self) -> Result<Option<DataKey>, Error> {
        let mut secret = [0; 32];
        aws_lc_rs::rand::fill(&mut secret)
            .map_err(|_| Error::Key("the system provides no random numbers".to_owned()))?;

        let encoded = match self {
            Self::Identity => return Ok(None),
            Self::File(key) => {
                let iv: Iv = rand::random();
                let mut wrapped = iv.to_vec();
                key.cipher.seal(iv, &[], &secret, &mut wrapped);
                Envelope::encode(&key.name, &wrapped)?
            }
            Self::Kms(kms) => {
                let Wrapped { key_id, bytes } =
                    kms.encrypt(&secret).map_err(|why| kms_failed(&self.name(), why))?;
                Envelope::encode(&format!("{}:{key_id}", self.name()), &bytes)?
            }
        };

        let (envelope, _) = Envelope::split(&encoded)?;
        // A KMS that may encrypt but not decrypt would otherwise be noticed only at the next start,
        // when the store has been written with a key that nobody can unwrap.
        if self.unwrap_secret(envelope)? != secret {
            return Err(kms_failed(envelope.key_name, "Decrypt does not reverse Encrypt"));
        }
        Ok(Some(DataKey::new(envelope, &secret)))
    }

    /// Decrypts the data key in `envelope`. Calls the KMS.
    pub(crate) fn unwrap_secret(&self, envelope: Envelope<'_>) -> Result<Vec<u8>, Error> {
        let Envelope { key_name, wrapped, .. } = envelope;
        match self {
            Self::Identity => Err(Error::malformed()),
            Self::File(key) => wrapped
                .split_first_chunk()
                .and_then(|(iv, sealed)| key.cipher.open(*iv, &[], sealed))
                .ok_or_else(|| Error::not_authentic(key_name)),
            Self::Kms(kms) => {
                let id = key_id(&**kms, key_name).ok_or_else(Error::malformed)?;
                kms.decrypt(id, wrapped).map_err(|why| kms_failed(key_name, why))
            }
        }
    }
}

fn key_id<'a>(kms: &dyn Kms, key_name: &'a str) -> Option<&'a str> {
    key_name.strip_prefix("kms:")?.strip_prefix(kms.name())?.strip_prefix(':')
}

fn kms_failed(key_name: &str, why: impl fmt::Display) -> Error {
    Error::Key(format!(
        "key {key_name} is not available: {why}; check that the plugin runs and may use the key"
    ))
}
