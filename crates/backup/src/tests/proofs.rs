//! The leader restores its newest backup and compares it with its own state.

use std::time::Duration;

use journal::Objects;
use storage::values::ValueOptions;

use super::support::{Fault, pass, simulate};
use crate::Target;

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn proofs_keep_their_interval_across_a_restart() {
    simulate(async |mut world| {
        world.options.proof_interval = Some(HOUR);
        let member = world.start().await;
        member.write("a", 20).await;
        let first = member.archiver.stats().proof.expect("a proof while clients write");
        drop(member);

        pass(3000).await;
        let member = world.start().await;
        let expected = member.write("b", 20).await;
        assert_eq!(member.archiver.stats().proof, Some(first));

        pass(600).await;
        let stats = member.archiver.stats();
        assert_eq!((stats.proof.unwrap().revision, stats.proof_failures), (expected.0, 0));
        assert_eq!(Vec::from_iter(world.catalog().await.proofs()), [stats.proof.unwrap()]);
    });
}

#[test]
fn a_proof_finds_damage_and_has_it_mended() {
    for kind in ["segment", "part"] {
        simulate(async |mut world| {
            world.options.proof_interval = Some(HOUR);
            let member = world.start().await;
            let expected = member.write("a", 20).await;
            let first = member.archiver.stats().proof;
            world.edit(&world.names(kind).await[0], |bytes| bytes[15] ^= 1).await;
            assert!(world.restore(Target::Latest).await.is_err());

            while member.archiver.stats().proof_failures == 0 {
                assert_eq!(member.archiver.stats().proof, first);
                pass(1).await;
            }
            assert!(member.archiver.stats().is_refuted());
            pass(100).await;
            assert_eq!(world.restore(Target::Latest).await, Ok(expected));
            assert!(member.archiver.stats().proof > first);
            assert!(!member.archiver.stats().is_refuted());
            assert!(!member.archiver.stats().has_last_proof_failed);
        });
    }
}

#[test]
fn an_intact_archive_of_other_contents_is_no_proof() {
    simulate(async |mut world| {
        world.options.proof_interval = Some(HOUR);
        let member = world.start().await;
        member.write("a", 1).await;

        // The same entry with another value, and a checksum that matches.
        let name = world.catalog().await.timelines().next().unwrap().segments()[0].name();
        let payload = world.store.read(name).await.unwrap();
        let mut forged = payload.to_vec();
        forged[payload.windows(4).position(|bytes| bytes == b"vvvv").unwrap()] = b'w';
        world.archive.delete(&name.to_string()).await.unwrap();
        world
            .store
            .write(
                name,
                crate::envelope::Version::First,
                &world.store.write_key().unwrap(),
                &forged,
            )
            .await
            .unwrap();
        assert_eq!(world.problems().await, "");

        pass(20).await;
        let stats = member.archiver.stats();
        assert_eq!((stats.proof, stats.proof_failures), (None, 1));
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}

#[test]
fn a_proof_that_would_exceed_the_memory_limit_waits_for_a_higher_one() {
    simulate(async |mut world| {
        (world.options.proof_interval, world.options.object_bytes) = (Some(HOUR), 6 << 20);
        let limited = |mebibytes: u64| engine::Options {
            values: ValueOptions { memory_limit: Some(mebibytes << 20), ..ValueOptions::default() },
            ..engine::Options::default()
        };

        let member = world.start_with(limited(64)).await;
        member.put("large", 26 << 20).await;
        pass(20).await;
        let stats = member.archiver.stats();
        assert_eq!((stats.proof, stats.proof_failures), (None, 1));
        drop(member);

        let member = world.start_with(limited(128)).await;
        pass(20).await;
        assert!(member.archiver.stats().proof.is_some());
    });
}

#[test]
fn a_backup_that_has_gone_cold_is_replaced() {
    simulate(async |mut world| {
        world.options.proof_interval = Some(HOUR);
        let member = world.start().await;
        let expected = member.write("a", 20).await;
        let first = member.archiver.stats().proof;
        world.fail(Fault::ColdStorage);
        assert!(world.restore(Target::Latest).await.is_err());

        pass(4000).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        assert!(member.archiver.stats().proof > first);
    });
}

#[test]
fn an_outage_of_the_journal_postpones_a_proof_and_is_no_failure_of_it() {
    simulate(async |mut world| {
        world.options.proof_interval = Some(HOUR);
        let member = world.start().await;
        member.write("a", 20).await;
        let first = member.archiver.stats().proof;

        world.without_journal(pass(3 * 3600)).await;
        let stats = member.archiver.stats();
        assert_eq!((stats.proof, stats.proof_failures), (first, 0));

        pass(70).await;
        assert!(member.archiver.stats().proof > first);
    });
}

#[test]
fn a_restore_test_tells_its_progress_while_it_runs() {
    simulate(async |mut world| {
        world.options.proof_interval = Some(HOUR);
        let member = world.start().await;
        member.write("a", 20).await;
        assert_eq!((member.archiver.testing(), member.archiver.uploading()), (None, None));

        let first = member.archiver.stats().proof;
        world.fail(Fault::SlowLink(100));
        let mut seen = Vec::new();
        while member.archiver.stats().proof == first {
            seen.extend(member.archiver.testing());
            pass(1).await;
        }
        assert!(seen.is_sorted_by_key(|progress| progress.done_bytes), "{seen:?}");
        assert!(seen.iter().any(|it| 0 < it.done_bytes && it.done_bytes < it.total_bytes));
        assert_eq!(member.archiver.testing(), None);
    });
}
