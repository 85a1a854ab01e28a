//! Sends requests to the hosts of the service, over the links between them.

use std::collections::BTreeMap;
use std::time::Duration;

use account::{Name, Presence};
use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use host::life::Hosts;
use host::life::jobs::Progress;
use serde::de::DeserializeOwned;
use wire::grpc::ByteStream;

use crate::api::Api;
use crate::error::ApiError;
use crate::request::{Answer, Request};
use crate::transfer::Download;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// One host that hangs must not hold up a look at all of them for long.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);
const PIPE_BYTES: usize = 64 << 10;

impl Api {
    /// Asks `host`, which may be this one. Its own error is returned as it is, and one that cannot
    /// be reached is `unavailable`.
    pub(crate) async fn ask<T: DeserializeOwned>(
        &self,
        host: &str,
        request: Request,
    ) -> Result<T, ApiError> {
        let body = self.ask_bytes(host, request).await?;
        serde_json::from_slice(&body).map_err(|why| {
            ApiError::internal(format!(
                "the answer of the host {host} cannot be read ({why}): run the same release on \
                 all hosts"
            ))
        })
    }

    /// Gets `path` from every host that is not down, this one included, all at once.
    pub(crate) async fn ask_all<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> BTreeMap<String, Result<T, ApiError>> {
        let contents = self.host.catalogue().contents();
        let hosts = contents.hosts.values().filter(|host| host.presence != Presence::Down);
        let asked = hosts.map(|host| self.survey(host.name.clone(), path)).collect::<Vec<_>>();
        join_all(asked).await.into_iter().collect()
    }

    async fn survey<T: DeserializeOwned>(
        &self,
        host: String,
        path: &str,
    ) -> (String, Result<T, ApiError>) {
        let answer = self.ask(&host, Request::get(path).within(SURVEY_TIMEOUT)).await;
        (host, answer)
    }

    /// Like [`Self::ask`], for a body of any kind.
    pub(crate) async fn ask_bytes(&self, host: &str, request: Request) -> Result<Bytes, ApiError> {
        let limit = request.limit().unwrap_or(DEFAULT_TIMEOUT);
        let with_travel = limit + self.host.travel_time(host);
        let answer = tokio::time::timeout(with_travel, self.exchange(host, &request)).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {limit:?}")));
        let answer = answer.map_err(|why| silent(host, &why))?;
        if answer.status.is_success() { Ok(answer.body) } else { Err(refusal(host, &answer)) }
    }

    /// Like [`Self::ask`], for a request that is answered by a snapshot.
    pub(crate) async fn ask_snapshot(
        &self,
        host: &str,
        request: Request,
    ) -> Result<Download, ApiError> {
        let stream = self.connect(host).await.map_err(|why| silent(host, &why))?;
        let answer = request.download(stream, "localhost").await;
        answer.map_err(|why| silent(host, &why.to_string()))?.map_err(|it| refusal(host, &it))
    }

    async fn exchange(&self, host: &str, request: &Request) -> Result<Answer, String> {
        let stream = self.connect(host).await?;
        request.exchange(stream, "localhost").await.map_err(|error| error.to_string())
    }

    async fn connect(&self, host: &str) -> Result<Box<dyn ByteStream>, String> {
        if host != self.host.name() {
            return self.host.connect_admin(host).await.map_err(|error| error.to_string());
        }
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        self.own_connections.send(theirs).await.map_err(|_| "it is stopping")?;
        Ok(Box::new(ours))
    }
}

fn silent(host: &str, why: &str) -> ApiError {
    ApiError::unavailable(format!(
        "the host {host} does not answer ({why}): check that it runs and that its peer URL can be \
         reached"
    ))
}

fn refusal(host: &str, answer: &Answer) -> ApiError {
    let unknown = || ApiError::internal(format!("the host {host} has answered {}", answer.status));
    answer.error().unwrap_or_else(unknown)
}

impl Hosts for Api {
    fn progress<'a>(
        &'a self,
        account: &'a Name,
    ) -> BoxFuture<'a, BTreeMap<String, Option<Progress>>> {
        Box::pin(async move {
            let answers = self.ask_all(&format!("/v1/accounts/{account}/progress")).await;
            answers.into_iter().map(|(host, answer)| (host, answer.ok())).collect()
        })
    }
}
