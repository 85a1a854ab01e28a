//! The seats of an account's warm followers, which its first host gives out.
//!
//! A seat is a link that stays open. The first host sends an [`Offer`], or `null` if no seat is
//! free. The follower sends one byte when it serves clients. Either ends the seat by closing the
//! link, and until then the account stays loaded on the first host.

use std::io;
use std::sync::Arc;

use account::{AccountId, Host, placement};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};

use super::copies::LOAD_TIMEOUT;
use crate::context::Context;
use crate::links::link::{self, Purpose, Stream};
use crate::tables::residents::{Entry, FollowerSeat, ResidentState, Visit};

/// What a member of the account takes, in bytes.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Offer {
    pub(super) memory: u64,
    pub(super) disk: u64,
}

/// A follower's end of its seat.
pub(super) struct Seat {
    pub(super) host: Arc<Host>,
    pub(super) offer: Offer,
    stream: Stream,
}

impl Seat {
    /// Waits until the account serves on `host`. `None` if that has no seat free.
    pub(super) async fn ask(
        context: &Context,
        id: AccountId,
        host: &Arc<Host>,
    ) -> io::Result<Option<Self>> {
        let asking = async {
            let mut stream = context.link(host, Purpose::Follow(id)).await?;
            let offer: Option<Offer> = link::receive(&mut stream).await?;
            Ok(offer.map(|offer| Self { host: Arc::clone(host), offer, stream }))
        };
        timeout(LOAD_TIMEOUT, Box::pin(asking)).await?
    }

    /// Says that the follower serves, and waits until the seat has ended.
    pub(super) async fn hold(&mut self, context: &Context) {
        let closed = async {
            self.stream.write_u8(0).await?;
            self.stream.flush().await?;
            self.stream.read_u8().await
        };
        tokio::select! {
            biased;
            _ = closed => {}
            () = context.health.own_link_in_doubt(&self.host) => {}
        }
    }
}

/// Serves the first host's end of a seat for `follower`, until that ends.
pub(crate) async fn serve(
    context: &Context,
    visit: Visit,
    follower: &Host,
    mut stream: Stream,
) -> io::Result<()> {
    let entry = visit.entry();
    let taken = Taken { entry: &entry, ticket: rand::random() };
    let seat =
        FollowerSeat { host: follower.name.clone(), ticket: taken.ticket, serves_since: None };
    entry.seats.send_modify(|seats| {
        seats.retain(|other| other.host != seat.host);
        seats.push(seat);
    });
    let mut nudges = entry.nudge.subscribe();
    let Some(mut backend) = taken.review(context) else {
        return link::send(&mut stream, &None::<Offer>).await;
    };

    let disk = visit.door().services().engine.status().in_use_bytes;
    link::send(&mut stream, &Offer { memory: entry.budget.data_bytes(), disk }).await?;

    let mut seats = entry.seats.subscribe();
    let mut states = entry.state.subscribe();
    let mut in_doubt = std::pin::pin!(context.health.link_in_doubt(follower));
    loop {
        let _interest = context.health.take_interest(&follower.name, &backend);
        tokio::select! {
            biased;
            () = &mut in_doubt => return Ok(()),
            _ = states.wait_for(|it| !matches!(it, ResidentState::Serving(_))) => return Ok(()),
            read = stream.read_u8() => read.map(|_| taken.note_serving())?,
            _ = seats.changed() => {}
            _ = nudges.changed() => {}
        }
        let Some(present) = taken.review(context) else { return Ok(()) };
        backend = present;
    }
}

/// A request in the list of seats. Dropping it takes it off.
struct Taken<'a> {
    entry: &'a Entry,
    ticket: u64,
}

impl Taken<'_> {
    /// Returns the account's backend if this request has a seat. The preferred hosts go first, so
    /// that the endpoints which a tenant was told stay its own, and then those that came first.
    fn review(&self, context: &Context) -> Option<String> {
        let contents = context.catalogue.contents();
        let account = contents.account_by_id(self.entry.id)?;
        let placed = placement::hosts(&contents, account);
        let preferred = placement::preferred(&contents, account);

        let mut seats = self.entry.seats.borrow().clone();
        seats.sort_by_key(|seat| preferred.iter().all(|host| host.name != seat.host));
        seats.truncate(placement::WARM_MEMBERS.saturating_sub(placed.len()));
        seats.iter().any(|seat| seat.ticket == self.ticket).then(|| account.place.backend.clone())
    }

    fn note_serving(&self) {
        self.entry.seats.send_modify(|seats| {
            for seat in seats.iter_mut().filter(|seat| seat.ticket == self.ticket) {
                seat.serves_since.get_or_insert_with(Instant::now);
            }
        });
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.entry.seats.send_modify(|seats| seats.retain(|seat| seat.ticket != self.ticket));
    }
}
