//! An exceeded quota raises the NOSPACE alarm, and a single action clears it.

use std::sync::Arc;
use std::time::Duration;

use engine::{EngineError, Options};
use journal::MemoryJournal;
use state::{
    Alarm, AlarmAction, AlarmType, Command, DeleteRange, KeyRange, MemberId, Outcome, Refusal,
    Reply,
};

use crate::support::{Node, delete, memory, put, until};

const QUOTA: u64 = 1 << 20;

fn options(quota: u64) -> Options {
    Options { quota: Some(quota), ..Options::default() }
}

/// Checks the quota before committing, as the server does.
async fn commit_with_quota(node: &Node, command: Command) -> Result<Outcome, EngineError> {
    if node.engine.check_quota(command.cost()).await? {
        return node.engine.commit(command).await;
    }
    let revision = node.engine.view().revision();
    Ok(Outcome { revision, result: Err(Refusal::NoSpace) })
}

fn alarmed(node: &Node) -> bool {
    !node.engine.status().alarms.is_empty()
}

/// Puts until the quota is exceeded, to distinct keys if `spread`.
async fn fill(node: &Node, spread: bool) -> usize {
    let value = "v".repeat(10_000);
    for n in 0..1_000 {
        let key = if spread { format!("k{n}") } else { "k".to_owned() };
        let outcome = commit_with_quota(node, put(&key, &value)).await.unwrap();
        if outcome.result == Err(Refusal::NoSpace) {
            return n;
        }
        outcome.result.unwrap();
    }
    panic!("the quota was never exceeded");
}

fn delete_all() -> Command {
    let range = KeyRange { key: "\0".into(), range_end: "\0".into() };
    Command::DeleteRange(DeleteRange { range, prev_kv: false })
}

#[tokio::test(start_paused = true)]
async fn exceeded_quota_raises_an_alarm_that_a_delete_clears() {
    let node = Node::start(memory(), options(QUOTA)).await;
    let puts = fill(&node, true).await;
    assert!((80..=110).contains(&puts), "{puts}");
    let expected = Alarm { member: MemberId(1), alarm: AlarmType::NoSpace };
    assert_eq!(node.engine.status().alarms, [expected]);
    // The state machine refuses writes too; deletes and compactions pass.
    assert_eq!(node.put("x", "v").await.unwrap().result, Err(Refusal::NoSpace));
    assert_eq!(node.engine.check_quota(100).await, Ok(false));
    assert_eq!(node.engine.check_quota(0).await, Ok(true));
    // A delete of nothing frees nothing.
    node.engine.commit(delete("missing")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(alarmed(&node));
    assert!(node.engine.commit(delete_all()).await.unwrap().result.is_ok());
    until("the alarm ends by itself", || !alarmed(&node)).await;
    assert!(commit_with_quota(&node, put("x", "v")).await.unwrap().result.is_ok());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_refusals_raise_one_alarm() {
    let node = Node::start(memory(), options(QUOTA)).await;
    let value = "v".repeat(1 << 20);
    let commands = (0..50).map(|n| commit_with_quota(&node, put(&format!("k{n}"), &value)));
    let before = node.engine.status().committed;
    for outcome in futures::future::join_all(commands).await {
        assert_eq!(outcome.unwrap().result, Err(Refusal::NoSpace));
    }
    assert_eq!(node.engine.status().committed - before, 1);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn larger_quota_clears_the_alarm() {
    let journal = memory();
    let node = Node::start(Arc::<MemoryJournal>::clone(&journal), options(QUOTA)).await;
    fill(&node, true).await;
    node.stop().await;
    let node = Node::start(Arc::<MemoryJournal>::clone(&journal), options(QUOTA)).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let again = commit_with_quota(&node, put("x", &"v".repeat(10_000))).await.unwrap();
    assert_eq!(again.result, Err(Refusal::NoSpace), "with the same quota nothing has changed");
    node.stop().await;
    let node = Node::start(journal, options(2 * QUOTA)).await;
    until("the alarm ends", || !alarmed(&node)).await;
    assert!(commit_with_quota(&node, put("x", "v")).await.unwrap().result.is_ok());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn compaction_clears_the_alarm() {
    let node = Node::start(memory(), options(QUOTA)).await;
    fill(&node, false).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(alarmed(&node), "history must not be compacted without a delete");
    let revision = node.engine.view().revision();
    node.engine.commit(Command::Compact { revision }).await.unwrap().result.unwrap();
    until("the alarm ends", || !alarmed(&node)).await;
    assert!(commit_with_quota(&node, put("x", "v")).await.unwrap().result.is_ok());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn manually_raised_alarm_stays() {
    let node = Node::start(memory(), options(QUOTA)).await;
    let alarm = |action| {
        node.engine.commit(Command::Alarm {
            action,
            member: MemberId(1),
            alarm: AlarmType::NoSpace,
        })
    };
    node.put("a", "1").await.unwrap();
    alarm(AlarmAction::Activate).await.unwrap();
    node.engine.commit(delete("a")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(alarmed(&node));
    assert_eq!(node.put("a", "2").await.unwrap().result, Err(Refusal::NoSpace));
    let Ok(Reply::Alarm(off)) = alarm(AlarmAction::Deactivate).await.unwrap().result else {
        panic!("refused")
    };
    assert_eq!(off.len(), 1);
    assert!(node.put("a", "3").await.unwrap().result.is_ok());
    node.stop().await;
}

/// The engine must not keep proposing a command that the state machine refuses.
#[tokio::test(start_paused = true)]
async fn refused_quota_recovery_does_not_spin() {
    let node = Node::start(memory(), options(QUOTA)).await;
    fill(&node, true).await;
    node.engine.commit(delete_all()).await.unwrap();
    let action = AlarmAction::Activate;
    let member = MemberId(1);
    node.engine.commit(Command::Alarm { action, member, alarm: AlarmType::Corrupt }).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = node.engine.status().committed;
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(node.engine.status().committed - before <= 2);
    node.stop().await;
}
