//! libpq's other sources of settings: `PG*` variables, the service file and `~/.postgresql`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Debian's directory of the system service file; `PGSYSCONFDIR` overrides it.
const SYSTEM_FOLDER: &str = "/etc/postgresql-common";

/// The variables and the home directory of a process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Environment {
    pub(crate) variables: BTreeMap<String, String>,
    pub(crate) home: Option<PathBuf>,
}

/// A section of a service file.
pub(crate) struct ServiceDefinition {
    /// The service and its file, for messages.
    pub(crate) source: String,
    /// The names and values of its parameters, in the order of the file.
    pub(crate) parameters: Vec<(String, String)>,
}

impl Environment {
    pub(crate) fn of_process() -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(name, _)| name.starts_with("PG"))
            .collect();
        Self { variables, home: std::env::var_os("HOME").map(PathBuf::from) }
    }

    /// A variable that is set and not empty.
    pub(crate) fn get(&self, variable: &str) -> Option<String> {
        self.variables.get(variable).filter(|value| !value.is_empty()).cloned()
    }

    /// A file of `~/.postgresql`, if it is there.
    pub(crate) fn file(&self, name: &str) -> Option<PathBuf> {
        let path = self.home.as_ref()?.join(".postgresql").join(name);
        path.exists().then_some(path)
    }

    /// The parameters of a service, and the file that defines it: `file`, else `PGSERVICEFILE`,
    /// else `~/.pg_service.conf`; then the machine's.
    pub(crate) fn service(
        &self,
        service: &str,
        file: Option<PathBuf>,
    ) -> Result<ServiceDefinition, String> {
        let named = file.or_else(|| self.get("PGSERVICEFILE").map(PathBuf::from));
        let of_user = named.clone().or_else(|| Some(self.home.as_ref()?.join(".pg_service.conf")));
        let folder = self.get("PGSYSCONFDIR").unwrap_or_else(|| SYSTEM_FOLDER.to_owned());
        let system = Path::new(&folder).join("pg_service.conf");
        let mut looked = Vec::new();
        for path in of_user.into_iter().chain([system]) {
            let text = match text::read(&path) {
                Ok(text) => text,
                // A default file may be missing.
                Err(error) if named.as_ref() != Some(&path) && error.cause.io().is_some() => {
                    String::new()
                }
                Err(error) => return Err(format!("cannot read the service file {error}")),
            };
            if let Some(found) = section(&text, service) {
                let source = format!("service {service} of {}", path.display());
                return found.map(|parameters| ServiceDefinition { source, parameters }).map_err(
                    |line| {
                        format!(
                            "{}: line {line}, in service {service}, is not NAME=VALUE",
                            path.display()
                        )
                    },
                );
            }
            looked.push(path.display().to_string());
        }
        Err(format!("the service {service} is defined neither in {}", looked.join(" nor in ")))
    }
}

/// Returns the `NAME=VALUE` lines under `[service]`, or the number of a malformed line.
fn section(text: &str, service: &str) -> Option<Result<Vec<(String, String)>, usize>> {
    let mut found = None;
    for (at, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            if found.is_some() {
                break;
            }
            found = (name == service).then(Vec::new);
        } else if let Some(found) = &mut found {
            let Some((name, value)) = line.split_once('=') else { return Some(Err(at + 1)) };
            found.push((name.trim().to_owned(), value.trim().to_owned()));
        }
    }
    found.map(Ok)
}
