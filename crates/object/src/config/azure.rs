//! Settings for Azure Blob Storage: `AZURE_*` variables, a connection string, and `[storage]` in
//! `~/.azure/config`.

use std::path::Path;

use address::bucket::Address;
use object_store::azure::{AzureAccessKey, MicrosoftAzureBuilder};

use super::ini::Section;
use super::settings::{Environment, Settings, TOKEN_PUNCTUATION, no_retries, read};
use crate::store::library::LibraryStore;
use crate::store::renewal::Renewing;
use crate::store::transport::Transport;

/// The published account and key of Azurite.
const EMULATOR_ACCOUNT: &str = "devstoreaccount1";
const EMULATOR_KEY: &str =
    "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";

/// The library's credential types in order of preference, each with the settings that it needs.
const CREDENTIALS: [(&str, &[&str]); 5] = [
    ("access_key", &["access_key"]),
    ("sas_token", &["sas_token"]),
    ("bearer_token", &["bearer_token"]),
    ("client_secret", &["client_id", "tenant_id", "client_secret"]),
    ("workload_identity", &["client_id", "tenant_id", "federated_token_file"]),
];

pub(super) fn resolve(address: &Address, env: &Environment) -> Result<Settings, String> {
    let mut settings = Settings::collect(address, env, "AZURE_");
    settings.set("container_name", Some(&address.bucket));
    settings.set("account_name", address.parameter("account"));
    if let Some(file) = address.parameter("key_file") {
        add_key_file(&mut settings, read(Path::new(file))?.trim())
            .map_err(|why| format!("{file}: {why}"))?;
    } else {
        add_connection_string(&mut settings, env.get("AZURE_STORAGE_CONNECTION_STRING"))?;
        settings.fill("access_key", env.get("AZURE_STORAGE_KEY"));
    }
    settings.fill("account_name", env.get("AZURE_STORAGE_ACCOUNT"));
    settings.fill("endpoint", env.get("AZURE_STORAGE_SERVICE_ENDPOINT"));
    if credential_type(&settings).is_none() && !settings.is_true("use_emulator") {
        add_cli_defaults(&mut settings, env)?;
    }
    if settings.is_true("use_emulator") {
        let server = env.get("AZURITE_BLOB_STORAGE_URL").unwrap_or("http://127.0.0.1:10000");
        settings.take("use_emulator");
        settings.fill("endpoint", Some(server));
        settings.fill("account_name", Some(EMULATOR_ACCOUNT));
        if !settings.has("sas_token") {
            settings.fill("access_key", Some(EMULATOR_KEY));
        }
    }
    settings.check_endpoint("endpoint")?;
    complete_account(&mut settings)?;
    if address.parameter("auth") == Some("managed") {
        settings.set("credential_type", Some("managed_identity"));
        settings.fill("msi_endpoint", env.get("IDENTITY_ENDPOINT"));
    }
    choose_credentials(&mut settings)?;
    Ok(settings)
}

/// A key file holds a connection string, a shared access signature or an account key.
fn add_key_file(settings: &mut Settings, content: &str) -> Result<(), String> {
    settings.take("access_key");
    settings.take("sas_token");
    match content {
        "" => return Err("the file is empty".into()),
        _ if content.contains(';') => add_connection_string(settings, Some(content))?,
        _ if content.contains('&') => settings.set("sas_token", Some(content)),
        _ => settings.set("access_key", Some(content)),
    }
    Ok(())
}

fn add_connection_string(settings: &mut Settings, text: Option<&str>) -> Result<(), String> {
    let mut fields = Section::default();
    let text = text.unwrap_or_default().trim_matches(['"', '\'']);
    for field in text.split(';').filter(|field| !field.trim().is_empty()) {
        let invalid = "the connection string is invalid: expected NAME=VALUE;NAME=VALUE";
        let (name, value) = field.split_once('=').ok_or(invalid)?;
        fields.0.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned());
    }
    if let Some((wanted, given)) = settings.get("account_name").zip(fields.get("accountname"))
        && wanted != given
    {
        return Err(format!("the connection string is for account {given}, not for {wanted}"));
    }
    settings.fill("use_emulator", fields.get("usedevelopmentstorage"));
    settings.fill("account_name", fields.get("accountname"));
    settings.fill("access_key", fields.get("accountkey"));
    settings.fill("sas_token", fields.get("sharedaccesssignature"));
    settings.fill("endpoint", fields.get("blobendpoint"));
    if let Some((account, suffix)) = fields.get("accountname").zip(fields.get("endpointsuffix")) {
        let scheme = fields.get("defaultendpointsprotocol").unwrap_or("https");
        settings.fill("endpoint", Some(&format!("{scheme}://{account}.blob.{suffix}")));
    }
    Ok(())
}

