//! A member that restarts while the database is full.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use engine::EngineError;
use engine::replication::Role;

use super::repair::{Site, until};
use crate::support::{TestJournal, put};

#[tokio::test]
async fn it_serves_reads_and_leads_a_new_epoch_once_there_is_room() {
    let site = Site::new(1);
    let only = site.start_all().await.remove(0);
    let written = only.engine.commit(put("key", "")).await.unwrap().revision;
    let epoch = only.engine.status().epoch;
    only.stop().await;

    let journal = Arc::new(TestJournal::over(Arc::new(site.journal.clone())));
    journal.full.store(true, Ordering::SeqCst);
    let again = site.cluster.try_start_on(journal.clone(), 1).await.unwrap();
    assert_eq!(again.engine.linearizable_view().await.unwrap().revision(), written);
    assert_ne!(again.engine.status().role, Role::Leader);
    assert_eq!(again.engine.commit(put("key", "")).await.unwrap_err(), EngineError::NoSpace);
    assert!(again.engine.status().journal_is_full);
    assert!(!again.engine.cluster().has_leader() && !again.engine.cluster().awaits_leader());

    journal.full.store(false, Ordering::SeqCst);
    until(|| again.engine.status().role == Role::Leader).await;
    assert!(again.engine.status().epoch > epoch);
    assert_eq!(again.engine.commit(put("key", "")).await.unwrap().revision, written.next());
}
