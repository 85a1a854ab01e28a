//! JWTs in etcd's format, with the claims `username`, `revision` and `exp`. Verified tokens are
//! cached, because checking a signature costs more than a request.

use std::collections::HashMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use config::JwtOptions;
use serde_json::{Map, Value, json};
use state::{AuthRevision, Identity};
use wire::grpc::{Code, Status};

use super::fingerprint;
use super::keys::Key;
use super::shards::Shards;

/// Cache capacity per shard.
const CACHE_CAPACITY: usize = 256;
/// Longer tokens are verified each time.
const MAX_CACHED_LENGTH: usize = 4096;
/// Larger values overflow Go's `int64` seconds.
const MAX_SECONDS: f64 = 9.0e18;

pub(super) struct Jwt {
    key: Key,
    method: &'static str,
    ttl: Duration,
    verified: Shards<Verified>,
}

/// The claims of a verified token.
#[derive(Clone)]
struct Verified {
    identity: Identity,
    /// Expiry in Unix seconds, exclusive.
    expires: u64,
}

impl Jwt {
    pub(super) fn open(options: &JwtOptions) -> Result<Self, String> {
        let key = Key::open(options)?;
        let method = options.method.name();
        Ok(Self { key, method, ttl: options.ttl, verified: Shards::new() })
    }

    pub(super) fn issue(&self, user: &str, at: AuthRevision) -> Result<String, Status> {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let expires = since.saturating_add(self.ttl).as_secs();
        let header = json!({ "alg": self.method, "typ": "JWT" });
        let claims = json!({ "exp": expires, "revision": at.0, "username": user });
        let mut token = BASE64.encode(header.to_string());
        token.push('.');
        BASE64.encode_string(claims.to_string(), &mut token);
        let signature = self.key.sign(token.as_bytes()).ok_or(Status::fixed(
            Code::Unknown,
            "auth: token signing attempted with verify-only key",
        ))?;
        token.push('.');
        BASE64.encode_string(signature, &mut token);
        Ok(token)
    }

    pub(super) fn identify(&self, token: &str) -> Option<Identity> {
        self.identify_at(token, now())
    }

    pub(super) fn identify_at(&self, token: &str, now: u64) -> Option<Identity> {
        let shard = self.verified.of(token);
        let known = shard.read().get(token).cloned();
        match known {
            Some(known) if now < known.expires => return Some(known.identity),
            Some(_) => {
                shard.write().remove(token);
                return None;
            }
            None => {}
        }
        let verified = match self.verify(token, now) {
            Ok(verified) => verified,
            Err(why) => {
                tracing::debug!(token = fingerprint(token), reason = why, "a JWT was refused");
                return None;
            }
        };
        if token.len() <= MAX_CACHED_LENGTH {
            cache(&mut shard.write(), token, verified.clone(), now);
        }
        Some(verified.identity)
    }

    /// Checks the algorithm, then the signature, and only then the claims.
    fn verify(&self, token: &str, now: u64) -> Result<Verified, &'static str> {
        let (signed, signature) = token.rsplit_once('.').ok_or("it does not have three parts")?;
        let (header, claims) = signed.split_once('.').ok_or("it does not have three parts")?;
        let header = object(header).ok_or("its header cannot be read")?;
        // The configuration chooses the algorithm, never the token.
        if header.get("alg").and_then(Value::as_str) != Some(self.method) {
            return Err("its algorithm differs from sign-method");
        }
        let signature = BASE64.decode(signature).map_err(|_| "its signature cannot be read")?;
        if !self.key.verifies(signed.as_bytes(), &signature) {
            return Err("its signature is invalid");
        }
        let claims = object(claims).ok_or("its claims cannot be read")?;
        let expires = date(&claims, "exp").ok_or("its exp is not a date")?.unwrap_or(u64::MAX);
        let from = date(&claims, "nbf").ok_or("its nbf is not a date")?.unwrap_or(0);
        if now >= expires {
            return Err("it has expired");
        }
        if now < from {
            return Err("it is not valid yet");
        }
        let name = claims.get("username").and_then(Value::as_str).ok_or("it has no username")?;
        let auth_revision = AuthRevision(revision(&claims).ok_or("it has no revision")?);
        Ok(Verified { identity: Identity::User { name: name.into(), auth_revision }, expires })
    }

    #[cfg(test)]
    pub(super) fn cached(&self) -> usize {
        self.verified.all().iter().map(|shard| shard.read().len()).sum()
    }
}

/// Caches a token. A full shard evicts its expired tokens, or else an arbitrary one.
fn cache(shard: &mut HashMap<Box<str>, Verified>, token: &str, verified: Verified, now: u64) {
    if shard.len() >= CACHE_CAPACITY {
        shard.retain(|_, known| now < known.expires);
    }
    if shard.len() >= CACHE_CAPACITY
        && let Some(any) = shard.keys().next().cloned()
    {
        shard.remove(&any);
    }
    shard.insert(token.into(), verified);
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn object(part: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&BASE64.decode(part).ok()?).ok()
}

/// Reads a date claim in whole seconds. As in Go's library, a missing or zero claim is no limit
/// (`Some(None)`), and a non-number invalidates the token (`None`).
fn date(claims: &Map<String, Value>, name: &str) -> Option<Option<u64>> {
    let Some(value) = claims.get(name) else { return Some(None) };
    let seconds = value.as_f64()?;
    if seconds == 0.0 {
        return Some(None);
    }
    truncate(seconds).map(Some)
}

/// Parsed as a float, as in Go.
fn revision(claims: &Map<String, Value>) -> Option<u64> {
    truncate(claims.get("revision")?.as_f64()?)
}

/// Truncates to an integer; negative numbers become zero.
fn truncate(number: f64) -> Option<u64> {
    (number < MAX_SECONDS).then_some(number.max(0.0) as u64)
}
