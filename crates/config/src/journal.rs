//! `--journal`: where the journal is kept. A password or key in it is refused, since the place is
//! shown in logs, in `/debug/vars` and to every user of the machine.

use std::fmt;

use address::AddressError;
use address::bucket::Address as Bucket;
use address::cosmos::Address as Container;
use address::postgres::Address as Database;

use super::url::shown_scheme;

/// Where the journal is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JournalPlace {
    /// In the data directory, for this process alone.
    File,
    /// In a PostgreSQL database, which members share.
    Postgres(Box<Database>),
    /// In a container of Azure Cosmos DB, which members share.
    Cosmos(Box<Container>),
    /// Below a prefix of a bucket, which members share.
    Bucket(Box<Bucket>),
}

const THERE_ARE: &str = "there are file, the embedded journal in --data-dir, \
    postgres://USER@HOST/DATABASE, cosmos://ACCOUNT/DATABASE/CONTAINER, s3://BUCKET/PREFIX, \
    az://CONTAINER/PREFIX and gs://BUCKET/PREFIX";

/// Why a text names no journal. The text may hold a password, so only its scheme is kept.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlaceError {
    /// It is a path, alone or after `file`.
    #[error(
        "{label}file stands in --data-dir: write 'file' alone, and set --data-dir to the directory \
         you mean"
    )]
    FileWithPath {
        /// How the text was given, such as `--journal=`.
        label: &'static str,
    },
    /// No backend has the scheme.
    #[error("{label}{scheme} is no journal: {}", THERE_ARE)]
    UnknownScheme {
        /// How the text was given.
        label: &'static str,
        /// The scheme, or `...` if it is no plain word.
        scheme: String,
    },
    /// The scheme is known, and the rest is no address of that backend.
    #[error("{label}{scheme}://...: {source}")]
    Address {
        /// How the text was given.
        label: &'static str,
        /// The scheme.
        scheme: String,
        /// What is wrong with the rest.
        source: AddressError,
    },
}

impl JournalPlace {
    /// Reads the value of `--journal`.
    ///
    /// # Errors
    /// If it names no journal, or holds a secret.
    pub fn parse(text: &str) -> Result<Self, PlaceError> {
        Self::parse_as("--journal=", text)
    }

    /// As [`JournalPlace::parse`], for an address that was given in another way. An error begins
    /// with `label` and the scheme.
    ///
    /// # Errors
    /// As [`JournalPlace::parse`].
    pub fn parse_as(label: &'static str, text: &str) -> Result<Self, PlaceError> {
        // The place may hold a password: only its scheme is ever shown.
        let scheme = text.split([':', '/']).next().unwrap_or("");
        let place = match scheme {
            "file" if text == "file" => Ok(Self::File),
            "file" | "" | "." | ".." if !text.is_empty() => {
                return Err(PlaceError::FileWithPath { label });
            }
            "postgres" | "postgresql" => Database::parse(text).map(Box::new).map(Self::Postgres),
            "cosmos" => Container::parse(text).map(Box::new).map(Self::Cosmos),
            _ if Bucket::SCHEMES.contains(&scheme) => {
                Bucket::parse(text).map(Box::new).map(Self::Bucket)
            }
            _ => {
                let scheme = shown_scheme(scheme).to_owned();
                return Err(PlaceError::UnknownScheme { label, scheme });
            }
        };
        place.map_err(|source| PlaceError::Address { label, scheme: scheme.to_owned(), source })
    }

    /// True if several members can use the journal.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        *self != Self::File
    }
}

/// The place without its parameters, some of which name credentials.
impl fmt::Display for JournalPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File => f.write_str("file"),
            Self::Postgres(address) => address.fmt(f),
            Self::Cosmos(address) => address.fmt(f),
            Self::Bucket(address) => address.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::JournalPlace;

    #[test]
    fn places_are_known_by_their_schemes() {
        for text in ["postgres://u@h/d", "postgresql://u@a:1,b:2/d?sslmode=require"] {
            let place = JournalPlace::parse(text).unwrap();
            let JournalPlace::Postgres(address) = &place else { panic!("{place:?}") };
            assert!(address.to_string().starts_with("postgres://u@"), "{address}");
            assert!(place.is_shared());
        }
        let place = JournalPlace::parse("cosmos://acme/EtcdDB/EtcdData?key_file=k").unwrap();
        let JournalPlace::Cosmos(address) = &place else { panic!("{place:?}") };
        assert_eq!(address.to_string(), "cosmos://acme/EtcdDB/EtcdData");
        assert!(place.is_shared());
        assert!(!JournalPlace::parse("file").unwrap().is_shared());
    }

    #[test]
    fn passwords_and_invalid_urls_are_refused_and_never_repeated() {
        for (text, words) in [
            ("postgres://u:s3cret@h/d", "the password must not be in the address"),
            ("postgres://u:s3cret@a,b/d?x=y", "--journal=postgres://...: the password"),
            ("postgresql://u@h/d?password=s3cret", "password_file=FILE"),
            ("postgres://u@h/d?sslpassword=s3cret", "sslpassword in the address: "),
            ("host=h password=s3cret", "--journal=... is no journal"),
            ("postgresql://", "the address names no host"),
            ("postgres", "an address begins with postgres://"),
            (
                "cosmos://acme",
                "--journal=cosmos://...: an address is cosmos://ACCOUNT/DATABASE/CONTAINER",
            ),
            ("cosmos://acme:s3cret@x/d/c", "a key must not be in the address"),
            ("cosmos://acme/d/c?AccountKey=s3cret", "key_file=FILE"),
            ("s3://id:s3cret@b", "--journal=s3://...: the URL begins with the bucket"),
            ("mysql://s3cret@h/d", "--journal=mysql is no journal: there are file, "),
            ("", "--journal= is no journal"),
            ("/var/s3cret", "set --data-dir to the directory"),
            ("./s3cret", "set --data-dir to the directory"),
            ("file:///s3cret", "--journal=file stands in --data-dir"),
        ] {
            let why = JournalPlace::parse(text).unwrap_err().to_string();
            assert!(why.contains(words) && !why.contains("s3cret"), "{text}: {why}");
        }
    }
}
