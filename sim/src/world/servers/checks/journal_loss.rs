//! The last check of a run on a shared journal: the database loses its newest acknowledged entries,
//! and in half of the runs others replace them. No member may then serve a read or write, even
//! after a restart.

use std::sync::Arc;
use std::time::Duration;

use journal::Slot;
use parking_lot::Mutex;
use wire::etcdserverpb as pb;

use crate::clients::client::Client;
use crate::machine::stream::NodeNetwork;
use crate::runtime::node::{CLIENTS, JOURNAL, Node};
use crate::runtime::time::SECOND;
use crate::world::servers::tick::run_for;
use crate::world::servers::world::World;

/// Enough time for a member to notice, exit and be restarted.
const DETECTION_TIME: u64 = 8 * SECOND;
const TIMEOUT: Duration = Duration::from_secs(5);

/// Drops entries that all members have applied, and checks that the members stop.
pub(super) fn check(world: &mut World) {
    let tail = world.database.lock().tail();
    let lost = world.nemesis.rng.between(1, 20).min(tail.0.saturating_sub(2));
    let others = world.nemesis.rng.chance(500);
    let lost = world.database.lock().forget(Slot(tail.0 - lost), others);
    if lost == 0 {
        return;
    }
    world.net.0.lock().counts.journal_forgot += 1;
    world
        .record(JOURNAL, format_args!("loses {lost} entries before slot {tail}, others: {others}"));
    let answered = call_all_members(world);
    run_for(world, DETECTION_TIME);
    for (node, what) in answered.lock().iter() {
        world.findings.push(format!("{node} {what}, though the journal has lost entries"));
    }
    for member in world.members.iter().filter(|member| !member.is_removed()) {
        if member.engine().is_some_and(|engine| engine.status().stop_reason.is_none()) {
            let node = member.node;
            world
                .findings
                .push(format!("{node} keeps running, though the journal has lost entries"));
        }
    }
}

/// Sends a read and a write to every member and collects those that succeed.
fn call_all_members(world: &World) -> Arc<Mutex<Vec<(Node, &'static str)>>> {
    let answered = Arc::new(Mutex::new(Vec::new()));
    for node in world.workload.endpoints.lock().iter().copied() {
        let network = NodeNetwork { net: world.net.clone(), node: CLIENTS };
        let answered = Arc::clone(&answered);
        world.clients.spawn(async move {
            let mut client = Client::new(&network, node);
            let key = bytes::Bytes::from_static(b"late");
            let mut writer = client.clone();
            let range = pb::RangeRequest { key: key.clone(), ..Default::default() };
            let put = pb::PutRequest { key, ..Default::default() };
            let (read, written) = futures::join!(
                client.call::<_, pb::RangeResponse>("/etcdserverpb.KV/Range", range, TIMEOUT),
                writer.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put, TIMEOUT),
            );
            let read = read.is_ok().then_some((node, "answers a read"));
            let written = written.is_ok().then_some((node, "acknowledges a write"));
            answered.lock().extend(read.into_iter().chain(written));
        });
    }
    answered
}
