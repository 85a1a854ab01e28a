//! The environment, and the settings of one client under the configuration keys of `object_store`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use address::bucket::{Address, Service, check_endpoint};
use object_store::RetryConfig;

/// A copy of the environment variables. An empty variable counts as unset.
pub(crate) struct Environment(pub(crate) BTreeMap<String, String>);

impl Environment {
    pub(crate) fn of_process() -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Self(variables.collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// The path in `variable`, or else `default` below the home directory.
    pub(super) fn path(&self, variable: &str, default: &str) -> Option<PathBuf> {
        let in_home = |path| Some(Path::new(self.get("HOME")?).join(path));
        match self.get(variable) {
            Some(path) => path.strip_prefix("~/").map_or(Some(path.into()), in_home),
            None => in_home(default),
        }
    }
}

/// Settings by `object_store` key; any alias of a key names the same setting. Holds secrets, so it
/// is not `Debug`.
pub(super) struct Settings {
    service: Service,
    values: BTreeMap<String, String>,
}

impl Settings {
    /// Collects the variables with `prefix` and the URL parameters that `object_store` knows.
    pub(super) fn collect(address: &Address, env: &Environment, prefix: &str) -> Self {
        let mut settings = Self { service: address.service, values: BTreeMap::new() };
        for name in env.0.keys().filter(|name| name.starts_with(prefix)) {
            settings.set(&name.to_ascii_lowercase(), env.get(name));
        }
        for (name, value) in &address.parameters {
            settings.set(name, Some(value));
        }
        if address.parameter("auth") == Some("none") {
            settings.set("skip_signature", Some("true"));
        }
        settings
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(&self.service.library_key(name)?).map(String::as_str)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        let value = self.get(name).unwrap_or_default().to_ascii_lowercase();
        ["1", "true", "on", "yes", "y"].contains(&value.as_str())
    }

    /// Overrides a setting, if there is a value.
    pub(super) fn set(&mut self, name: &str, value: Option<&str>) {
        if let Some((key, value)) = self.service.library_key(name).zip(value) {
            self.values.insert(key, value.to_owned());
        }
    }

    /// Sets a setting that has no value yet.
    pub(super) fn fill(&mut self, name: &str, value: Option<&str>) {
        if !self.has(name) {
            self.set(name, value);
        }
    }

    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.values.remove(&self.service.library_key(name)?)
    }

    /// Validates the endpoint under `name`. An `http://` endpoint permits plain HTTP unless that is
    /// switched off.
    pub(super) fn check_endpoint(&mut self, name: &str) -> Result<(), String> {
        let Some(endpoint) = self.take(name) else { return Ok(()) };
        let checked = check_endpoint(&endpoint).map_err(|error| error.to_string())?;
        self.set(name, Some(checked));
        if endpoint.starts_with("http://") {
            self.fill("allow_http", Some("true"));
            if !self.is_true("allow_http") {
                return Err(format!("the endpoint {endpoint} needs allow_http=true"));
            }
        }
        Ok(())
    }

    /// Rejects values that become part of a header or a host name, where `object_store` panics on
    /// other characters than letters, digits and `punctuation`.
    pub(super) fn check_characters(&self, name: &str, punctuation: &str) -> Result<(), String> {
        let valid = |c: char| c.is_ascii_alphanumeric() || punctuation.contains(c);
        if self.get(name).unwrap_or_default().chars().all(valid) {
            return Ok(());
        }
        Err(format!("{name} may contain only letters, digits and {punctuation}"))
    }

    /// Passes every setting that is a `Key` to a builder.
    pub(super) fn apply<B, Key: FromStr>(&self, builder: B, with: fn(B, Key, String) -> B) -> B {
        let known = self.values.iter().filter_map(|(key, value)| Some((key.parse().ok()?, value)));
        known.fold(builder, |builder, (key, value)| with(builder, key, value.clone()))
    }
}

/// The punctuation of key ids and tokens.
pub(super) const TOKEN_PUNCTUATION: &str = "+/=-_.~:@$!*%";

/// Callers retry, because only they know what an unknown outcome means.
pub(super) fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

pub(super) fn read(path: &Path) -> Result<String, String> {
    text::read(path).map_err(|error| error.to_string())
}
