//! One fuzz target per kind of untrusted input, each with small valid seeds. A target must not
//! panic, allocate without bound or produce an empty error.

mod certificates;
mod disk;
mod network;
mod settings;
mod transport;

pub use certificates::chain;
pub use disk::{checkpoint, database, entry, image, manifest, segment};
pub use network::{framing, peer, request};
pub use settings::{arguments, config};
pub use transport::connection;

/// A fuzz target and its seed corpus.
pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]),
    pub seeds: fn() -> Vec<Vec<u8>>,
}

pub const ALL: [Target; 13] = [
    Target { name: "entry", run: entry, seeds: disk::entries },
    Target { name: "image", run: image, seeds: disk::images },
    Target { name: "manifest", run: manifest, seeds: disk::manifests },
    Target { name: "checkpoint", run: checkpoint, seeds: disk::checkpoints },
    Target { name: "segment", run: segment, seeds: disk::segments },
    Target { name: "database", run: database, seeds: disk::databases },
    Target { name: "request", run: request, seeds: network::requests },
    Target { name: "framing", run: framing, seeds: network::frames },
    Target { name: "connection", run: connection, seeds: transport::connections },
    Target { name: "peer", run: peer, seeds: network::peers },
    Target { name: "chain", run: chain, seeds: certificates::chains },
    Target { name: "config", run: config, seeds: settings::files },
    Target { name: "arguments", run: arguments, seeds: settings::lines },
];

fn assert_message(error: &impl ToString) {
    assert!(error.to_string().len() > 3, "empty error message");
}
