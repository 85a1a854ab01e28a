//! Starts hosts, declares accounts and connects to them.
//!
//! Waiting for a log line blocks the thread, so a test with a [`Bucket`] needs
//! `#[tokio::test(flavor = "multi_thread")]`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, header};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use wire::etcdserverpb as pb;

use super::description;
use crate::flags::bucket::Bucket;
use crate::process::running::{Process, free_address};
use crate::support::{Client, soon};
use crate::tls::served::{dial_as, grpc_as};
use crate::tls::support::{Pair, client};

/// Hosts of one region count as equally near, so a slow moment of the bucket moves no account.
pub(crate) const REGION: &str = "--region=here";

/// A running `meridian host`, killed on drop.
pub(crate) struct Host {
    /// Its `address` is that for clients.
    pub(crate) process: Process,
    pub(crate) setup: Setup,
}

/// What outlasts a restart of a host.
pub(crate) struct Setup {
    pub(crate) client: SocketAddr,
    pub(crate) admin: SocketAddr,
    /// Something listens here only if the journal is shared.
    pub(crate) peer: SocketAddr,
    pub(crate) flags: Vec<String>,
    /// The working directory, which has the data directory `data`.
    pub(crate) dir: TempDir,
}

/// What a client needs to connect to an account.
#[derive(Clone)]
pub(crate) struct Credentials {
    /// The CA of the hosts.
    pub(crate) ca: String,
    pub(crate) pair: Pair,
}

impl Setup {
    pub(crate) fn new(flags: &[&str]) -> Self {
        Self {
            client: free_address(),
            admin: free_address(),
            peer: free_address(),
            flags: flags.iter().map(ToString::to_string).collect(),
            dir: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// The command that runs the host.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        command.current_dir(self.dir.path()).args(["host", "--data-dir=data"]);
        command.arg(format!("--listen-client-urls=https://{}", self.client));
        command.arg(format!("--listen-admin-urls=http://{}", self.admin));
        command.arg(format!("--listen-peer-urls=https://{}", self.peer));
        // A client that arrives before its follower is ready gets a GOAWAY later, and those of
        // these tests do not connect again. So a test that wants followers asks and waits for them.
        command.arg("--warm-followers=false");
        command.args(&self.flags);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command
    }

    /// Starts the host, and waits until it is ready.
    pub(crate) fn start(self) -> Host {
        Host { process: Process::run(self.command(), self.client), setup: self }
    }
}

impl Host {
    /// Starts the only host of a service with file journals.
    pub(crate) fn start(flags: &[&str]) -> Self {
        Setup::new(flags).start()
    }

    /// Starts a host of the service whose journals are in `bucket`.
    pub(crate) fn start_on(bucket: &Bucket, flags: &[&str]) -> Self {
        Self::start(&[&[&*bucket.journal_flag()], flags].concat())
    }

    /// Sends the signal of this name, and waits for the end of the process.
    pub(crate) fn stop(self, signal: &str) -> Setup {
        self.process.signal(signal);
        let ended = self.process.ended();
        if signal != "KILL" {
            ended.said(0, &["stopped"]);
        }
        self.setup
    }

    /// Calls the admin API, and returns the status and the body. `Value::Null` sends no body.
    /// It panics if the answer is not as the API's own description says.
    pub(crate) async fn try_call(&self, method: &str, path: &str, body: Value) -> (u16, Value) {
        static DESCRIPTION: OnceLock<Value> = OnceLock::new();
        if DESCRIPTION.get().is_none() {
            let (_, served) = self.exchange("GET", "/openapi.json", Value::Null).await;
            DESCRIPTION.get_or_init(|| served);
        }

        let (status, answer) = self.exchange(method, path, body).await;
        description::check(DESCRIPTION.wait(), method, path, status, &answer);
        (status, answer)
    }

    async fn exchange(&self, method: &str, path: &str, body: Value) -> (u16, Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, self.setup.admin.to_string())
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::new(Bytes::from(body)));

