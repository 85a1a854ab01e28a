//! Flags for a shared journal: initial members, peer URLs and peer TLS.

use state::Level;

use super::{about, config, refused, run, served};
use crate::{
    AllowedClients, Config, Identity, InitialClusterState, JournalPlace, Notice, SelfSigned, Side,
    Tls, TlsVersions, identity,
};

const JOURNAL: &str = "--journal=postgres://m@db1,db2/meridian";
const THREE: &str =
    "--initial-cluster=a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380";
const B: &str = "--initial-advertise-peer-urls=http://10.0.0.2:2380";

fn shared(more: &[&str]) -> (Config, Vec<Notice>) {
    served(run(&[&["--data-dir=/d", JOURNAL][..], more].concat(), &[], None))
}

#[test]
fn initial_members_get_the_same_ids_as_in_etcd() {
    let (config, _) = shared(&["--name=b", THREE, B, "--initial-cluster-token=t"]);
    let JournalPlace::Postgres(address) = &config.journal else { panic!("{:?}", config.journal) };
    assert_eq!(address.to_string(), "postgres://m@db1:5432,db2:5432/meridian");
    let ids: Vec<_> = config.initial_members.iter().map(|member| member.member_id).collect();
    assert_eq!(ids.len(), 3);
    for member in &config.initial_members {
        assert_eq!(member.member_id, identity::member_id(&member.peer_urls, "t"));
    }
    assert_eq!(config.identity.member_id, ids[1]);
    let folded = format!("{} ,", THREE.replace(',', ", "));
    let last = "--initial-advertise-peer-urls=http://10.0.0.3:2380";
    let (folded, _) = shared(&["--name=c", &folded, last, "--initial-cluster-token=t"]);
    assert_eq!(folded.initial_members, config.initial_members);
    // The cluster id does not depend on --initial-cluster.
    let cluster_id = identity::shared_cluster_id("t");
    assert_eq!(config.identity, Identity { member_id: ids[1], cluster_id });
    let (joining, _) = shared(&["--name=d", "--initial-cluster-token=t"]);
    assert_eq!(joining.identity.cluster_id, cluster_id);
    assert_eq!(joining.initial_members.len(), 1);
    assert_ne!(shared(&["--name=d"]).0.identity.cluster_id, cluster_id);
    assert_eq!(config.initial_cluster_token, "t");
    assert_eq!(config.election_timeout.as_millis(), 1000);
    assert_eq!(config.listen_peer_urls[0].url.as_str(), "http://localhost:2380");
}

#[test]
fn a_joining_member_does_not_take_the_url_of_its_namesake() {
    let listed = format!("{THREE},b=http://10.0.0.9:2380");
    let (config, _) = shared(&["--name=b", &listed, B, "--initial-cluster-state=existing"]);
    let urls: Vec<_> = config.initial_advertise_peer_urls.iter().map(|url| url.as_str()).collect();
    assert_eq!(urls, ["http://10.0.0.2:2380"]);
}

#[test]
fn a_held_level_keeps_values_in_memory_only_for_a_release_without_value_files() {
    use crate::Values::{InMemory, OnDisk};

    for level in 2..=Level::NEWEST.0 {
        let hold = format!("--hold-level={level}");
        let unlimited = if level == 2 { InMemory } else { OnDisk { memory_limit: None } };
        assert_eq!(shared(&[&hold]).0.values, unlimited, "{hold}");
        assert_eq!(shared(&[&hold, "--values-in-memory"]).0.values, InMemory, "{hold}");

        let limited = shared(&[&hold, "--memory-limit=64MiB"]).0.values;
        assert_eq!(limited, OnDisk { memory_limit: Some(64 << 20) }, "{hold}");
    }
    assert_eq!(shared(&["--hold-level=1"]).0.values, InMemory);
}

#[test]
fn hold_level_accepts_only_known_levels() {
    assert_eq!(shared(&[]).0.level, Level::NEWEST);
    assert_eq!(shared(&["--hold-level=0"]).0.level, Level::NEWEST);
    assert_eq!(shared(&["--hold-level=1"]).0.level, Level(1));
    let env = [("MERIDIAN_HOLD_LEVEL", "1")];
    assert_eq!(served(run(&["--data-dir=/d", JOURNAL], &env, None)).0.level, Level(1));
    for unknown in ["9", "18446744073709551615"] {
        let (_, actual) = refused(&[&format!("--hold-level={unknown}")]);
        assert!(actual.contains("knows 1 to 8") && actual.contains(unknown), "{actual}");
    }
}

#[test]
fn the_place_comes_from_flags_variables_or_the_file() {
    let place = |parsed| {
        let (config, _) = served(parsed);
        (config.region, config.is_observer)
    };
    let expected = ("eu-west.1".to_owned(), true);
    assert_eq!(place(run(&[JOURNAL], &[], None)), (String::new(), false));
    assert_eq!(place(run(&[JOURNAL, "--region=eu-west.1", "--observer"], &[], None)), expected);

    let env = [("MERIDIAN_REGION", "eu-west.1"), ("MERIDIAN_OBSERVER", "true")];
    assert_eq!(place(run(&[JOURNAL], &env, None)), expected);
    let file = Some(("f", "region: eu-west.1\nobserver: true\n"));
    assert_eq!(place(run(&[JOURNAL, "--config-file=f"], &[], file)), expected);
}

