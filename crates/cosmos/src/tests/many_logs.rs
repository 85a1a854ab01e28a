//! Logs that share a client: they are silent while idle, and one can be erased.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use journal::remote::items::{Layout, Purpose};
use journal::{Append, Journal, Nonce, Objects, Slot};
use tokio::time::sleep;

use super::{fill, options};
use crate::fake::Container;
use crate::{Charges, CosmosClient, CosmosJournal, Options};

fn client(container: &Container) -> CosmosClient {
    let stats = Arc::default();
    CosmosClient { container: container.client(&stats), stats, trims: Arc::default() }
}

async fn open(client: &CosmosClient, log: &str) -> CosmosJournal {
    let options = Options { log: log.to_owned(), ..options() };
    client.journal(options, Charges::Own).await.expect("open")
}

async fn requests_while_idle(client: &CosmosClient) -> u64 {
    let requests = || Purpose::ALL.map(|purpose| client.stats.requests(purpose)).iter().sum();
    let before: u64 = requests();
    sleep(options().removed_after * 2).await;
    requests() - before
}

#[tokio::test(start_paused = true)]
async fn an_idle_log_sends_requests_only_until_its_trimmed_slots_are_deleted() {
    let container = Container::new(1);
    let client = client(&container);
    let journal = open(&client, "a").await;
    fill(&journal, 5).await;
    assert_eq!(requests_while_idle(&client).await, 0);

    journal.trim(Slot(5)).await.expect("trim");
    assert!(requests_while_idle(&client).await > 0);
    assert_eq!(container.names().len(), 3, "the beginning, slot 5 and its head");
    assert_eq!(requests_while_idle(&client).await, 0);
}

#[tokio::test(start_paused = true)]
async fn erasing_a_log_deletes_all_of_its_items_and_no_other() {
    let container = Container::new(1);
    let client = client(&container);
    fill(&open(&client, "ab").await, 3).await;
    let others = container.names();

    let journal = open(&client, "a").await;
    let large = Bytes::from(vec![7; 2 << 20]);
    assert!(matches!(journal.append(Slot(1), Nonce(1), large.clone()).await, Append::Committed));
    fill(&journal, Layout::SEGMENT_SLOTS + 2).await;
    journal.put("checkpoint", stream::iter([Ok(large)]).boxed()).await.expect("put");
    journal.trim(Slot(Layout::SEGMENT_SLOTS + 1)).await.expect("trim");
    drop(journal);

    for _ in 0..2 {
        client.erase("a").await.expect("erase");
        assert_eq!(container.names(), others);
    }
    assert_eq!(open(&client, "a").await.tail().await, Ok(Slot(1)));
}
