//! Pitfall y: no password, token or hash in the log, whatever happens.

use std::io::Write;
use std::sync::{Arc, Mutex};

use tonic::Code;
use tracing_subscriber::layer::{Context as Layered, SubscriberExt};
use tracing_subscriber::{Layer, Registry};
use wire::etcdserverpb as pb;

use crate::auth::support::{
    AuthServer, READ_WRITE, USER_ADD, assert_error, call, disable, put, range, token,
};

/// Every event of every level, with all its fields as text.
#[derive(Clone, Default)]
struct CapturedLog(Arc<Mutex<Vec<u8>>>);

impl<S: tracing::Subscriber> Layer<S> for CapturedLog {
    fn on_event(&self, event: &tracing::Event<'_>, _: Layered<'_, S>) {
        let mut all = self.0.lock().unwrap();
        event.record(&mut |field: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            writeln!(all, "{field}={value:?}").unwrap();
        });
    }
}

/// Single-threaded, because the subscriber is thread-local.
#[tokio::test]
async fn no_password_and_no_token_is_ever_logged() {
    let log = CapturedLog::default();
    let subscriber = Registry::default().with(log.clone());
    let _here = crate::capture::logs(subscriber);
    let mut fixture = AuthServer::start().await;
    fixture.user("alice", &[(READ_WRITE, "a", "")]).await;
    let secret = "correct-horse-battery";
    let name = "bob".to_owned();
    let password = secret.to_owned();
    let request = pb::AuthUserAddRequest { name, password, ..Default::default() };
    call::<_, pb::AuthUserAddResponse>(&mut fixture.root, USER_ADD, request).await.unwrap();
    let bob = token(&fixture.anonymous, "bob", secret).await.unwrap();
    token(&fixture.anonymous, "bob", "wrong-but-secret").await.unwrap_err();
    range(&mut fixture.anonymous.with_token(&bob), "a", "").await.unwrap_err();
    let wrong = "abcdefghijklmnop.7";
    put(&mut fixture.anonymous.with_token(wrong), "a").await.unwrap_err();
    let path = "/etcdserverpb.Auth/UserChangePassword";
    let name = "bob".to_owned();
    let password = "another-secret".to_owned();
    let request = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
    call::<_, pb::AuthUserChangePasswordResponse>(&mut fixture.root, path, request).await.unwrap();
    let hash = fixture.server.engine.auth().user("bob").unwrap().password().0.clone();
    let hash = String::from_utf8(hash.to_vec()).unwrap();
    let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert!(log.contains("invalid auth token") && log.contains("auth_user_add"), "{log}");
    let all = [secret, "wrong-but-secret", "another-secret", &bob, wrong, &hash, &hash[7..]];
    for secret in all {
        assert!(!log.contains(secret), "{secret} in {log}");
    }
}

/// CoreDNS, Traefik and etcdctl always send a configured password.
#[tokio::test]
async fn login_is_not_logged_while_auth_is_disabled() {
    let log = CapturedLog::default();
    let subscriber = Registry::default().with(log.clone());
    let _here = crate::capture::logs(subscriber);
    let mut fixture = AuthServer::start().await;
    token(&fixture.anonymous, "root", "wrong").await.unwrap_err();
    let failures = || {
        let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
        log.matches("message=authentication failed").count()
    };
    assert_eq!(failures(), 1);
    disable(&mut fixture.root).await.unwrap();
    let off = (Code::FailedPrecondition, "etcdserver: authentication is not enabled");
    assert_error(token(&fixture.anonymous, "root", "wrong").await, off);
    assert_eq!(failures(), 1);
}

#[test]
fn messages_with_secrets_do_not_show_them() {
    let name = "bob".to_owned();
    let password = "secret".to_owned();
    let hashed_password = "secret".to_owned();
    let shown = [
        format!("{:?}", pb::AuthenticateRequest { name: name.clone(), password: password.clone() }),
        format!("{:?}", pb::AuthenticateResponse { header: None, token: password.clone() }),
        format!(
            "{:?}",
            pb::AuthUserAddRequest {
                name: name.clone(),
                password: password.clone(),
                options: None,
                hashed_password: hashed_password.clone(),
            }
        ),
        format!("{:?}", pb::AuthUserChangePasswordRequest { name, password, hashed_password }),
    ];
    for shown in &shown {
        assert!(!shown.contains("secret"), "{shown}");
    }
    assert!(shown[0].contains("bob"));
}
