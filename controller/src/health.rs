//! Serves `/livez`, and `/readyz`, which says whether both APIs answer.
//!
//! They are asked in the background. So a probe is answered at once, and whoever reaches this port
//! cannot make the controller send requests.

use std::time::Duration;

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kube::api::ListParams;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::reconcile::{self, Context};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// For a check of Kubernetes, and for the whole connection of a probe.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_CONNECTIONS: usize = 64;

/// What keeps the controller from working, if anything does.
type Obstacle = Option<String>;

/// Never returns.
pub(crate) async fn run(listener: TcpListener, context: &Context) {
    let (sender, receiver) = watch::channel(Some("it is starting".to_owned()));
    tokio::join!(keep_checking(context, sender), serve(listener, receiver));
}

async fn keep_checking(context: &Context, latest: watch::Sender<Obstacle>) {
    loop {
        let obstacle = check(context).await;
        if latest.send_replace(obstacle.clone()) != obstacle {
            match obstacle {
                Some(cause) => tracing::warn!(cause, "not ready"),
                None => tracing::info!("ready"),
            }
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn check(context: &Context) -> Obstacle {
    let accounts = context.accounts();
    let first = ListParams::default().limit(1);
    match timeout(TIMEOUT, accounts.list(&first)).await {
        Ok(Ok(_)) => context.admin.ping().await.err().map(|error| error.to_string()),
        Ok(Err(error)) => Some(format!(
            "cannot list Accounts: {}: check the API server, the CRD and the controller's role",
            reconcile::describe(&error)
        )),
        Err(_) => Some(format!("the API server has not answered within {TIMEOUT:?}")),
    }
}

async fn serve(listener: TcpListener, latest: watch::Receiver<Obstacle>) {
    let mut connections = JoinSet::new();
    loop {
        if connections.len() >= MAX_CONNECTIONS {
            connections.join_next().await;
        }
        match listener.accept().await {
            Ok((stream, _)) => {
                connections.spawn(answer(stream, latest.borrow().clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a probe");
                sleep(CHECK_INTERVAL).await;
            }
        }
    }
}

async fn answer(stream: TcpStream, obstacle: Obstacle) {
    let service = service_fn(|request| {
        let (status, text) = match (request.uri().path(), &obstacle) {
            ("/livez", _) | ("/readyz", None) => (StatusCode::OK, "ok"),
            ("/readyz", Some(cause)) => (StatusCode::SERVICE_UNAVAILABLE, cause.as_str()),
            _ => (StatusCode::NOT_FOUND, "there are only /livez and /readyz"),
        };
        let mut response = Response::new(Full::new(Bytes::from(format!("{text}\n"))));
        *response.status_mut() = status;
        std::future::ready(Ok::<_, !>(response))
    });

    let mut server = http1::Builder::new();
    let connection = server.keep_alive(false).serve_connection(TokioIo::new(stream), service);
    drop(timeout(TIMEOUT, connection).await);
}
