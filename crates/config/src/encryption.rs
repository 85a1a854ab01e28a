//! The file of `--encryption-config`: an `EncryptionConfiguration` of kube-apiserver, in YAML or
//! JSON. Errors name the line and never contain a secret.

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;

use super::node::{Document, Entry, Node};
use super::{duration, json, node};
use crate::error::ConfigError;

const PROVIDERS: [&str; 5] = ["aesgcm", "aescbc", "secretbox", "kms", "identity"];
/// The resource patterns that include Secrets.
const SECRETS: [&str; 3] = ["secrets", "*.", "*.*"];
/// kube-apiserver's default.
const KMS_TIMEOUT: Duration = Duration::from_secs(3);

/// One key or plugin of the file. It has no `Debug`, so that secrets stay out of logs.
#[derive(Clone, PartialEq, Eq)]
pub enum ProviderConfig {
    /// No encryption.
    Identity,
    /// A key that stands in the file.
    Key {
        /// The provider under which it is listed, such as `aesgcm`.
        kind: String,
        /// The name by which stored data refers to it.
        name: String,
        /// The key itself.
        secret: Vec<u8>,
    },
    /// A key that a plugin keeps.
    Kms(KmsConfig),
}

/// A KMS v2 plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KmsConfig {
    /// The name by which stored data refers to it.
    pub name: String,
    /// A path, or `@` and the name of an abstract socket.
    pub socket: String,
    /// The limit on one call.
    pub timeout: Duration,
}

/// Returns all providers, the one that writes first.
///
/// The whole store has one write key. It comes from the first item of `resources` that encrypts
/// Secrets, or else from the first that encrypts anything.
pub fn parse(text: &str) -> Result<Vec<ProviderConfig>, ConfigError> {
    let document = Document::parse(&json::without_comments(text))?;
    if let Some(line) = document.more {
        return Err(format!("line {line}: a second document begins; keep only one").into());
    }
    let root = Field { name: "the file", line: 1, value: &document.root };
    let kind = root.get("kind").and_then(|kind| kind.text().ok());
    if !matches!(kind.as_deref(), Some("EncryptionConfiguration" | "EncryptionConfig")) {
        return Err("expected `kind: EncryptionConfiguration`, as for kube-apiserver".into());
    }
    root.allow(&["kind", "apiVersion", "metadata", "resources"])?;
    let mut groups = Vec::new();
    for item in root.require("resources")?.items()? {
        item.allow(&["resources", "providers"])?;
        let names = item.get("resources").map(Field::items).transpose()?.unwrap_or_default();
        let has_secrets =
            names.iter().any(|name| name.text().is_ok_and(|n| SECRETS.contains(&&*n)));
        let mut providers = Vec::new();
        for provider in item.require("providers")?.items()? {
            add_provider(provider, &mut providers)?;
        }
        groups.push((has_secrets, providers));
    }
    groups.sort_by_key(|(has_secrets, of)| (of[0] == ProviderConfig::Identity, !has_secrets));
    Ok(without_duplicates(groups.into_iter().flat_map(|(_, providers)| providers))?)
}

fn without_duplicates(
    providers: impl Iterator<Item = ProviderConfig>,
) -> Result<Vec<ProviderConfig>, String> {
    let mut all = Vec::new();
    for provider in providers {
        if all.contains(&provider) {
            continue;
        }
        if let ProviderConfig::Kms(KmsConfig { name, .. }) = &provider
            && all.iter().any(|other| matches!(other, ProviderConfig::Kms(k) if k.name == *name))
        {
            return Err(format!("two kms providers are named {name}; rename one"));
        }
        all.push(provider);
    }
    Ok(all)
}

