//! Unusual paths, encodings and URL forms.

use std::ffi::OsStr;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;

use flate2::read::GzDecoder;

use super::running::{Process, free_address, meridian};

#[test]
fn data_directory_name_need_not_be_utf8() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join(OsStr::from_bytes(b"d\xe9"));
    let address = free_address();
    let mut command = meridian(&data, address);
    command.arg("--enable-pprof");
    let _process = Process::run(command, address);
    let (head, _) = get(TcpStream::connect(address).unwrap(), "/debug/pprof/cmdline", "");
    assert!(head.starts_with("http/1.1 200"), "{head}");
    assert!(data.join("member/meridian/identity").exists());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing else is made");
}

/// PowerShell's `>` writes UTF-16.
#[test]
fn a_config_file_may_be_utf16() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("c.yml");
    let data = dir.path().join("größe");
    let address = free_address();
    let url = format!("http://{address}");
    let text = format!(
        "\u{feff}data-dir: {}\r\nlisten-client-urls: {url}\r\nadvertise-client-urls: {url}\r\n",
        data.display()
    );
    fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    let mut command = meridian(&dir.path().join("typed"), address);
    command.arg("--config-file").arg(&file);
    let _process = Process::run(command, address);
    assert!(data.join("member/meridian/identity").exists());
}

#[test]
fn the_log_may_be_the_url_of_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("m.log");
    let address = free_address();
    let mut command = meridian(&dir.path().join("data"), address);
    command.arg(format!("--log-outputs=stderr,file://{}", log.display()));
    let process = Process::run(command, address);
    process.signal("TERM");
    process.ended().said(0, &["stopped"]);
    assert!(fs::read_to_string(&log).unwrap().contains("\"stopped\""));
}

fn get(mut stream: impl Read + Write, path: &str, headers: &str) -> (String, Vec<u8>) {
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    let end = answer.windows(4).position(|window| window == b"\r\n\r\n").expect("a head");
    let body = answer.split_off(end + 4);
    (String::from_utf8(answer).unwrap().to_ascii_lowercase(), body)
}

/// gRPC writes `unix:/path`, without the empty host.
#[test]
fn a_unix_socket_may_be_written_as_grpc_does() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("etcd.sock");
    let url = format!("unix:{}", socket.display());
    let address = free_address();
    let mut command = meridian(&dir.path().join("data"), address);
    command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    let _process = Process::run(command, address);
    let (head, body) = get(UnixStream::connect(&socket).unwrap(), "/health", "");
    assert!(head.starts_with("http/1.1 200"), "{head}");
    assert_eq!(body, b"{\"health\":\"true\",\"reason\":\"\"}");
}

#[test]
fn metrics_are_gzipped_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let process = Process::start(dir.path());
    let ask = |headers| get(TcpStream::connect(process.address).unwrap(), "/metrics", headers);
    let (head, plain) = ask("");
    assert!(!head.contains("content-encoding"), "{head}");
    let (head, packed) = ask("Accept-Encoding: gzip\r\n");
    assert!(head.contains("\r\ncontent-encoding: gzip\r\n"), "{head}");
    assert!(packed.len() < plain.len() / 4, "{} of {} bytes", packed.len(), plain.len());
    let mut text = String::new();
    GzDecoder::new(packed.as_slice()).read_to_string(&mut text).unwrap();
    assert!(text.contains("\netcd_server_id{"), "{text}");
}