        let socket = TokioIo::new(TcpStream::connect(self.setup.admin).await.unwrap());
        let (mut sender, connection) = hyper::client::conn::http1::handshake(socket).await.unwrap();
        tokio::spawn(connection);
        let response = soon(sender.send_request(request.unwrap())).await.unwrap();

        let status = response.status().as_u16();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let text = || String::from_utf8_lossy(&body).into();
        (status, serde_json::from_slice(&body).unwrap_or_else(|_| text()))
    }

    /// The same for a call that must succeed.
    pub(crate) async fn call(&self, method: &str, path: &str, body: Value) -> Value {
        let (status, body) = self.try_call(method, path, body).await;
        assert!((200..300).contains(&status), "{method} {path}: {status} {body}");
        body
    }

    /// Creates or changes an account, and returns new credentials for it.
    pub(crate) async fn declare(&self, document: Value) -> Credentials {
        let name = document["name"].as_str().unwrap().to_owned();
        self.call("PUT", &format!("/v1/accounts/{name}"), document).await;
        self.credentials(&name, json!({})).await
    }

    /// The same with a document that has only a name.
    pub(crate) async fn create(&self, name: &str) -> Credentials {
        self.declare(json!({ "name": name })).await
    }

    pub(crate) async fn credentials(&self, name: &str, request: Value) -> Credentials {
        let issued = self.call("POST", &format!("/v1/accounts/{name}/credentials"), request).await;
        let field = |name: &str| issued[name].as_str().unwrap_or_default().to_owned();
        Credentials {
            ca: field("ca"),
            pair: Pair { cert: field("certificate"), key: field("key") },
        }
    }

    /// Polls an account until `check` holds for it, and returns it.
    pub(crate) async fn until(&self, name: &str, check: impl Fn(&Value) -> bool) -> Value {
        soon(async {
            loop {
                let account = self.call("GET", &format!("/v1/accounts/{name}"), Value::Null).await;
                if check(&account) {
                    return account;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
        .await
    }

    /// A gRPC client that names no account. It connects again when its connection has ended.
    pub(crate) async fn connect(&self, credentials: &Credentials) -> Client {
        self.connect_as("127.0.0.1", credentials).await
    }

    /// The same with a server name.
    pub(crate) async fn connect_as(&self, name: &str, credentials: &Credentials) -> Client {
        grpc_as(name, self.setup.client, &credentials.config()).await.unwrap()
    }

    /// Gets a page of an account over HTTP/1. The error is that of the connection.
    pub(crate) async fn page(
        &self,
        server_name: &str,
        credentials: &Credentials,
        path: &str,
    ) -> Result<String, String> {
        page(server_name, self.setup.client, credentials.config(), path).await
    }
}

impl Credentials {
    pub(crate) fn config(&self) -> ClientConfig {
        client(&self.ca, Some(&self.pair))
    }

    /// Those of a client with another certificate, for the same service.
    pub(crate) fn with(&self, pair: Pair) -> Self {
        Self { ca: self.ca.clone(), pair }
    }
}

/// As [`Host::page`], for any client. Clones of a configuration share their sessions.
pub(crate) async fn page(
    server_name: &str,
    address: SocketAddr,
    mut config: ClientConfig,
    path: &str,
) -> Result<String, String> {
    config.alpn_protocols.clear();
    let exchange = async {
        let mut stream = dial_as(server_name, address, &config).await?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await?;
        let mut response = String::new();
        soon(stream.read_to_string(&mut response)).await?;
        std::io::Result::Ok(response)
    };
    exchange.await.map_err(|error| error.to_string())
}

/// The value of `key`, if there is one.
pub(crate) async fn get(client: &mut Client, key: &str) -> Option<String> {
    let request = pb::RangeRequest { key: key.to_owned().into(), ..Default::default() };
    let found = soon(client.range(request)).await.unwrap().kvs;
    found.first().map(|pair| String::from_utf8_lossy(&pair.value).into_owned())
}
