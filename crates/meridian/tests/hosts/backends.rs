//! A service with several backends: where accounts go, their moves, and the outage of one.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::commands::{meridian, refuses, says};
use super::diagnosis::fetch;
use super::support::{Host, REGION, Setup, get};
use super::writer::Writer;
use crate::flags::bucket::Bucket;
use crate::process::running::{Process, run};
use crate::support::{eventually, everything, soon};

/// The backends `default`, `east` and `west`.
struct Backends {
    buckets: [Bucket; 3],
    folder: TempDir,
}

impl Backends {
    /// `east` and `west` get these further fields.
    async fn start(east: &str, west: &str) -> Self {
        let buckets = [Bucket::start().await, Bucket::start().await, Bucket::start().await];
        let backends = Self { buckets, folder: tempfile::tempdir().unwrap() };
        backends.declare(east, west);
        backends
    }

    fn declare(&self, east: &str, west: &str) {
        let [_, in_east, in_west] = &self.buckets;
        let (in_east, in_west) = (in_east.journal("east"), in_west.journal("west"));
        let text =
            format!("east: {{journal: '{in_east}'{east}}}\nwest: {{journal: '{in_west}'{west}}}");
        fs::write(self.folder.path().join("backends.yaml"), text).unwrap();
    }

    fn flag(&self) -> String {
        format!("--backends={}", self.folder.path().join("backends.yaml").display())
    }

    fn host(&self, name: &str, flags: &[&str]) -> Host {
        let name = format!("--name={name}");
        Host::start_on(&self.buckets[0], &[&[&*name, REGION, &self.flag()], flags].concat())
    }
}