fn add_cli_defaults(settings: &mut Settings, env: &Environment) -> Result<(), String> {
    let file = env.path("AZURE_CONFIG_DIR", ".azure").map(|folder| folder.join("config"));
    let defaults = Section::read(file.as_deref(), "storage")?;
    add_connection_string(settings, defaults.get("connection_string"))?;
    settings.fill("account_name", defaults.get("account"));
    settings.fill("access_key", defaults.get("key"));
    settings.fill("sas_token", defaults.get("sas_token"));
    Ok(())
}

/// The account is the first label of the endpoint's host, or the path if the host is an IP address
/// or has one label. Derives the account from the endpoint, or adds it to the endpoint.
fn complete_account(settings: &mut Settings) -> Result<(), String> {
    if let Some(url) = settings.get("endpoint").and_then(|text| url::Url::parse(text).ok()) {
        let in_path = Some(url.path().trim_matches('/')).filter(|path| !path.is_empty());
        let in_host = url.domain().and_then(|domain| Some(domain.split_once('.')?.0));
        settings.fill("account_name", in_path.or(in_host));
        if let (None, Some(account)) = (in_path.or(in_host), settings.get("account_name")) {
            settings.set("endpoint", Some(&format!("{url}{account}")));
        }
    }
    if !settings.has("account_name") {
        return Err("no storage account or credentials for Azure: set \
                    AZURE_STORAGE_CONNECTION_STRING, or AZURE_STORAGE_ACCOUNT and \
                    AZURE_STORAGE_KEY; or add ?account=NAME&auth=managed for a managed identity"
            .into());
    }
    settings.check_characters("account_name", "-")
}

fn credential_type(settings: &Settings) -> Option<&'static str> {
    let found = CREDENTIALS.iter().find(|(_, needs)| needs.iter().all(|name| settings.has(name)));
    found.map(|(name, _)| *name).or(settings.is_true("use_azure_cli").then_some("azure_cli"))
}

/// Always names the credential type, because the library's `auto` ends at the metadata address.
fn choose_credentials(settings: &mut Settings) -> Result<(), String> {
    if settings.is_true("skip_signature") {
        settings.set("bearer_token", Some("anonymous"));
    }
    if settings.get("credential_type").is_none_or(|name| name == "auto") {
        let found = credential_type(settings).ok_or(
            "no credentials for Azure: set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or \
             AZURE_STORAGE_CONNECTION_STRING; add ?auth=managed for a managed identity, or \
             ?use_azure_cli=true after `az login`",
        )?;
        settings.set("credential_type", Some(found));
    }
    if settings.get("access_key").is_some_and(|key| AzureAccessKey::try_new(key).is_err()) {
        return Err("the storage account key is not base64: copy it again".into());
    }
    settings.check_characters("bearer_token", TOKEN_PUNCTUATION)
}

pub(super) fn build(settings: &Settings, transport: Transport) -> Result<LibraryStore, String> {
    let builder = MicrosoftAzureBuilder::new().with_client_options(Transport::options());
    let mut builder =
        settings.apply(builder, MicrosoftAzureBuilder::with_config).with_retry(no_retries());

    let credential_type = settings.get("credential_type").unwrap_or_default();
    if !["access_key", "sas_token", "bearer_token"].contains(&credential_type) {
        // The library hands out its source of credentials only as a part of a client.
        let client = builder.clone().with_http_connector(transport.for_tokens()).build();
        let client = client.map_err(|error| error.to_string())?;
        builder = builder.with_credentials(Renewing::around(client.credentials()));
    }

    let client = builder.with_http_connector(transport.clone()).build();
    Ok(LibraryStore::azure(client.map_err(|error| error.to_string())?, transport))
}
