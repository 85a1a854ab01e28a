//! Finds the endpoint and the credentials of a bucket: in the URL first, then in the environment,
//! then in the files of the cloud's command-line tool. No request is sent.
//!
//! Without credentials `object_store` asks the cloud's metadata address. Each module therefore
//! fails before it builds a client, unless it has found credentials or the operator has asked for a
//! managed identity.

mod aws;
mod azure;
mod google;
mod ini;
mod settings;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;

use address::bucket::{Address, Service};
use object_store::Certificate;
use object_store::client::HttpConnector;
pub(crate) use settings::Environment;

use crate::store::Store;
use crate::store::transport::Transport;

/// Builds a client from the settings and the files as they are now. All its requests go to
/// `network`.
pub(crate) fn build(
    address: &Address,
    env: &Environment,
    network: Arc<dyn HttpConnector>,
) -> Result<Arc<dyn Store>, String> {
    let transport = Transport::new(network, authorities(address, env)?);
    Ok(match address.service {
        Service::S3 => Arc::new(aws::build(&aws::resolve(address, env)?, env, transport)?),
        Service::Azure => Arc::new(azure::build(&azure::resolve(address, env)?, transport)?),
        Service::Google => Arc::new(google::build(&google::resolve(address, env)?, transport)?),
    })
}

/// The URL of the bucket's server, if the settings name one instead of the cloud's default. It
/// reads files. `None` also if the settings are wrong, which opening the bucket reports.
#[must_use]
pub fn endpoint(address: &Address) -> Option<String> {
    let env = Environment::of_process();
    let (settings, name) = match address.service {
        Service::S3 => (aws::resolve(address, &env), "endpoint"),
        Service::Azure => (azure::resolve(address, &env), "endpoint"),
        Service::Google => (google::resolve(address, &env), "base_url"),
    };
    settings.ok()?.get(name).map(str::to_owned)
}

fn authorities(address: &Address, env: &Environment) -> Result<Vec<Certificate>, String> {
    let Some(file) = address.ca_file(env.get("AWS_CA_BUNDLE")) else { return Ok(Vec::new()) };
    let certificates = Certificate::from_pem_bundle(settings::read(Path::new(file))?.as_bytes());
    let certificates = certificates.ok().filter(|certificates| !certificates.is_empty());
    certificates.ok_or_else(|| format!("{file} contains no valid PEM certificate"))
}
