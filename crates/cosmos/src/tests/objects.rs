//! Objects in a container: the contract suite, and the cleanup of interrupted uploads.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use journal::remote::items::Name;
use journal::{Journal, JournalError, Objects, Pieces, Writers};
use tokio::time::Instant;

use super::objects_suite::{
    an_object_is_whole_or_not_there, one_of_two_that_put_the_same_name_wins, pieces,
};
use super::open;
use crate::fake::{Container, Fault, Odds};
use crate::throughput::Throughput;
use crate::{CosmosJournal, Purpose};

/// Counts upload records, object records and chunks.
fn held(container: &Container) -> [usize; 3] {
    let names = container.names();
    let count = |is: &dyn Fn(&Name) -> bool| names.iter().filter(|name| is(name)).count();
    [
        count(&|name| name.id.starts_with("upload.")),
        count(&|name| name.id.starts_with("object.")),
        count(&|name| name.partition.contains("/object/")),
    ]
}

fn interrupted(sizes: &[usize]) -> Pieces {
    let end = JournalError::Unavailable("broken off".into());
    pieces(sizes).chain(futures::stream::iter([Err(end)])).boxed()
}

async fn read(journal: &CosmosJournal, name: &str) -> Result<Option<Vec<u8>>, JournalError> {
    let Some(pieces) = journal.get(name).await? else { return Ok(None) };
    let pieces: Vec<Bytes> = pieces.try_collect().await?;
    Ok(Some(pieces.concat()))
}

#[test]
fn in_a_container_and_listed_there_and_kept_in_a_folder() {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let container = Container::new(5);
    let openers = [(); 2].map(|()| Arc::new(runtime.block_on(open(&container))));
    let [one, other] = &openers;
    an_object_is_whole_or_not_there(&**one, &**other);
    one_of_two_that_put_the_same_name_wins(&**one, &**other);
}

#[tokio::test(start_paused = true)]
async fn interrupted_upload_is_deleted_a_day_later() {
    let container = Container::new(1);
    let journal = open(&container).await;
    journal.put("whole", pieces(&[400_000])).await.expect("put");
    assert_eq!(held(&container), [0, 1, 2]);
    journal.put("half", interrupted(&[900_000])).await.expect_err("broken off");
    assert_eq!(held(&container), [1, 1, 4], "its whole pieces, and a note of them");
    journal.put("another", pieces(&[1])).await.expect("put");
    assert_eq!(held(&container), [1, 2, 5], "it may still go on");
    let names = container.names();
    let note = names.iter().find(|name| name.id.starts_with("upload.")).expect("a note");
    container.tamper(note, |item| {
        item.body = r#"{"touched":1000,"cleared":false}"#.into();
    });
    journal.put("a third", pieces(&[1])).await.expect("put");
    assert_eq!(held(&container), [0, 3, 4]);
    assert_eq!(read(&journal, "whole").await.expect("read").map(|held| held.len()), Some(400_000));
    let listed = journal.list().await.expect("list");
    let listed: Vec<_> = listed.iter().map(|object| (&*object.name, object.size)).collect();
    assert_eq!(listed, [("a third", 1), ("another", 1), ("whole", 400_000)]);
}

