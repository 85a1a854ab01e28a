//! The sources of settings and their precedence. These tests build no client, so they cannot send a
//! request.

use address::bucket::{Address, Service};

use super::settings::{Environment, Settings};
use super::{aws, azure, google};

const FILES: [(&str, &str); 6] = [
    (
        ".aws/credentials",
        "\u{feff}[default]\r\naws_access_key_id = A # old: X\r\n\
        aws_secret_access_key=S\r\n[ops]\r\nAWS_ACCESS_KEY_ID=B\r\naws_secret_access_key=T",
    ),
    (
        ".aws/config",
        "[default]\nregion=r1\n[profile ops]\nservices=s\n[profile sso]\nsso_session=x\n\
        [services s]\ns3 =\n  endpoint_url = http://localhost:1\nsqs =\n  endpoint_url = x\n",
    ),
    (".azure/config", "[storage]\naccount = cli\nkey = QQ==\n"),
    (".config/gcloud/application_default_credentials.json", r#"{"type":"authorized_user"}"#),
    ("emulator.json", r#"{"gcs_base_url":"http://localhost:4","disable_oauth":true}"#),
    ("sas", "sv=1&sig=x\n"),
];

/// Resolves `URL NAME=VALUE ...`, where `~` is a folder with [`FILES`].
fn resolve(line: &str) -> Result<Settings, String> {
    let home = tempfile::tempdir().unwrap();
    for (name, content) in FILES {
        let path = home.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    let mut words = line.split(' ').map(|word| word.replace('~', home.path().to_str().unwrap()));
    let address = Address::parse(&words.next().unwrap()).unwrap();
    let variable = |word: String| word.split_once('=').map(|(n, v)| (n.into(), v.into())).unwrap();
    let env = Environment(words.map(variable).collect());
    match address.service {
        Service::S3 => aws::resolve(&address, &env),
        Service::Azure => azure::resolve(&address, &env),
        Service::Google => google::resolve(&address, &env),
    }
}

/// Each line is the input of [`resolve`], an arrow, and the expected result.
fn cases(table: &str) -> impl Iterator<Item = (&str, &str)> {
    table.trim().lines().map(|line| line.trim().split_once(" -> ").unwrap())
}

#[test]
fn settings_come_from_the_url_then_the_environment_then_files() {
    let table = "
        s3://b HOME=~ -> access_key_id=A secret_access_key=S region=r1 allow_http=
        s3://b HOME=~ AWS_PROFILE=ops -> access_key_id=B endpoint=http://localhost:1 allow_http=true
        s3://b HOME=~ AWS_ACCESS_KEY_ID=E AWS_SECRET_ACCESS_KEY=F AWS_DEFAULT_REGION=r2 \
            -> access_key_id=E region=r2
        s3://b?profile=ops HOME=~ AWS_ACCESS_KEY_ID=E AWS_SESSION_TOKEN=t -> access_key_id=B token=
        s3://b?endpoint=http://localhost:2/ HOME=~ AWS_ENDPOINT_URL_S3=http://x \
            -> endpoint=http://localhost:2
        s3://b HOME=~ AWS_ROLE_ARN=r AWS_WEB_IDENTITY_TOKEN_FILE=f -> role_arn=r access_key_id=
        s3://b?auth=managed HOME=~ -> access_key_id=
        az://c HOME=~ -> account_name=cli credential_type=access_key
        az://c?account=a&key_file=~/sas AZURE_STORAGE_KEY=QQ== -> credential_type=sas_token
        az://c?endpoint=http://[::1]:3 AZURE_STORAGE_ACCOUNT=a AZURE_STORAGE_KEY=QQ== \
            -> endpoint=http://[::1]:3/a
        az://c AZURE_STORAGE_CONNECTION_STRING=AccountName=a;AccountKey=QQ==;EndpointSuffix=test \
            -> endpoint=https://a.blob.test
        az://c \
            AZURE_STORAGE_CONNECTION_STRING=BlobEndpoint=https://a.test/;\
                SharedAccessSignature=sig=x \
            -> account_name=a
        az://c AZURE_STORAGE_CONNECTION_STRING=UseDevelopmentStorage=true \
            -> endpoint=http://127.0.0.1:10000/devstoreaccount1
        az://c?account=a AZURE_CLIENT_ID=c AZURE_TENANT_ID=t AZURE_FEDERATED_TOKEN_FILE=f \
            -> credential_type=workload_identity
        az://c?account=a&auth=managed -> credential_type=managed_identity
        gs://b HOME=~ -> skip_signature= base_url=
        gs://b HOME=~ STORAGE_EMULATOR_HOST=localhost:5 \
            -> base_url=http://localhost:5 skip_signature=true
        gs://b GOOGLE_APPLICATION_CREDENTIALS=~/emulator.json \
            -> base_url=http://localhost:4 skip_signature=true";
    for (line, expected) in cases(table) {
        let settings = resolve(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        for (name, value) in expected.split(' ').map(|pair| pair.split_once('=').unwrap()) {
            assert_eq!(settings.get(name).unwrap_or_default(), value, "{name} of {line}");
        }
    }
}

#[test]
fn missing_credentials_are_an_error_and_never_a_managed_identity() {
    let table = "
        s3://b -> no credentials
        s3://b AWS_ACCESS_KEY_ID= AWS_SECRET_ACCESS_KEY= -> no credentials
        s3://b AWS_ACCESS_KEY_ID=A -> set both
        s3://b AWS_ROLE_ARN=r AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/x -> no credentials
        s3://b?auth=managed AWS_WEB_IDENTITY_TOKEN_FILE=f -> set AWS_ROLE_ARN
        s3://b?profile=nope HOME=~ -> profile \"nope\" is neither in
        s3://b?profile=sso HOME=~ -> sso_session in the AWS profile is not supported
        s3://b?region=a%20b HOME=~ -> region may contain only
        az://c -> no storage account
        az://c?account=a AZURE_CLIENT_ID=c AZURE_CREDENTIAL_TYPE=auto -> no credentials
        az://c?account=a AZURE_STORAGE_KEY=! -> not base64
        az://c?account=a AZURE_STORAGE_CONNECTION_STRING=AccountName=b -> for account b, not for a
        gs://b -> no credentials
        gs://b GOOGLE_APPLICATION_CREDENTIALS=~/absent.json -> absent.json
        gs://b?key_file=~/sas -> not a JSON credentials file";
    for (line, words) in cases(table) {
        let error = resolve(line).err().unwrap_or_default();
        assert!(error.contains(words), "{line}: {error}");
    }
}
