//! Parses `s3://`, `az://` and `gs://` URLs. A URL appears in logs and process lists, so secrets in
//! it are rejected, and errors never repeat a parameter's value.

use std::collections::BTreeMap;
use std::fmt;

use object_store::aws::AmazonS3ConfigKey;
use object_store::azure::AzureConfigKey;
use object_store::gcp::GoogleConfigKey;
use percent_encoding::percent_decode_str;

use crate::error::AddressError;

/// Keys have at most 1,024 bytes on all three services; the rest is left for names below the
/// prefix.
const MAX_PREFIX: usize = 512;

/// Endings of the parameter names whose value would be a secret.
const SECRETS: [&str; 8] =
    ["key", "key_base64", "secret", "token", "password", "sig", "sas", "connection_string"];

/// The protocol of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// `s3://`
    S3,
    /// `az://`
    Azure,
    /// `gs://`
    Google,
}

impl Service {
    /// The parameters that Meridian interprets. All others are configuration keys of
    /// `object_store`.
    const fn parameters(self) -> &'static [&'static str] {
        match self {
            Self::S3 => &["endpoint", "region", "profile", "auth", "ca_file"],
            Self::Azure => &["endpoint", "account", "key_file", "auth", "ca_file"],
            Self::Google => &["endpoint", "key_file", "auth", "ca_file"],
        }
    }

    /// The `object_store` key that `name` is an alias of.
    pub fn library_key(self, name: &str) -> Option<String> {
        Some(match self {
            Self::S3 => name.parse::<AmazonS3ConfigKey>().ok()?.as_ref().to_owned(),
            Self::Azure => name.parse::<AzureConfigKey>().ok()?.as_ref().to_owned(),
            Self::Google => name.parse::<GoogleConfigKey>().ok()?.as_ref().to_owned(),
        })
    }
}

/// A prefix in a bucket, with the parameters of its URL. It is displayed without the parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// The protocol that the scheme names.
    pub service: Service,
    /// The bucket, which Azure calls a container.
    pub bucket: String,
    /// Empty, or ends with a slash.
    pub prefix: String,
    /// By name, in lower case and with underscores.
    pub parameters: BTreeMap<String, String>,
}

impl Address {
    /// The URL schemes of S3, Azure Blob Storage and Google Cloud Storage.
    pub const SCHEMES: [&str; 3] = ["s3", "az", "gs"];

    /// Parses `SCHEME://BUCKET[/PREFIX][?NAME=VALUE&...]` without any I/O.
    ///
    /// # Errors
    /// The part of the URL that is invalid, and the expected form.
    pub fn parse(url: &str) -> Result<Self, AddressError> {
        let (service, rest) = match url.split_once("://") {
            Some(("s3", rest)) => (Service::S3, rest),
            Some(("az", rest)) => (Service::Azure, rest),
            Some(("gs", rest)) => (Service::Google, rest),
            _ => {
                let why = "expected s3://, az:// or gs://, followed by BUCKET/PREFIX";
                return Err(AddressError(why.into()));
            }
        };
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));

        check_bucket(bucket).map_err(AddressError)?;
        let prefix = parse_prefix(prefix).map_err(AddressError)?;
        let parameters = parse_query(service, query).map_err(AddressError)?;
        Ok(Self { service, bucket: bucket.to_owned(), prefix, parameters })
    }

    /// The prefix one level below this one. `segment` is escaped, so it may be any text.
    #[must_use]
    pub fn join(&self, segment: &str) -> Self {
        Self { prefix: format!("{}{}/", self.prefix, escape(segment)), ..self.clone() }
    }

    /// The reverse of [`Address::join`]. A prefix that does not end with `segment` stays.
    #[must_use]
    pub fn without(&self, segment: &str) -> Self {
        let above = self.prefix.strip_suffix(&format!("{}/", escape(segment)));
        let above = above.filter(|above| above.is_empty() || above.ends_with('/'));
        Self { prefix: above.unwrap_or(&self.prefix).to_owned(), ..self.clone() }
    }

    /// The value of a parameter, if the URL has it.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    /// The file of the CAs that are trusted beside those of the system. `aws_bundle` is the value
    /// of `AWS_CA_BUNDLE`.
    #[must_use]
    pub fn ca_file<'a>(&'a self, aws_bundle: Option<&'a str>) -> Option<&'a str> {
        self.parameter("ca_file").or(aws_bundle.filter(|_| self.service == Service::S3))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = Self::SCHEMES[self.service as usize];
        f.write_str(format!("{scheme}://{}/{}", self.bucket, self.prefix).trim_end_matches('/'))
    }
}

