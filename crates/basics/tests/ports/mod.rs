//! Ports for tests. The tests of other crates include this file.

use std::cell::RefCell;
use std::net::SocketAddr;

use tokio::net::TcpSocket;

thread_local! {
    /// Each test has a thread of its own, so its descriptors are closed when it ends.
    static RESERVED: RefCell<Vec<TcpSocket>> = const { RefCell::new(Vec::new()) };
}

/// Returns an address on loopback that is reserved until the calling thread ends. Servers can start
/// and stop there, and connections are refused in between.
///
/// Linux gives the port of a bound socket neither to an outgoing connection nor to a program that
/// asks for any port. A server with `SO_REUSEADDR` can bind it, because this socket never listens.
pub(crate) fn free_address() -> SocketAddr {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("SO_REUSEADDR");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");

    let address = socket.local_addr().expect("an address");
    RESERVED.with_borrow_mut(|reserved| reserved.push(socket));
    address
}