async fn arrived(host: &Host, name: &str, backend: &str) -> String {
    let account =
        host.until(name, |it| it["backend"] == backend && it["moving_to"].is_null()).await;
    account["id"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_account_goes_where_it_says_or_where_there_is_room() {
    let backends = Backends::start(", capacity: 40MiB", "").await;
    let host = backends.host("one", &[]);
    let documents = json!([
        { "name": "a" }, { "name": "b" }, { "name": "c" }, { "name": "d", "backend": "west" },
    ]);
    host.call("POST", "/v1/apply", documents).await;

    for (name, backend, bucket) in
        [("a", "east", 1), ("b", "east", 1), ("c", "default", 0), ("d", "west", 2)]
    {
        host.connect(&host.credentials(name, json!({})).await).await.put("key", name).await;
        let id = arrived(&host, name, backend).await;
        let has_it = backends.buckets.each_ref().map(|it| !it.keys_with(&id).is_empty());
        assert_eq!(has_it, [0, 1, 2].map(|index| index == bucket), "{name}");
    }
    says(&host, "host backends", "east     up     2");
    refuses(&host, "account create e --backend north", "there is no backend north");

    // Any host may get the account, so all must know its backend.
    let _unaware = Host::start_on(&backends.buckets[0], &["--name=two", REGION]);
    refuses(&host, "account set c backend=west", "unknown for two");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_moves_there_and_back_while_it_serves_and_leaves_nothing_behind() {
    let backends = Backends::start("", "").await;
    let [default, east, west] = &backends.buckets;
    let hosts = ["one", "two"].map(|name| backends.host(name, &[]));
    let shop = hosts[0].declare(json!({ "name": "shop", "copies": 2 })).await;
    let writer = Writer::start(hosts[0].connect(&shop).await).await;

    let mut id = String::new();
    for backend in ["east", "default", "west", "east"] {
        says(&hosts[1], &format!("account set shop backend={backend}"), "1 changed");
        id = arrived(&hosts[1], "shop", backend).await;
    }
    let last = writer.finish().await;
    says(&hosts[1], "host backends", "west still has old or unfinished journals of shop");

    // Neither folder is left, so this host has only the new backend to go by.
    drop(hosts.map(|host| host.stop("KILL")));
    let host = backends.host("three", &["--unload-after=200ms"]);
    let revision =
        soon(host.connect(&shop).await.put("key", "value")).await.header.unwrap().revision;
    assert_eq!(revision, last + 1);
    eventually("the old journals to go", || {
        default.keys_with(&id).is_empty() && west.keys_with(&id).is_empty()
    })
    .await;

    says(&host, "account delete shop --erase", "Erased");
    assert_eq!(east.keys_with(&id), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_that_the_catalogue_has_not_heard_of_is_found_by_its_seal() {
    let backends = Backends::start("", "").await;
    let [default, east, _] = &backends.buckets;
    let host = backends.host("one", &[]);
    let shop = host.create("shop").await;
    let mut client = host.connect(&shop).await;
    client.put("key", "before").await;

    // The first attempt notes its target in the catalogue, and fails there.
    let id = arrived(&host, "shop", "default").await;
    east.deny(Some(format!("{id}/").leak()));
    says(&host, "account set shop backend=east", "1 changed");
    host.until("shop", |shop| shop["warnings"].to_string().contains("its move is held up")).await;
    client.put("key", "held up").await;
    assert!(
        host.call("GET", "/v1/diagnosis", Value::Null).await.to_string().contains("move-held-up")
    );

    // The second gets through, and the catalogue takes no note of that.
    default.deny(Some("catalogue/"));
    east.deny(None);
    host.process.says(&["moved an account's journal"]);
    client.put("key", "after").await;
    drop(host.stop("KILL"));
    default.deny(None);

    let host = backends.host("two", &[]);
    assert_eq!(get(&mut host.connect(&shop).await, "key").await.as_deref(), Some("after"));
    arrived(&host, "shop", "east").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_outage_of_a_backend_stops_only_its_accounts_even_if_it_has_the_catalogue() {
    let backends = Backends::start("", "").await;
    let [default, east, _] = &backends.buckets;
    let hosts = ["one", "two"].map(|name| backends.host(name, &["--unload-after=200ms"]));
    let mut accounts = Vec::new();
    for (name, backend) in [("home", "default"), ("east", "east"), ("west", "west")] {
        let credentials = hosts[0].declare(json!({ "name": name, "backend": backend })).await;
        hosts[0].connect(&credentials).await.put("key", name).await;
        accounts.push((name, credentials));
    }

    for (bucket, backend, away) in [(east, "east", "east"), (default, "default", "home")] {
        for (name, _) in &accounts {
            hosts[0].until(name, |account| account["state"] == "unloaded").await;
        }
        bucket.set_silent(true);
        for host in &hosts {
            host.process.says(&["a backend is unavailable", backend]);
            assert!(fetch(host.setup.admin, "/readyz").await.ends_with("ok\n"));
            for (name, credentials) in accounts.iter().filter(|(name, _)| *name != away) {
                let mut client = host.connect(credentials).await;
                soon(client.put("during", backend)).await;
                assert_eq!(get(&mut client, "key").await.as_deref(), Some(*name));
            }
        }
        // The list leaves out a host that answers late.
        let report = format!("{backend}, from two: ");
        let lists_it = || meridian(&hosts[0], "host backends").unwrap().contains(&report);
        eventually("the other host's report of the outage", lists_it).await;
        let diagnosis = hosts[0].call("GET", "/v1/diagnosis", Value::Null).await.to_string();
        assert!(
            diagnosis.contains(&format!("The backend {backend} does not answer")),
            "{diagnosis}"
        );

        bucket.set_silent(false);
        let (_, credentials) = accounts.iter().find(|(name, _)| *name == away).unwrap();
        assert_eq!(
            get(&mut hosts[1].connect(credentials).await, "key").await.as_deref(),
            Some(away)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_catalogue_does_not_get_the_backends_of_the_original() {
    let backends = Backends::start("", "").await;
    let original = backends.host("one", &[]);
    let shop = original.declare(json!({ "name": "shop", "backend": "east" })).await;
    original.connect(&shop).await.put("key", "value").await;
    original.stop("TERM");

    let elsewhere = Bucket::start().await;
    let copy = Setup::new(&[&elsewhere.journal_flag(), &backends.flag()]);
    let home = format!("s3://bucket/log?endpoint=http://{}", backends.buckets[0].address());
    // If the backend answers too late to refuse the start, the same words are those of its outage.
    let refused = Process::spawn(copy.command(), copy.client);
    refused.says(&["belongs to the service whose catalogue is at", &home]);
    drop(refused);

    let replaces = format!(", replaces: '{home}'");
    backends.declare(&replaces, &replaces);
    copy.start();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_at_the_same_address_gets_no_backend_while_the_original_runs() {
    let backends = Backends::start("", "").await;
    // This text means another folder for each process, as a path does in another container.
    let flags = [REGION, &backends.flag(), "--data-dir=/proc/self/cwd/data"];
    let original = Host::start(&flags);
    let shop = original.declare(json!({ "name": "shop", "backend": "east" })).await;
    original.connect(&shop).await.put("key", "value").await;

    let copy = Setup::new(&flags);
    let original = original.stop("TERM");
    let copied = Command::new("cp").arg("-a").args([original.data_dir(), copy.data_dir()]).status();
    assert!(copied.unwrap().success());
    let original = original.start();
    original.connect(&shop).await.put("key", "later").await;
    run(copy.command()).said(1, &["is in use by a running host that has another catalogue"]);

    // Without the original, the copy is a service that was recovered.
    drop(original);
    let recovered = copy.start();
    assert_eq!(get(&mut recovered.connect(&shop).await, "key").await.as_deref(), Some("later"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seal_takes_an_account_only_to_a_backend_of_its_own_service() {
    let backends = Backends::start("", "").await;
    let default = &backends.buckets[0];
    let host = backends.host("one", &[]);
    let shop = host.create("shop").await;
    host.connect(&shop).await.put("key", "value").await;
    let catalogue = default.copy().await;
    says(&host, "account set shop backend=east", "1 changed");
    arrived(&host, "shop", "east").await;

    // The copy has the catalogue from before the move, and the account's journal from after it.
    let copy = default.copy().await;
    copy.take("catalogue/", &catalogue);
    let rehearsal = Host::start_on(&copy, &["--name=one", REGION]);
    let is_refused = |shop: &Value| shop.to_string().contains("none of this host's backends");
    tokio::select! {
        _ = rehearsal.until("shop", is_refused) => {}
        () = async {
            let read = rehearsal.connect(&shop).await.range(everything()).await;
            assert!(read.is_err(), "the copy serves the original's account");
            std::future::pending().await
        } => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backend_takes_no_other_database_until_the_operator_says_so() {
    let backends = Backends::start("", "").await;
    let [_, east, west] = &backends.buckets;
    let host = backends.host("one", &[]);
    for name in ["east", "west"] {
        let account = host.declare(json!({ "name": name, "backend": name })).await;
        host.connect(&account).await.put("key", name).await;
    }
    let restart = |host: Host, in_east: String, in_west: String| {
        let text = format!("east: {{journal: '{in_east}'}}\nwest: {{journal: '{in_west}'}}");
        fs::write(backends.folder.path().join("backends.yaml"), text).unwrap();
        let host = host.stop("TERM").start();
        host.process
            .says(&["is not the database of the backend east, which was at s3://bucket/east"]);
        host
    };

    let host = restart(host, west.journal("west"), east.journal("east"));
    refuses(&host, "host backends --adopt east", "leads to the database of the backend west");

    let host = restart(host, east.journal("typo"), west.journal("west"));
    let new = host.declare(json!({ "name": "new", "backend": "east" })).await;
    let first_put = async { host.connect(&new).await.put("key", "value").await };
    let adoption = async {
        let new = host.until("new", |new| new["state"] == "waiting").await;
        assert_eq!(east.keys_with(new["id"].as_str().unwrap()), [""; 0]);
        says(&host, "host backends --adopt east", "east     up");
    };
    tokio::join!(first_put, adoption);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backend_gets_another_address_only_if_that_is_no_copy() {
    let backends = Backends::start("", "").await;
    let east = &backends.buckets[1];
    let [one, two] = ["one", "two"].map(|name| backends.host(name, &[]));
    let shop = one.declare(json!({ "name": "shop", "backend": "east", "copies": 2 })).await;
    one.connect(&shop).await.put("order", "open").await;
    let copy = east.copy().await;
    one.connect(&shop).await.put("order", "paid").await;
    let restart = |host: Host, in_east: String| {
        let text = format!("east: {{journal: '{in_east}'}}");
        fs::write(backends.folder.path().join("backends.yaml"), text).unwrap();
        host.stop("TERM").start()
    };

    let two = restart(two, copy.journal("east"));
    two.process.says(&["may be a copy of it that lacks later writes"]);
    refuses(&two, "host backends --adopt east", "give all hosts the same");
    refuses(&two, "host drain one", "no other host may use the backend of the account shop");
    assert_eq!(get(&mut two.connect(&shop).await, "order").await.unwrap(), "paid");

    // The first host confirms another name of the same machine.
    let two = restart(two, east.journal("east").replace("127.0.0.1", "localhost"));
    two.process.says(&["a backend is available again"]);
    one.stop("TERM");
    assert_eq!(get(&mut two.connect(&shop).await, "order").await.unwrap(), "paid");

    let two = restart(two, copy.journal("east"));
    two.process.says(&["may be a copy of it that lacks later writes"]);
    let applied =
        two.call("PUT", "/v1/accounts/new", json!({ "name": "new", "backend": "east" })).await;
    assert!(applied.to_string().contains("the backend east is unavailable"), "{applied}");
    let new = two.credentials("new", json!({})).await;
    let first_put = async { two.connect(&new).await.put("key", "value").await };
    let adoption = async {
        let new = two.until("new", |new| new["state"] == "waiting").await;
        assert_eq!(copy.keys_with(new["id"].as_str().unwrap()), [""; 0]);
        says(&two, "host backends --adopt east", "east     up");
    };
    tokio::join!(first_put, adoption);

    // The original is the one that lacks writes now. The log says so also if it answers late.
    east.set_silent(true);
    let two = restart(two, east.journal("east"));
    two.process.says(&["a backend is unavailable"]);
    east.set_silent(false);
    two.process.says(&["may be a copy of it"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_accounts_of_a_lost_backend_are_restored_and_no_others() {
    let backends = Backends::start("", "").await;
    let archive = Bucket::start().await;
    let host = backends.host("one", &[&archive.archive_flag()]);
    let mut accounts = Vec::new();
    for name in ["east", "west"] {
        let account = host.declare(json!({ "name": name, "backend": name })).await;
        let revision = host.connect(&account).await.put("key", name).await.header.unwrap().revision;
        accounts.push((account, revision));
    }

    host.declare(json!({ "name": "gone", "backend": "east" })).await;
    says(&host, "account delete gone", "gone");
    let moved = host.declare(json!({ "name": "moved", "backend": "east" })).await;
    host.connect(&moved).await.put("key", "value").await;
    says(&host, "account set moved backend=west", "1 changed");
    arrived(&host, "moved", "west").await;

    let mut setup = host.stop("TERM");
    backends.buckets[1].tamper("", |_, _| false);
    setup.flags.push("--unload-after=200ms".to_owned());
    let host = setup.start();
    says(&host, "host backends --adopt east", "east     up");
    refuses(&host, "account restore --all --backend north", "no account is in a backend north");
    says(&host, "account restore --all --backend east", "gone is deleted");

    assert_eq!(get(&mut host.connect(&accounts[0].0).await, "key").await.unwrap(), "east");
    let (west, revision) = &accounts[1];
    let next = host.connect(west).await.put("key", "next").await.header.unwrap().revision;
    assert_eq!(next, revision + 1);

    // The old journal of the moved account was lost with the database.
    soon(async {
        while host.call("GET", "/v1/backends", Value::Null).await.to_string().contains("\"moved\"]")
        {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_copy_is_adopted_while_a_silent_host_may_write_to_the_original() {
    let backends = Backends::start("", "").await;
    let [one, two] = ["one", "two"].map(|name| backends.host(name, &[]));
    let shop = one.declare(json!({ "name": "shop", "backend": "east" })).await;
    one.connect(&shop).await.put("order", "open").await;

    let one = one.stop("TERM");
    two.process.signal("STOP");
    let copy = backends.buckets[1].copy().await;
    let text = format!("east: {{journal: '{}'}}", copy.journal("east"));
    fs::write(backends.folder.path().join("backends.yaml"), text).unwrap();
    let one = one.start();
    one.process.says(&["a host is down"]);
    refuses(&one, "host backends --adopt east", "the host two has not stopped in order");

    drop(two.stop("KILL"));
    says(&one, "host forget two", "two");
    says(&one, "host backends --adopt east", "east     up");
    assert_eq!(get(&mut one.connect(&shop).await, "order").await.unwrap(), "open");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_returns_to_a_backend_that_has_got_its_old_journal_back() {
    let backends = Backends::start("", "").await;
    let east = &backends.buckets[1];
    let host = backends.host("one", &["--unload-after=200ms"]);
    let shop = host.declare(json!({ "name": "shop", "backend": "east" })).await;
    host.connect(&shop).await.put("key", "early").await;
    let before = east.copy().await;

    says(&host, "account set shop backend=default", "1 changed");
    let id = arrived(&host, "shop", "default").await;
    host.connect(&shop).await.put("key", "late").await;
    eventually("the old journal to go", || east.keys_with(&id).is_empty()).await;
    let setup = host.stop("TERM");
    east.take(&id, &before);

    let host = setup.start();
    says(&host, "account set shop backend=east", "1 changed");
    arrived(&host, "shop", "east").await;
    assert_eq!(get(&mut host.connect(&shop).await, "key").await.as_deref(), Some("late"));
}
