//! The JSON gateway over real sockets. `conformance/compatibility/gateway` compares it with etcd's.

mod calls;
mod document;
mod ending;
mod hostile;
mod http;
mod websocket;
