//! Tests of password hashing: compatibility with Go, queue limits and redaction.

use std::net::IpAddr;
use std::sync::mpsc;

use futures::FutureExt;
use futures::future::join_all;
use wire::grpc::{Code, Status};

use super::passwords::{Password, Passwords};
use super::queue::Limits;

const LIMITS: Limits = Limits { per_address: 10, total: 20 };

fn password(text: &str) -> Password {
    Password::from(text.to_owned())
}

fn cheap() -> Passwords {
    Passwords::on_threads(4, 2, LIMITS)
}

/// Starts work and cancels its request. The work keeps its thread until the sender is dropped.
fn occupy_thread(passwords: &Passwords) -> mpsc::Sender<()> {
    let (release, released) = mpsc::channel();
    assert!(passwords.work(None, move || released.recv()).now_or_never().is_none());
    release
}

/// Passwords and their hashes from Go's bcrypt.
const FROM_GO: [(&str, &str); 5] = [
    ("", "$2a$04$8ULNtiel34OvT4G.sDmWYuQGSNyssqtqaxGSsATVTAzP1qsydwgXi"),
    ("secret", "$2a$04$LRynwiAIqWimvxh.0fZFEO.Gt4zWov4T9y1cFE3Vxui41i.2Q2ZVG"),
    ("pässwörd ☃", "$2a$04$vBV53MAjUhL0qLJ83fnLKesGs7.eMNIASpWSqyu0UMksp6ZHPH92."),
    ("nul\0inside", "$2a$04$9jD65l634dmzJRt/JJNQQ.O3J7H6./4j9OG6pBlTOqedrx74EFoOK"),
    (
        "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
        "$2a$04$1y2OHmWRM66t93VVAynQTenNTrdLLoK/ZoMXt0IwlQTIiJTR9hX9G",
    ),
];

#[tokio::test]
async fn go_hashes_are_verified() {
    for (text, hash) in FROM_GO {
        assert_eq!(cheap().check(None, password(text), hash).await, Ok(true), "{text:?}");
        let wrong = password(&format!("a{text}"));
        assert_eq!(cheap().check(None, wrong, hash).await, Ok(false), "{text:?}");
    }
    let (_, of_72) = FROM_GO[4];
    let longer = password(&"x".repeat(73));
    assert_eq!(cheap().check(None, longer, of_72).await, Ok(true), "as in Go");
}

#[tokio::test]
async fn hashes_have_go_format_and_are_salted() {
    let passwords = Passwords::on_threads(5, 1, LIMITS);
    for text in ["", "secret", "nul\0inside", &"é".repeat(36)] {
        let hash = passwords.hash(None, password(text)).await.unwrap();
        assert!(hash.starts_with("$2a$05$") && hash.len() == 60, "{hash}");
        assert_ne!(hash, passwords.hash(None, password(text)).await.unwrap());
        assert_eq!(passwords.check(None, password(text), hash.clone()).await, Ok(true));
        assert_eq!(passwords.check(None, password("Secret"), hash).await, Ok(false));
    }
    let long = passwords.hash(None, password(&"x".repeat(73))).await.unwrap_err();
    assert_eq!(
        (long.code, &*long.message),
        (Code::Unknown, "bcrypt: password length exceeds 72 bytes")
    );
}

#[tokio::test]
async fn malformed_hash_matches_no_password() {
    for hash in
        ["", "secret", "$2a$", "$2a$99$aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"]
    {
        assert_eq!(cheap().check(None, password(""), hash).await, Ok(false), "{hash}");
        assert_eq!(cheap().check(None, password(hash), hash).await, Ok(false), "{hash}");
    }
    assert_eq!(cheap().check(None, password("é"), [0xff; 60]).await, Ok(false));
}

#[tokio::test]
async fn one_caller_is_bounded_and_others_are_served() {
    let passwords = Passwords::on_threads(4, 1, Limits { per_address: 4, total: 8 });
    let hash = |host: u8| passwords.hash(Some(IpAddr::from([10, 0, 0, host])), password("secret"));
    let release = occupy_thread(&passwords);
    let (flood, other, ()) =
        futures::join!(join_all((0..30).map(|_| hash(1))), hash(2), async { drop(release) });
    assert!(other.is_ok(), "{other:?}");
    let refused: Vec<Status> = flood.into_iter().filter_map(Result::err).collect();
    assert_eq!(refused.len(), 26);
    for status in refused {
        assert_eq!(status.code, Code::ResourceExhausted);
        assert!(status.message.starts_with("etcdserver: too many requests: "), "{status}");
        assert!(status.message.contains("from this address"), "{status}");
    }
}

#[tokio::test]
async fn canceling_keeps_the_permit_until_the_thread_ends() {
    let passwords = Passwords::on_threads(4, 1, LIMITS);
    let release = occupy_thread(&passwords);
    assert_eq!(passwords.waiting(), 1, "its thread is at work");
    drop(release);
    assert!(passwords.hash(None, password("secret")).await.is_ok());
    while passwords.waiting() > 0 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn debug_output_hides_passwords() {
    let secret = password("hunter2");
    assert_eq!(format!("{secret:?}"), "Password(…)");
    assert!(!format!("{:?}", Some(&secret)).contains("hunter"));
    let passwords = cheap();
    let waiting = passwords.hash(None, secret);
    assert!(!format!("{passwords:?}").contains("hunter"));
    assert!(waiting.await.is_ok());
}

#[tokio::test]
async fn a_hash_of_several_steps_is_verified() {
    let hash = bcrypt::hash_with_salt("secret", 11, [7; 16]).unwrap().to_string();
    assert_eq!(cheap().check(None, password("secret"), hash.clone()).await, Ok(true));
    assert_eq!(cheap().check(None, password("Secret"), hash).await, Ok(false));
}

#[tokio::test]
async fn an_account_with_a_full_queue_of_costly_hashes_holds_up_no_other() {
    let host = Passwords::on_threads(4, 1, Limits { per_address: 4, total: 4 });
    let greedy = host.with_own_queue();
    let other = host.with_own_queue();

    // Each of these would take more than a day.
    let costly = || greedy.check(None, password("x"), format!("$2a$31${}", ".".repeat(53)));
    let mut flood = Box::pin(join_all((0..4).map(|_| costly())));
    assert!(futures::poll!(&mut flood).is_pending());
    assert_eq!(costly().await.unwrap_err().code, Code::ResourceExhausted);

    let (text, hash) = FROM_GO[1];
    tokio::select! {
        _ = flood => panic!("the costly checks have ended"),
        checked = other.check(None, password(text), hash) => assert_eq!(checked, Ok(true)),
    }

    // They were canceled, and so give their own account's queue free too.
    assert_eq!(greedy.check(None, password(text), hash).await, Ok(true));
}
