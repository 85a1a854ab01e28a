//! Implements [`Items`] on Microsoft's SDK, which only this module and its children use.
//!
//! `reloading.rs` follows changes of the key and the account, `failover.rs` finds a new write
//! region while the old one is silent, and `regions.rs` keeps reads away from any region that is.

mod account;
mod answer;
mod batch;
mod control;
mod credentials;
mod failover;
mod headers;
mod regions;
mod reloading;
mod sdk_client;
mod token;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use account::AccountReader;
use address::cosmos::Address;
use answer::is_answered_by;
use azure_data_cosmos::diagnostics::DiagnosticsContext;
use azure_data_cosmos::feed::FeedScope;
use azure_data_cosmos::models::{ItemResponse, ResponseHeaders};
use azure_data_cosmos::options::{
    FeedOptions, ItemReadOptions, ItemWriteOptions, MaxItemCountHint, OperationOptions,
    Precondition, QueryOptions,
};
use azure_data_cosmos::{CosmosError, CosmosRuntime, Query};
pub use control::Indexing;
pub(crate) use control::{Control, Found};
use credentials::Credentials;
use failover::Suspicion;
use futures::future::{BoxFuture, FutureExt, ready};
use futures::stream::StreamExt;
use headers::Headers;
use journal::remote::items::{Batched, Item, Items, Layout, Name, Purpose, Range};
use journal::remote::{self, SharedPing};
use parking_lot::RwLock;
use regions::SilentRegions;
use reloading::Reload;
use sdk_client::{SdkClient, Shared};
use serde_json::value::RawValue;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::account::Account;
use crate::container::Container;
use crate::failure::{Failure, FailureKind};
use crate::guarantee::Guarantee;
use crate::item;
use crate::pace::Pace;
use crate::stats::{Bill, LogStats, Stats};
use crate::throughput::Throughput;

/// Slots, in order. The names are those of `item.rs`.
const RANGE: &str = "SELECT * FROM c WHERE c.slot >= @from AND c.slot < @to ORDER BY c.slot";

/// An append costs at least 14 request units, and a further small write in it a tenth of one.
const GATHERS_FOR: Duration = Duration::from_millis(40);

const NOT_MODIFIED: u16 = 304;

/// The connection to a container of the real service.
pub(crate) struct ServiceContainer {
    address: Address,
    deadline: Duration,
    pace: Pace,
    stats: Arc<Stats>,
    logs: LogStats,
    accounts: AccountReader,
    state: RwLock<State>,
    /// Signalled after a failure that a changed account or key may explain.
    reload_now: Arc<Notify>,
    suspicion: Arc<Suspicion>,
    silent: SilentRegions,
    headers: Headers,
    ping: SharedPing,
}

struct State {
    credentials: Credentials,
    account: Account,
    /// Caches container metadata together with the key that fetched it.
    runtime: CosmosRuntime,
    sdk_client: Shared,
    throughput: Throughput,
    /// How often the account has changed. With it, the client notices a change of the write region
    /// during its search for the tail; see [`Items::region`].
    changes: u64,
    /// The error that all requests return until the account is safe again.
    closed: Option<Failure>,
}

impl ServiceContainer {
    /// Reads and validates the account, and opens the container.
    pub(crate) async fn open(
        address: Address,
        deadline: Duration,
        stats: Arc<Stats>,
    ) -> Result<Self, Failure> {
        let credentials = Credentials::open(&address)?;
        let accounts = AccountReader::new(&address, deadline)?;
        let answered = accounts.read(&credentials, &stats).await?;
        let runtime = sdk_client::runtime(&address).await?;
        let sdk_client =
            SdkClient::open(&address, &runtime, &credentials, &answered, deadline).await?;
        let (checked, throughput) = futures::join!(
            control::check(&sdk_client.container, &address),
            control::throughput(&sdk_client, &credentials)
        );
        checked?;
        let sdk_client = Arc::new(sdk_client);

        let state = State {
            credentials,
            account: answered.account,
            runtime,
            sdk_client,
            throughput,
            changes: 0,
            closed: None,
        };
        Ok(Self {
            address,
            deadline,
            pace: Pace::new(),
            stats,
            logs: LogStats::default(),
            accounts,
            state: RwLock::new(state),
            reload_now: Arc::default(),
            suspicion: Arc::default(),
            silent: SilentRegions::default(),
            headers: Headers::default(),
            ping: SharedPing::default(),
        })
    }

    fn sdk_client(&self) -> Result<Shared, Failure> {
        let state = self.state.read();
        match &state.closed {
            Some(why) => Err(why.clone()),
            None => Ok(Arc::clone(&state.sdk_client)),
        }
    }

