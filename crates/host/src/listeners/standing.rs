//! Keeps the host's [`Standing`] true. It may serve clients while its
//! [`Freshness`](crate::tables::freshness::Freshness) is younger than `--access-timeout`, and than
//! its last thaw.

use std::time::Duration;

use account::Presence;
use account::place::DEFAULT;
use tokio::time::{Instant, sleep, timeout};

use crate::context::{Context, Stage};
use crate::detector::times::{BEAT, LONGEST_WAIT, SLOW_BEAT};
use crate::tables::freshness::Standing;
use crate::tables::residents::send_if_new;

/// `enforce` tells the connections of the catalogue as it is at the time of the call.
pub(super) async fn keep_judging(context: &Context, enforce: impl Fn()) -> ! {
    // A host that has only its own files can miss nothing.
    context.reached(Stage::Serving).await;
    context.shared().await;

    // The catalogue's member has just started, and those of accounts start later.
    for backend in context.named_backends().chain([DEFAULT.to_owned()]) {
        context.freshness.lock().note_read(&backend, Instant::now());
    }
    loop {
        judge(context, &enforce);
        let pause =
            if context.standing.borrow().in_doubt.is_empty() { SLOW_BEAT / 2 } else { BEAT };
        drop(timeout(pause, context.health.freezes.thawed()).await);

        // A host without the backend may still read through the catalogue's leader.
        let due = oldest(context, context.parts.access_timeout / 2);
        if !context.freshness.lock().is_older_than(due) {
            continue;
        }
        let judge_meanwhile = async {
            loop {
                sleep(BEAT).await;
                judge(context, &enforce);
            }
        };
        tokio::select! {
            biased;
            () = read_catalogue(context) => {}
            () = judge_meanwhile => {}
        }
    }
}

async fn read_catalogue(context: &Context) {
    let began = Instant::now();
    if let Ok(Ok(_)) = timeout(LONGEST_WAIT, context.catalogue.fresh()).await {
        context.freshness.lock().note_read(DEFAULT, began);
    }
}

/// The earliest moment that is at most `age` ago, and not before the last thaw.
fn oldest(context: &Context, age: Duration) -> Instant {
    let freezes = &context.health.freezes;
    let thawed = freezes.time_of(freezes.last_thaw());
    Instant::now().checked_sub(age).map_or(thawed, |then| then.max(thawed))
}

fn judge(context: &Context, enforce: &impl Fn()) {
    let thaw = context.health.freezes.last_thaw();
    let contents = context.catalogue.contents();
    let mut others = Vec::from_iter(contents.hosts.values());
    others.retain(|host| host.name != context.name() && host.presence != Presence::Down);
    let others = Vec::from_iter(others.into_iter().map(|host| host.process));

    // The margin covers the time until the next judgement.
    let since = oldest(context, context.parts.access_timeout - SLOW_BEAT);
    let in_doubt = context.freshness.lock().in_doubt(&others, since, Instant::now());

    let before = context.standing.borrow().in_doubt.clone();
    for backend in in_doubt.difference(&before) {
        match backend.as_str() {
            DEFAULT => tracing::warn!(
                "this host was frozen or is cut off, and serves no client until it can read the \
                 catalogue"
            ),
            _ => tracing::warn!(backend, "this host is cut off, and closes a backend's accounts"),
        }
    }
    if in_doubt.is_empty() && !before.is_empty() {
        tracing::info!("this host serves its clients again");
    }

    // What the evidence has brought must reach the connections before they go on.
    enforce();
    send_if_new(&context.standing, Standing { thaw, in_doubt });
}
