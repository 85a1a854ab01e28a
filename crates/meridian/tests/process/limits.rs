//! The rows of `docs/reference/limits.md` that the tests of no feature cover; `tidy/limits.txt`
//! lists all.

use std::fs::File;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use grpc::{Peer, Settings, serve_connection};
use journal::MemoryJournal;
use pb::watch_request::RequestUnion;
use prost::Message;
use server::http::Pages;
use state::{Cluster, Member};
use tokio::io::AsyncWriteExt;
use tokio::time::Instant;
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian, run};
use crate::support::{services, soon};

const MIB: usize = 1 << 20;

/// The tests of these limits set smaller ones, or take the value from the code.
#[test]
fn the_default_limits_are_those_of_the_manual() {
    let options = engine::Options::default();
    let watch = &options.watch;
    let page = include_str!("../../../../docs/reference/limits.md").replace(',', "");
    for words in [
        format!(
            "{} commands or {} MiB; {} s",
            options.max_waiting,
            options.max_waiting_bytes / MIB,
            options.request_timeout.as_secs()
        ),
        format!(
            "{} watchers; {} responses or {} MiB queued",
            watch.max_watchers_per_stream,
            watch.max_queued_responses,
            watch.max_queued_bytes / MIB
        ),
        format!("; {} MiB of commands per batch", options.max_batch_bytes / MIB),
        format!("| members | {} of them", Cluster::MAX_MEMBERS),
        format!("{0} peer and {0} client URLs each {1} bytes", Member::MAX_URLS, Member::MAX_TEXT),
        format!("| {} s for requests", server::serve::DRAIN.as_secs()),
    ] {
        assert!(page.contains(&words), "docs/reference/limits.md does not say {words:?}");
    }
}

#[test]
fn a_request_limit_that_no_entry_can_hold_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let shared = ["--journal=postgres://me@127.0.0.1:1/db"];
    for (journal, most) in [(&[][..], 60 * MIB), (&shared, 56 * MIB)] {
        let mut command = meridian(dir.path(), free_address());
        command.args(journal).arg(format!("--max-request-bytes={}", most + 1));
        run(command).said(1, &["--max-request-bytes", &format!("the maximum is {most}")]);
    }

    let address = free_address();
    let mut command = meridian(dir.path(), address);
    command.arg(format!("--max-request-bytes={}", 60 * MIB));
    drop(Process::run(command, address));
}

#[tokio::test]
async fn watch_responses_are_fragmented_512_kib_above_the_request_limit() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let mut command = meridian(dir.path(), address);
    command.arg(format!("--max-request-bytes={}", 128 << 10));
    let process = Process::run(command, address);
    let mut client = process.client().await;
    for number in 0..8 {
        client.put(&format!("k{number}"), &"v".repeat(100 << 10)).await;
    }

    let create = pb::WatchCreateRequest {
        key: "k".into(),
        range_end: "l".into(),
        prev_kv: true,
        fragment: true,
        ..Default::default()
    };
    let (requests, mut responses) =
        client.talk::<_, pb::WatchResponse>("/etcdserverpb.Watch/Watch").await;
    let request_union = Some(RequestUnion::CreateRequest(create));
    requests.send(pb::WatchRequest { request_union }).await.unwrap();
    assert!(soon(responses.message()).await.unwrap().unwrap().created);
    let delete = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    client
        .call::<_, pb::DeleteRangeResponse>("/etcdserverpb.KV/DeleteRange", delete)
        .await
        .unwrap();

    let first = soon(responses.message()).await.unwrap().unwrap();
    assert!(first.fragment);
    assert!((540 << 10..=640 << 10).contains(&first.encoded_len()), "{}", first.encoded_len());
}

#[tokio::test(start_paused = true)]
async fn a_connection_without_a_request_is_closed_after_a_minute() {
    let (_engine, services) =
        services(Arc::new(MemoryJournal::default()), engine::Options::default()).await;
    for beginning in ["", "PRI * HT", "GET /health HTTP/1.1\r\nhost"] {
        let (mut client, io) = tokio::io::duplex(1024);
        client.write_all(beginning.as_bytes()).await.unwrap();

        let began = Instant::now();
        let pages = Pages::new(services.clone());
        let serving = serve_connection(
            io,
            Peer::default(),
            services.clone(),
            pages,
            Settings::default(),
            pending(),
        );
        tokio::time::timeout(Duration::from_secs(61), serving).await.expect("closed").unwrap_err();
        assert!(began.elapsed() >= Duration::from_secs(59), "{beginning:?}");
    }
}

#[test]
fn oversized_tls_files_and_validities_are_refused_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let with_tls = |flags: &[&str]| {
        let address = free_address();
        let url = format!("https://{address}");
        let mut command = meridian(&dir.path().join("data"), address);
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]).args(flags);
        (command, address)
    };

    let path = dir.path().join("large.pem");
    File::create(&path).unwrap().set_len(64 * MIB as u64 + 1).unwrap();
    let path = path.to_str().unwrap();
    let (command, _) = with_tls(&["--cert-file", path, "--key-file", path]);
    run(command).said(1, &["large.pem", "is larger than 67108864 bytes"]);

    let (command, _) = with_tls(&["--auto-tls", "--self-signed-cert-validity=293"]);
    run(command).said(1, &["the maximum is 292 years"]);
    let (command, address) = with_tls(&["--auto-tls", "--self-signed-cert-validity=292"]);
    drop(Process::run(command, address));
}