    /// The client, and how it reads: never in a region that lags or is silent.
    fn reader(&self) -> Result<(Shared, OperationOptions), Failure> {
        let sdk_client = self.sdk_client()?;
        let silent = self.silent.names();
        let state = self.state.read();
        let options = if state.account.may_lose() {
            sdk_client.reading(state.account.lagging())
        } else {
            sdk_client.reading(silent.iter().map(String::as_str))
        };
        Ok((sdk_client, options))
    }

    /// Who pays for a request to this partition.
    fn bill(&self, purpose: Purpose, partition: &str) -> Bill {
        Bill { purpose, log: self.logs.of_partition(partition) }
    }

    /// Notes what a successful write has cost, for the pace of the background work.
    fn note_write(&self, purpose: Purpose, headers: &ResponseHeaders) {
        let units = headers.request_charge().map_or(0.0, |charge| charge.value());
        self.pace.note_write(purpose, units);
    }

    fn record_charges(&self, bill: &Bill, diagnostics: &DiagnosticsContext) {
        for request in diagnostics.requests().iter() {
            for stats in std::iter::once(&self.stats).chain(&bill.log) {
                stats.charged(bill.purpose, request.request_charge().value());
            }
        }
    }

    fn throttled(&self, pause: Duration) {
        self.stats.throttled(pause);
        self.pace.note_throttled();
    }

    /// Classifies and counts an error, and asks for a reload if that may help.
    fn failed(&self, bill: &Bill, error: &CosmosError) -> Failure {
        if let Some(diagnostics) = error.diagnostics() {
            self.record_charges(bill, &diagnostics);
        }
        let failure = answer::failure(error);
        match failure.kind {
            FailureKind::Throttled => self.throttled(failure.after.unwrap_or_default()),
            FailureKind::Ambiguous | FailureKind::Denied => self.reload_now.notify_one(),
            _ => {}
        }
        failure
    }

    /// Records the charge of a response and converts it. `known` maps expected errors to results.
    fn convert<T>(
        &self,
        bill: &Bill,
        answer: Result<ItemResponse, CosmosError>,
        good: impl FnOnce(ItemResponse) -> Result<T, Failure>,
        known: impl FnOnce(&CosmosError) -> Option<T>,
    ) -> Result<T, Failure> {
        match answer {
            Ok(response) => {
                self.record_charges(bill, &response.diagnostics());
                good(response)
            }
            Err(error) => match known(&error) {
                Some(outcome) => {
                    if let Some(diagnostics) = error.diagnostics() {
                        self.record_charges(bill, &diagnostics);
                    }
                    Ok(outcome)
                }
                None => Err(self.failed(bill, &error)),
            },
        }
    }

    async fn range(&self, purpose: Purpose, range: Range) -> Result<Vec<Item>, Failure> {
        let bill = &self.bill(purpose, &range.partition);
        let (sdk_client, reading) = self.reader()?;
        let failed = |error: CosmosError| self.failed(bill, &error);
        let query = Query::from(RANGE)
            .with_parameter("@from", range.from)
            .and_then(|query| query.with_parameter("@to", range.to))
            .map_err(failed)?;
        let most = u32::try_from(range.most).ok().and_then(NonZeroU32::new);
        let hint = most.map_or(MaxItemCountHint::ServerDecides, MaxItemCountHint::Limit);
        let options = QueryOptions::default()
            .with_operation_options(reading)
            .with_feed_options(FeedOptions::default().with_max_item_count(hint));
        let scope = FeedScope::partition(range.partition);
        let found =
            sdk_client.container.query_items::<Box<RawValue>>(query, scope, Some(options)).await;
        let mut pages = found.map_err(failed)?.into_pages();
        let mut items = Vec::new();
        let mut bytes = 0;
        while let Some(page) = pages.next().await {
            let page = page.map_err(failed)?;
            self.record_charges(bill, &page.diagnostics());
            for item in page.into_items() {
                if items.len() >= range.most || (bytes >= range.bytes && !items.is_empty()) {
                    return Ok(items);
                }
                let item = item::decode(item.get().as_bytes())?;
                bytes += item.body.len();
                items.push(item);
            }
            if items.len() >= range.most || bytes >= range.bytes {
                break;
            }
        }
        Ok(items)
    }

    async fn create(&self, purpose: Purpose, item: Item) -> Result<bool, Failure> {
        let bill = &self.bill(purpose, &item.name.partition);
        let sdk_client = self.sdk_client()?;
        let options = writing(&sdk_client.writing, None);
        let body = raw(&item)?;
        let Name { partition, id } = item.name.clone();
        let answer = sdk_client.container.create_item(partition, &id, body, Some(options)).await;
        let taken = |error: &CosmosError| answer::is_taken(error).then_some(None);
        let created = self.convert(bill, answer, |response| Ok(Some(response)), taken)?;
        let Some(response) = created else { return Ok(false) };

        self.note_write(purpose, response.headers());
        let tag = response.headers().etag().map(ToString::to_string);
        self.headers.note(&Item { tag, ..item });

        self.follow_write(&response.diagnostics()).await?;
        Ok(true)
    }