#[test]
fn a_file_journal_takes_a_region_but_no_observer() {
    assert_eq!(config(&["--region=west"]).region, "west");
    let (code, message) = refused(&["--observer"]);
    assert!(code == 1 && message.contains("remove --observer"), "{message}");

    for name in ["West Europe", "-west", "a\x1b[2J", &"a".repeat(64)] {
        let (code, message) = refused(&[&format!("--region={name}")]);
        assert!(code == 1 && message.contains("at most 63 letters"), "{message}");
        assert!(!message.contains('\x1b'));
    }
}

#[test]
fn parses_max_learners() {
    assert_eq!(shared(&[]).0.max_learners, 1);
    assert_eq!(shared(&["--max-learners=7"]).0.max_learners, 7);
    assert_eq!(shared(&["--max-learners=-1"]).0.max_learners, 0, "as in etcd, none");
}

#[test]
fn invalid_initial_cluster_gives_the_etcd_errors() {
    for (args, expected) in [
        (&["--name=z", THREE, B][..], "couldn't find local name \"z\" in the initial cluster"),
        (
            &["--name=a", THREE, B],
            "--initial-cluster has a=http://10.0.0.1:2380 but missing from \
             --initial-advertise-peer-urls=http://10.0.0.2:2380",
        ),
        (
            &["--name=b", THREE, "--initial-advertise-peer-urls=http://10.0.0.2:2380,http://x:1"],
            "--initial-advertise-peer-urls has b=http://x:1 but missing from --initial-cluster=b=",
        ),
        (
            &["--name=b", "--initial-cluster=a=http://10.0.0.2:2380,b=http://10.0.0.2:2380", B],
            "has duplicate url",
        ),
        (
            &[
                "--name=default",
                "--initial-cluster=default=http://a:1,b=http://b:1",
                "--journal=file",
            ],
            "or share a journal with --journal=postgres://USER@HOST/DATABASE",
        ),
    ] {
        let journal = if args.contains(&"--journal=file") { &[][..] } else { &[JOURNAL][..] };
        let (code, actual) = refused(&[args, journal].concat());
        assert_eq!(code, 1);
        assert!(actual.contains(expected), "{actual}");
    }
    // A joining member's URLs may have changed since it was added.
    let joins = ["--name=a", THREE, B, "--initial-cluster-state=existing"];
    assert_eq!(shared(&joins).0.initial_cluster_state, InitialClusterState::Existing);
}

#[test]
fn peer_tls_is_resolved_where_the_journal_is_shared() {
    let all = [
        "--listen-peer-urls=https://10.0.0.2:2380",
        "--peer-cert-file=/c",
        "--peer-key-file=/k",
        "--peer-client-cert-file=/cc",
        "--peer-client-key-file=/ck",
        "--peer-trusted-ca-file=/ca",
        "--peer-client-cert-auth",
        "--peer-crl-file=/crl",
        "--peer-cert-allowed-cn=one,two",
        "--peer-skip-client-san-verification",
    ];
    let expected = Tls {
        side: Side::Peers { any_address: true },
        cert_file: "/c".into(),
        key_file: "/k".into(),
        self_signed: None,
        calling: Some(("/cc".into(), "/ck".into())),
        trusted_ca_file: Some("/ca".into()),
        client_cert_auth: true,
        client_crl_file: Some("/crl".into()),
        allowed: AllowedClients::CommonNames(vec!["one".to_owned(), "two".to_owned()]),
        cipher_suites: Vec::new(),
        versions: TlsVersions::Both,
    };
    let (config, notices) = shared(&all);
    assert_eq!(config.peer_tls, Some(expected));
    assert!(about(&notices).is_empty(), "{notices:?}");
    // A file journal has no peer listener, so each flag gives a notice.
    let (config, notices) = served(run(&[&["--data-dir=/d"][..], &all].concat(), &[], None));
    assert_eq!(config.peer_tls, None);
    assert_eq!(about(&notices).len(), all.len());
}

#[test]
fn peer_tls_errors_and_warnings_match_etcd() {
    let secure = "--listen-peer-urls=https://10.0.0.2:2380";
    for (args, expected) in [
        (&[secure][..], "TLS key/cert (--peer-cert-file, --peer-key-file) must be provided"),
        (
            &[secure, "--peer-cert-file=/c"],
            "KeyFile and CertFile must both be present[key: , cert: /c]",
        ),
        (
            &[secure, "--peer-auto-tls", "--peer-client-cert-file=/c"],
            "set both of --peer-client-cert-file and --peer-client-key-file, or neither",
        ),
        (
            &[
                secure,
                "--peer-auto-tls",
                "--peer-cert-allowed-cn=a",
                "--peer-cert-allowed-hostname=b",
            ],
            "AllowedCNs and AllowedHostnames are mutually exclusive",
        ),
    ] {
        let (code, actual) = refused(&[args, &[JOURNAL]].concat());
        assert_eq!(code, 1);
        assert!(actual.contains(expected), "{actual}");
    }
    let (config, notices) = shared(&[secure, "--peer-auto-tls"]);
    let tls = config.peer_tls.unwrap();
    let hosts = vec!["10.0.0.2".to_owned()];
    assert_eq!(tls.self_signed, Some(SelfSigned { hosts, years: 1 }));
    assert!(tls.cert_file.ends_with("fixtures/peer/cert.pem"));
    assert_eq!(about(&notices), ["peer-client-cert-auth"]);
    let (_, notices) =
        shared(&["--peer-cert-file=/c", "--peer-key-file=/k", "--peer-client-cert-auth"]);
    assert_eq!(about(&notices), ["http://localhost:2380"; 2]);
    assert_eq!(self::config(&[JOURNAL]).peer_tls, None);
}
