//! Formats `tracing` events like etcd's log: one JSON object per line (`level`, `ts`, `caller`,
//! `msg`, then the fields), or console columns. Times are UTC. Write errors are ignored, because
//! they cannot be reported anywhere.

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use config::{LogFormat, LogLevel, LogOutput, LogSettings, Rotation};
use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::Registry;

use super::journald::{Journald, SOCKET};
use super::rotation::RotatingFile;
pub use super::timestamp::timestamp;

/// The field that raises an error event to a higher etcd level: `severity = "fatal"`.
const SEVERITY: &str = "severity";

/// Crates that log at every level. Other crates log only warnings and errors.
pub const OWN_CRATES: &[&str] = &[
    "audit",
    "backup",
    "config",
    "cosmos_journal",
    "dashboard",
    "diagnosis",
    "encryption",
    "engine",
    "gateway",
    "grpc",
    "journal",
    "meridian",
    "object_journal",
    "observe",
    "offline",
    "peers",
    "postgres_journal",
    "security",
    "server",
    "services",
    "state",
];
/// Prefixes of crates that log only with `--log-level=debug`. They warn about errors that they
/// retry or that Meridian reports itself.
const NOISY_CRATES: [&str; 2] = ["azure_", "typespec_"];

/// The `tracing` layer that formats events and writes them to all outputs.
pub struct LogLines {
    level: LogLevel,
    format: LogFormat,
    writers: Mutex<Vec<Box<dyn Write + Send>>>,
    journal: Option<Journald>,
}

impl LogLines {
    /// Opens the configured outputs.
    pub fn open(settings: &LogSettings) -> io::Result<Self> {
        let (journals, writers): (Vec<_>, Vec<_>) =
            settings.outputs.iter().partition(|output| **output == LogOutput::Journal);
        let writers = writers.into_iter().map(|output| open_output(output, settings.rotation));
        let writers = writers.collect::<io::Result<Vec<_>>>()?;
        let journal = journals.first().map(|_| Journald::open(Path::new(SOCKET))).transpose()?;
        Ok(Self { journal, ..Self::to(settings, writers) })
    }

    /// Uses `writers` instead of the configured outputs.
    #[must_use]
    pub fn to(settings: &LogSettings, writers: Vec<Box<dyn Write + Send>>) -> Self {
        let writers = Mutex::new(writers);
        Self { level: settings.level, format: settings.format, writers, journal: None }
    }

    fn is_enabled(&self, metadata: &Metadata<'_>) -> bool {
        let Some(level) = level_of(*metadata.level()) else { return false };
        let origin = metadata.target().split("::").next().unwrap_or("");
        let quiet = NOISY_CRATES.iter().any(|name| origin.starts_with(name));
        if quiet && self.level > LogLevel::Debug {
            return false;
        }
        // Error events always pass here, because their `severity` field may raise the level.
        let passes_level = level >= self.level || level == LogLevel::Error;
        metadata.is_event()
            && passes_level
            && (level >= LogLevel::Warn || OWN_CRATES.contains(&origin))
    }
}

/// Installs the global logger.
pub fn install(settings: &LogSettings) -> io::Result<()> {
    let subscriber = Registry::default().with(LogLines::open(settings)?);
    tracing::subscriber::set_global_default(subscriber).map_err(io::Error::other)
}

fn open_output(
    output: &LogOutput,
    rotation: Option<Rotation>,
) -> io::Result<Box<dyn Write + Send>> {
    let path = match output {
        LogOutput::Stderr | LogOutput::Journal => return Ok(Box::new(io::stderr())),
        LogOutput::Stdout => return Ok(Box::new(io::stdout())),
        LogOutput::File(path) => path,
    };
    let named = |e: io::Error| {
        io::Error::new(e.kind(), format!("--log-outputs: open {}: {e}", path.display()))
    };
    Ok(match rotation {
        Some(rotation) => Box::new(RotatingFile::open(path, rotation).map_err(named)?),
        None => {
            let opened: io::Result<File> = OpenOptions::new().append(true).create(true).open(path);
            Box::new(opened.map_err(named)?)
        }
    })
}

