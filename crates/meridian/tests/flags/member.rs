//! Flags that say who a member is, and what it keeps.

use std::fs;
use std::process::{Command, Stdio};

use wire::etcdserverpb as pb;

use super::{Started, command, status, status_json, until};
use crate::process::running::{Process, free_address, run};
use crate::support::{Client, everything};

#[test]
fn the_version_is_printed_instead_of_starting() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = command(dir.path(), free_address(), &["--version"]);
    let output = command.stdout(Stdio::piped()).output().unwrap();
    assert!(output.status.success() && !dir.path().join("data").exists());
    assert!(String::from_utf8_lossy(&output.stdout).contains(env!("CARGO_PKG_VERSION")));
}

#[tokio::test]
async fn a_single_server_shows_its_region_and_cannot_be_an_observer() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--region=west", "--observer"];
    run(command(dir.path(), free_address(), &flags)).said(1, &["remove --observer"]);

    let server = Started::in_dir(dir, &flags[..1]);
    let address = server.process.address;
    let text = status(address, &[]).await;
    assert!(text.contains("region west") && !text.contains("TO JOURNAL"), "{text}");
    assert_eq!(status_json(address).await["members"][0]["region"], "west");
    assert!(server.metrics().await.contains("\nmeridian_member_region{region=\"west\"} 1\n"));
}

#[tokio::test]
async fn a_member_has_the_name_urls_and_directory_of_its_flags() {
    let listens = free_address();
    let server = Started::with(&[
        "--name=one",
        "--data-dir=elsewhere",
        &format!("--listen-client-urls=http://{listens}"),
        "--advertise-client-urls=http://127.0.0.1:1",
        "--initial-advertise-peer-urls=http://127.0.0.1:2",
        "--initial-cluster=one=http://127.0.0.1:2",
    ]);
    let path = "/etcdserverpb.Cluster/MemberList";
    let list: pb::MemberListResponse = Client::of(listens).await.call(path, ()).await.unwrap();

    let [member] = &list.members[..] else { panic!("{list:?}") };
    assert_eq!(member.name, "one");
    assert_eq!(member.client_ur_ls, ["http://127.0.0.1:1"]);
    assert_eq!(member.peer_ur_ls, ["http://127.0.0.1:2"]);
    assert!(server.path("elsewhere/member/meridian/identity").exists());
}

#[tokio::test]
async fn the_token_decides_the_cluster_id() {
    let mut ids = Vec::new();
    for token in ["a", "a", "b"] {
        let server = Started::with(&[&format!("--initial-cluster-token={token}")]);
        ids.push(server.members().await.header.unwrap().cluster_id);
    }
    assert!(ids[0] == ids[1] && ids[1] != ids[2], "{ids:?}");
}

#[test]
fn an_existing_cluster_needs_a_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let start = |flag| command(dir.path(), free_address(), &[flag]);
    run(start("--initial-cluster-state=existing")).said(1, &["holds no member"]);
    for flag in ["--initial-cluster-state=new", "--initial-cluster-state=existing"] {
        Process::run(start(flag), free_address());
    }
}

#[tokio::test]
async fn the_configuration_file_replaces_the_flags() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let settings = format!("name: from-file\nlisten-client-urls: http://{address}\n");
    fs::write(dir.path().join("etcd.yaml"), settings).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.current_dir(&dir).args(["--config-file=etcd.yaml", "--name=from-flag"]);
    command.stderr(Stdio::piped());

    let server = Started { process: Process::run(command, address), dir };
    assert_eq!(server.members().await.members[0].name, "from-file");
}

/// The mode `revision` looks every five minutes, so only the difference can be shown here.
#[tokio::test]
async fn history_is_compacted_by_age_unless_the_mode_counts_revisions() {
    let mut clients = Vec::new();
    let servers = ["--auto-compaction-mode=revision", "--auto-compaction-mode=periodic"]
        .map(|mode| Started::with(&[mode, "--auto-compaction-retention=100ms"]));
    for server in &servers {
        let mut client = server.client().await;
        client.put("k", "1").await;
        client.put("k", "2").await;
        clients.push(client);
    }

    let first_version = pb::RangeRequest { revision: 2, ..everything() };
    until(async || clients[1].range(first_version.clone()).await.is_err()).await;
    assert_eq!(clients[0].range(first_version).await.unwrap().count, 1);
}