    /// The reads that confirm an append must not go to a former write region, which lags.
    async fn follow_write(&self, write: &DiagnosticsContext) -> Result<(), Failure> {
        let has_moved = {
            let account = &self.state.read().account;
            account.may_lose() && !is_answered_by(write, &account.write_region)
        };
        if has_moved {
            let unknown = |why: Failure| Failure::new(FailureKind::Ambiguous, why.text);
            self.reload(Reload::Account).await.map_err(unknown)?;
        }
        Ok(())
    }

    /// Reads an item. If it still has the tag of `known`, the result is `known`.
    async fn read(
        &self,
        purpose: Purpose,
        name: Name,
        known: Option<Item>,
    ) -> Result<Option<Item>, Failure> {
        let bill = &self.bill(purpose, &name.partition);
        let (sdk_client, reading) = self.reader()?;
        let mut options = ItemReadOptions::default().with_operation_options(reading);
        if let Some(tag) = known.as_ref().and_then(|known| known.tag.clone()) {
            options = options.with_precondition(Precondition::if_none_match(tag));
        }

        let answer = sdk_client.container.read_item(name.partition, &name.id, Some(options)).await;
        let good = |response: ItemResponse| {
            if known.is_some() && u16::from(response.status().status_code()) == NOT_MODIFIED {
                return Ok(known);
            }
            let body = response.into_body().single().map_err(|error| self.failed(bill, &error))?;
            let item = item::decode(&body)?;
            self.headers.note(&item);
            Ok(Some(item))
        };
        self.convert(bill, answer, good, |error| answer::is_absent(error).then_some(None))
    }

    async fn replace(&self, purpose: Purpose, item: Item) -> Result<bool, Failure> {
        let bill = &self.bill(purpose, &item.name.partition);
        let sdk_client = self.sdk_client()?;
        let options = writing(&sdk_client.writing, item.tag.as_deref());
        let body = raw(&item)?;
        let Name { partition, id } = item.name;
        let answer = sdk_client.container.replace_item(partition, &id, body, Some(options)).await;
        let other = |error: &CosmosError| {
            (answer::is_changed(error) || answer::is_absent(error)).then_some(false)
        };
        self.convert(bill, answer, |_| Ok(true), other)
    }

    async fn delete(&self, purpose: Purpose, name: Name) -> Result<(), Failure> {
        let bill = &self.bill(purpose, &name.partition);
        let sdk_client = self.sdk_client()?;
        let options = writing(&sdk_client.writing, None);
        let answer =
            sdk_client.container.delete_item(name.partition, &name.id, Some(options)).await;
        let good = |response: ItemResponse| {
            self.note_write(purpose, response.headers());
            Ok(())
        };
        self.convert(bill, answer, good, |error| answer::is_absent(error).then_some(()))
    }

    /// Sends a write that must fail its condition. The SDK takes it to the region that takes writes
    /// now, and tells which region has answered.
    async fn reads_where_it_writes(&self, untouched: Item) -> Result<bool, Failure> {
        if !self.state.read().account.may_lose() {
            return Ok(true);
        }

        let sdk_client = self.sdk_client()?;
        let here = self.state.read().account.write_region.clone();
        let options = writing(&sdk_client.writing, untouched.tag.as_deref());
        let bill = &self.bill(Purpose::Tail, &untouched.name.partition);
        let body = raw(&untouched)?;
        let Name { partition, id } = untouched.name;
        let answer = sdk_client.container.replace_item(partition, &id, body, Some(options)).await;
        let Err(error) = answer else {
            let why = "the service replaced an item whose tag was another";
            return Err(Failure::new(FailureKind::Damaged, why));
        };
        if !answer::is_changed(&error) {
            return Err(self.failed(bill, &error));
        }

        let Some(diagnostics) = error.diagnostics() else { return Ok(true) };
        self.record_charges(bill, &diagnostics);
        if is_answered_by(&diagnostics, &here) {
            return Ok(true);
        }

        // The write region has moved, so what was read may lag. The caller reads again.
        self.reload(Reload::Account).await?;
        Ok(false)
    }

