//! Fetches the account document, which the SDK reads but does not expose.

use std::time::Duration;

use address::cosmos::Address;
use azure_core::http::headers::{HeaderName, Headers};
use azure_core::http::{HttpClient, Method, Request, Url, new_http_client};
use azure_core::time::parse_rfc7231;
use journal::remote::items::Purpose;
use tokio::time::timeout;

use super::credentials::{self, Credentials};
use super::sdk_client::endpoint;
use crate::account::Account;
use crate::failure::{Failure, FailureKind};
use crate::stats::Stats;

/// The version of the service's REST API that the request is written in.
const VERSION: &str = "2018-12-31";

const DATE: HeaderName = HeaderName::from_static("date");

/// The clock skew in seconds from which it is reported as the cause of a refusal.
const MAX_SKEW: i64 = 5 * 60;

pub(super) struct AccountReader {
    client: std::sync::Arc<dyn HttpClient>,
    endpoint: Url,
    emulator: bool,
    deadline: Duration,
}

impl AccountReader {
    pub(super) fn new(address: &Address, deadline: Duration) -> Result<Self, Failure> {
        let endpoint = endpoint(address)?;
        let emulator = address.emulator;
        Ok(Self { client: new_http_client(None), endpoint, emulator, deadline })
    }

    pub(super) async fn read(
        &self,
        credentials: &Credentials,
        stats: &Stats,
    ) -> Result<Account, Failure> {
        let date = credentials::date();
        let mut request = Request::new(self.endpoint.clone(), Method::Get);
        request.insert_header("authorization", credentials.authorize(&date).await?);
        request.insert_header("x-ms-date", date);
        request.insert_header("x-ms-version", VERSION);
        let host = self.endpoint.host_str().unwrap_or_default();
        let unreachable = |why: String| {
            Failure::new(
                FailureKind::Ambiguous,
                format!("the account at {host} does not answer: {why}"),
            )
        };
        let asked = async {
            let answer = self.client.execute_request(&request).await?;
            answer.try_into_raw_response().await
        };
        let answer = match timeout(self.deadline, asked).await {
            Ok(answer) => answer.map_err(|why| unreachable(why.to_string()))?,
            Err(_) => return Err(unreachable(format!("not within {:?}", self.deadline))),
        };
        stats.charged(Purpose::Account, 0.0);
        match u16::from(answer.status()) {
            200 => Account::read(answer.body().as_ref(), self.emulator),
            status @ (401 | 403) => Err(Failure::new(
                FailureKind::Denied,
                skew(answer.headers()).map(|skew| wrong_clock(host, skew)).unwrap_or_else(|| {
                    format!(
                        "the account at {host} denies access ({status}): is the key or identity \
                     its own, and is this address let in by its firewall?"
                    )
                }),
            )),
            status => Err(unreachable(format!("status {status}"))),
        }
    }
}

/// Returns the seconds by which the local clock is ahead of the service's, if the skew can explain
/// a refusal. Signatures and Entra ID tokens depend on the time.
fn skew(headers: &Headers) -> Option<i64> {
    let theirs = parse_rfc7231(headers.get_optional_str(&DATE)?).ok()?;
    let ours = parse_rfc7231(&credentials::date()).ok()?;
    let ahead = (ours - theirs).whole_seconds();
    (ahead.abs() >= MAX_SKEW).then_some(ahead)
}

fn wrong_clock(host: &str, ahead: i64) -> String {
    let minutes = ahead.abs() / 60;
    let how = if ahead > 0 { "ahead of" } else { "behind" };
    format!(
        "the account at {host} refuses requests, because this machine's clock is {minutes} minutes \
         {how} the service's: set the clock (NTP)"
    )
}

#[cfg(test)]
mod tests {
    use azure_core::time::{Duration, OffsetDateTime, to_rfc7231};

    use super::*;

    #[test]
    fn clock_skew_is_distinguished_from_a_wrong_key() {
        let says = |minutes: i64| {
            let mut headers = Headers::new();
            let theirs = OffsetDateTime::now_utc() + Duration::minutes(minutes);
            headers.insert(DATE, to_rfc7231(&theirs));
            skew(&headers).map(|ahead| wrong_clock("here", ahead))
        };
        assert_eq!(says(0), None);
        assert_eq!(says(4), None);
        assert!(says(-20).is_some_and(|why| why.contains("minutes ahead of the service's")));
        assert!(says(60).is_some_and(|why| why.contains("minutes behind the service's")));
        assert_eq!(skew(&Headers::new()), None);
    }
}
