//! Tests of watches: examples of etcd's behaviour, load scenarios and property tests.

mod behaviour;
mod guarantees;
mod load;
mod store;
