//! The cut-over: at no time do both stores serve, and after a failure the source does.

use std::net::TcpStream;
use std::time::Duration;

use tonic::Code;
use wire::etcdserverpb::alarm_request::AlarmAction;
use wire::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType};
use wire::import::intake::Phase;

use super::support::{
    FOLLOWING, Store, cut_over, fails, fence, import, import_between, small_source,
};
use crate::process::rollback::{assert_says, program};
use crate::process::running::free_address;
use crate::support::{Client, everything, refused, soon};

const UNDONE: &str = "The cut-over is undone";
const UNDO: &str = "--undo-cut-over";

async fn assert_fenced(source: &Store) {
    refused(source.put("fenced").await, Code::DataLoss, "etcdserver: corrupt cluster");
}

/// Asserts that the source takes writes, and that the target refuses clients.
async fn assert_undone(source: &Store, target: &Store) {
    source.put("after").await.unwrap();
    let status = soon(target.put("refused")).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
    assert!(status.message().contains("being imported"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_acknowledged_write_is_lost() {
    let source = small_source().await;
    let target = Store::start(&[]).await;
    let importer = import(&source, &target, &["--cut-over", &source.stop_command()]);

    let mut acknowledged = Vec::new();
    soon(async {
        loop {
            let key = format!("load/{:06}", acknowledged.len());
            let Ok(revision) = source.put(&key).await else { break };
            acknowledged.push((key.into(), revision));
        }
    })
    .await;
    importer.ended().said(0, &[]);

    let keys = target.contents().await.keys.into_iter().skip(2);
    assert_eq!(keys.map(|kv| (kv.key, kv.mod_revision)).collect::<Vec<_>>(), acknowledged);
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_are_refused_then_held_then_served() {
    let source = small_source().await;
    let target = Store::start(&[]).await;
    import(&source, &target, &[]).says(&[FOLLOWING]);
    let read = target.client.clone().range(everything()).await;
    assert_eq!(read.unwrap_err().code(), Code::Unavailable);

    let importer = fence(&source, &target);
    assert_fenced(&source).await;
    let mut held = Box::pin(target.put("held"));
    assert!(tokio::time::timeout(Duration::from_millis(300), &mut held).await.is_err());

    source.kill();
    assert_eq!(soon(held).await.unwrap(), 4);
    importer.ended().said(0, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_stop_command_leaves_the_source_writable() {
    let source = small_source().await;
    let target = Store::start(&[]).await;
    let importer = import(&source, &target, &["--cut-over", "--stop-command=exit 3"]);
    importer.says(&["the stop command has failed"]);
    fails(importer, &[UNDONE]);
    assert_undone(&source, &target).await;
    cut_over(&source, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_under_the_fence_leaves_the_source_writable() {
    let source = small_source().await;
    let target = Store::start(&[]).await;
    let importer = fence(&source, &target);
    importer.signal("TERM");
    fails(importer, &[UNDONE]);
    assert_undone(&source, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_still_answers_keeps_the_store_closed() {
    let source = small_source().await;
    let target = Store::start(&[]).await;
    let flags = ["--cut-over", "--stop-command=true", "--trust-stop-command", "--stop-timeout=1s"];
    let importer = import(&source, &target, &flags);
    importer.says(&["gave up after", &source.address().to_string()]);
    fails(importer, &[UNDONE]);
    assert_undone(&source, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_kill_under_the_fence_the_cut_over_can_be_undone() {
    let source = small_source().await;
    let target = Store::start(&[]).await;
    drop(fence(&source, &target));
    assert_fenced(&source).await;

    let follower = import(&source, &target, &[UNDO]);
    follower.says(&["the source takes writes again"]);
    assert_undone(&source, &target).await;
    target.reaches(|position| position.revision == 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_starts_under_the_fence_leaves_the_cut_over_alone() {
    let source = small_source().await;
    let expected = source.contents().await;
    let target = Store::start(&[]).await;
    let importer = fence(&source, &target);

    fails(import(&source, &target, &[]), &["a cut-over is under way", UNDO]);
    assert_fenced(&source).await;
    source.kill();
    importer.ended().said(0, &[]);
    assert_eq!(target.contents().await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_kill_under_the_fence_the_cut_over_is_repeated() {
    let source = small_source().await;
    let target = Store::start(&[]).await;
    drop(fence(&source, &target));
    cut_over(&source, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_kill_under_the_fence_a_source_that_has_gone_is_not_needed() {
    let source = small_source().await;
    let expected = source.contents().await;
    let target = Store::start(&[]).await;
    drop(fence(&source, &target));
    let from = source.address();
    source.kill();

    let to = target.address();
    let target = Store::start_in(target.kill(), to, &[]).await;
    let doubting = import_between(from, to, &["--cut-over"]);
    fails(doubting, &["cannot be compared again", "--trust-fence"]);
    assert_eq!(target.phase().await, Some(Phase::Verified));

    // The stop command would fail, as `pkill` does when nothing is left to stop.
    let trusting = ["--cut-over", "--trust-fence", "--stop-command=false"];
    import_between(from, to, &trusting).ended().said(0, &[]);
    assert_eq!(target.contents().await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_store_cannot_lift_the_fence_of_the_first() {
    let source = small_source().await;
    let first = Store::start(&[]).await;
    let second = Store::start(&[]).await;
    drop(fence(&source, &first));

    fails(import(&source, &second, &["--cut-over"]), &["another import has fenced it"]);
    import(&source, &second, &[]).says(&[FOLLOWING]);
    assert_fenced(&source).await;
    assert_eq!(second.phase().await, Some(Phase::Following));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fence_that_arrives_after_its_cut_over_was_undone_is_lifted() {
    let mut source = small_source().await;
    let target = Store::start(&[]).await;
    import(&source, &target, &[]).says(&[FOLLOWING]);
    let late = AlarmRequest {
        action: AlarmAction::Activate.into(),
        member_id: target.position().await.intake.unwrap().id,
        alarm: AlarmType::Corrupt.into(),
    };
    let _: AlarmResponse =
        source.client.call("/etcdserverpb.Maintenance/Alarm", late).await.unwrap();
    assert_fenced(&source).await;

    import(&source, &target, &[]).says(&["lifted a fence"]);
    assert_undone(&source, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_address_is_taken_over_by_the_cut_over_and_not_before() {
    let source = small_source().await;
    let address = source.address();
    let take_over = format!("--take-over-client-urls=http://{address}");
    let target = Store::start(&[&take_over]).await;
    import(&source, &target, &[]).says(&[FOLLOWING]);

    // The source could not start again if its address had been taken meanwhile.
    let source = Store::start_in(source.kill(), address, &[]).await;
    cut_over(&source, &target).await;
    target.process.says(&["listening on a further address"]);
    assert_eq!(Client::of(address).await.put("c", "").await.header.unwrap().revision, 4);

    let target = Store::start_in(target.kill(), free_address(), &[&take_over]).await;
    soon(async {
        while TcpStream::connect(address).is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
    let found = Client::of(address).await.range(everything()).await.unwrap();
    assert_eq!(found.kvs, target.contents().await.keys);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_address_is_released_when_the_cut_over_is_undone() {
    let source = small_source().await;
    let address = source.address();
    let target = Store::start(&[&format!("--take-over-client-urls=http://{address}")]).await;
    drop(fence(&source, &target));
    let dir = source.kill();
    target.process.says(&["listening on a further address"]);
    fails(import_between(address, target.address(), &[]), &["the store has taken over"]);

    // This stands for another member of the source, which has an address of its own.
    let source = Store::start_in(dir, free_address(), &[]).await;
    let other_member = format!("--from={}", source.address());
    import_between(address, target.address(), &[&other_member, UNDO])
        .says(&["the source takes writes again"]);
    target.process.says(&["no longer listening on this address"]);
    let source = Store::start_in(source.kill(), address, &[]).await;
    assert_undone(&source, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_whose_address_was_taken_over_returns_while_the_store_is_stopped() {
    let source = small_source().await;
    let address = source.address();
    let take_over = format!("--take-over-client-urls=http://{address}");
    let target = Store::start(&[&take_over]).await;
    drop(fence(&source, &target));
    let source_dir = source.kill();
    target.process.says(&["listening on a further address"]);

    let target_dir = target.kill();
    let source = Store::start_in(source_dir, address, &[]).await;
    let target = Store::start_in(target_dir, free_address(), &[&take_over]).await;
    import(&source, &target, &[UNDO]).says(&["the source takes writes again"]);
    assert_undone(&source, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_term_does_not_fall_and_the_last_revision_restores_with_its_leases() {
    let mut source = small_source().await;
    for _ in 0..3 {
        source = Store::start_in(source.kill(), free_address(), &[]).await;
    }
    source.grant(9, 600).await;
    let last = source.put_leased("leased", 9).await.unwrap();
    let term = async |store: &Store| {
        store.client.clone().range(everything()).await.unwrap().header.unwrap().raft_term
    };
    let before = term(&source).await;

    let backups = tempfile::tempdir().unwrap();
    let archive = format!("file://{}", backups.path().display());
    let target = Store::start(&[&format!("--archive={archive}")]).await;
    cut_over(&source, &target).await;
    assert!(term(&target).await > before);

    target.put("later").await.unwrap();
    let mut rollback = std::process::Command::new(env!("CARGO_BIN_EXE_meridian"));
    rollback.args(["rollback", "--dry-run", "-w", "json", &format!("--revision={last}")]);
    let output = rollback.arg(format!("--endpoints={}", target.address())).output().unwrap();
    let preview: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let changes = &preview["changes"];
    assert_eq!([&changes["removed"], &changes["leases"]["removed"]], [1, 0], "{preview}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_importers_login_is_not_held_during_the_cut_over() {
    let source = small_source().await;
    let address = source.address();
    let target = Store::start(&[&format!("--take-over-client-urls=http://{address}")]).await;
    fence(&source, &target).signal("KILL");
    source.kill();
    crate::support::eventually("the take-over", || TcpStream::connect(address).is_ok()).await;

    let flags = ["--cut-over", "--trust-fence", "--user=root:secret", "--command-timeout=1h"];
    import_between(address, target.address(), &flags).ended().said(0, &[]);
    target.put("after").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_counts_what_would_come_and_neither_fences_nor_begins() {
    let source = small_source().await;
    source.grant(9, 600).await;
    let target = Store::start(&[]).await;
    let dry_run = || {
        let (from, to) = (source.address(), target.address());
        program(&format!("import --from={from} --to={to} --cut-over --dry-run"))
    };

    assert_says(&dry_run(), 0, &["2 keys, 1 lease", "authentication stays off", "nothing was"]);
    assert_eq!(target.phase().await, None);
    source.put("c").await.unwrap();

    target.put("own").await.unwrap();
    assert_says(&dry_run(), 1, &["an import needs an empty one"]);
}
