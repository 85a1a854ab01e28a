//! Settings for S3: `AWS_*` variables, and the profiles in `~/.aws/credentials` and
//! `~/.aws/config`.

use std::sync::Arc;

use address::bucket::Address;
use http::HeaderValue;
use object_store::ClientOptions;
use object_store::aws::{AmazonS3Builder, AwsCredentialProvider};
use object_store::client::HttpConnector;

use super::ini::Section;
use super::settings::{Environment, Settings, TOKEN_PUNCTUATION, no_retries};
use crate::store::container::ContainerCredentials;
use crate::store::library::LibraryStore;
use crate::store::renewal::Renewing;
use crate::store::transport::Transport;

const KEYS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
const WEB_IDENTITY: [&str; 3] = ["role_arn", "web_identity_token_file", "role_session_name"];

/// Sources of credentials in a profile that only the AWS SDKs implement.
const UNSUPPORTED: [&str; 5] =
    ["source_profile", "credential_source", "credential_process", "sso_session", "sso_start_url"];

pub(super) fn resolve(address: &Address, env: &Environment) -> Result<Settings, String> {
    let mut settings = Settings::collect(address, env, "AWS_");
    let profile = read_profile(address, env)?;
    settings.set("bucket", Some(&address.bucket));

    let default_region = settings.take("default_region");
    settings.fill("region", default_region.as_deref().or(profile.get("region")));
    settings.check_characters("region", "-_.")?;

    let for_s3 = settings.take("aws_endpoint_url_s3");
    let in_url = address.parameter("endpoint").or(address.parameter("endpoint_url"));
    settings.set("endpoint", in_url.or(for_s3.as_deref()));
    settings.fill("endpoint", profile.get("s3.endpoint_url").or(profile.get("endpoint_url")));
    settings.check_endpoint("endpoint")?;
    // Objects are deleted one at a time, and some stores lack `DeleteObjects`.
    settings.fill("disable_bulk_delete", Some("true"));

    let managed = address.parameter("auth") == Some("managed");
    if managed || address.parameter("profile").is_some() {
        KEYS.iter().for_each(|name| drop(settings.take(name)));
    }
    if managed {
        // The library would go on to the role of the machine, which is not the one that the pod was
        // given.
        if settings.has("web_identity_token_file") && !settings.has("role_arn") {
            return Err(
                "AWS_WEB_IDENTITY_TOKEN_FILE is set without a role: set AWS_ROLE_ARN".into()
            );
        }
        settings.fill("metadata_endpoint", env.get("AWS_EC2_METADATA_SERVICE_ENDPOINT"));
        settings.check_endpoint("metadata_endpoint")?;
    } else if settings.is_true("skip_signature") {
        // Never sent. With static keys the library does not create its metadata client.
        KEYS.iter().for_each(|name| settings.set(name, Some("anonymous")));
    } else {
        find_credentials(&mut settings, &profile, address.parameter("profile").is_some())?;
    }
    Ok(settings)
}

fn find_credentials(
    settings: &mut Settings,
    profile: &Section,
    in_url: bool,
) -> Result<(), String> {
    let found = |settings: &Settings| {
        KEYS[..2].iter().any(|name| settings.has(name))
            || WEB_IDENTITY[..2].iter().all(|name| settings.has(name))
    };
    if in_url || !found(settings) {
        if let Some(source) = UNSUPPORTED.iter().find(|name| profile.get(name).is_some()) {
            return Err(format!(
                "{source} in the AWS profile is not supported: use the keys that `aws configure \
                 export-credentials` prints, a web identity, or ?auth=managed"
            ));
        }
        for name in KEYS.iter().chain(&WEB_IDENTITY) {
            settings.take(name);
            settings.set(name, profile.get(name));
        }
    }
    if !found(settings) || settings.has(KEYS[0]) != settings.has(KEYS[1]) {
        return Err(
            "no credentials for S3: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, \
                    or a profile in ~/.aws/credentials; add ?auth=managed for the role of the \
                    instance, task or pod, or ?auth=none for a store without authentication"
                .into(),
        );
    }
    settings.check_characters("aws_access_key_id", TOKEN_PUNCTUATION)?;
    settings.check_characters("aws_session_token", TOKEN_PUNCTUATION)
}

/// Merges the profile's sections of both files; the credentials file takes precedence.
fn read_profile(address: &Address, env: &Environment) -> Result<Section, String> {
    let name = address.parameter("profile").or(env.get("AWS_PROFILE"));
    let name = name.or(env.get("AWS_DEFAULT_PROFILE")).unwrap_or("default");
    let config = env.path("AWS_CONFIG_FILE", ".aws/config");
    let credentials = env.path("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials");
    let mut profile = Section::read(config.as_deref(), &format!("profile {name}"))?;
    if name == "default" && profile.0.is_empty() {
        profile = Section::read(config.as_deref(), name)?;
    }
    if let Some(services) = profile.get("services") {
        let services = Section::read(config.as_deref(), &format!("services {services}"))?;
        profile.0.extend(services.0);
    }
    profile.0.extend(Section::read(credentials.as_deref(), name)?.0);
    if name != "default" && profile.0.is_empty() {
        let [credentials, config] = [credentials, config].map(Option::unwrap_or_default);
        return Err(format!(
            "AWS profile {name:?} is neither in {credentials:?} nor in {config:?}"
        ));
    }
    Ok(profile)
}

pub(super) fn build(
    settings: &Settings,
    env: &Environment,
    transport: Transport,
) -> Result<LibraryStore, String> {
    let builder = AmazonS3Builder::new().with_client_options(Transport::options());
    let mut builder =
        settings.apply(builder, AmazonS3Builder::with_config).with_retry(no_retries());

    if !settings.has("aws_access_key_id") {
        let source = match container_credentials(settings, env, &transport)? {
            Some(source) => source,
            // The library hands out its source of credentials only as a part of a client.
            None => {
                let client = builder.clone().with_http_connector(transport.for_tokens()).build();
                Arc::clone(client.map_err(|error| error.to_string())?.credentials())
            }
        };
        builder = builder.with_credentials(Renewing::around(&source));
    }
    LibraryStore::s3(builder, transport).map_err(|error| error.to_string())
}

/// The source for a container's address without a token file, unless a source that the AWS SDKs
/// prefer is set.
fn container_credentials(
    settings: &Settings,
    env: &Environment,
    transport: &Transport,
) -> Result<Option<AwsCredentialProvider>, String> {
    let Some(uri) = settings.get("aws_container_credentials_full_uri") else { return Ok(None) };
    let left_to_library = [
        "web_identity_token_file",
        "aws_container_credentials_relative_uri",
        "aws_container_authorization_token_file",
    ];
    if left_to_library.iter().any(|name| settings.has(name)) {
        return Ok(None);
    }

    // The library parses the address again with `url`, and panics if that fails.
    let uri = url::Url::parse(uri).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let uri = uri.and_then(|url| url.as_str().parse().ok());
    let uri = uri.ok_or("AWS_CONTAINER_CREDENTIALS_FULL_URI is not an http(s):// URL")?;
    let token = env.get("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(HeaderValue::from_str).transpose();
    let token = token.map_err(|_| "AWS_CONTAINER_AUTHORIZATION_TOKEN has a control character")?;

    let options = settings.apply(Transport::options(), ClientOptions::with_config);
    let client = transport.for_tokens().connect(&options.with_allow_http(true));
    let client = client.map_err(|error| error.to_string())?;
    Ok(Some(Arc::new(ContainerCredentials::new(client, uri, token))))
}
