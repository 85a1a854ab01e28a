//! Checks each backend and the disk for the failure detector. No other task of a host asks whether
//! they answer.

use std::collections::BTreeMap;
use std::future::pending;

use account::AccountId;
use account::place::{DEFAULT, NEXT};
use engine::replication::Role;
use futures::future::{join, join_all};
use tokio::time::{Instant, sleep, timeout};

use crate::context::Context;
use crate::detector::times::{BEAT, LONGEST_WAIT, SLOW_BEAT};
use crate::detector::{Condition, Observation, Resource};

/// Runs one series of checks for each resource.
pub(crate) async fn keep_checking(context: &Context) -> ! {
    let named = context.named_backends().map(Resource::Backend);
    let resources = named.chain([Resource::backend(DEFAULT), Resource::Disk]);
    let checking = join_all(resources.map(|resource| keep_checking_one(context, resource)));
    let in_use = context.named_backends().chain([NEXT.to_owned()]);
    let answering = join_all(in_use.map(|name| keep_answering(context, name)));
    join(checking, answering).await;
    pending().await
}

/// This is no part of a check, because it needs the catalogue, whose outage must not count as that
/// of the backend.
async fn keep_answering(context: &Context, backend: String) -> ! {
    loop {
        context.parts.members.answer_others(&backend).await;
        sleep(SLOW_BEAT).await;
    }
}

async fn keep_checking_one(context: &Context, resource: Resource) -> ! {
    let health = &context.health;
    loop {
        until_of_use(context, &resource).await;
        let began = Instant::now();
        health.observe(Observation::CheckBegan(resource.clone()));
        let error = tokio::select! {
            biased;
            error = Box::pin(check(context, &resource)) => error,
            never = report_progress(context, &resource) => match never {},
        };
        if let (Resource::Backend(name), None) = (&resource, &error) {
            context.freshness.lock().note_read(name, began);
        }
        health.observe(Observation::CheckEnded(resource.clone(), error));
        health.check_due(&resource).await;
    }
}

/// A disk that works is checked only if there is another host to take over.
async fn until_of_use(context: &Context, resource: &Resource) {
    if *resource == Resource::Disk && context.health.check_error(resource).is_none() {
        let mut hosts = context.catalogue.subscribe_to_hosts();
        drop(hosts.wait_for(|all| all.keys().any(|name| name != context.name())).await);
    }
}

/// Returns why the check has failed. A check of the disk that hangs is waited for, so that no
/// second one piles up behind it.
async fn check(context: &Context, resource: &Resource) -> Option<String> {
    let members = &context.parts.members;
    match resource {
        Resource::Disk => members.check_disk().await.err().map(|error| error.to_string()),
        Resource::Backend(name) if name == DEFAULT => {
            let error = read_catalogue(context, resource).await;
            members.note_default_backend(error.clone());
            error
        }
        Resource::Backend(name) => {
            members.check_backend(name, &context.catalogue).await.err().map(|it| it.to_string())
        }
    }
}

/// A read also fails while the catalogue's member starts again, or on a host that is very busy. So
/// it is repeated until the detector has given up on the backend.
async fn read_catalogue(context: &Context, backend: &Resource) -> Option<String> {
    loop {
        let error = match timeout(LONGEST_WAIT, context.catalogue.check_journal()).await {
            Ok(read) => read.err()?.to_string(),
            Err(_) => format!("no answer within {LONGEST_WAIT:?}; the host's log may say why"),
        };
        if context.health.verdicts().condition(backend) == Condition::Failed {
            return Some(error);
        }
        sleep(BEAT).await;
    }
}

/// While a check of a backend is late, tells the detector if accounts go on appending there.
async fn report_progress(context: &Context, resource: &Resource) -> ! {
    let Resource::Backend(backend) = resource else { pending::<!>().await };
    let mut before = BTreeMap::new();
    sleep(BEAT / 2).await;
    loop {
        let now = appended(context, backend);
        if now.iter().any(|(id, count)| before.get(id).is_some_and(|known| count > known)) {
            context.health.observe(Observation::Progress(resource.clone()));
        }
        before = now;
        sleep(BEAT).await;
    }
}

/// The number of entries of each account that this host leads in `backend`.
fn appended(context: &Context, backend: &str) -> BTreeMap<AccountId, u64> {
    let contents = context.catalogue.contents();
    let counts = context.residents.all().into_iter().filter_map(|entry| {
        contents.account_by_id(entry.id).filter(|account| account.place.backend == backend)?;
        let status = entry.open_door()?.services().engine.status();
        (status.role == Role::Leader).then_some((entry.id, status.batches))
    });
    counts.collect()
}
