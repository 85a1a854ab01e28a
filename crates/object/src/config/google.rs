//! Settings for Google Cloud Storage: `GOOGLE_*` variables, application default credentials and
//! `STORAGE_EMULATOR_HOST`.

use std::path::PathBuf;

use address::bucket::Address;
use object_store::ClientOptions;
use object_store::client::HttpConnector;
use object_store::gcp::GoogleCloudStorageBuilder as Builder;
use serde_json::Value;

use super::settings::{Environment, Settings, no_retries, read};
use crate::store::google::GoogleStore;
use crate::store::renewal::Renewing;
use crate::store::transport::Transport;

const ENDPOINT: &str = "https://storage.googleapis.com";

pub(super) fn resolve(address: &Address, env: &Environment) -> Result<Settings, String> {
    let mut settings = Settings::collect(address, env, "GOOGLE_");
    settings.set("bucket", Some(&address.bucket));
    settings.set("base_url", address.parameter("endpoint"));
    let emulator = if settings.has("base_url") { None } else { env.get("STORAGE_EMULATOR_HOST") };
    if let Some(host) = emulator {
        let scheme = if host.contains("://") { "" } else { "http://" };
        settings.set("base_url", Some(&format!("{scheme}{host}")));
    }
    let named = settings.take("service_account").or(settings.take("application_credentials"));
    let (key, file) = match address.parameter("key_file") {
        Some(file) => (settings.take("service_account_key").and(None), Some(file.into())),
        None => (settings.take("service_account_key"), named.map(PathBuf::from)),
    };
    if address.parameter("auth") != Some("managed") && !settings.is_true("skip_signature") {
        settings.fill("bearer_token", env.get("GOOGLE_OAUTH_ACCESS_TOKEN"));
        // The user's own login is never sent to an emulator.
        let file = if emulator.is_some() { file } else { file.or_else(|| gcloud_login(env)) };
        find_credentials(&mut settings, key, file)?;
    }
    settings.check_endpoint("base_url")?;
    Ok(settings)
}

fn gcloud_login(env: &Environment) -> Option<PathBuf> {
    let folder = env.path("CLOUDSDK_CONFIG", ".config/gcloud")?;
    Some(folder.join("application_default_credentials.json")).filter(|file| file.is_file())
}

fn find_credentials(
    settings: &mut Settings,
    key: Option<String>,
    file: Option<PathBuf>,
) -> Result<(), String> {
    match (key, file) {
        (Some(key), _) => add_json(settings, &key, "GOOGLE_SERVICE_ACCOUNT_KEY")?,
        (None, Some(file)) => add_json(settings, &read(&file)?, &file.to_string_lossy())?,
        _ if settings.has("bearer_token") => {}
        _ if settings.has("base_url") => settings.set("skip_signature", Some("true")),
        _ => {
            return Err("no credentials for Google Cloud Storage: set \
                        GOOGLE_APPLICATION_CREDENTIALS or run `gcloud auth application-default \
                        login`; add ?auth=managed for the service account of the machine or pod"
                .into());
        }
    }
    Ok(())
}

/// Adds the credentials in `text`, which is the content of the file or variable `source`.
fn add_json(settings: &mut Settings, text: &str, source: &str) -> Result<(), String> {
    let json: Value = serde_json::from_str(text)
        .map_err(|error| format!("{source} is not a JSON credentials file: {error}"))?;
    settings.fill("base_url", json["gcs_base_url"].as_str());
    match json["type"].as_str().unwrap_or("service_account") {
        _ if json["disable_oauth"] == true => settings.set("skip_signature", Some("true")),
        "service_account" => settings.set("service_account_key", Some(text)),
        "authorized_user" => settings.set("application_credentials", Some(source)),
        other => {
            return Err(format!(
                "{source}: credentials of type {other} are not supported: use a service account \
                 key or ?auth=managed"
            ));
        }
    }
    Ok(())
}

pub(super) fn build(settings: &Settings, transport: Transport) -> Result<GoogleStore, String> {
    let credentials = if settings.is_true("skip_signature") {
        None
    } else {
        let builder = settings.apply(Builder::new(), Builder::with_config).with_retry(no_retries());
        let client = builder.with_http_connector(transport.for_tokens()).build();
        let client = client.map_err(|error| format!("invalid Google credentials: {error}"))?;
        Some(Renewing::around(client.credentials()))
    };
    let options = settings.apply(Transport::options(), ClientOptions::with_config);
    let endpoint = settings.get("base_url").unwrap_or(ENDPOINT);
    Ok(GoogleStore {
        endpoint: endpoint.trim_end_matches("/storage/v1").to_owned(),
        bucket: settings.get("bucket").unwrap_or_default().to_owned(),
        credentials,
        client: transport.connect(&options).map_err(|error| error.to_string())?,
        transport,
    })
}
