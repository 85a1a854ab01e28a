//! Names with several addresses, on a server with a standby.

use std::process::Command;

use super::*;

fn server() -> Address {
    let url = std::env::var("MERIDIAN_TEST_POSTGRES")
        .expect("MERIDIAN_TEST_POSTGRES must name a throwaway server; .ci/postgres starts one");
    Address::parse(&url).expect("MERIDIAN_TEST_POSTGRES")
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn all_addresses_of_a_name_are_tried_until_one_takes_writes() {
    let address = server();
    let host = address.hosts.first().expect("one").clone();
    let script =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../conformance/backends/postgres/server.sh");
    let port = host.port.to_string();
    let made = Command::new(script).args(["standby", &port, "127.0.0.2"]).output().expect(script);
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let ip = |last| IpAddr::from([127, 0, 0, last]);
    // The first address is a standby, and the second has no server.
    let addresses = vec![ip(2), ip(3), ip(1)];
    let link =
        Link::any_of(&address, &host, addresses, Purpose::Journal { unsafe_no_fsync: false })
            .await
            .expect("the primary");
    let seen = link.client.query_one("SELECT host(inet_server_addr())", &[]).await.expect("asked");
    assert_eq!(seen.get::<_, &str>(0), "127.0.0.1");
    let failure = Link::any_of(
        &address,
        &host,
        vec![ip(2), ip(3)],
        Purpose::Journal { unsafe_no_fsync: false },
    )
    .await
    .expect_err("none");
    assert!(failure.text.contains("127.0.0.2: is a standby"), "{failure}");
    assert!(failure.text.contains("127.0.0.3: "), "{failure}");
}