fn check_bucket(name: &str) -> Result<(), String> {
    if name.contains([':', '@']) {
        return Err("the URL begins with the bucket, not with a host or credentials: name the \
                    server with ?endpoint=URL, and put credentials in the environment"
            .into());
    }
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    if !name.starts_with(char::is_alphanumeric) || !name.chars().all(allowed) || name.len() > 255 {
        return Err("the bucket name is missing or invalid: expected BUCKET/PREFIX, with \
                    letters, digits, '-', '.' and '_' in BUCKET"
            .into());
    }
    Ok(())
}

fn decode(text: &str) -> Result<String, String> {
    let decoded = percent_decode_str(text).decode_utf8();
    Ok(decoded.map_err(|_| "a %-escape in the URL is not UTF-8")?.into_owned())
}

fn parse_prefix(text: &str) -> Result<String, String> {
    let mut prefix = String::new();
    for segment in decode(text)?.split('/').filter(|segment| !segment.is_empty()) {
        if segment.ends_with('.') || segment.contains(|c: char| c.is_control() || "\\#".contains(c))
        {
            return Err("the prefix must not contain control characters, '\\' or '#', and no \
                        segment of it may end with '.'"
                .into());
        }
        prefix.extend([segment, "/"]);
    }
    if prefix.len() > MAX_PREFIX {
        return Err(format!("the prefix is longer than {MAX_PREFIX} bytes"));
    }
    Ok(prefix)
}

fn parse_query(service: Service, query: &str) -> Result<BTreeMap<String, String>, String> {
    let mut parameters = BTreeMap::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let pair = pair.split_once('=').filter(|(_, value)| !value.is_empty());
        let (name, value) = pair.ok_or("a parameter has no value: expected ?NAME=VALUE&...")?;
        let name = name.to_ascii_lowercase().replace('-', "_");
        let value = decode(value)?;
        check_parameter(service, &name, &value)?;
        if parameters.insert(name.clone(), value).is_some() {
            return Err(format!("parameter {name} is given twice"));
        }
    }
    Ok(parameters)
}

fn check_parameter(service: Service, name: &str, value: &str) -> Result<(), String> {
    if SECRETS.iter().any(|ending| name.ends_with(ending)) {
        return Err(format!(
            "parameter {name} would show a secret in logs and process lists: put credentials in \
             the environment or in a file"
        ));
    }
    if !service.parameters().contains(&name) && service.library_key(name).is_none() {
        let known = service.parameters().join(", ");
        return Err(format!("unknown parameter {name}: expected one of {known}"));
    }
    match name {
        "auth" if !["managed", "none"].contains(&value) => {
            Err("parameter auth must be 'managed' or 'none'".into())
        }
        "endpoint" => check_endpoint(value).map(drop).map_err(|error| error.to_string()),
        _ => Ok(()),
    }
}

/// An endpoint is no plain HTTP URL. It may hold a secret, so it is not kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the endpoint is invalid: expected http(s)://HOST[:PORT][/PATH]")]
pub struct InvalidEndpoint;

/// Returns a valid endpoint URL without its trailing slash.
pub fn check_endpoint(endpoint: &str) -> Result<&str, InvalidEndpoint> {
    let valid = |uri: http::Uri| {
        matches!(uri.scheme_str(), Some("http" | "https")) && !endpoint.contains(['@', '?', '#'])
    };
    // `object_store` parses the URL with both libraries, and panics if one of them rejects it.
    if !endpoint.parse().is_ok_and(valid) || url::Url::parse(endpoint).is_err() {
        return Err(InvalidEndpoint);
    }
    Ok(endpoint.trim_end_matches('/'))
}

/// Turns any text into one segment of a key: other bytes than letters, digits and `-_.` become
/// `~xx`. So does a final dot, which Azure drops. The result never contains `~~`.
pub fn escape(name: &str) -> String {
    let mut escaped = String::from(if name.is_empty() { "~-" } else { "" });
    for (index, byte) in name.bytes().enumerate() {
        let inner_dot = byte == b'.' && index + 1 < name.len();
        if byte.is_ascii_alphanumeric() || b"-_".contains(&byte) || inner_dot {
            escaped.push(byte.into());
        } else {
            escaped += &format!("~{byte:02x}");
        }
    }
    escaped
}

/// The inverse of [`escape`]; `None` for a key that it does not produce.
pub fn unescape(key: &str) -> Option<String> {
    let encoded = key.replace("~-", "").replace('~', "%");
    let name = percent_decode_str(&encoded).decode_utf8().ok()?;
    (escape(&name) == key).then(|| name.into_owned())
}