impl<S: Subscriber> Layer<S> for LogLines {
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        self.is_enabled(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(match self.level {
            LogLevel::Debug => LevelFilter::DEBUG,
            LogLevel::Info => LevelFilter::INFO,
            LogLevel::Warn => LevelFilter::WARN,
            _ => LevelFilter::ERROR,
        })
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        if !self.is_enabled(metadata) {
            return;
        }
        let mut line = Line::default();
        event.record(&mut line);
        let level = line.severity.or(level_of(*metadata.level())).unwrap_or(LogLevel::Info);
        if level < self.level {
            return;
        }
        let caller = caller(metadata);
        let time = timestamp(SystemTime::now());
        let text = match self.format {
            LogFormat::Json => line.json(level, &time, &caller),
            LogFormat::Console => line.console(level, &time, &caller),
        };
        for writer in self.writers.lock().iter_mut() {
            writer.write_all(text.as_bytes()).and_then(|()| writer.flush()).unwrap_or(());
        }
        if let Some(journal) = &self.journal {
            journal.line(level, &caller, &text);
        }
    }
}

fn level_of(level: Level) -> Option<LogLevel> {
    Some(match level {
        Level::ERROR => LogLevel::Error,
        Level::WARN => LogLevel::Warn,
        Level::INFO => LogLevel::Info,
        Level::DEBUG => LogLevel::Debug,
        Level::TRACE => return None,
    })
}

/// `folder/file.rs:12`, as etcd shortens it. The folder of a file at the top of a crate is the
/// crate's, because `src` would say nothing.
fn caller(metadata: &Metadata<'_>) -> String {
    let file = metadata.file().unwrap_or("unknown").replace('\\', "/").replace("/src/", "/");
    let short = file.rmatch_indices('/').nth(1).map_or(file.as_str(), |(at, _)| &file[at + 1..]);
    format!("{short}:{}", metadata.line().unwrap_or(0))
}

/// An event's message and its JSON-encoded fields.
#[derive(Default)]
struct Line {
    message: String,
    fields: Vec<(&'static str, String)>,
    severity: Option<LogLevel>,
}

impl Line {
    fn json(&self, level: LogLevel, time: &str, caller: &str) -> String {
        let mut out = format!("{{\"level\":\"{}\",\"ts\":\"{time}\",\"caller\":", level.name());
        quote(&mut out, caller);
        out.push_str(",\"msg\":");
        quote(&mut out, &self.message);
        for (name, value) in &self.fields {
            out.push(',');
            quote(&mut out, name);
            out.push(':');
            out.push_str(value);
        }
        out.push_str("}\n");
        out
    }

    fn console(&self, level: LogLevel, time: &str, caller: &str) -> String {
        let message = self.message.replace('\n', "\\n");
        let mut out = format!("{time}\t{}\t{caller}\t{message}", level.name());
        let mut opening = "\t{";
        for (name, value) in &self.fields {
            out.push_str(opening);
            quote(&mut out, name);
            out.push_str(": ");
            out.push_str(value);
            opening = ", ";
        }
        out.push_str(if self.fields.is_empty() { "\n" } else { "}\n" });
        out
    }

    fn add(&mut self, field: &Field, value: String) {
        self.fields.push((field.name(), value));
    }

    fn add_text(&mut self, field: &Field, text: &str) {
        match field.name() {
            "message" => text.clone_into(&mut self.message),
            SEVERITY => self.severity = LogLevel::parse(text),
            _ => {
                let mut value = String::new();
                quote(&mut value, text);
                self.add(field, value);
            }
        }
    }
}

impl Visit for Line {
    fn record_f64(&mut self, field: &Field, value: f64) {
        let text = if value.is_finite() { value.to_string() } else { format!("\"{value}\"") };
        self.add(field, text);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value.to_string());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value.to_string());
    }

    fn record_i128(&mut self, field: &Field, value: i128) {
        self.add(field, value.to_string());
    }

    fn record_u128(&mut self, field: &Field, value: u128) {
        self.add(field, value.to_string());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value.to_string());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add_text(field, value);
    }

    fn record_error(&mut self, field: &Field, value: &(dyn std::error::Error + 'static)) {
        self.add_text(field, &value.to_string());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add_text(field, &format!("{value:?}"));
    }
}

/// Appends `text` as a JSON string.
fn quote(out: &mut String, text: &str) {
    out.push_str(&serde_json::Value::from(text).to_string());
}

#[cfg(test)]
#[path = "logs_tests.rs"]
mod tests;
