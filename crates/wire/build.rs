//! Turns `proto/*.proto` into Rust, with no `protoc`: messages only, since the server speaks gRPC
//! through its own layer. The JSON gateway reads the same messages' descriptors.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

use prost::Message;

/// Messages with a password or token. `wire` gives them a redacting `Debug`.
const SECRET: [&str; 4] = [
    "AuthenticateRequest",
    "AuthenticateResponse",
    "AuthUserAddRequest",
    "AuthUserChangePasswordRequest",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let files = ["etcdserverpb", "mvccpb", "authpb", "lock", "election", "health", "raft"]
        .map(|name| format!("{name}.proto"));
    let descriptors = protox::compile(files, ["proto"])?;
    let out = env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?;
    fs::write(Path::new(&out).join("descriptors.bin"), descriptors.encode_to_vec())?;
    prost_build::Config::new()
        .bytes(["."])
        // These are in `src/nested.rs`, because prost's own decoder stops at 50 levels of them.
        .extern_path(".etcdserverpb.TxnRequest", "crate::nested::TxnRequest")
        .extern_path(".etcdserverpb.TxnResponse", "crate::nested::TxnResponse")
        .skip_debug(SECRET.map(|message| format!(".etcdserverpb.{message}")))
        .compile_fds(descriptors)?;
    // These are not part of etcd's API, so the gateway needs no descriptors for them.
    let own = ["otlp", "profile", "peer", "doctor", "timeline", "dashboard", "import", "moves"]
        .map(|name| format!("{name}.proto"));
    let descriptors = protox::compile(own, ["proto"])?;
    let mut config = prost_build::Config::new();
    give_findings_json(&mut config);
    config.bytes(["."]).compile_fds(descriptors)?;
    Ok(())
}

/// The commands, the dashboard and the admin API all write a finding as JSON, under the names of
/// its fields. Scripts and other releases read those, so none may be renamed or dropped.
fn give_findings_json(config: &mut prost_build::Config) {
    let path = |name: &str| format!(".meridian.doctor.v1.{name}");
    let serde = "#[derive(serde::Serialize, serde::Deserialize)]";
    config.type_attribute(path("Finding"), format!("{serde} #[derive(schemars::JsonSchema)]"));

    for (field, name) in [("Finding.severity", "Severity"), ("Finding.subject_kind", "SubjectKind")]
    {
        config.type_attribute(path(name), format!(r#"{serde} #[serde(rename_all = "lowercase")]"#));
        let by_name = format!(
            r#"#[serde(serialize_with = "crate::enum_names::serialize::<{name}, _>")]
               #[serde(deserialize_with = "crate::enum_names::deserialize::<{name}, _>")]
               #[schemars(with = "String")]"#
        );
        config.field_attribute(path(field), by_name);
    }
    let severities = r#"#[schemars(extend("enum" = ["notice", "warning", "critical"]))]"#;
    config.field_attribute(path("Finding.severity"), severities);

    // Earlier releases lack these fields, and later ones may have further kinds of subjects.
    for field in ["Finding.subject_kind", "Finding.subject_name", "Finding.caused_by_tenant"] {
        config.field_attribute(path(field), "#[serde(default)]");
    }
    config.field_attribute(path("SubjectKind.SUBJECT_KIND_OTHER"), "#[serde(other)]");
}
