//! The spellings that scripts rely on: those of etcdctl, of etcdutl, and of earlier releases.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use super::{Invocation, from_process, help, invoke, job};

#[test]
fn a_line_has_its_meaning() {
    for (line, decided) in [
        ("probe http://h:1", r#"url: "http://h:1""#),
        ("probe https://[::1]:1/health?exclude=A,B", r#""https://[::1]:1/health?exclude=A,B""#),
        ("probe http://h:1/readyz", "dial_timeout: 5s, command_timeout: 5s"),
        ("ETCDCTL_CACERT=ca probe https://h:1", r#"authorities: Some("ca")"#),
        ("probe /livez --endpoints h:1 --cacert ca", r#"url: "https://h:1/livez""#),
        ("status", r#""http://127.0.0.1:2379""#),
        ("status http://h:1/", r#""http://h:1""#),
        ("doctor --cluster", "cluster: true"),
        ("ETCDCTL_CLUSTER=1 doctor", "cluster: true"),
        ("ETCDCTL_WRITE_OUT=json doctor", "Json"),
        ("doctor --cacert ca --endpoints h:1", r#""https://h:1""#),
        ("doctor --insecure-transport=false", r#""https://127.0.0.1:2379""#),
        ("doctor --user -x --password --help", "login: Some"),
        ("doctor --local", "Local(Ok("),
        ("doctor -w json --local -name -w --unsafe-no-fsync", r#"name: "-w""#),
        ("doctor --local --config-file x", r#"name: "from-file""#),
        ("doctor --local --election-timeout 1", "Local(Err("),
        ("rollback --revision 5", "consent: ToBeAsked"),
        ("rollback --revision 5 --yes=TRUE", "consent: Given"),
        ("rollback --revision 5 --yes --dry-run", "consent: PreviewOnly"),
        ("backup export file:///a -", r#"file: "-""#),
        ("backup export file:///a -out.db", r#"file: "-out.db""#),
        ("restore a.db", r#"data_dir: "default.etcd", wal_dir: None"#),
        ("restore a.db", "revisions: Kept"),
        ("restore a.db", "identity: None"),
        ("restore a.db --name m --initial-cluster m=http://localhost:2380", r#""m.etcd""#),
        ("restore -snap.db --data-dir -d", r#"source: Path("-snap.db")"#),
        ("restore -wal.db", r#"source: Path("-wal.db")"#),
        ("restore --data-dir d -- --help", r#"source: Path("--help")"#),
        ("restore file:///a", "revisions: NewTimeline"),
        ("restore file:///a --bump-revision 0", "revisions: Kept"),
        (
            "restore a.db --data-dir=/new --wal-dir /wal --skip-hash-check --name m \
             --initial-cluster m=http://h:2380 --initial-cluster-token t \
             --initial-advertise-peer-urls http://h:2380 --bump-revision 1000 --mark-compacted \
             --initial-memory-map-size 10",
            "skip_hash_check: true, revisions: RaisedBy(1000),",
        ),
        ("restore a.db --name m --initial-cluster m=http://localhost:2380", "identity: Some("),
        ("check -- -d", r#"path: "-d""#),
        ("salvage d --yes --assume false", "consent: Given, assume: Some(false)"),
        ("salvage d --yes=false", "consent: ToBeAsked"),
        ("repair --data-dir d", "keep: None"),
        ("repair --name -w --keep=member", "keep: Some(Member)"),
        ("repair --name -w --keep=member", r#"name: "-w""#),
        ("ETCD_NAME=n repair", r#"name: "n""#),
        ("cosmos init cosmos://acme/d/c", "Autoscale(4000), dry_run: false"),
        ("cosmos init cosmos://acme/d/c --no-throughput", "Shared"),
        ("cosmos init cosmos://acme/d/c --manual=400 --dry-run", "Manual(400), dry_run: true"),
    ] {
        let actual = job(line);
        assert!(actual.contains(decided), "{line}: {actual}");
    }
}

#[test]
fn other_spellings_mean_the_same() {
    for (spelling, plain) in [
        // The last of a repeated flag wins, but endpoints add up.
        ("doctor --dial-timeout 1s --dial-timeout=3s", "doctor --dial-timeout 3s"),
        ("doctor -w json -w=table", "doctor"),
        ("doctor --endpoints a:1 --endpoints b:1", "doctor --endpoints a:1,b:1"),
        ("rollback --revision 1 --revision 5 --yes --yes=f", "rollback --revision 5"),
        ("restore a --data-dir x --data-dir y", "restore a --data-dir y"),
        ("check d --encryption-config a --encryption-config b", "check d --encryption-config b"),
        ("repair --keep member --keep=database", "repair --keep database"),
        // An empty value is none, and turns a variable off.
        ("ETCDCTL_ENDPOINTS=h:1 doctor --endpoints=", "doctor"),
        ("ETCDCTL_USER=u:p ETCDCTL_CACERT=ca doctor --user '' --cacert=", "doctor"),
        ("ETCDCTL_WRITE_OUT=json doctor --write-out=", "doctor"),
        ("ETCDCTL_CLUSTER=true doctor --cluster=false", "doctor"),
        ("rollback --to '' --revision 5 --timeline=", "rollback --revision 5"),
        ("restore a --data-dir= --wal-dir ''", "restore a"),
        // A switch may have a value.
        ("restore a --skip-hash-check=T --replace=0 --help=false", "restore a --skip-hash-check"),
        // Flags stand anywhere.
        ("backup --revision 5 export file:///a f", "backup export file:///a f --revision 5"),
        (
            "backup --encryption-config k list file:///a",
            "backup list file:///a --encryption-config=k",
        ),
        ("check --data-dir d", "check d"),
        ("salvage -- d --yes", "salvage d --yes"),
        ("repair -data-dir d --keep member -name=n", "repair --keep member --data-dir d --name n"),
        (
            "--endpoints h:1 --insecure-skip-tls-verify -wjson doctor",
            "doctor h:1 -w json --insecure-skip-tls-verify",
        ),
        ("--max-request-bytes 5 --user doctor:p status", "status --user doctor:p"),
        ("-w json backup list file:///a", "backup list file:///a -w json"),
        ("-w json repair --name n", "repair --name n --write-out=json"),
        // An address is an endpoint, and takes the place of the variable.
        ("ETCDCTL_ENDPOINTS=b:1 status a:1", "status --endpoints a:1"),
        ("dashboard https://a:1", "ETCDCTL_ENDPOINTS=https://a:1 dashboard"),
        // What is meant for etcdctl does no harm.
        ("doctor --keepalive-time 1s --keepalive-timeout=1s --max-recv-bytes 1", "doctor"),
        ("ETCDCTL_YES=true ETCDCTL_TO=x rollback --revision 5", "rollback --revision 5"),
        ("ETCDCTL_USER=root ETCDCTL_ENDPOINTS=x doctor --local", "doctor --local"),
        ("ETCDCTL_WRITE_OUT=fields ETCDCTL_USER=root check d", "check d"),
        ("ETCDCTL_USER=root ETCDCTL_CERT=c ETCDCTL_DIAL_TIMEOUT=0 status", "status"),
        ("ETCDCTL_DISCOVERY_SRV=d ETCDCTL_CLUSTER=yes status", "status"),
        ("ETCDCTL_KEY=k ETCDCTL_ENDPOINTS=x probe http://h:1", "probe http://h:1"),
        ("ETCDCTL_DISCOVERY_SRV=d ETCDCTL_COMMAND_TIMEOUT=x probe http://h:1", "probe http://h:1"),
        ("ETCDCTL_ENDPOINTS=a:1,b:1, doctor", "doctor a:1 b:1"),
        ("--debug doctor --dial-timeout 0s", "doctor"),
        // Units.
        ("doctor --command-timeout 1d", "doctor --command-timeout 24h"),
        ("restore a --initial-memory-map-size 10GiB", "restore a"),
    ] {
        assert_eq!(job(spelling), job(plain), "{spelling}");
    }
}

#[test]
fn a_path_need_not_be_utf8() {
    let path = OsStr::from_bytes(b"caf\xe9");
    for line in [
        "check PATH",
        "salvage d --encryption-config PATH",
        "restore PATH",
        "restore a --data-dir PATH",
        "restore a --wal-dir PATH",
        "backup export file:///a PATH",
        "repair --data-dir PATH",
        "doctor --local --data-dir PATH",
        "--cacert PATH doctor",
    ] {
        let words = line.split(' ').map(|word| if word == "PATH" { path } else { word.as_ref() });
        let args = std::iter::once("meridian".into()).chain(words.map(OsString::from));
        let actual = format!("{:?}", from_process(args, [], |_| unreachable!("no file is named")));
        assert!(actual.starts_with("Run(") && actual.contains(r"caf\xE9"), "{line}: {actual}");
    }
}

#[test]
fn help_is_given_wherever_it_is_asked_for() {
    for (line, usage) in [
        ("backup --bogus -h", "meridian backup [OPTIONS] <COMMAND>"),
        ("backup export --help", "meridian backup export"),
        ("help backup export", "meridian backup export"),
        ("backup help export", "meridian backup export"),
        ("cosmos", "meridian cosmos"),
        ("cosmos help", "meridian cosmos"),
        ("restore --help=true", "meridian restore"),
        ("restore a --replace=1 --help", "meridian restore"),
        ("repair --name n -help", "meridian repair"),
        ("doctor --local --name n -h", "meridian doctor"),
    ] {
        assert!(help(line).contains(&format!("Usage: {usage}")), "{line}: {}", help(line));
    }
}

#[test]
fn the_name_of_a_command_may_be_the_value_of_a_server_flag() {
    for line in ["--name status", "-name=help", "--max-request-bytes 5MB --data-dir check", ""] {
        assert!(matches!(invoke(line), Invocation::Serve(..)), "{line}");
    }
}