fn add_provider(item: Field<'_>, providers: &mut Vec<ProviderConfig>) -> Result<(), String> {
    let [entry] = item.allow(&PROVIDERS)? else {
        return Err(item.error("must have one provider in each item; begin each with a dash"));
    };
    let provider = Field::of(entry);
    match provider.name {
        "identity" => providers.push(ProviderConfig::Identity),
        "kms" => match kms(provider)? {
            Some(kms) => providers.push(ProviderConfig::Kms(kms)),
            // Left from a migration of kube-apiserver. Meridian has written nothing with it.
            None if !providers.is_empty() => {}
            None => return Err(provider.error("v1 is not supported; set `apiVersion: v2`")),
        },
        kind => {
            provider.allow(&["keys"])?;
            for item in provider.require("keys")?.items()? {
                providers.push(key(kind, item)?);
            }
        }
    }
    Ok(())
}

fn key(kind: &str, item: Field<'_>) -> Result<ProviderConfig, String> {
    const REMEDY: &str = "make one with `head -c 32 /dev/urandom | base64`";
    item.allow(&["name", "secret"])?;
    let name = item.require("name")?.text()?;
    let field = item.require("secret")?;
    // Go's decoder skips line breaks.
    let secret = BASE64_STANDARD
        .decode(field.text()?.replace(['\r', '\n'], ""))
        .map_err(|_| field.error(&format!("is not base64; {REMEDY}")))?;
    let lengths: &[usize] = if kind == "secretbox" { &[32] } else { &[16, 24, 32] };
    if !lengths.contains(&secret.len()) {
        let why = format!("has {} bytes, and {kind} takes {lengths:?}; {REMEDY}", secret.len());
        return Err(field.error(&why));
    }
    Ok(ProviderConfig::Key { kind: kind.to_owned(), name, secret })
}

/// Returns `None` for KMS v1, which is the default version.
fn kms(provider: Field<'_>) -> Result<Option<KmsConfig>, String> {
    provider.allow(&["apiVersion", "name", "endpoint", "timeout", "cachesize"])?;
    let Some(version) = provider.get("apiVersion") else { return Ok(None) };
    match version.text()?.as_str() {
        "v1" => return Ok(None),
        "v2" => {}
        _ => return Err(version.error("must be v2")),
    }
    let name = provider.require("name")?;
    let endpoint = provider.require("endpoint")?;
    if name.text()?.contains(':') {
        return Err(name.error("must not contain a colon"));
    }
    let socket = socket(&endpoint.text()?).ok_or_else(|| endpoint.error("must be unix:///PATH"))?;
    let timeout = provider.get("timeout").map_or(Ok(KMS_TIMEOUT), |field| {
        let timeout = duration::parse(&field.text()?).ok().and_then(|parsed| parsed.positive());
        timeout.ok_or_else(|| field.error("must be a positive duration, such as 3s"))
    })?;
    Ok(Some(KmsConfig { name: name.text()?, socket, timeout }))
}

fn socket(endpoint: &str) -> Option<String> {
    let rest = endpoint.strip_prefix("unix:")?;
    let path = percent_decode_str(rest.strip_prefix("//").unwrap_or(rest)).decode_utf8().ok()?;
    let relative = path.strip_prefix('/')?;
    Some(if relative.starts_with('@') { relative } else { &path }.to_owned())
}

/// A value of the document, with the name and line for errors.
#[derive(Clone, Copy)]
struct Field<'a> {
    name: &'a str,
    line: u64,
    value: &'a Node,
}

impl<'a> Field<'a> {
    fn of(entry: &'a Entry) -> Self {
        Self { name: &entry.key, line: entry.line, value: &entry.value }
    }

    fn error(self, why: &str) -> String {
        format!("line {}: {} {why}", self.line, self.name)
    }

