//! Tests of the policy, the rules and the queue. `meridian/tests/auth/audit.rs` tests the whole
//! server.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fs, pin::pin};

use futures::FutureExt;
use observe::exposition::Exposition;
use parking_lot::Mutex;
use security::Peer;
use serde_json::Value;
use state::KeyRange;
use wire::grpc::{Code, Status};

use super::log::MAX_QUEUED_BYTES;
use super::output::Output;
use super::policy::Target;
use super::rules::{is_within, overlaps};
use super::{AuditLog, KeyAccess, Policy, Record, Request, RequestKind};

fn policy(text: &str) -> Result<Policy, String> {
    Policy::parse(text, &["Put", "Range", "DeleteRange"])
}

fn put(user: &str, key: &str, size: usize) -> Record {
    let kind = RequestKind::Write;
    let range = KeyRange::point(key.to_owned().into());
    let value = Some(vec![b'v'; size].into());
    let keys = vec![KeyAccess { op: "put", kind, range, value, skipped: false }];
    Record {
        received: SystemTime::now(),
        member: 1,
        user: Some(user.into()),
        peer: Peer::default(),
        gateway: false,
        request: Request {
            method: "Put",
            kind,
            keys,
            keys_omitted: 0,
            may_delete_any_key: false,
            details: Value::Null,
        },
        revision: 2,
        status: Status::OK,
    }
}

#[test]
fn policy_errors_name_the_line_and_the_remedy() {
    for (rest, expected) in [
        ("  user: [a]", "user: unknown key; use one of level, users,"),
        ("  users: []", "users: the list is empty; add an item"),
        ("  users: a, b", "users: write a list in brackets"),
        ("  users: [007]", "users: expected text; put the value in quotes"),
        ("  users: [“a”]", "users: typographic quotes; replace them"),
        ("  prefixes: [/a/*]", "prefixes: \"/a/*\": wildcards are not supported; remove"),
        ("  prefixes-base64: [/a]", "prefixes-base64: \"/a\" is not base64; put text"),
        ("  requests: [get]", "requests: unknown request \"get\"; use one of read,"),
        ("  level: none", "level: already set in line 3; remove one"),
        ("- level: none", "the previous rule matches every request; move"),
        ("when-full: block", "when-full: use one of wait, drop, refuse"),
        ("rotation: {maxsize: 1GB}", "maxsize: use a whole number of MiB"),
        ("--- {a: b}", "a second YAML document; merge"),
    ] {
        let error = policy(&format!("output: a\nrules:\n- level: metadata\n{rest}\n")).unwrap_err();
        assert!(error.starts_with(&format!("line 4: {expected}")), "{rest}: {error}");
    }
    for (text, expected) in [
        ("", "line 1: expected `key: value` pairs"),
        ("rules: []", "line 1: output is missing; add"),
        ("output: a\nrules: []", "line 2: rules: expected a list of rules"),
        ("output: a\nrules:\n- users: a", "line 3: the rule has no level; add"),
    ] {
        let error = policy(text).unwrap_err();
        assert!(error.starts_with(expected), "{text}: {error}");
    }
}

#[test]
fn first_matching_rule_decides() {
    let text = "output: a\nrules:\n- {level: none, users: bot}\n- {level: values, requests: read}\n\
        - {level: metadata, prefixes-base64: L2Ev}\n- {level: values, prefixes: /, requests: put}";
    let rules = policy(text).unwrap().rules;
    for (user, key, expected) in [
        ("bot", "/b", (false, false)),
        ("alice", "/a/1", (true, false)),
        ("alice", "/b", (true, true)),
        ("alice", "b", (false, false)),
    ] {
        let record = put(user, key, 1);
        let shows_value = rules.show_value(&record, &record.request.keys[0]);
        assert_eq!((rules.select(&record), shows_value), expected, "{user} {key}");
    }
}

#[test]
fn an_exclusion_covers_transactions_but_no_other_method() {
    let text = "{output: a, rules: [{level: none, requests: Put}, {level: metadata}]}";
    let rules = policy(text).unwrap().rules;
    for (method, is_logged) in [("Put", false), ("Txn", false), ("Lock", true)] {
        let mut record = put("alice", "k", 1);
        record.request.method = method;
        assert_eq!(rules.select(&record), is_logged, "{method}");
    }
}

#[test]
fn prefix_matching_agrees_with_enumerating_keys() {
    let strings = |alphabet: &[u8], length| {
        (0..length).fold(vec![vec![]], |shorter: Vec<Vec<u8>>, _| {
            let longer = shorter
                .iter()
                .flat_map(|it| alphabet.iter().map(|byte| [it, &[*byte][..]].concat()));
            longer.chain([vec![]]).collect()
        })
    };
    let bounds = strings(&[0, 1, 255], 2);
    let keys = strings(&[0, 1, 2, 255], 3);
    for (key, end) in bounds.iter().flat_map(|key| bounds.iter().map(move |end| (key, end))) {
        let range = KeyRange { key: key.clone().into(), range_end: end.clone().into() };
        let inside: Vec<_> = keys.iter().filter(|key| range.contains(key)).collect();
        if inside.is_empty() {
            continue;
        }
        for prefix in &bounds {
            let matching = inside.iter().filter(|key| key.starts_with(prefix)).count();
            assert_eq!(overlaps(&range, prefix), matching > 0, "{range:?} {prefix:?}");
            assert_eq!(is_within(&range, prefix), matching == inside.len(), "{range:?} {prefix:?}");
        }
    }
}