    /// Times the deletion of an item that does not exist. A read could be answered by any region,
    /// and would not show that the write region has moved.
    async fn measure(&self, unused: Name) -> Result<Duration, Failure> {
        let bill = &self.bill(Purpose::Ping, &unused.partition);
        let sdk_client = self.sdk_client()?;
        let here = self.state.read().account.write_region.clone();
        let options = writing(&sdk_client.writing, None);
        let sent = Instant::now();
        let answer =
            sdk_client.container.delete_item(unused.partition, &unused.id, Some(options)).await;
        let took = sent.elapsed();

        let diagnostics = answer.as_ref().err().and_then(CosmosError::diagnostics);
        let absent = |error: &CosmosError| answer::is_absent(error).then_some(());
        self.convert(bill, answer, |_| Ok(()), absent)?;
        if diagnostics.is_none_or(|diagnostics| is_answered_by(&diagnostics, &here)) {
            return Ok(took);
        }

        // The time includes the detour by way of the former write region.
        self.reload_now.notify_one();
        Err(Failure::new(FailureKind::Ambiguous, "the account's write region has changed"))
    }
}

impl Items for ServiceContainer {
    fn create(&self, purpose: Purpose, item: Item) -> BoxFuture<'_, Result<bool, remote::Failure>> {
        self.known(Self::create(self, purpose, item))
    }

    fn get(
        &self,
        purpose: Purpose,
        name: Name,
    ) -> BoxFuture<'_, Result<Option<Item>, remote::Failure>> {
        self.known(self.read(purpose, name, None))
    }

    fn header(
        &self,
        purpose: Purpose,
        name: Name,
    ) -> BoxFuture<'_, Result<Option<Item>, remote::Failure>> {
        let known = self.headers.find(&name);
        self.known(self.read(purpose, name, known))
    }

    fn range(
        &self,
        purpose: Purpose,
        range: Range,
    ) -> BoxFuture<'_, Result<Vec<Item>, remote::Failure>> {
        self.known(Self::range(self, purpose, range))
    }

    fn replace(
        &self,
        purpose: Purpose,
        item: Item,
    ) -> BoxFuture<'_, Result<bool, remote::Failure>> {
        self.known(Self::replace(self, purpose, item))
    }

    fn has_batches(&self) -> bool {
        true
    }

    fn create_with_head(
        &self,
        slot: Item,
        head: Item,
    ) -> BoxFuture<'_, Result<Batched, remote::Failure>> {
        self.known(self.execute_batch(slot, head))
    }

    fn gathers_for(&self) -> Option<Duration> {
        Some(GATHERS_FOR)
    }

    fn delete(&self, purpose: Purpose, name: Name) -> BoxFuture<'_, Result<(), remote::Failure>> {
        self.known(Self::delete(self, purpose, name))
    }

    fn ping(&self, unused: Name) -> BoxFuture<'_, Result<Duration, remote::Failure>> {
        self.known(self.ping.get(self.region(), self.measure(unused)))
    }

    fn background_turn(&self) -> BoxFuture<'_, ()> {
        self.pace.turn(self.throughput()).boxed()
    }

    fn awaited_turn(&self) -> BoxFuture<'_, ()> {
        self.pace.awaited_turn(self.throughput()).boxed()
    }

    fn refresh(&self) -> BoxFuture<'_, Result<(), remote::Failure>> {
        // Where no region lags, every read is current, and need not wait for the account.
        if !self.state.read().account.may_lose() {
            return ready(Ok(())).boxed();
        }
        self.known(self.reload(Reload::Account))
    }

    fn region(&self) -> u64 {
        self.state.read().changes
    }

    fn reads_where_it_writes(
        &self,
        untouched: Item,
    ) -> BoxFuture<'_, Result<bool, remote::Failure>> {
        self.known(Self::reads_where_it_writes(self, untouched))
    }
}

impl Container for ServiceContainer {
    fn guarantee(&self) -> Guarantee {
        Guarantee::of(&self.state.read().account)
    }

    fn throughput(&self) -> Throughput {
        self.state.read().throughput
    }

    fn stats_of(&self, layout: &Layout) -> Arc<Stats> {
        self.logs.of(layout)
    }
}

fn writing(operation: &OperationOptions, tag: Option<&str>) -> ItemWriteOptions {
    let options = ItemWriteOptions::default().with_operation_options(operation.clone());
    match tag {
        Some(tag) => options.with_precondition(Precondition::if_match(tag.to_owned())),
        None => options,
    }
}

/// The item's JSON, as it goes over the wire.
fn raw(item: &Item) -> Result<Box<RawValue>, Failure> {
    let json = String::from_utf8(item::encode(item)).unwrap_or_default();
    RawValue::from_string(json)
        .map_err(|why| Failure::new(FailureKind::Rejected, format!("an item is no JSON: {why}")))
}

#[cfg(test)]
#[path = "wire_tests.rs"]
mod tests;
