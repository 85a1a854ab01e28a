//! The tables of [`decide`]. A row has the facts, the intent and the outcome.

use config::Identity;
use engine::{JournalContents, StoreId};

use super::*;

/// The cluster and the store that the settings and the journal mean, unless a row says otherwise.
const CLUSTER: u64 = 1;
const STORE: StoreId = StoreId(1);

fn service(name: &str, journal: &str) -> Service {
    Service { name: name.to_owned(), journal: journal.to_owned() }
}

fn facts(words: &str) -> Facts {
    let ids = |cluster_id| Identity { member_id: 7, cluster_id };
    let known = KnownStore { id: STORE, peer_urls: String::new(), archive_owner: None };
    let moved = |to: &str| Some(Moves { journal: Some(to.to_owned()), ..Moves::default() });

    let mut facts = Facts::default();
    for word in words.split_whitespace() {
        match word {
            "-" => {}
            // The record.
            "file" => facts.record.role = Some(Role::File(ids(CLUSTER))),
            "other-file" => facts.record.role = Some(Role::File(ids(2))),
            "member" => facts.record.role = Some(Role::Shared(ids(CLUSTER))),
            "other-member" => facts.record.role = Some(Role::Shared(ids(2))),
            "host" => facts.record.role = Some(Role::Host(service("ours", "file"))),
            "other-host" => facts.record.role = Some(Role::Host(service("theirs", "file"))),
            "database-host" => facts.record.role = Some(Role::Host(service("ours", "postgres"))),
            "knows-store" => facts.record.store = Some(known.clone()),
            "moved-out" => facts.record.moves = moved("postgres://db/next"),
            "moved-in" => facts.record.moves = moved("file"),
            "had-archive" => facts.record.archive = Some("file:///backup".to_owned()),
            "damaged" => facts.record.damaged = Some(Part::Ids),
            // The other files.
            "segments" => facts.files = Files::Journal,
            "remains" => facts.files = Files::Remains,
            "restoring" => facts.is_restoring = true,
            "rearranging" => facts.whereabouts = Whereabouts::Rearranging,
            "broken-link" => facts.whereabouts = Whereabouts::Unreachable,
            "twice" => facts.whereabouts = Whereabouts::Twice,
            "neighbour" => facts.neighbour = Some("data".into()),
            "etcd" => facts.etcd = Etcd::Database,
            "etcd-remains" => facts.etcd = Etcd::Remains,
            "etcd-mixed" => facts.etcd = Etcd::Mixed,
            "etcd-member-folder" => facts.etcd = Etcd::MemberFolder,
            "half-converted" => facts.etcd = Etcd::HalfConverted,
            "lost-in-conversion" => facts.etcd = Etcd::LostInConversion,
            "half-reverted" => facts.etcd = Etcd::HalfReverted,
            // The shared journal and the archive.
            "db-empty" => facts.journal = Some(JournalContents::Empty),
            "db-unidentified" => facts.journal = Some(JournalContents::Unidentified),
            "db-store" => facts.journal = Some(JournalContents::Store(STORE)),
            "db-other-store" => facts.journal = Some(JournalContents::Store(StoreId(2))),
            "archive-used" => facts.archive = Archive::OfOther,
            "archive-own" => facts.archive = Archive::OfLaterSelf,
            unknown => panic!("{unknown} is no fact"),
        }
    }
    facts
}

fn intent(words: &str) -> Intent {
    let has = |word| words.split_whitespace().any(|found| found == word);
    match words.split_whitespace().next().unwrap() {
        "serve" => Intent::Serve(Member {
            is_shared: has("shared"),
            is_hosted: has("hosted"),
            cluster_id: CLUSTER,
            founding: if has("existing") { Founding::Refused } else { Founding::Allowed },
        }),
        "host" => Intent::Host {
            service: service("ours", "file"),
            has_archive: has("archive"),
            has_catalogue: has("catalogue"),
        },
        "repair" => Intent::Repair { cluster_id: CLUSTER },
        "read" => Intent::ReadFiles,
        unknown => panic!("{unknown} is no intent"),
    }
}

fn check(table: &str) {
    for row in table.trim().lines() {
        let [found, wanted, expected] = row.split('|').collect::<Vec<_>>()[..] else {
            panic!("a row has three columns: {row}");
        };
        let outcome = match decide(&facts(found), &intent(wanted)) {
            Ok(start) => format!("{start:?}"),
            Err(refusal) => format!("refuse {refusal:?}"),
        };
        assert_eq!(outcome.split(['(', '{']).next().unwrap().trim(), expected.trim(), "{row}");
    }
}

