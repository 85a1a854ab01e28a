//! Tokens that a client gets for its password and sends with every request. Simple ones are random;
//! the state machine has their SHA-256 and the user's name. Signed ones (JWT) carry the name. A
//! token proves a name, not permissions.

mod jwt;
#[cfg(test)]
mod jwt_tests;
mod keys;
mod shards;
mod simple;

use std::fmt;
use std::time::Duration;

use aws_lc_rs::digest as sha;
use config::AuthToken;
use jwt::Jwt;
use simple::Simple;
use state::{Auth, AuthRevision, Identity, TokenDigest};
use wire::grpc::{Code, Status};

use crate::error::CredentialsError;

/// Issues and checks tokens of the kind that `--auth-token` names.
pub struct Tokens(Issuer);

enum Issuer {
    Off,
    Simple(Box<Simple>),
    Jwt(Box<Jwt>),
}

impl Tokens {
    /// Loads the keys, if the token type has any.
    ///
    /// # Errors
    /// A key is unusable. The message is etcd's where one exists.
    pub fn open(settings: &AuthToken) -> Result<Self, CredentialsError> {
        Ok(Self(match settings {
            AuthToken::Off => Issuer::Off,
            AuthToken::Simple { ttl } => Issuer::Simple(Box::new(Simple::new(*ttl))),
            AuthToken::Jwt(options) => {
                Issuer::Jwt(Box::new(Jwt::open(options).map_err(CredentialsError::TokenKeys)?))
            }
        }))
    }

    /// Returns true if a token is valid only after its digest is committed to the state machine.
    #[must_use]
    pub const fn are_stored(&self) -> bool {
        matches!(self.0, Issuer::Simple(_))
    }

    /// Issues a token for a user authenticated at auth revision `at`. `index` is the numeric suffix
    /// of a simple token.
    ///
    /// # Errors
    /// There are too many simple tokens, there is no signing key, or tokens are disabled.
    pub fn issue(&self, user: &str, at: AuthRevision, index: u64) -> Result<String, Status> {
        match &self.0 {
            Issuer::Off => Err(Status::fixed(
                Code::InvalidArgument,
                "etcdserver: authentication failed, invalid user ID or password",
            )),
            Issuer::Simple(simple) => simple.issue(index),
            Issuer::Jwt(jwt) => jwt.issue(user, at),
        }
    }

    /// The user of a token; `None` if the token is unknown, expired, or not of the kind in use.
    /// This counts as a use of the token. The caller has removed the prefix `Bearer `.
    #[must_use]
    pub fn identify(&self, token: &str, auth: &Auth) -> Option<Identity> {
        match &self.0 {
            Issuer::Off => None,
            Issuer::Simple(simple) => {
                let name = simple.identify(token, |digest| auth.token_user(digest).cloned())?;
                Some(Identity::User { name, auth_revision: auth.revision() })
            }
            Issuer::Jwt(jwt) => jwt.identify(token),
        }
    }

    /// Returns the stored tokens that were idle for their TTL and are no longer accepted. Call it
    /// every second. A token seen for the first time, as after a restart, gets a full TTL.
    #[must_use]
    pub fn expired(&self, auth: &Auth) -> Vec<TokenDigest> {
        let stored = auth.tokens().map(|(digest, _)| *digest);
        match &self.0 {
            Issuer::Simple(simple) => simple.expired(stored),
            // Left over from an earlier configuration with simple tokens.
            Issuer::Off | Issuer::Jwt(_) => stored.take(simple::MAX_EXPIRED).collect(),
        }
    }
}

/// etcd's default: simple tokens with a TTL of five minutes.
impl Default for Tokens {
    fn default() -> Self {
        Self(Issuer::Simple(Box::new(Simple::new(Duration::from_secs(300)))))
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.0 {
            Issuer::Off => "Tokens(off)",
            Issuer::Simple(_) => "Tokens(simple)",
            Issuer::Jwt(_) => "Tokens(jwt)",
        })
    }
}

/// The SHA-256 of a token, which the state machine stores instead of the token.
#[must_use]
pub fn digest(token: &str) -> TokenDigest {
    let mut digest = [0; 32];
    digest.copy_from_slice(sha::digest(&sha::SHA256, token.as_bytes()).as_ref());
    TokenDigest(digest)
}

/// A short digest that identifies a token in the log, as in etcd.
#[must_use]
pub fn fingerprint(token: &str) -> String {
    digest(token).0.iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use config::{AuthToken, JwtOptions, SignMethod};
    use state::{Auth, AuthRevision};

    use super::{Tokens, digest, fingerprint};

    #[test]
    fn digest_and_fingerprint_match_etcd() {
        // The standard's test vector for "abc".
        let start = [0xba, 0x78, 0x16, 0xbf, 0x8f, 0x01];
        assert!(digest("abc").0.starts_with(&start));
        assert_eq!(fingerprint("abc"), "ba7816bf8f01");
    }

    #[test]
    fn debug_hides_secrets_and_disabled_tokens_fail() {
        let folder = tempfile::tempdir().unwrap();
        let secret = folder.path().join("secret");
        std::fs::write(&secret, "hunter2").unwrap();
        let jwt = AuthToken::Jwt(JwtOptions {
            method: SignMethod::Hs256,
            public_key: None,
            private_key: Some(secret),
            ttl: Duration::from_secs(1),
        });
        let simple = AuthToken::Simple { ttl: Duration::from_secs(1) };
        for (settings, stored) in [(AuthToken::Off, false), (simple, true), (jwt, false)] {
            let tokens = Tokens::open(&settings).unwrap();
            assert!(!format!("{tokens:?}").contains("hunter"));
            assert_eq!(tokens.are_stored(), stored);
            let issued = tokens.issue("alice", AuthRevision(3), 5);
            assert_eq!(issued.is_err(), settings == AuthToken::Off);
            let known = issued.ok().and_then(|token| tokens.identify(&token, &Auth::default()));
            assert_eq!(known.is_some(), matches!(settings, AuthToken::Jwt(_)));
            assert!(tokens.identify("abcdefghijklmnop.5", &Auth::default()).is_none());
            assert!(tokens.expired(&Auth::default()).is_empty());
        }
    }
}
