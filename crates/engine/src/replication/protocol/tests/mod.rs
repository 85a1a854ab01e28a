//! Golden transcripts of the protocol, in `../transcripts/`.
//!
//! A line at the margin is a command or a `#` comment; the indented lines after it are what members
//! did, with the time in milliseconds. Each file starts with the connected members m1 (the leader),
//! m2 and m3, an election time-out of one second, and two entries in the journal. Add commands, run
//! `REWRITE=1 cargo test -p engine transcripts`, read the diff.
//!
//! | command | |
//! |---|---|
//! | `put M KEY`, `add M NEW`, `remove M OLD` | a client of member M sends this request |
//! | `transfer M TO` | MoveLeader |
//! | `wait MILLISECONDS` | time passes |
//! | `kill M`, `start M` | the process ends; a new one replays the journal |
//! | `pause M`, `resume M` | the process is suspended, and messages to it are lost |
//! | `drop FROM TO`, `heal` | messages in one direction are lost; all arrive again |
//! | `cut M` | M's reads of the journal fail and its appends wait |
//! | `mend M` | the journal answers M again |
//! | `reset M` | M's connection to the leader breaks |
//! | `status` | prints each member's role, epoch, slot and revision |

mod cluster;
mod limits;

use std::time::Duration;
use std::{env, fs};

use state::{Level, MemberId};

use super::Config;

pub(super) fn config(member: MemberId) -> Config {
    Config {
        lacks_claim: false,
        member,
        session: 1,
        target_level: Level::FIRST,
        is_observer: false,
        may_overlap_tries: true,
        relies_on_host: false,
        election_timeout: Duration::from_secs(1),
        request_timeout: Duration::from_secs(7),
        digest_interval: Duration::MAX,
        max_message_bytes: 1 << 20,
    }
}

#[test]
fn transcripts_are_reproduced() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/src/replication/protocol/transcripts");
    let files: Vec<_> = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    assert!(files.len() >= 5, "transcripts are missing from {folder}");
    for file in files {
        let expected = fs::read_to_string(&file).unwrap();
        let mut cluster = cluster::Cluster::new();
        let mut actual = String::new();
        for line in expected.lines().filter(|line| !line.starts_with(' ')) {
            actual += &format!("{line}\n");
            if !line.is_empty() && !line.starts_with('#') {
                actual += &cluster.run(line);
            }
        }
        if env::var_os("REWRITE").is_some() {
            fs::write(&file, actual).unwrap();
        } else {
            assert!(actual == expected, "{} differs; this run gave:\n{actual}", file.display());
        }
    }
}
