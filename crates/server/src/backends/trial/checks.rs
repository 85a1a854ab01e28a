//! The steps of a trial. Each returns what it has shown, or what is wrong.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use journal::{Append, JournalError, Nonce, Slot};
use tokio::time::{Instant, sleep};

use super::scratch::{Client, Clients};

/// The slots for which the clients race.
const RACES: u64 = 40;

/// The requests of which the latency is measured, one after the other.
const SAMPLES: u32 = 30;

/// About the size of an entry that renews one node's lease.
const SMALL: usize = 1 << 10;

/// Too large for one row or item of a database, as a batch of large values is.
const LARGE: usize = 1500 << 10;

/// For how long an append without an outcome is repeated.
const APPEND_TIMEOUT: Duration = Duration::from_secs(5);
const APPEND_PAUSE: Duration = Duration::from_millis(100);

fn failed(error: JournalError) -> String {
    error.to_string()
}

fn broken(what: fmt::Arguments<'_>) -> String {
    format!("{what}: this backend would lose data or serve stale data, so do not use it")
}

fn random_body(length: usize) -> Bytes {
    let mut body = vec![0; length];
    rand::fill(&mut body[..]);
    body.into()
}

/// Appends as a member does. Returns the nonce if the entry is committed.
async fn append(client: &dyn Client, slot: Slot, body: Bytes) -> Result<Option<Nonce>, String> {
    let nonce = Nonce(rand::random());
    let began = Instant::now();
    loop {
        match client.append(slot, nonce, body.clone()).await {
            Append::Committed => return Ok(Some(nonce)),
            Append::Lost => return Ok(None),
            Append::Unknown(JournalError::Unavailable(_)) if began.elapsed() < APPEND_TIMEOUT => {
                sleep(APPEND_PAUSE).await;
            }
            Append::Unknown(why) | Append::Refused(why) => return Err(failed(why)),
        }
    }
}

/// Checks that a client finds the entry that has just been acknowledged, at the end of the log.
async fn finds(client: &dyn Client, slot: Slot, nonce: Nonce) -> Result<Bytes, String> {
    let tail = client.tail().await.map_err(failed)?;
    if tail != slot.next() {
        return Err(broken(format_args!(
            "the log ends before slot {tail} after slot {slot} was written"
        )));
    }
    match client.read(slot, 1).await.map_err(failed)?.first() {
        Some(record) if record.nonce == nonce => Ok(record.body.clone()),
        _ => Err(broken(format_args!("slot {slot} does not hold the entry that was acknowledged"))),
    }
}

pub(super) async fn race(clients: &Clients) -> Result<String, String> {
    for slot in (1..=RACES).map(Slot) {
        let appends = clients.all.iter().map(|client| append(&**client, slot, random_body(SMALL)));
        let winners: Vec<_> = try_join_all(appends).await?.into_iter().flatten().collect();
        let [winner] = winners[..] else {
            let count = winners.len();
            return Err(broken(format_args!(
                "{count} writers were told that they had won slot {slot}"
            )));
        };
        try_join_all(clients.all.iter().map(|client| finds(&**client, slot, winner))).await?;
    }
    let writers = clients.all.len();
    Ok(format!("{writers} writers raced for {RACES} slots; each had one winner, whom all saw"))
}

pub(super) async fn large_entry(clients: &Clients) -> Result<String, String> {
    let writer = &*clients.all[0];
    let slot = writer.tail().await.map_err(failed)?;
    let body = random_body(LARGE);
    let nonce = append(writer, slot, body.clone()).await?;
    let nonce = nonce.ok_or_else(|| broken(format_args!("slot {slot} was taken by nobody")))?;

    if finds(&*clients.all[1], slot, nonce).await? != body {
        return Err(broken(format_args!("a large entry has come back changed")));
    }
    Ok(format!("an entry of {} KiB came back whole", LARGE >> 10))
}

