//! A first start that loses its connection at any of its steps.

use postgres_journal::{Address, Options, Pool};

use crate::proxy::{Mode, Proxy};
use crate::server::{open_at, port, run, run_at, runtime, url};

/// Has `open` use a new database, and cuts the connection that sends `statement`.
fn with_cut(statement: &'static str, open: impl Fn(&str)) {
    run("DROP DATABASE IF EXISTS interrupted WITH (FORCE)");
    run("CREATE DATABASE interrupted");
    let direct = url().replacen("/meridian", "/interrupted", 1);
    let server = format!("127.0.0.1:{}", port());
    let proxy = runtime().block_on(Proxy::start(server.parse().unwrap()));

    proxy.set(Mode::CutAt(statement));
    open(&direct.replace(&server, &format!("127.0.0.1:{}", proxy.port)));
    assert_eq!(proxy.set(Mode::Open), Mode::Open, "{statement} was never sent");
    run_at(
        &direct,
        "DO $$ BEGIN ASSERT (SELECT 'vacuum_truncate=off' = ANY (reloptions) FROM pg_class \
         WHERE relname = 'meridian_journal'); END $$",
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_interrupted_opening_is_repeated_with_the_settings_of_the_tables() {
    let journal = |url: &str| drop(open_at(url, Options::default()).unwrap());
    let pool = |url: &str| {
        let address = Address::parse(url).unwrap();
        runtime().block_on(Pool::open(address, Options::default())).unwrap();
    };

    for statement in ["EXISTS meridian_part", "ALTER TABLE", "EXISTS meridian_object"] {
        with_cut(statement, journal);
        with_cut(statement, pool);
    }
    for statement in ["INSERT INTO meridian_log", "CASE WHEN kind = 2 THEN body"] {
        with_cut(statement, journal);
    }
}
