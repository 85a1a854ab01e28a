//! Tests of URL parsing and of libpq's environment and files.

use super::*;

fn parse(url: &str) -> Address {
    Address::parse_in(url, &Environment::default()).expect(url)
}

fn refused(url: &str) -> String {
    Address::parse_in(url, &Environment::default()).expect_err(url).0
}

fn environment(variables: &[(&str, &str)]) -> Environment {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    Environment { variables: variables.iter().map(owned).collect(), home: None }
}

#[test]
fn parameters_of_libpq_are_understood() {
    let address = parse(
        "postgres://me%40home@h1:5433,h2,[::1]:7/my%20db?sslmode=verify-full&sslrootcert=/ca.pem\
         &sslcert=/c.pem&sslkey=/k.pem&target_session_attrs=read-write&connect_timeout=3\
         &tcp_user_timeout=7000&keepalives_idle=4&application_name=a&options=-c%20x%3Dy\
         &load_balance_hosts=random&keepalives=0&channel_binding=require",
    );
    let hosts: Vec<_> = address.hosts.iter().map(ToString::to_string).collect();
    assert_eq!(hosts, ["h1:5433", "h2:5432", "::1:7"]);
    assert_eq!((address.user.as_str(), address.database.as_str()), ("me@home", "my db"));
    assert_eq!(address.ssl.mode, SslMode::VerifyFull);
    assert_eq!(address.ssl.key, Some("/k.pem".into()));
    assert_eq!(address.timeouts.connect, Duration::from_secs(3));
    assert_eq!(address.timeouts.user, Duration::from_secs(7));
    assert_eq!(address.options.as_deref(), Some("-c x=y"));
    assert!(address.shuffled && !address.timeouts.keepalives);
    assert_eq!(address.binding, ChannelBinding::Require);
    assert_eq!(address.to_string(), "postgres://me@home@h1:5433,h2:5432,::1:7/my db");
}

#[test]
fn defaults_are_those_of_libpq() {
    let address = parse("postgresql://me@h");
    assert_eq!((address.database.as_str(), address.hosts[0].port), ("me", 5432));
    assert_eq!(address.ssl.mode, SslMode::Prefer);
    let socket = parse("postgres://me@%2Frun%2Fpostgresql/db");
    assert_eq!(socket.hosts[0].name, "/run/postgresql");
    let named = parse("postgres:///db?host=h1,h2&port=1,2&user=u");
    assert_eq!((named.hosts[1].port, named.user.as_str()), (2, "u"));
    assert_eq!(parse("postgres://me@h/db?ssl=true").ssl.mode, SslMode::Require);
}

#[test]
fn a_public_root_means_that_the_name_is_checked() {
    for mode in ["", "&sslmode=prefer", "&sslmode=require", "&sslmode=verify-ca"] {
        let address = parse(&format!("postgres://me@h/db?sslrootcert=system{mode}"));
        assert_eq!(address.ssl.mode, SslMode::VerifyFull, "{mode}");
    }
}

#[test]
fn an_ip_address_replaces_the_look_up_of_a_name() {
    let address = parse("postgres://me@h1,h2/db?hostaddr=10.0.0.1,");
    assert_eq!(address.addresses, [Some("10.0.0.1".parse().unwrap()), None]);
    let alone = parse("postgres:///db?user=me&hostaddr=::1&port=7");
    assert_eq!(alone.hosts[0].to_string(), "::1:7");
    assert!(refused("postgres://me@h/db?hostaddr=h").contains("no IP address"));
    assert!(refused("postgres://me@h/db?hostaddr=::1,::2").contains("hostaddr"));
}

#[test]
fn a_password_in_the_address_is_refused_and_not_repeated() {
    for url in [
        "postgres://me:hunter2@h/db",
        "postgres://me:hunter2/x@h/db",
        "postgres://me:1/hunter2@h/db",
        "postgres://me:x?hunter2@h/db",
        "postgres://me:x?hunter2=y@h/db",
        "postgres://me@h/db?password=hunter2",
        "postgres://me@h/db?scram_client_key=hunter2",
        "postgres://me@h/db?oauth_client_secret=hunter2",
    ] {
        let why = refused(url);
        assert!(why.contains("password_file") && !why.contains("hunter2"), "{why}");
    }
}