#[test]
fn a_member_with_a_file_journal() {
    check(
        "
        -                          | serve                 | Create
        -                          | serve existing        | refuse NothingToJoin
        neighbour                  | serve                 | refuse BesideStore
        archive-used               | serve                 | refuse ArchiveUsed
        file segments              | serve                 | Resume
        file segments              | serve existing        | Resume
        file segments neighbour    | serve                 | Resume
        file segments archive-used | serve                 | refuse ArchiveUsed
        file segments archive-own  | serve                 | refuse OlderThanArchive
        segments                   | serve                 | Resume
        file                       | serve                 | refuse JournalLost
        file remains               | serve                 | refuse JournalLost
        remains                    | serve                 | refuse JournalLost
        other-file segments        | serve                 | Resume
        other-file segments        | serve hosted          | refuse OtherCluster
        -                          | serve hosted existing | refuse NothingToJoin
        member                     | serve                 | refuse OfShared
        member segments            | serve                 | refuse OfShared
        member segments moved-in   | serve                 | Resume
        file segments moved-out    | serve                 | refuse OfShared
        host                       | serve                 | refuse OfHost
        file segments restoring    | serve                 | refuse Restoring
        segments damaged           | serve                 | refuse Damaged
        etcd                       | serve                 | Convert
        etcd                       | serve existing        | Convert
        etcd neighbour             | serve                 | refuse BesideStore
        etcd archive-used          | serve                 | refuse ArchiveUsed
        etcd                       | serve hosted          | refuse Etcd
        half-converted remains     | serve                 | Convert
        lost-in-conversion         | serve                 | refuse Etcd
        half-reverted segments     | serve                 | refuse Etcd
        etcd-remains               | serve                 | refuse Etcd
        etcd-member-folder         | serve                 | refuse Etcd
        ",
    );
}

#[test]
fn a_member_of_a_shared_journal() {
    check(
        "
        db-empty                           | serve shared          | Create
        db-empty                           | serve shared existing | refuse NothingToJoin
        db-empty archive-used              | serve shared          | refuse ArchiveUsed
        db-store archive-used              | serve shared          | refuse ArchiveUsed
        db-store archive-own               | serve shared          | refuse OlderThanArchive
        db-store                           | serve shared          | Join
        db-store                           | serve shared existing | Join
        db-unidentified                    | serve shared          | Join
        member knows-store db-store        | serve shared          | Resume
        member knows-store db-unidentified | serve shared          | Resume
        member db-other-store              | serve shared          | Resume
        member knows-store db-other-store  | serve shared          | refuse OtherStore
        member db-empty                    | serve shared          | refuse JournalEmptied
        knows-store db-empty               | serve shared          | refuse JournalEmptied
        member segments db-store           | serve shared          | Resume
        file segments moved-out db-store   | serve shared          | Resume
        other-member                       | serve shared          | refuse OtherCluster
        file segments                      | serve shared          | refuse OfFile
        segments                           | serve shared          | refuse OfFile
        host                               | serve shared          | refuse OfHost
        etcd                               | serve shared          | refuse Etcd
        half-converted                     | serve shared          | refuse Etcd
        restoring                          | serve shared          | refuse Restoring
        damaged                            | serve shared          | refuse Damaged
        ",
    );
}

#[test]
fn a_host() {
    check(
        "
        -                | host           | Create
        remains          | host           | refuse ServiceLost
        remains          | host catalogue | Create
        host             | host           | Resume
        host had-archive | host archive   | Resume
        host had-archive | host           | refuse ArchiveForgotten
        other-host       | host           | refuse OtherService
        database-host    | host           | refuse OtherService
        file segments    | host           | refuse OfServer
        segments         | host           | refuse OfServer
        member           | host           | refuse OfServer
        etcd             | host           | refuse Etcd
        restoring        | host           | refuse Restoring
        damaged          | host           | refuse Damaged
        ",
    );
}

#[test]
fn a_command() {
    check(
        "
        member knows-store db-store       | repair | Resume
        member knows-store db-empty       | repair | Resume
        db-store                          | repair | Join
        member knows-store db-other-store | repair | refuse OtherStore
        other-member                      | repair | refuse OtherCluster
        file segments                     | repair | refuse OfFile
        host                              | repair | refuse OfHost
        file segments                     | read   | Resume
        segments damaged                  | read   | Resume
        member segments moved-in          | read   | Resume
        member segments                   | read   | refuse OnlyCache
        file segments moved-out           | read   | refuse OnlyCache
        host                              | read   | refuse OfHost
        segments restoring                | read   | refuse Restoring
        ",
    );
}

#[test]
fn files_that_are_not_in_one_place() {
    check(
        "
        file segments rearranging | serve        | Resume
        member rearranging        | serve shared | Resume
        file segments rearranging | read         | refuse Rearranging
        member rearranging        | repair       | refuse Rearranging
        broken-link               | serve        | refuse BrokenLink
        file segments twice       | serve        | refuse TwoStores
        member twice              | serve shared | refuse TwoStores
        file segments twice       | read         | refuse TwoStores
        file segments etcd-mixed  | serve        | refuse Etcd
        member etcd-mixed         | serve shared | refuse Etcd
        file segments etcd-mixed  | read         | refuse Etcd
        ",
    );
}
