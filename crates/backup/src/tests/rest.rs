//! The archiver of an account that rests, and of one that is loaded only for moments.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use journal::Objects;
use tokio::sync::watch;

use super::support::{Fault, Member, World, pass, simulate};
use crate::Target;

async fn start_resting(world: &World, may_rest: &watch::Sender<bool>) -> Member {
    let may_rest = Some(may_rest.subscribe());
    world.start_with(engine::Options { may_rest, ..engine::Options::default() }).await
}

/// Writes twice and deletes the last segment, long before a regular listing could find the gap.
async fn lose_a_segment(world: &World, member: &Member) {
    for key in ["a", "b"] {
        member.put(key, 100).await;
        pass(30).await;
    }
    let last = world.names("segment").await.into_iter().max().unwrap();
    world.archive.delete(&last).await.unwrap();
}

#[test]
fn an_idle_store_sends_no_request_and_its_next_write_is_archived() {
    simulate(async |service| {
        let mut world = World::account_of(&service.start().await);
        world.options.proof_interval = Some(Duration::from_secs(600));
        let may_rest = watch::Sender::new(true);
        let member = start_resting(&world, &may_rest).await;
        member.put("a", 100).await;
        // One listing follows the last write.
        pass(400).await;
        assert!(member.archiver.stats().proof.is_some());

        let requests = world.archive.requests.load(Relaxed);
        pass(3600).await;
        assert_eq!(world.archive.requests.load(Relaxed), requests);

        member.put("b", 100).await;
        assert!(member.archiver.lag() < Duration::from_secs(2), "the rest is no lag");
        pass(3).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}

#[test]
fn a_write_behind_a_lost_segment_restores_within_five_minutes_although_the_engine_rests() {
    simulate(async |service| {
        let world = World::account_of(&service.start().await);
        let may_rest = watch::Sender::new(true);
        let member = start_resting(&world, &may_rest).await;
        lose_a_segment(&world, &member).await;

        member.put("c", 100).await;
        pass(310).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}

#[test]
fn a_resting_member_replaces_a_lost_segment_when_it_is_asked_to_look() {
    simulate(async |service| {
        let world = World::account_of(&service.start().await);
        let may_rest = watch::Sender::new(true);
        let member = start_resting(&world, &may_rest).await;
        lose_a_segment(&world, &member).await;

        member.archiver.inspect();
        pass(10).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}

#[test]
fn an_outage_is_made_up_for_while_the_engine_rests() {
    simulate(async |service| {
        let world = World::account_of(&service.start().await);
        let may_rest = watch::Sender::new(true);
        let member = start_resting(&world, &may_rest).await;
        pass(60).await;
        world.fail(Fault::Outage);
        member.put("a", 100).await;
        pass(600).await;
        assert!(*member.engine.resting().borrow());
        assert!(member.archiver.lag() > Duration::from_secs(590));

        world.fail(Fault::None);
        pass(3).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}

#[test]
fn short_loads_share_one_checkpoint_and_one_timeline() {
    simulate(async |service| {
        let world = World::account_of(&service.start().await);
        let may_rest = watch::Sender::new(true);
        for _ in 0..5 {
            let member = start_resting(&world, &may_rest).await;
            member.put("a", 100).await;
            let contents = member.contents().await;
            member.stop().await.unwrap();
            assert_eq!(world.restore(Target::Latest).await, Ok(contents));
        }
        assert_eq!(world.names("checkpoint").await.len(), 1);
    });
}
