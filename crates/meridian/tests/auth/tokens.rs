//! Token lifetime, persistence and headers.

use std::sync::Arc;
use std::time::Duration;

use config::{AuthToken, JwtOptions, SignMethod};
use engine::Options;
use journal::{Journal, MemoryJournal};
use tonic::Request;
use wire::etcdserverpb as pb;

use crate::auth::support::{
    AuthServer, BAD_TOKEN, Client, OLD_REVISION, READ_WRITE, Server, add_user, assert_error,
    eventually, login, put, range, range_of, simple, token, with_auth,
};

const LONG: Duration = Duration::from_secs(300);

#[tokio::test]
async fn a_token_survives_a_restart() {
    let journal: Arc<dyn Journal> = Arc::new(MemoryJournal::default());
    let mut fixture = AuthServer::of(Arc::clone(&journal), simple(LONG)).await;
    fixture.user("alice", &[(READ_WRITE, "a", "")]).await;
    let kept = token(&fixture.anonymous, "alice", "alice").await.unwrap();
    put(&mut fixture.anonymous.with_token(&kept), "a").await.unwrap();
    fixture.server.engine.stop();
    drop(fixture);
    let again = Server::with_auth(journal, simple(LONG), Options::default()).await;
    let mut alice = again.client().await.with_token(&kept);
    assert_eq!(range(&mut alice, "a", "").await.unwrap(), 1);
    put(&mut alice, "a").await.unwrap();
    login(&alice, "alice").await;
}

#[tokio::test]
async fn tokens_have_etcd_format_and_work_in_either_header() {
    let mut fixture = AuthServer::start().await;
    let token = token(&fixture.anonymous, "root", "root").await.unwrap();
    let (letters, number) = token.split_once('.').unwrap();
    assert_eq!(letters.len(), 16);
    assert!(number.parse::<u64>().is_ok());
    let path = "/etcdserverpb.KV/Range";
    for (header, value) in [
        ("token", token.clone()),
        ("token", format!("Bearer {token}")),
        ("authorization", token.clone()),
        ("authorization", format!("Bearer {token}")),
    ] {
        let mut request = Request::new(range_of("a", ""));
        request.metadata_mut().insert(header, value.parse().unwrap());
        let reply = fixture.anonymous.call_with::<_, pb::RangeResponse>(path, request).await;
        assert!(reply.is_ok(), "{header}: {reply:?}");
    }
    // `token` takes precedence over `authorization`.
    let mut request = Request::new(range_of("a", ""));
    request.metadata_mut().insert("token", "nonsense".parse().unwrap());
    request.metadata_mut().insert("authorization", token.parse().unwrap());
    assert_error(
        fixture.anonymous.call_with::<_, pb::RangeResponse>(path, request).await,
        BAD_TOKEN,
    );
}

#[tokio::test]
async fn idle_tokens_expire() {
    let journal: Arc<dyn Journal> = Arc::new(MemoryJournal::default());
    let mut fixture = AuthServer::of(journal, simple(Duration::from_secs(2))).await;
    tokio::spawn(fixture.server.services.clone().sweep_tokens());
    let mut idle = login(&fixture.anonymous, "root").await;
    let engine = fixture.server.engine.clone();
    assert_eq!(engine.auth().token_count(), 2);
    let begun = std::time::Instant::now();
    while engine.auth().token_count() == 2 {
        assert!(begun.elapsed() < LONG, "the idle token did not expire");
        range(&mut fixture.root, "a", "").await.unwrap();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_error(range(&mut idle, "a", "").await, BAD_TOKEN);
    range(&mut fixture.root, "a", "").await.unwrap();
    eventually("the other token expires", || engine.auth().token_count() == 0).await;
    assert_error(range(&mut fixture.root, "a", "").await, BAD_TOKEN);
    assert_eq!(engine.auth().revision().0, 3, "the auth revision is unchanged");
}

fn jwt(secret: &std::path::Path) -> AuthToken {
    AuthToken::Jwt(JwtOptions {
        method: SignMethod::Hs256,
        public_key: None,
        private_key: Some(secret.to_owned()),
        ttl: LONG,
    })
}

#[tokio::test]
async fn jwt_is_bound_to_its_auth_revision() {
    let folder = tempfile::tempdir().unwrap();
    let secret = folder.path().join("secret");
    std::fs::write(&secret, "a secret of thirty-two bytes ....").unwrap();
    let journal: Arc<dyn Journal> = Arc::new(MemoryJournal::default());
    let mut fixture = AuthServer::of(journal, with_auth(&jwt(&secret))).await;
    put(&mut fixture.root, "a").await.unwrap();
    assert_eq!(range(&mut fixture.root, "a", "").await.unwrap(), 1);
    let applied = fixture.server.engine.status().applied;
    let again = login(&fixture.anonymous, "root").await;
    assert_eq!(fixture.server.engine.status().applied, applied, "nothing is kept of it");
    add_user(&mut fixture.root, "alice", &[]).await;
    for mut client in [fixture.root.clone(), again] {
        assert_error(put(&mut client, "a").await, OLD_REVISION);
        assert_error(range(&mut client, "a", "").await, OLD_REVISION);
    }
    let mut fresh: Client = login(&fixture.anonymous, "root").await;
    put(&mut fresh, "a").await.unwrap();
}
