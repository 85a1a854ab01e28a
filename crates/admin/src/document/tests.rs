//! What the reader accepts and refuses, and that it reads what is written.

use std::fs;
use std::time::Duration;

use account::{AccountId, Document, KeyPair, Retention, Throughput, authority};

use super::*;

fn documents(text: &str) -> Vec<Document> {
    let all = read_all(text, Files::Refused).unwrap();
    all.into_iter().map(|located| located.document).collect()
}

fn client() -> KeyPair {
    let authority = authority::of_account(AccountId(1)).unwrap();
    authority::issue_client(&authority, "anna", Duration::from_secs(3600)).unwrap()
}

#[test]
fn accounts_stand_between_dashes_or_in_lists_and_can_share_fields() {
    let text = "name: a\n---\n- &base {name: b, quota: 1Gi}\n- {<<: *base, name: c}\n---\n";
    let all = documents(text);
    assert_eq!(all[0], Document::new("a".parse().unwrap()));
    assert_eq!((all[2].name.as_str(), all[2].quota_bytes), ("c", 1 << 30));
    assert_eq!(documents(r#"[{"name": "a", "quota": null}]"#), all[..1]);
}

#[test]
fn values_have_units_and_the_floor_yields_to_a_low_ceiling() {
    let text = "name: a\nquota: 1.5GB\nthroughput: {ceiling: 20}\nregions: west\n\
                retention: {history: 0, backup: 1h30m, deleted: 2d}";
    let document = documents(text).remove(0);
    assert_eq!(document.quota_bytes, 1_500_000_000);
    assert_eq!(document.throughput, Throughput { floor: 20, ceiling: Some(20) });
    assert_eq!(document.regions, ["west"]);
    assert_eq!(
        document.retention,
        Retention { history_seconds: 0, backup_seconds: Some(5400), deleted_seconds: 172_800 }
    );
}

#[test]
fn a_mistake_is_refused_with_its_line_and_a_remedy() {
    for (rest, expected) in [
        ("qouta: 1GiB", "line 2: unknown field \"qouta\": check its spelling"),
        ("name: b", "line 2: name is already in line 1: put a line \"---\""),
        ("copies: 1\ncopies: 2", "line 3: copies is already in line 2"),
        ("---\nname: a", "line 3: the account a is already in line 1"),
        ("---\nquota: 1GiB", "line 3: this account has no name"),
        ("---\nname: 10", "line 3: name: this is read as a number"),
        ("throughput: {ceiling: 0100}", "line 2: 0100 would be read as 64: write a number"),
        ("throughput: {ceiling: 1.000}", "line 2: 1.000 would be read as 1: write a number"),
        ("copies: !!int '010'", "line 2: 010 would be read as 8"),
        ("quota: 1.500MiB", "line 2: quota: the point in \"1.500MiB\" may separate"),
        ("retention: {deleted: 1.000d}", "line 2: retention.deleted: the point in"),
        ("protected:", "line 2: protected: write true or false"),
        ("clients: {unrestricted: true}", "line 2: clients.unrestricted: this admits all"),
        ("---\nname: Shop", "line 3: name: \"Shop\" cannot be the name"),
        ("---\nname:b", "line 3: expected fields"),
        ("---\naccounts:\n- name: b", "line 3: remove \"accounts:\""),
        ("quota: 8", "line 2: quota: 8B is not from 64KiB to 100TiB"),
        ("quota: 1,5GB", "line 2: quota: not a size"),
        ("copies: 0", "line 2: copies: write a whole number from 1 to 9"),
        ("copies: 1.5", "line 2: copies: write a whole number"),
        ("throughput: 100", "line 2: throughput: expected fields"),
        ("throughput:\n  floor: 9\n  ceiling: 8", "line 3: throughput.floor: 9 is above"),
        ("regions: [no]", "line 2: regions: this is read as true or false"),
        ("regions: [a, a]", "line 2: regions: \"a\" is listed twice"),
        ("regions: [\"\\e[2J\"]", "line 2: regions: \"\\u{1b}[2J\" is no name"),
        ("retention: {history: 60}", "line 2: retention.history: missing unit"),
        ("retention: {deleted: -1d}", "line 2: retention.deleted: write whole seconds"),
        ("retention: {history: 5ms}", "line 2: retention.history: write whole seconds"),
        ("retention: {backup: 0}", "line 2: retention.backup: the backup cannot be turned off"),
        ("clients: {names: [x]}", "line 2: clients.names: these restrict"),
        ("clients: {ca: ca.crt}", "line 2: clients.ca: expected PEM"),
        ("clients: {ca_file: ca.crt}", "line 2: clients.ca_file: the API reads no files"),
        ("clients: {certificates: [a, b, c]}", "line 2: clients.certificates: has 3 items"),
        ("quota: [1", "line "),
    ] {
        let error = read_all(&format!("name: a\n{rest}\n"), Files::Refused).unwrap_err();
        assert!(error.to_string().starts_with(expected), "{rest}: {error}");
    }
}

#[test]
fn a_file_gives_its_certificate_and_never_its_key() {
    let folder = tempfile::tempdir().unwrap();
    let client = client();
    let both = format!("{}{}", client.key.0, client.certificate).replace('\n', "\r\n");
    fs::write(folder.path().join("both.pem"), both).unwrap();

    let text = "name: a\nclients:\n  certificate_files: [both.pem]";
    let all = read_all(text, Files::In(folder.path())).unwrap();
    assert_eq!(all[0].document.clients.certificates, [client.certificate]);
}

#[test]
fn what_is_written_is_read_back_the_same() {
    let mut document = Document::new("010".parse().unwrap());
    document.clients.certificates = vec![client().certificate, client().certificate];
    document.clients.ca = Some(authority::of_account(AccountId(2)).unwrap().certificate);
    document.clients.names = vec!["no".into(), "a: \"b\" # ü".into()];
    document.clients.of = Some("no".parse().unwrap());
    document.is_protected = true;
    document.quota_bytes = (3 << 30) + 1;
    document.throughput = Throughput { floor: 0, ceiling: Some(7) };
    document.regions = vec!["1e3".into()];
    document.retention =
        Retention { history_seconds: 0, backup_seconds: Some(90), deleted_seconds: 7200 };

    let plain = Document::new(document.name.clone());
    for document in [&document, &plain] {
        let written = Written::from(document);
        for text in [written.to_yaml(), serde_json::to_string(&written).unwrap()] {
            assert_eq!(documents(&text), std::slice::from_ref(document), "{text}");
        }
    }

    let changed = changes(&Written::from(&plain), &Written::from(&document));
    assert_eq!(changed.len(), 12);
    assert_eq!(changed[10].to_string(), "retention.deleted: 7d -> 2h");
}

#[test]
fn numbers_that_have_one_reading_are_taken() {
    for ceiling in ["1000", "1_000", "1e3", "1000.0", "'1000'"] {
        let text = format!("name: a\nquota: 1.125GiB\nthroughput: {{ceiling: {ceiling}}}");
        assert_eq!(documents(&text)[0].throughput.ceiling, Some(1000), "{ceiling}");
    }
}

#[test]
fn more_accounts_than_a_service_can_have_are_refused_before_the_rest_is_read() {
    let accounts: Vec<_> = (0..10_002).map(|number| format!("- name: a{number}\n")).collect();
    let error = read_all(&(accounts.concat() + "- ["), Files::Refused).unwrap_err();
    assert!(error.to_string().contains("more than 10000 accounts"), "{error}");
}

#[test]
fn the_way_in_which_names_are_missing_reaches_the_service() {
    let ca = serde_json::json!(authority::of_account(AccountId(2)).unwrap().certificate);
    for (rest, expected) in [
        ("", NoNames::Omitted),
        ("names: []", NoNames::Empty),
        ("names:", NoNames::Empty),
        ("unrestricted: true", NoNames::Intended),
    ] {
        let text = format!("name: a\nclients:\n  ca: {ca}\n  {rest}");
        let sent = read_all(&text, Files::Refused).unwrap()[0].to_json().to_string();
        assert_eq!(read_all(&sent, Files::Refused).unwrap()[0].no_names, expected, "{rest}");
    }
}

#[test]
fn one_file_of_certificates_is_not_repeated_without_limit() {
    let folder = tempfile::tempdir().unwrap();
    let ca = |id| authority::of_account(AccountId(id)).unwrap().certificate;
    fs::write(folder.path().join("ca.pem"), (1..=8).map(ca).collect::<String>()).unwrap();

    let account = |number| format!("- {{name: a{number}, clients: {{ca_file: ca.pem}}}}\n");
    let text: String = (0..10_000).map(account).collect();
    let error = read_all(&text, Files::In(folder.path())).map(drop).unwrap_err();
    assert!(error.to_string().contains("the certificates exceed 16 MiB"), "{error}");
}
