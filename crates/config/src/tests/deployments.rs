//! Command lines of real deployments: a single member, kubeadm and etcd's e2e tests.

use super::*;

#[test]
fn file_journal_has_exactly_one_member() {
    let one = config(&[
        "--name=a",
        "--initial-cluster=a=http://b:1,a=http://a:1",
        "--initial-cluster-token=t",
        "--initial-cluster-state=existing",
    ]);
    let urls: Vec<_> = one.initial_advertise_peer_urls.iter().map(|u| u.as_str()).collect();
    assert_eq!(urls, ["http://a:1", "http://b:1"]);
    assert_eq!(one.initial_cluster_state, InitialClusterState::Existing);
    let default = config(&[]).identity;
    assert_ne!(one.identity, default);
    assert_eq!(config(&["--name=a"]).identity, default);
    for (args, part) in [
        (
            &["--initial-cluster=default=http://a:1,b=http://b:1"][..],
            "names 2 members (b, default), but a file journal supports only one",
        ),
        (
            &["--name=z", "--initial-cluster=y=http://a:1"],
            "couldn't find local name \"z\" in the initial cluster configuration",
        ),
        (
            &["--initial-cluster=default=http://a:1", "--initial-advertise-peer-urls=http://b:1"],
            "--initial-cluster has default=http://a:1 but --initial-advertise-peer-urls=http://b:1",
        ),
        (&["--initial-cluster=default=http://a:1,default=http://a:1"], "has duplicate url"),
        (&["--initial-cluster=default"], "--initial-cluster: URL scheme must be"),
    ] {
        let (code, actual) = refused(args);
        assert_eq!(code, 1);
        assert!(actual.contains(part), "{actual}");
    }
}

/// The arguments in kubeadm's static pod for etcd.
const KUBEADM: [&str; 19] = [
    "--advertise-client-urls=https://10.0.0.5:2379",
    "--cert-file=/etc/kubernetes/pki/etcd/server.crt",
    "--client-cert-auth=true",
    "--data-dir=/var/lib/etcd",
    "--feature-gates=InitialCorruptCheck=true",
    "--initial-advertise-peer-urls=https://10.0.0.5:2380",
    "--initial-cluster=node=https://10.0.0.5:2380",
    "--key-file=/etc/kubernetes/pki/etcd/server.key",
    "--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.5:2379",
    "--listen-metrics-urls=http://127.0.0.1:2381",
    "--listen-peer-urls=https://10.0.0.5:2380",
    "--name=node",
    "--peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt",
    "--peer-client-cert-auth=true",
    "--peer-key-file=/etc/kubernetes/pki/etcd/peer.key",
    "--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
    "--snapshot-count=10000",
    "--trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
    "--watch-progress-notify-interval=5s",
];

#[test]
fn accepts_the_kubeadm_command_line() {
    let (config, notices) = served(run(&KUBEADM, &[], None));
    assert_eq!(config.watch_progress_notify_interval, Duration::from_secs(5));
    assert_eq!(config.listen_client_urls.len(), 2);
    assert_eq!(config.listen_metrics_urls.len(), 1);
    let tls = config.tls.expect("TLS");
    assert_eq!(tls.cert_file, Path::new("/etc/kubernetes/pki/etcd/server.crt"));
    assert_eq!(tls.key_file, Path::new("/etc/kubernetes/pki/etcd/server.key"));
    assert_eq!(tls.trusted_ca_file.as_deref(), Some(Path::new("/etc/kubernetes/pki/etcd/ca.crt")));
    assert!(tls.client_cert_auth);
    assert_eq!(
        about(&notices),
        [
            "listen-peer-urls",
            "peer-cert-file",
            "peer-client-cert-auth",
            "peer-key-file",
            "peer-trusted-ca-file",
            "snapshot-count",
            "feature-gates InitialCorruptCheck",
        ]
    );
}

#[test]
fn accepts_the_arguments_of_the_etcd_e2e_framework() {
    let args = [
        "--name=TestPut-test-0",
        "--listen-client-urls=http://localhost:20000",
        "--advertise-client-urls=http://localhost:20000",
        "--listen-peer-urls=http://localhost:20001",
        "--initial-advertise-peer-urls=http://localhost:20001",
        "--initial-cluster-token=new",
        "--data-dir=/t/001",
        "--snapshot-count=10000",
        "--force-new-cluster=true",
        "--strict-reconfig-check=false",
        "--listen-metrics-urls=http://localhost:20004",
        "--snapshot-catchup-entries=10",
        "--compaction-batch-limit=10",
        "--backend-batch-interval=1s",
        "--initial-cluster=TestPut-test-0=http://localhost:20001",
        "--initial-cluster-state=new",
        "--auto-compaction-retention",
        "1s",
        "--log-level=debug",
    ];
    let (config, notices) = served(run(&args, &[("GOFAIL_HTTP", "127.0.0.1:1")], None));
    assert_eq!(config.flags.name, "TestPut-test-0");
    assert_eq!(config.auto_compaction, AutoCompaction::Periodic(Duration::from_secs(1)));
    assert_eq!(config.log.level, LogLevel::Debug);
    assert_eq!(notices.len(), 6);
    assert!(notices.iter().all(|n| !n.is_warning), "{notices:?}");
}
