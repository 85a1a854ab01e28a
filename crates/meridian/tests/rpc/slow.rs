//! Requests slower than `--warning-apply-duration` are logged in etcd's format and counted.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use config::LogSettings;
use grpc::Settings;
use observe::logs::LogLines;
use observe::metrics::Settings as MetricsSettings;
use parking_lot::Mutex;
use serde_json::Value;
use server::http::Access;
use services::Services;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::Registry;

use super::support::{Server, everything};

#[derive(Clone, Default)]
struct LogBuffer(Arc<Mutex<Vec<u8>>>);

impl Write for LogBuffer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Runs a put and a list. Returns the slow-request log lines and the metrics.
async fn slow_log(warn_apply_after: Duration) -> (Vec<Value>, String) {
    let buffer = LogBuffer::default();
    let lines = LogLines::to(&LogSettings::default(), vec![Box::new(buffer.clone())]);
    let _guard = crate::capture::logs(Registry::default().with(lines));
    let measured = MetricsSettings { warn_apply_after, ..MetricsSettings::default() };
    let metrics = Services::metrics(measured);
    let server = Server::set(Settings::default(), metrics, Access::default()).await;
    let mut client = server.client().await;
    client.put("key", "value").await;
    client.range(everything()).await.unwrap();
    let page = server.http("GET /metrics").await;
    let text = String::from_utf8(buffer.0.lock().clone()).unwrap();
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    (lines.filter(|line| line["msg"] == "apply request took too long").collect(), page)
}

#[tokio::test]
async fn slow_requests_are_logged() {
    let (lines, page) = slow_log(Duration::ZERO).await;
    let [put, list] = &lines[..] else { panic!("{lines:?}") };
    for (line, prefix) in [(put, ""), (list, "read-only range ")] {
        assert_eq!((&line["level"], &line["prefix"]), (&"warn".into(), &prefix.into()));
        assert_eq!(line["expected-duration"], "0s");
        assert!(line["took"].as_str().unwrap().ends_with('s'), "{line}");
    }
    assert_eq!(put["request"], "put:<key:\"key\" value_size:5 >");
    assert_eq!(list["request"], "key:\"\\x00\" range_end:\"\\x00\"");
    assert!(list["response"].as_str().unwrap().starts_with("range_response_count:1 size:"));
    assert!(page.contains("\netcd_server_slow_apply_total 2\n"));
}

#[test]
fn a_statement_that_another_test_reaches_first_is_still_captured() {
    let log = || tracing::warn!("logged twice");
    let buffer = LogBuffer::default();
    let lines = LogLines::to(&LogSettings::default(), vec![Box::new(buffer.clone())]);
    let _guard = crate::capture::logs(Registry::default().with(lines));

    std::thread::spawn(log).join().unwrap();
    log();

    let text = String::from_utf8(buffer.0.lock().clone()).unwrap();
    assert_eq!(text.matches("logged twice").count(), 1, "{text}");
}

#[tokio::test]
async fn fast_requests_are_not_logged() {
    let (lines, page) = slow_log(Duration::from_secs(3600)).await;
    assert!(lines.is_empty(), "{lines:?}");
    assert!(page.contains("\netcd_server_slow_apply_total 0\n"));
}