pub(super) async fn objects(clients: &Clients) -> Result<String, String> {
    const NAME: &str = "trial";
    let bodies: Vec<_> = clients.all.iter().map(|_| random_body(SMALL)).collect();
    let puts = clients.all.iter().zip(&bodies);
    let puts =
        puts.map(|(client, body)| client.put(NAME, stream::iter([Ok(body.clone())]).boxed()));

    let mut winners = Vec::new();
    for (put, body) in join_all(puts).await.into_iter().zip(&bodies) {
        match put {
            Ok(()) => winners.push(body.to_vec()),
            Err(JournalError::Occupied(_)) => {}
            Err(why) => return Err(failed(why)),
        }
    }

    let reader = &*clients.all[0];
    let pieces = reader.get(NAME).await.map_err(failed)?.unwrap_or_else(|| stream::empty().boxed());
    let pieces: Vec<Bytes> = pieces.try_collect().await.map_err(failed)?;
    let is_listed = reader.list().await.map_err(failed)?.iter().any(|object| object.name == NAME);
    if winners != [pieces.concat()] || !is_listed {
        return Err(broken(format_args!("an object is not what its one writer has stored")));
    }

    reader.delete(NAME).await.map_err(failed)?;
    if !clients.all[1].list().await.map_err(failed)?.is_empty() {
        return Err(broken(format_args!("an object is still listed after its deletion")));
    }
    Ok("an object was stored once, read, listed and deleted".to_owned())
}

pub(super) async fn trim(clients: &Clients) -> Result<String, String> {
    let first = Slot(RACES);
    clients.all[0].trim(first).await.map_err(failed)?;
    match clients.all[1].read(Slot(1), 1).await {
        Err(JournalError::Trimmed { first: found }) if found == first => {
            Ok("another client respects a trim".to_owned())
        }
        Err(why) => Err(failed(why)),
        Ok(_) => Err(broken(format_args!("a client reads a slot that another has trimmed"))),
    }
}

/// What a client's request waits for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Operation {
    Append,
    /// The search for the tail, which confirms a linearizable read.
    Read,
}

impl Operation {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Read => "read",
        }
    }
}

/// The latency and the cost of one kind of request, for a client that is alone.
#[derive(Debug)]
pub struct Measurement {
    /// `append` or `read`.
    pub operation: &'static str,
    /// Half of the requests were at least as quick.
    pub median: Duration,
    /// The longest time that one has taken.
    pub slowest: Duration,
    /// The mean cost of one, in each unit that the backend charges by.
    pub cost: Vec<(&'static str, f64)>,
}

pub(super) async fn measure(
    clients: &Clients,
    operation: Operation,
) -> Result<Measurement, String> {
    let client = &*clients.all[0];
    let tail = client.tail().await.map_err(failed)?;
    let before = (clients.meter)();

    let mut times = Vec::new();
    for sample in 0..SAMPLES {
        let slot = Slot(tail.0 + u64::from(sample));
        let body = random_body(SMALL);
        let began = Instant::now();
        match operation {
            Operation::Append => append(client, slot, body).await.map(drop)?,
            Operation::Read => client.tail().await.map(drop).map_err(failed)?,
        }
        times.push(began.elapsed());
    }
    times.sort_unstable();

    let spent = (clients.meter)().into_iter().zip(before);
    let cost =
        spent.map(|((unit, after), (_, before))| (unit, (after - before) / f64::from(SAMPLES)));
    Ok(Measurement {
        operation: operation.name(),
        median: times[times.len() / 2],
        slowest: times[times.len() - 1],
        cost: cost.filter(|(_, amount)| *amount > 0.0).collect(),
    })
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [median, slowest] = [self.median, self.slowest].map(|time| time.as_secs_f64() * 1000.0);
        write!(f, "median {median:.1} ms, slowest {slowest:.1} ms")?;
        self.cost.iter().try_for_each(|(unit, amount)| write!(f, ", {amount:.1} {unit}"))
    }
}