/// The contents and capacity of a disk. Holding the lock stalls the writer like a slow reader.
#[derive(Clone)]
struct Disk(Arc<Mutex<(Vec<u8>, usize)>>);

impl Write for Disk {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (contents, capacity) = &mut *self.0.lock();
        let count = bytes.len().min(*capacity - contents.len());
        contents.extend_from_slice(&bytes[..count]);
        if count == 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(count) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn log_on_disk(when_full: &str, capacity: usize) -> (AuditLog, Disk) {
    let policy =
        policy(&format!("{{output: a, when-full: {when_full}, rules: [level: values]}}")).unwrap();
    let disk = Disk(Arc::new(Mutex::new((Vec::new(), capacity))));
    let output = Output::with_writer(Target::Stdout, Box::new(disk.clone()));
    let ends = super::log::WriterEnds::WhenIdle;
    (AuditLog::start(output, policy.rules, policy.when_full, ends, Default::default()), disk)
}

fn wait_for_metric(log: &AuditLog, line: &str) {
    for _ in 0..12_000 {
        let mut out = Exposition::default();
        log.expose(&mut out);
        if out.finish().contains(&format!("\nmeridian_audit_{line}\n")) {
            return;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    panic!("timed out waiting for {line}");
}

/// Frees the disk and returns its lines once the queue is empty.
fn recover(log: &AuditLog, disk: &Disk) -> Vec<Value> {
    disk.0.lock().1 = usize::MAX;
    wait_for_metric(log, "queued_bytes 0");
    let text = String::from_utf8(disk.0.lock().0.clone()).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn wait_holds_requests_and_responses_until_the_disk_has_room() {
    let (log, disk) = log_on_disk("wait", 10);
    let sequence = log.push(&put("a", "k", 1), true).unwrap();
    wait_for_metric(&log, "blocked 1");
    let next = put("a", "k", 1);
    let mut response = pin!(log.confirm(sequence));
    let mut request = pin!(log.admit(&next));
    assert!((&mut response).now_or_never().is_none() && (&mut request).now_or_never().is_none());
    assert_eq!(recover(&log, &disk).len(), 1, "the partly written line is completed");
    response.await;
    request.await.unwrap();
}

#[test]
fn refuse_rejects_requests_behind_a_slow_reader_and_loses_no_record() {
    let (log, disk) = log_on_disk("refuse", usize::MAX);
    let stalled = disk.0.lock();
    log.push(&put("a", "large", MAX_QUEUED_BYTES), true).unwrap();
    assert_eq!(
        log.admit(&put("a", "k", 1)).now_or_never().unwrap().unwrap_err().code,
        Code::Unavailable
    );
    log.push(&put("a", "admitted earlier", 1), true).unwrap();
    drop(stalled);
    let lines = recover(&log, &disk);
    assert_eq!((lines.len(), &lines[2]["refused"]), (3, &1.into()));
    assert!(lines[2]["dropped"].is_null());
    assert_eq!(log.admit(&put("a", "k", 1)).now_or_never(), Some(Ok(())));
    wait_for_metric(&log, "refused_total 1");
}

#[test]
fn drop_counts_lost_records_and_marks_the_gap() {
    let (log, disk) = log_on_disk("drop", 10);
    log.push(&put("a", "large", MAX_QUEUED_BYTES), true).unwrap();
    for _ in 0..3 {
        assert_eq!(log.admit(&put("a", "k", 1)).now_or_never(), Some(Ok(())));
        assert_eq!(log.push(&put("a", "k", 1), true), None);
    }
    wait_for_metric(&log, "dropped_total 3");
    let lines = recover(&log, &disk);
    assert_eq!((lines.len(), &lines[1]["dropped"]), (2, &3.into()));
}

#[test]
fn output_ends_a_torn_line_and_follows_external_rotation() {
    let folder = tempfile::tempdir().unwrap();
    let [path, old] = ["audit.log", "audit.log.1"].map(|name| folder.path().join(name));
    fs::write(&path, "torn").unwrap();
    let mut output = Output::open(Target::File(path.clone())).unwrap();
    output.write(b"1\n").unwrap();
    fs::rename(&path, &old).unwrap();
    fs::write(&path, "").unwrap();
    output.write(b"2\n").unwrap();
    assert_eq!([old, path].map(|path| fs::read_to_string(path).unwrap()), ["torn\n1\n", "2\n"]);
}

#[test]
fn built_in_rotation_keeps_lines_whole() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("audit.log");
    let text = format!("{{output: {path:?}, rotation: {{maxsize: 1}}, rules: [level: values]}}");
    let log = AuditLog::open(policy(&text).unwrap(), Default::default()).unwrap();
    for _ in 0..3 {
        log.push(&put("a", "k", 600 << 10), true).unwrap();
    }
    wait_for_metric(&log, "written_total 3");
    let files =
        fs::read_dir(folder.path()).unwrap().map(|file| fs::read(file.unwrap().path()).unwrap());
    let valid = files.filter(|bytes| serde_json::from_slice::<Value>(bytes).is_ok());
    assert_eq!(valid.count(), 3);
}