#[test]
fn parameters_that_cannot_be_honoured_are_refused_by_name() {
    for (query, word) in [
        ("sslpassword=x", "sslpassword"),
        ("sslmode=allow", "sslmode=allow"),
        ("sslmode=verify-full", "sslrootcert"),
        ("sslcert=/c", "sslkey"),
        ("sslmode=disable&sslrootcert=/c", "contradicts"),
        ("target_session_attrs=standby", "primary only"),
        ("gssencmode=require", "gssencmode"),
        ("require_auth=md5", "channel_binding=require"),
        ("sslcrl=/l", "revocation"),
        ("requirepeer=postgres", "requirepeer"),
        ("ssl_min_protocol_version=TLSv1.3", "ssl_min_protocol_version"),
        ("krbsrvnam=x", "unknown parameter"),
        ("port=0", "not a valid port"),
        ("connect_timeout=soon", "not a number"),
        ("durability=high", "detect, standby, storage"),
        ("sslmode", "no value"),
        ("user=%zz", "hexadecimal"),
    ] {
        let why = refused(&format!("postgres://me@h/db?{query}"));
        assert!(why.contains(word), "{query}: {why}");
    }
    assert!(refused("mysql://h").contains("postgres://"));
    assert!(refused("postgres://me@/db").contains("no host"));
    assert!(refused("postgres://me@h1,h2/db?port=1,2,3").contains("as many ports"));
}

#[test]
fn the_environment_fills_in_what_the_address_leaves_out() {
    let around = environment(&[
        ("PGHOST", "other"),
        ("PGPORT", "7"),
        ("PGUSER", "me"),
        ("PGSSLMODE", "require"),
        ("PGAPPNAME", ""),
        ("PGKRBSRVNAME", "x"),
    ]);
    let address = Address::parse_in("postgres://h/db", &around).expect("complete");
    assert_eq!(address.to_string(), "postgres://me@h:7/db");
    assert_eq!(address.ssl.mode, SslMode::Require);
    assert_eq!(address.application, "meridian");
    let address = Address::parse_in("postgres:///", &around).expect("complete");
    assert_eq!(address.to_string(), "postgres://me@other:7/me");
    let certificates = environment(&[("PGSSLROOTCERT", "/ca.pem")]);
    let plain = Address::parse_in("postgres://me@h/db?sslmode=disable", &certificates);
    assert_eq!(plain.expect("no contradiction").ssl.root, None);
    let strict = environment(&[("PGREQUIREPEER", "postgres")]);
    let why = Address::parse_in("postgres://me@h/db", &strict).expect_err("not checked").0;
    assert!(why.contains("PGREQUIREPEER"), "{why}");
}

#[test]
fn service_file_ranks_between_the_address_and_the_environment() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("services");
    // As Windows' editor saves it.
    let text = "\u{feff}[ours]\r\nhost = h1,h2\r\nport=7\r\nuser=me\r\n# theirs\r\n[other]\r\n\
                host=no\r\n[last]\r\npassword=x\r\n";
    std::fs::write(&file, text).expect("written");
    let mut around = environment(&[("PGSERVICE", "ours"), ("PGPORT", "8"), ("PGUSER", "you")]);
    around.variables.insert("PGSERVICEFILE".into(), file.display().to_string());
    let address = Address::parse_in("postgres:///db?port=9", &around).expect("complete");
    assert_eq!(address.to_string(), "postgres://me@h1:9,h2:9/db");
    let why = |service: &str| {
        let url = format!("postgres:///db?service={service}");
        Address::parse_in(&url, &around).expect_err(service).0
    };
    assert!(why("last").contains("password_file"));
    assert!(why("none").contains("services nor in "), "{}", why("none"));
}

#[test]
fn the_files_of_the_home_directory_are_used_where_nothing_is_named() {
    let home = tempfile::tempdir().expect("a folder");
    let folder = home.path().join(".postgresql");
    std::fs::create_dir(&folder).expect("made");
    let around = Environment { home: Some(home.path().into()), ..Environment::default() };
    let parse = |query: &str| Address::parse_in(&format!("postgres://me@h/db?{query}"), &around);
    assert!(parse("sslmode=verify-full").is_err());
    for name in ["root.crt", "postgresql.crt", "postgresql.key"] {
        std::fs::write(folder.join(name), "").expect("written");
    }
    let ssl = parse("sslmode=verify-full").expect("complete").ssl;
    assert_eq!(
        (ssl.root, ssl.key),
        (Some(folder.join("root.crt")), Some(folder.join("postgresql.key")))
    );
    assert_eq!(parse("sslmode=prefer").expect("complete").ssl.root, None);
    assert_eq!(parse("sslcertmode=disable").expect("complete").ssl.cert, None);
    assert_eq!(parse("sslmode=disable").expect("complete").ssl.cert, None);
    std::fs::write(folder.join("root.crl"), "").expect("written");
    assert!(parse("sslmode=require").expect_err("not read").0.contains("root.crl"));
}
