//! The JSON gateway over real sockets. `conformance/gateway` compares it with etcd's.

mod calls;
mod document;
mod ending;
mod hostile;
mod http;
#[allow(dead_code, unreachable_pub)]
#[path = "../rpc/support.rs"]
mod support;
mod websocket;
