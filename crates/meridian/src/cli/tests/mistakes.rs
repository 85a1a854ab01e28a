//! Wrong command lines: their exit codes, their advice, and the passwords that they keep.

use super::{Format, refusal};

#[test]
fn a_mistake_gets_advice_and_the_exit_code_of_its_command() {
    for (line, exit_code, advice) in [
        ("docter", 1, "\"docter\" is not a valid flag or command; did you mean 'doctor'?"),
        ("--endpoints h:1 stauts", 1, "did you mean 'status'?"),
        ("help rolback", 1, "did you mean 'rollback'?"),
        ("member list", 1, "use 'etcdctl member'"),
        ("serve", 1, "the server runs without a command"),
        ("gateway start", 1, "not part of Meridian"),
        ("--name n status", 1, "\"status\" is not a valid flag"),
        ("--data-dri d", 2, "did you mean --data-dir?"),
        ("--endpoints h:1", 2, "flag provided but not defined: -endpoints"),
        ("first-start store", 2, "works only in a pod"),
        ("probe --fast", 1, "unknown flag --fast"),
        ("ETCDCTL_ENDPOINTS=h:1 probe", 1, "give a URL"),
        ("probe --endpoints=", 1, "give a URL"),
        ("restore file:///a --revision 2 --revision 3", 128, "only once"),
        ("backup export file:///a f --revision 2 --revision 3", 2, "only once"),
        ("restore a --replace=", 128, "expected true or false"),
        ("cosmos init cosmos://a/d/c --dry-run=", 2, "expected true or false"),
        ("cosmos init cosmos://a/d/c --manual 400 --manual 500", 2, "exclude one another"),
        ("cosmos -w json", 2, "expected a command: init"),
        ("probe ''", 1, "the URL is empty"),
        ("probe http://a:1 http://b:1", 1, "unexpected argument"),
        ("ETCDCTL_ENDPOINTS=a:1,b:1 probe /readyz", 1, "probe asks one member"),
        ("ETCDCTL_CERT=c probe https://h:1", 1, "both or neither"),
        ("status --endpoint h:1", 2, "did you mean --endpoints?"),
        ("ETCDCTL_ENDPOINTS=, status", 2, "ETCDCTL_ENDPOINTS"),
        ("status --user root", 2, "ETCDCTL_PASSWORD"),
        ("doctor -w yaml", 3, "expected one of simple, json"),
        ("doctor --journal x", 3, "follow --local"),
        ("doctor --local --jornal x", 3, "did you mean --journal?"),
        ("rollback", 2, "give either --to TIME or --revision N"),
        ("rollback --revision -1", 2, "--revision: expected a positive number"),
        ("rollback --revision 1 --yes=maybe", 2, "--yes: expected true or false"),
        ("backup", 2, "expected a command: list, verify, export"),
        ("backup lst file:///a", 2, "did you mean 'list'?"),
        ("backup list", 2, "missing URL"),
        ("backup list file:///a --revision 1", 2, "unknown flag --revision"),
        ("backup export file:///a --revison", 2, "did you mean --revision?"),
        ("restore", 128, "missing SOURCE"),
        ("restore a b", 128, "unexpected argument"),
        ("restore a --datadir x", 128, "did you mean --data-dir?"),
        ("restore a --data-dir", 128, "--data-dir needs a value"),
        ("restore a --bump-revision 5", 128, "--mark-compacted required"),
        ("restore a --mark-compacted", 128, "--mark-compacted required"),
        ("restore a --bump-revision -5", 128, "a number is wanted"),
        ("restore a --new-timeline --bump-revision 0", 128, "only one"),
        ("restore a --initial-cluster a=http://a:1,b=http://b:1", 128, "2 members"),
        ("restore a --revision 5", 128, "need the URL of an archive"),
        ("restore file:///a --at 2020-01-01T00:00:00", 128, "with its zone"),
        ("restore file:///a --at 2999-01-01T00:00:00Z", 128, "in the future"),
        ("restore file:///a --at 2020-01-01T00:00:00Z --revision 5", 128, "one of --at and --rev"),
        ("check", 2, "missing DATA-DIR"),
        ("check a --data-dir b", 2, "exactly one data directory"),
        ("salvage --data-dir a --data-dir b --yes", 2, "exactly one data directory"),
        ("salvage d --assume 1", 2, "expected one of true, false"),
        ("repair --keep both", 2, "expected one of database, member"),
        ("repair --keep", 2, "--keep"),
        ("repair d", 2, "not a valid flag"),
        ("repair --election-timeout 1", 1, "--election-timeout"),
        ("cosmos drop x", 2, "expected a command: init"),
        ("cosmos init", 2, "missing ADDRESS"),
        ("cosmos init cosmos://acme", 2, "an address is cosmos://"),
        ("cosmos init cosmos://a/d/c --autoscale=1500", 2, "in steps of 1000"),
        ("cosmos init cosmos://a/d/c --manual 100", 2, "at least 400"),
        ("cosmos init cosmos://a/d/c --manual 400 --no-throughput", 2, "exclude one another"),
        ("test-backend", 2, "missing ADDRESS"),
        ("test-backend mysql://db/meridian", 2, "the address mysql"),
        ("test-backend file", 2, "no address to try"),
        ("completion csh", 2, "SHELL: expected one of bash"),
    ] {
        let (actual, message, _) = refusal(line);
        assert!(actual == exit_code && message.contains(advice), "{line}: {actual} {message}");
    }
}

#[test]
fn no_refusal_repeats_a_password() {
    for line in [
        "postgres://u:s3cret@h/d",
        "postgres://u:s3cret@s3cret@h/d",
        "--journal= postgres://u@h/d?password=s3cret",
        "--listen-client-urls ftp://u:s3cret@h:1",
        "ETCD_ADVERTISE_CLIENT_URLS=http://u:s3cret@h",
        "--journal password=s3cret",
        "-- AccountKey=s3cret",
        "--user root s3cret status",
        "--pasword=s3cret status",
        "help postgres://u:s3cret@h/d",
        "status --user root s3cret",
        "status --pasword=s3cret",
        "status -ps3cret",
        "status -w s3cret",
        "status --insecure-transport=s3cret",
        "status --dial-timeout --password=s3cret",
        "probe http://u:s3cret@h:1/readyz",
        "rollback --user root s3cret",
        "rollback --revision --user=root:s3cret",
        "rollback --revision 1 --yes=s3cret",
        "backup s3://key:s3cret@bucket",
        "backup list s3://key:s3cret@bucket",
        "restore a postgres://u:s3cret@h/d",
        "restore a --bump-revision --journal=postgres://u:s3cret@h/d",
        "repair postgres://u:s3cret@h/d",
        "repair --keep --journal=postgres://u:s3cret@h/d",
        "test-backend postgres://u:s3cret@h/d",
        "cosmos AccountKey=s3cret",
        "cosmos init cosmos://a/d/c s3cret",
    ] {
        let (_, message, _) = refusal(line);
        assert!(!message.contains("s3cret"), "{line}: {message}");
    }
}

#[test]
fn a_refusal_is_json_if_that_is_asked_for() {
    for line in [
        "check --fast -w json",
        "check --write-out=json",
        "-wjson rollback",
        "doctor --local --data-dir d -w json",
        "ETCDCTL_WRITE_OUT=json restore",
        "repair -w json --election-timeout 1",
    ] {
        assert_eq!(refusal(line).2, Format::Json, "{line}");
    }
    assert_eq!(refusal("ETCDCTL_WRITE_OUT=json check -w simple").2, Format::Text);
}
