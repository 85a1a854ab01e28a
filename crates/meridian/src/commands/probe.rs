//! `meridian probe`: fetches a health page, for images that contain only this binary.

use std::time::Duration;

use basics::without_controls;
use clap::Arg;
use config::Url;
use remote::{ProbeError, Remote, block_on, probe};
use serde_json::json;

use super::contract::{Job, Sources, Subcommand, UsageError};
use super::output::Console;
use super::remote_flags::RemoteFlags;

/// The page of a URL without a path.
const DEFAULT_PATH: &str = "/readyz";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

const EXAMPLES: &str = "\
Examples:
  meridian probe http://127.0.0.1:2381/readyz
  meridian probe /livez --endpoints 10.0.0.1:2379 --cacert ca.crt";

/// Fetch a health page, as the check of a container
///
/// Prints the page. A URL without a path means /readyz, and a path alone is fetched from the member
/// in --endpoints. The health pages need no login, so --user has no effect.
///
/// Exit code: 0 if the status is 200, else 1.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(mut_args = describe_for_probe)]
pub(crate) struct ProbeFlags {
    /// The page: a URL, or a path of the member in --endpoints
    #[arg(value_name = "URL")]
    page: Option<String>,

    #[command(flatten)]
    remote: RemoteFlags,
}

/// Corrects the help of etcdctl's flags where they mean something else here.
fn describe_for_probe(flag: Arg) -> Arg {
    match flag.get_long() {
        Some("user" | "password" | "auth-jwt-token") => flag.hide(true),
        Some("endpoints") => flag.value_name("URL").help("The member [default: 127.0.0.1:2379]"),
        Some("dial-timeout") => flag.help("The time limit to connect [default: 5s]"),
        Some("command-timeout") => flag.help("The time limit for the response [default: 5s]"),
        _ => flag,
    }
}

/// What `meridian probe` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    /// As it was given, for messages.
    url: String,
    endpoint: Url,
    path: String,
    remote: Remote,
}

impl Subcommand for ProbeFlags {
    // A container's health check reserves the exit code 2.
    const USAGE_EXIT_CODE: u8 = 1;

    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        // `probe $UNSET` must not pass because some member runs at the default address.
        if self.page.is_none() && !self.remote.has_endpoints() {
            return Err("give a URL, a path such as /readyz, or --endpoints".into());
        }

        let page = self.page.unwrap_or_else(|| DEFAULT_PATH.to_owned());
        let (address, path) = split(&page);
        if address.is_empty() && path.is_empty() {
            return Err("the URL is empty".into());
        }

        let addresses = if address.is_empty() { vec![] } else { vec![address.to_owned()] };
        let remote = self.remote.resolve_for_pages(&addresses, DEFAULT_TIMEOUT, sources)?;
        let [endpoint] = remote.endpoints.as_slice() else {
            return Err("probe asks one member: give its URL".into());
        };
        Ok(Arguments {
            url: format!("{}{path}", endpoint.as_str()),
            endpoint: endpoint.clone(),
            path: if path.is_empty() { DEFAULT_PATH } else { path }.to_owned(),
            remote,
        })
    }
}

/// Splits a URL before its path. Either part may be empty.
fn split(page: &str) -> (&str, &str) {
    let host = page.find("://").map_or(0, |scheme| scheme + "://".len());
    page.split_at(page[host..].find('/').map_or(page.len(), |slash| host + slash))
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let url = &self.url;
        let result = block_on(probe(&self.remote, &self.endpoint, &self.path));
        let page = result.as_ref().map_or_else(ProbeError::page, Some);
        let mut json = json!({
            "url": url,
            "status": page.map(|page| page.status),
            "body": page.map(|page| &page.body),
        });

        match &result {
            Ok(page) => {
                console.result(&page.body, &json);
                0
            }
            Err(error) => {
                // A runtime shows this as the reason why the container is unhealthy.
                let message = format!("{url}: {}", describe(error));
                drop(writeln!(console.err, "{message}"));
                json["error"] = message.into();
                console.result("", &json);
                1
            }
        }
    }
}

/// Scripts look for the status, and for the lines of the checks that have failed.
fn describe(error: &ProbeError) -> String {
    let Some(page) = error.page() else { return error.to_string() };
    let lines: Vec<_> = page.body.trim().lines().map(without_controls).collect();
    format!("{error}\nThe page, with status {}:\n{}", page.status, lines.join("\n"))
}
