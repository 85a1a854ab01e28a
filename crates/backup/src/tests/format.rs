//! Released formats stay readable.

use state::Revision;

use super::support::simulate;
use crate::{Selection, store};

/// The archive of a server after `etcdctl put key known-value`: each object's name, and its bytes
/// in hexadecimal.
const VERSION_1: &str = include_str!("version1.txt");

#[test]
fn an_archive_of_version_1_is_restored() {
    simulate(async |world| {
        for (name, hex) in VERSION_1.lines().filter_map(|line| line.split_once(' ')) {
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            store::put(&*world.archive, name, (0..hex.len()).step_by(2).map(byte).collect())
                .await
                .unwrap();
        }
        let state = world.select(Selection::default()).await.unwrap().state;
        assert_eq!(state.revision(), Revision(2));
        assert_eq!(state.view().nth(0).unwrap().value, b"known-value");
        assert_eq!(world.problems().await, "");
    });
}
