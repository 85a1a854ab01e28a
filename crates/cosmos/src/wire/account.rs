//! Fetches the account document, which the SDK reads but does not expose.
//!
//! The account's global address leads to one of its regions, and may go on doing so after that is
//! lost. The regions' own addresses are therefore asked too when it does not answer at once.

use std::error::Error;
use std::time::Duration;

use address::cosmos::Address;
use azure_core::http::headers::{HeaderName, Headers};
use azure_core::http::{HttpClient, Method, Request, Url, new_http_client};
use azure_core::time::parse_rfc7231;
use futures::stream::{FuturesUnordered, StreamExt};
use journal::remote::items::Purpose;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::credentials::{self, Credentials};
use crate::account::{Account, regional_endpoints};
use crate::failure::{Failure, FailureKind};
use crate::stats::Stats;

/// The version of the service's REST API that the request is written in.
const VERSION: &str = "2018-12-31";

const DATE: HeaderName = HeaderName::from_static("date");

const SUB_STATUS: HeaderName = HeaderName::from_static("x-ms-substatus");

/// The substatus with which a region answers that has been removed from the account.
const REMOVED: &str = "1008";

/// The clock skew in seconds from which it is reported as the cause of a refusal.
const MAX_SKEW: i64 = 5 * 60;

/// The delay before the next address is asked as well.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(400);

/// The account, and an address at which it can be reached now.
pub(super) struct Answered {
    pub(super) account: Account,
    pub(super) endpoint: Url,
}

pub(super) struct AccountReader {
    client: std::sync::Arc<dyn HttpClient>,
    global: Url,
    /// As the last document has named them.
    regional: Mutex<Vec<Url>>,
    emulator: bool,
    deadline: Duration,
}

impl AccountReader {
    pub(super) fn new(address: &Address, deadline: Duration) -> Result<Self, Failure> {
        let global = endpoint(address)?;
        let own = address.region.as_ref().and_then(|region| endpoint_in(&global, region));
        let regional = Mutex::new(own.into_iter().collect());
        let emulator = address.emulator;
        Ok(Self { client: new_http_client(None), global, regional, emulator, deadline })
    }

    /// Returns the first answer, or else the failure of the address that failed first.
    pub(super) async fn read(
        &self,
        credentials: &Credentials,
        stats: &Stats,
    ) -> Result<Answered, Failure> {
        let regional = self.regional.lock().clone();
        let mut endpoints = std::iter::once(self.global.clone()).chain(regional);
        let ask = |endpoint: Url| async move {
            let account = self.read_at(&endpoint, credentials, stats).await?;
            Ok::<_, Failure>(Answered { account, endpoint })
        };

        let mut asked = FuturesUnordered::new();
        let mut failure = None;
        loop {
            asked.extend(endpoints.next().map(ask));
            let Ok(answer) = timeout(NEXT_ADDRESS_AFTER, asked.next()).await else { continue };
            match answer {
                Some(Err(why)) if why.kind == FailureKind::Ambiguous => {
                    failure.get_or_insert(why);
                }
                Some(answer) => return answer,
                None => return Err(failure.expect("the global address has been asked")),
            }
        }
    }

    async fn read_at(
        &self,
        endpoint: &Url,
        credentials: &Credentials,
        stats: &Stats,
    ) -> Result<Account, Failure> {
        let date = credentials::date();
        let mut request = Request::new(endpoint.clone(), Method::Get);
        request.insert_header("authorization", credentials.authorize(&date).await?);
        request.insert_header("x-ms-date", date);
        request.insert_header("x-ms-version", VERSION);
        let host = endpoint.host_str().unwrap_or_default();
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
            Ok(answer) => answer.map_err(|why| unreachable(explain(&why)))?,
            Err(_) => return Err(unreachable(format!("not within {:?}", self.deadline))),
        };
        stats.charged(Purpose::Account, 0.0);
        match u16::from(answer.status()) {
            200 => {
                let json = answer.body().as_ref();
                let account = Account::read(json, self.emulator)?;
                let regional = regional_endpoints(json).into_iter().flat_map(|url| url.parse());
                let is_as_safe = |url: &Url| url.scheme() == self.global.scheme();
                *self.regional.lock() = regional.filter(is_as_safe).collect();
                Ok(account)
            }
            403 if answer.headers().get_optional_str(&SUB_STATUS) == Some(REMOVED) => {
                Err(unreachable("its region has been removed".to_owned()))
            }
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

fn endpoint(address: &Address) -> Result<Url, Failure> {
    address.endpoint.parse().map_err(|why| {
        Failure::new(
            FailureKind::Address,
            format!("{} is not a valid endpoint: {why}", address.endpoint),
        )
    })
}

/// The address of an account in one region, for a start at which no document has been read yet.
/// Microsoft's SDKs derive it in the same way (`LocationHelper.GetLocationEndpoint` in .NET).
fn endpoint_in(global: &Url, region: &str) -> Option<Url> {
    let (account, domain) = global.domain()?.split_once('.')?;
    if !domain.starts_with("documents.azure.") {
        return None;
    }

    let region = region.replace(' ', "").to_ascii_lowercase();
    if !region.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return None;
    }
    let mut endpoint = global.clone();
    endpoint.set_host(Some(&format!("{account}-{region}.{domain}"))).ok()?;
    Some(endpoint)
}

/// Returns the seconds by which the local clock is ahead of the service's, if the skew can explain
/// a refusal. Signatures and Entra ID tokens depend on the time.
fn skew(headers: &Headers) -> Option<i64> {
    let theirs = parse_rfc7231(headers.get_optional_str(&DATE)?).ok()?;
    let ours = parse_rfc7231(&credentials::date()).ok()?;
    let ahead = (ours - theirs).whole_seconds();
    (ahead.abs() >= MAX_SKEW).then_some(ahead)
}

/// The cause of a request that has got no answer, and the remedy. The libraries' own errors around
/// that cause only say that a request has failed.
fn explain(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    let cause = causes.last().unwrap_or(error).to_string();

    // This is how rustls takes an answer that is no TLS.
    if cause.contains("InvalidContentType") {
        return "it does not speak TLS: for an emulator, add emulator=on to the address".to_owned();
    }
    format!("{cause}: check the account's name or port in the address, and the network")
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
    fn only_an_address_in_azure_has_a_regional_form() {
        let derived = |global: &str, region| endpoint_in(&global.parse().unwrap(), region);
        let found = derived("https://acme.documents.azure.com/", "West US 2");
        assert_eq!(found.unwrap().as_str(), "https://acme-westus2.documents.azure.com/");
        assert_eq!(derived("https://cosmos.example.org/", "West US 2"), None);
        assert_eq!(derived("https://acme.documents.azure.com/", "x.example.org/"), None);
    }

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
