//! `/debug/pprof/`: the CPU profile and the command line. Profiles of the Go runtime answer 501.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header};
use observe::profile::Profiling;

use super::query::Query;
use super::{PLAIN, error, page};

pub(super) const PREFIX: &str = "/debug/pprof/";
const BYTES: &str = "application/octet-stream";
/// The default of Go's `net/http/pprof`.
const DEFAULT_SECONDS: u64 = 30;
const MAX_SECONDS: u64 = 600;
/// Flags whose values may hold a password.
const SECRETS: [&str; 3] = ["journal", "discovery-user", "discovery-password"];
const HIDDEN: &str = "...";

/// Go runtime profiles, each with the reason or an alternative.
const ABSENT: [(&str, &str); 9] = [
    ("allocs", "most memory holds the store: see etcd_mvcc_db_total_size_in_bytes in /metrics"),
    ("block", "there are no goroutines to block"),
    ("goroutine", "there are no goroutines"),
    ("heap", "the allocator is built without profiling; see /metrics for memory use"),
    ("mutex", "lock contention is not recorded; see /debug/pprof/profile for CPU use"),
    ("symbol", "profiles already contain their symbols"),
    ("threadcreate", "threads are named: see /proc/PID/task"),
    ("trace", "there is no Go runtime to trace; see --enable-distributed-tracing for calls"),
    ("goroutineleak", "there are no goroutines"),
];

/// Serves `/debug/pprof/<name>`.
pub(super) async fn profiles(method: &Method, name: &str, query: &Query<'_>) -> Response<Bytes> {
    match name {
        "" => page(StatusCode::OK, "text/html; charset=utf-8", index()),
        "profile" if *method == Method::GET || *method == Method::POST => profile(query).await,
        "cmdline" => {
            let args = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned());
            with_nosniff(page(StatusCode::OK, PLAIN, without_secrets(args).join("\0")))
        }
        _ => match ABSENT.iter().find(|(absent, _)| *absent == name) {
            Some((_, why)) => error(StatusCode::NOT_IMPLEMENTED, why),
            None => error(StatusCode::NOT_FOUND, "Unknown profile"),
        },
    }
}

/// The arguments of the process without secrets.
fn without_secrets(words: impl Iterator<Item = String>) -> Vec<String> {
    let mut secret_follows = false;
    let hide = |word: String| {
        if std::mem::take(&mut secret_follows) {
            return HIDDEN.to_owned();
        }
        let (flag, value) = word.split_once('=').map_or((&*word, None), |(f, v)| (f, Some(v)));
        if !SECRETS.contains(&flag.trim_start_matches('-')) {
            return word;
        }
        secret_follows = value.is_none();
        value.map_or_else(|| flag.to_owned(), |_| format!("{flag}={HIDDEN}"))
    };
    words.map(hide).collect()
}

async fn profile(query: &Query<'_>) -> Response<Bytes> {
    let seconds = query.all("seconds").next().and_then(|text| text.parse::<i64>().ok());
    let seconds = seconds.and_then(|seconds| u64::try_from(seconds).ok()).filter(|n| *n > 0);
    let seconds = seconds.unwrap_or(DEFAULT_SECONDS);
    if seconds > MAX_SECONDS {
        let words = format!("the maximum profile duration is {MAX_SECONDS} seconds");
        return error(StatusCode::BAD_REQUEST, &words);
    }
    let failed = |why: &str| {
        let words = format!("Could not enable CPU profiling: {why}");
        error(StatusCode::INTERNAL_SERVER_ERROR, &words)
    };
    // Scanning shared libraries and resolving symbols would block a runtime worker.
    let profiling = match tokio::task::spawn_blocking(Profiling::begin).await {
        Ok(Ok(profiling)) => profiling,
        Ok(Err(why)) => return failed(&why.to_string()),
        Err(why) => return failed(&why.to_string()),
    };
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    match tokio::task::spawn_blocking(move || profiling.end()).await {
        Ok(Ok(bytes)) => {
            let mut response = with_nosniff(page(StatusCode::OK, BYTES, bytes));
            let name = HeaderValue::from_static("attachment; filename=\"profile\"");
            response.headers_mut().insert(header::CONTENT_DISPOSITION, name);
            response
        }
        Ok(Err(why)) => failed(&why.to_string()),
        Err(why) => failed(&why.to_string()),
    }
}

fn with_nosniff(mut response: Response<Bytes>) -> Response<Bytes> {
    let sniff = HeaderValue::from_static("nosniff");
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, sniff);
    response
}

fn index() -> String {
    let mut text = "<html>\n<head>\n<title>/debug/pprof/</title>\n</head>\n<body>\n\
                    <a href=\"profile\">profile</a>: CPU, for ?seconds=30; to be read by \
                    <code>go tool pprof</code><br>\n\
                    <a href=\"cmdline\">cmdline</a>: the arguments of the process<br>\n\
                    <p>Go runtime profiles, not available:</p>\n"
        .to_owned();
    for (name, why) in ABSENT {
        text += &format!("{name}: {why}<br>\n");
    }
    text + "</body>\n</html>\n"
}

#[cfg(test)]
mod tests {
    #[test]
    fn passwords_are_not_shown() {
        let args =
            ["etcd", "--name=a", "--journal=x://u:p@h", "-discovery-password", "p", "--x", "y"];
        let shown = super::without_secrets(args.into_iter().map(str::to_owned));
        let want = ["etcd", "--name=a", "--journal=...", "-discovery-password", "...", "--x", "y"];
        assert_eq!(shown, want);
    }
}
