//! The conversion of a data directory of etcd, and `meridian import` between two processes. The
//! source of an import is a Meridian too, which behaves as etcd does; `conformance/` has the tests
//! with etcd itself and with kine.

mod conversion;
mod cut_over;
mod following;
mod support;
