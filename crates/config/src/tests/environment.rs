//! Environment variables and the flag names of older etcd versions.

use super::*;

#[test]
fn environment_variables_set_flags() {
    let env = [("ETCD_NAME", "a"), ("ETCD_DATA_DIR", "/d"), ("HOME", "/h"), ("ETCD_METRICS", "")];
    let (config, notices) = served(run(&["--max-txn-ops=9"], &env, None));
    assert_eq!((config.flags.name.as_str(), config.flags.max_txn_ops), ("a", 9));
    assert_eq!(config.data_dir, PathBuf::from("/d"));
    assert_eq!(about(&notices), ["ETCD_DATA_DIR", "ETCD_NAME"]);

    let (_, notices) = served(run(
        &["--data-dir=d"],
        &[("ETCD_VERSION", "3"), ("ETCD_NOPE", "secret"), ("ETCDCTL_API", "3")],
        None,
    ));
    assert_eq!(about(&notices), ["ETCD_NOPE", "ETCD_VERSION"]);
    assert!(notices.iter().all(|n| n.is_warning && !n.text.contains("secret")));

    for (key, value, message) in [
        ("ETCD_NAME", "x", "conflicting environment variable ETCD_NAME is shadowed by"),
        (
            "ETCD_HEARTBEAT_INTERVAL",
            "zz",
            "invalid value \"zz\" for ETCD_HEARTBEAT_INTERVAL: expected a non-negative",
        ),
        (
            "MERIDIAN_JOURNAL",
            "postgres://u:secret@h",
            "--journal=postgres://...: the password must not be in the address",
        ),
    ] {
        let (code, actual) = refusal(run(&["--name=y"], &[(key, value)], None));
        assert_eq!(code, 1);
        assert!(actual.starts_with(message), "{actual}");
        assert!(!actual.contains("secret"));
    }
    let old = [("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s")];
    let interval = served(run(&[], &old, None)).0.watch_progress_notify_interval;
    assert_eq!(interval, Duration::from_secs(5));
    let (_, actual) = refusal(run(&["--watch-progress-notify-interval=6s"], &old, None));
    assert!(actual.starts_with("conflicting environment variable"), "{actual}");
}

#[test]
fn experimental_names_map_to_current_flags() {
    let args = [
        "--experimental-initial-corrupt-check=true",
        "--experimental-watch-progress-notify-interval=5s",
        "--experimental-warning-apply-duration",
        "1s",
        "--experimental-stop-grpc-service-on-defrag",
        "--feature-gates=CompactHashCheck=true",
        "--experimental-snapshot-catch-up-entries=7",
    ];
    let (config, notices) = served(run(&args, &[], None));
    assert_eq!(config.watch_progress_notify_interval, Duration::from_secs(5));
    let actual = notices.iter().filter(|n| n.text.starts_with("flag has no effect"));
    let actual: Vec<&str> = actual.map(|notice| notice.about.as_str()).collect();
    assert_eq!(
        actual,
        [
            "snapshot-catchup-entries",
            "feature-gates CompactHashCheck",
            "feature-gates InitialCorruptCheck",
            "feature-gates StopGRPCServiceOnDefrag",
        ]
    );
    let old = notices.iter().filter(|n| n.about.starts_with("experimental-"));
    assert_eq!(old.filter(|n| n.text.starts_with("removed in etcd 3.7; read as --")).count(), 5);
    for alias in aliases::all() {
        // Some need a value or another gate, but none is unknown.
        if let Parsed::Refuse { message, .. } = run(&[&format!("--{alias}")], &[], None) {
            assert!(!message.contains("not defined"), "{message}");
        }
    }
}