    /// The entries of a map that has only `known` keys, each at most once.
    fn allow(self, known: &[&str]) -> Result<&'a [Entry], String> {
        let expected = known.join(", ");
        let Node::Map(entries) = self.value else {
            return Err(self.error(&format!("must have fields: {expected}")));
        };
        for (index, entry) in entries.iter().enumerate() {
            if !known.contains(&entry.key.as_str()) {
                // The key is not quoted: after a typing error it can contain the secret.
                return Err(format!("line {}: unknown field; expected {expected}", entry.line));
            }
            if entries[..index].iter().any(|earlier| earlier.key == entry.key) {
                return Err(Self::of(entry).error("appears twice; begin each item with a dash"));
            }
        }
        Ok(entries)
    }

    fn get(self, name: &str) -> Option<Self> {
        let Node::Map(entries) = self.value else { return None };
        entries.iter().find(|entry| entry.key == name && entry.value != Node::Null).map(Self::of)
    }

    fn require(self, name: &str) -> Result<Self, String> {
        self.get(name).ok_or_else(|| format!("line {}: {name} is missing or empty", self.line))
    }

    fn items(self) -> Result<Vec<Self>, String> {
        let item = |value: &'a Node| match value {
            Node::Map(entries) if !entries.is_empty() => {
                Self { line: entries[0].line, value, ..self }
            }
            _ => Self { value, ..self },
        };
        match self.value {
            Node::List(items) if !items.is_empty() => Ok(items.iter().map(item).collect()),
            _ => Err(self.error("must be a list with at least one item")),
        }
    }

    fn text(self) -> Result<String, String> {
        let text = node::to_text(self.value).ok().filter(|text| !text.is_empty());
        text.ok_or_else(|| self.error("must be a text that is not empty"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "c2VjcmV0IGlzIHNlY3VyZQ==";

    fn names(resources: &str) -> Result<Vec<String>, String> {
        let text = format!("kind: EncryptionConfiguration\nresources:\n{resources}");
        let name = |provider| match provider {
            ProviderConfig::Identity => "identity".to_owned(),
            ProviderConfig::Key { name, .. } => name,
            ProviderConfig::Kms(kms) => kms.socket,
        };
        Ok(parse(&text.replace("SECRET", SECRET))?.into_iter().map(name).collect())
    }

    #[test]
    fn the_first_provider_for_secrets_writes() {
        let resources = "
- resources: [events]
  providers: [identity: {}]
- resources: [configmaps]
  providers: [aescbc: {keys: [{name: 1, secret: SECRET}, {name: 2, secret: SECRET}]}]
- resources: ['*.*']
  providers:
  - kms: {apiVersion: v2, name: new, endpoint: 'unix:///@kms', timeout: 1s}
  - kms: {name: old, endpoint: 'unix:///v1.sock', cachesize: 100}
  - identity:";
        assert_eq!(names(resources).expect("valid"), ["@kms", "identity", "1", "2"]);
    }

    #[test]
    fn errors_name_the_line_and_hide_the_secret() {
        for (provider, expected) in [
            ("aesgcm: {keys: [{name: a, secret: <SECRET>}]}", "not base64"),
            ("secretbox: {keys: [{name: a, secret: SECRET}]}", "has 16 bytes"),
            ("aesgcm: {keys: [{name: a, secret:SECRET}]}", "unknown field"),
            ("aesgcm: {keys: [{name: a, secret: SECRET, name: b}]}", "twice"),
            ("aesgcm: {keys: [{secret: SECRET}]}", "name is missing"),
            ("aesgcm: {keys: []}", "at least one"),
            ("{identity: {}, kms: {}}", "one provider"),
            ("kms: {name: a, endpoint: 'unix:///a'}", "v1 is not supported"),
            ("kms: {apiVersion: v2, name: a, endpoint: /a}", "unix:///PATH"),
            ("kms: {apiVersion: v2, name: a, endpoint: 'unix:///a', timeout: 3}", "duration"),
        ] {
            let error = names(&format!("- providers:\n  - {provider}")).expect_err(provider);
            assert!(error.starts_with("line 4: ") && error.contains(expected), "{error}");
            assert!(!error.contains(SECRET), "{error}");
        }
    }
}