#[tokio::test(start_paused = true)]
async fn swept_upload_does_not_become_an_object() {
    for note in [r#"{"touched":1000,"cleared":false}"#, r#"{"touched":9000000000,"cleared":true}"#]
    {
        let container = Container::new(1);
        let journal = open(&container).await;
        let other = open(&container).await;
        let (into, rest) = futures::channel::mpsc::unbounded();
        let putting = journal.put("slow", rest.boxed());
        let sweeping = async {
            into.unbounded_send(Ok(Bytes::from(vec![1; 800_000]))).expect("taken");
            tokio::time::sleep(Duration::from_secs(10)).await;
            let names = container.names();
            let upload = names.iter().find(|name| name.id.starts_with("upload.")).expect("a note");
            container.tamper(upload, |item| item.body = note.into());
            other.put("another", pieces(&[1])).await.expect("put");
            drop(into);
        };
        let (put, ()) = futures::join!(putting, sweeping);
        let why = put.expect_err("its pieces are gone, or go").to_string();
        assert!(why.contains("put the object again"), "{why}");
        assert_eq!(read(&other, "slow").await, Ok(None));
    }
}

#[tokio::test(start_paused = true)]
async fn objects_are_whole_or_not_there_whatever_answers_are_lost() {
    let mut done = 0;
    let mut failed = 0;
    for seed in 0..60 {
        let container = Container::new(seed);
        let journal = open(&container).await;
        container.odds(Odds { creates: 300, others: 200 });
        let sizes = [1_000_000, 5, 300_000];
        let put = journal.put("one", pieces(&sizes)).await;
        container.odds(Odds { creates: 0, others: 0 });
        container.deliver();
        let whole: Vec<u8> = [vec![0; 1_000_000], vec![1; 5], vec![2; 300_000]].concat();
        let held = read(&journal, "one").await.expect("read");
        match put {
            Ok(()) => {
                assert!(held.as_ref() == Some(&whole), "{seed}");
                done += 1;
            }
            Err(why) => {
                assert!(held.is_none_or(|held| held == whole), "{seed}: {why}");
                failed += 1;
            }
        }
        container.odds(Odds { creates: 300, others: 200 });
        let deleted = journal.delete("one").await;
        container.odds(Odds { creates: 0, others: 0 });
        if deleted.is_ok() {
            assert_eq!(read(&journal, "one").await, Ok(None), "{seed}");
        }
    }
    assert!(done > 20 && failed > 0, "{done} {failed}");
}

#[tokio::test(start_paused = true)]
async fn upload_with_an_uncertain_record_keeps_its_chunks() {
    let container = Container::new(1);
    let journal = open(&container).await;
    // The upload record, one chunk, and the object record, which is delayed.
    let faults = [Fault::None, Fault::None, Fault::Late(1000), Fault::Full];
    container.script_of(Purpose::Objects, faults);
    let put = journal.put("one", pieces(&[7])).await;
    assert!(matches!(put, Err(JournalError::Unavailable(_))), "{put:?}");
    assert_eq!(read(&journal, "one").await, Ok(None));
    container.deliver();
    assert_eq!(read(&journal, "one").await, Ok(Some(vec![0; 7])));
    container.script_of(Purpose::Objects, [Fault::None, Fault::None, Fault::Full]);
    let put = journal.put("two", pieces(&[7])).await;
    assert!(matches!(put, Err(JournalError::Full(_))), "{put:?}");
    assert_eq!(held(&container), [1, 1, 1], "what cannot be named is cleared");
}

#[tokio::test(start_paused = true)]
async fn the_loser_of_a_name_is_told_so_although_a_response_was_lost() {
    let container = Container::new(1);
    let loser = open(&container).await;
    let winner = open(&container).await;
    let (into, rest) = futures::channel::mpsc::unbounded();
    let winning = async {
        into.unbounded_send(Ok(Bytes::from("late"))).unwrap();
        tokio::time::sleep(Duration::from_secs(10)).await;
        winner.put("one", pieces(&[7])).await.unwrap();

        // The loser's chunk, and its object record, which is delayed.
        container.script_of(Purpose::Objects, [Fault::None, Fault::Late(1000)]);
        drop(into);
    };
    let (put, ()) = futures::join!(loser.put("one", rest.boxed()), winning);
    assert!(matches!(put, Err(JournalError::Occupied(_))), "{put:?}");
    assert_eq!(read(&loser, "one").await, Ok(Some(vec![0; 7])));

    // The delayed record still finds its chunk.
    winner.delete("one").await.unwrap();
    container.deliver();
    assert_eq!(read(&winner, "one").await, Ok(Some(b"late".to_vec())));
}

#[tokio::test(start_paused = true)]
async fn altered_or_missing_chunks_fail_the_read() {
    let container = Container::new(1);
    let journal = open(&container).await;
    journal.put("one", pieces(&[0, 800_000])).await.expect("put");
    let names = container.names();
    let piece = names.iter().rfind(|name| name.partition.contains("/object/")).expect("a piece");
    container.tamper(piece, |item| {
        let mut body = item.body.to_vec();
        body[0] ^= 1;
        item.body = body.into();
    });
    let damaged = read(&journal, "one").await;
    assert!(matches!(damaged, Err(JournalError::Damaged(_))), "{damaged:?}");
    container.remove(piece);
    let gone = read(&journal, "one").await;
    assert!(matches!(gone, Err(JournalError::Damaged(_))), "{gone:?}");
}

#[tokio::test(start_paused = true)]
async fn uploads_take_no_more_than_their_share_and_downloads_all_there_is() {
    let container = Container::new(1);
    container.set_throughput(Throughput::Manual(8));
    let journal = open(&container).await;
    journal.serve(Writers::Any);
    let began = Instant::now();
    journal.put("one", pieces(&[7_200_000])).await.expect("put");
    let took = began.elapsed().as_secs_f64();
    assert!((9.0..12.0).contains(&took), "20 chunks at 2 RU/s took {took} s");

    let began = Instant::now();
    assert!(read(&journal, "one").await.expect("read").is_some());
    assert_eq!(began.elapsed(), Duration::ZERO, "clients may be waiting for a download");
    let refused = journal.put("", pieces(&[1])).await;
    assert!(matches!(refused, Err(JournalError::Unavailable(_))), "{refused:?}");
}

#[tokio::test(start_paused = true)]
async fn a_restore_and_both_ends_of_a_move_upload_three_times_as_fast() {
    for is_source in [false, true] {
        let container = Container::new(1);
        container.set_throughput(Throughput::Manual(8));
        let journal = open(&container).await;
        if is_source {
            journal.serve(Writers::Any);
            journal.hurry(true);
        }

        let began = Instant::now();
        journal.put("one", pieces(&[7_200_000])).await.expect("put");
        let took = began.elapsed().as_secs_f64();
        assert!((3.0..4.0).contains(&took), "20 chunks at 6 RU/s took {took} s");
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_object_takes_one_request() {
    let container = Container::new(1);
    let journal = open(&container).await;
    let before = journal.stats().requests(Purpose::Objects);

    journal.put("empty", pieces(&[0, 0])).await.unwrap();
    assert_eq!(journal.stats().requests(Purpose::Objects) - before, 1);
    assert_eq!(held(&container), [0, 1, 0]);
    assert_eq!(read(&journal, "empty").await, Ok(Some(Vec::new())));
    assert!(matches!(journal.put("empty", pieces(&[])).await, Err(JournalError::Occupied(_))));
}
