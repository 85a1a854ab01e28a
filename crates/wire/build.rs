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
    prost_build::Config::new().bytes(["."]).compile_fds(descriptors)?;
    Ok(())
}
