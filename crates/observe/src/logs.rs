//! Writes `tracing` events to the outputs of the log (`docs/reference/output.md`).
//!
//! Each output has its own format: etcd's JSON or console columns (`line`), or text for a person at
//! a terminal (`readable`). Times are UTC. Write errors are ignored, because they cannot be
//! reported anywhere.

mod line;
mod readable;

use std::fs::OpenOptions;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use config::{LogFormat, LogLevel, LogOutput, LogSettings};
use parking_lot::Mutex;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id};
use tracing::{Event, Level, Metadata, Span, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::{LookupSpan, Registry};

use self::line::{Line, Value};
use self::readable::Colour;
pub use self::readable::Summary;
use super::journald::{Journald, SOCKET};
use super::rotation::RotatingFile;
pub use super::timestamp::timestamp;
use super::writable::{self, MissingFolders};

/// The `target` of events that a terminal does not get, because a [`Summary`] tells it the same.
pub const SUMMARIZED: &str = "observe::summarized";

/// The `target` of the event that says why the process ends. It closes the log: other threads run
/// until the exit, and people and supervisors look for the cause in the last line.
pub const LAST: &str = "observe::last";

/// The `target` of the only spans that the log looks at.
const HOSTED: &str = "observe::hosted";
/// The name of an account's span, and of the field that names the account.
const ACCOUNT: &str = "account";

/// The span of an account's member on a host. Every line within it names the account.
///
/// What a single server logs as `info` is `debug` there, because a host starts, compacts and stops
/// a thousand members, and says itself what matters of that.
#[must_use]
pub fn account_span(name: &str) -> Span {
    // A span of the highest level is enabled whatever --log-level says.
    tracing::error_span!(target: HOSTED, parent: None, ACCOUNT, account = name)
}

/// The span of the catalogue's member. Its lines have `name` as their account and keep their level.
#[must_use]
pub fn catalogue_span(name: &str) -> Span {
    tracing::error_span!(target: HOSTED, parent: None, "catalogue", account = name)
}

/// A span in which lines name no account, for the host's own code that a member calls.
#[must_use]
pub fn host_span() -> Span {
    tracing::error_span!(target: HOSTED, parent: None, "host")
}

/// The name that a hosted member's span was made with.
struct AccountName(String);

/// Crates that log at every level. Other crates log only warnings and errors.
pub const OWN_CRATES: &[&str] = &[
    "admin",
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
    "host",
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
    "storage",
];
/// Prefixes of crates that log only with `--log-level=debug`. They warn about errors that they
/// retry or that Meridian reports itself.
const NOISY_CRATES: [&str; 2] = ["azure_", "typespec_"];

/// The `tracing` layer that formats events and writes them to all outputs.
pub struct LogLines {
    level: LogLevel,
    outputs: Arc<Mutex<Vec<Output>>>,
    /// Locked after `outputs`.
    journal: Mutex<Option<(Journald, Format)>>,
}

/// A stream or a file, and how it is written.
struct Output {
    writer: Box<dyn Write + Send>,
    format: Format,
}

#[derive(Clone, Copy)]
enum Format {
    Etcd(LogFormat),
    Readable(Colour),
}

/// The outputs of the log that a person reads. There may be none.
#[derive(Clone)]
pub struct Terminals {
    level: LogLevel,
    outputs: Arc<Mutex<Vec<Output>>>,
}

impl Terminals {
    /// Writes `summary` between the lines of the log, as if it were one of the level `info`.
    pub fn show(&self, summary: &Summary) {
        if self.level > LogLevel::Info {
            return;
        }
        for output in self.outputs.lock().iter_mut() {
            if let Format::Readable(colour) = output.format {
                output.write(&summary.text(colour));
            }
        }
    }
}

impl Format {
    /// The format of an output that is no terminal.
    fn for_programs(settings: &LogSettings) -> Self {
        Self::Etcd(settings.format.unwrap_or(LogFormat::Json))
    }

    fn text(self, line: &Line) -> String {
        match self {
            Self::Etcd(LogFormat::Json) => line.json(),
            Self::Etcd(LogFormat::Console) => line.console(),
            Self::Readable(colour) => readable::text(line, colour),
        }
    }
}

impl Output {
    fn open(output: &LogOutput, settings: &LogSettings) -> io::Result<Self> {
        let path = match output {
            LogOutput::Stderr | LogOutput::Journal => return Ok(Self::of(io::stderr(), settings)),
            LogOutput::Stdout => return Ok(Self::of(io::stdout(), settings)),
            LogOutput::File(path) => path,
        };
        let named = |error| cannot_open(path, &error);

        if let Some(rotation) = settings.rotation {
            let writer = Box::new(RotatingFile::open(path, rotation).map_err(named)?);
            return Ok(Self { writer, format: Format::for_programs(settings) });
        }
        let file = OpenOptions::new().append(true).create(true).open(path).map_err(named)?;
        Ok(Self::of(file, settings))
    }

    fn of(writer: impl Write + IsTerminal + Send + 'static, settings: &LogSettings) -> Self {
        let format = if settings.format.is_none() && writer.is_terminal() {
            Format::Readable(Colour::from_env())
        } else {
            Format::for_programs(settings)
        };
        Self { writer: Box::new(writer), format }
    }

    fn write(&mut self, text: &str) {
        drop(self.writer.write_all(text.as_bytes()).and_then(|()| self.writer.flush()));
    }
}

impl LogLines {
    /// Opens the configured outputs.
    pub fn open(settings: &LogSettings) -> io::Result<Self> {
        let mut outputs = Vec::new();
        let mut journal = None;
        for output in &settings.outputs {
            if *output == LogOutput::Journal {
                let journald = Journald::open(Path::new(SOCKET))?;
                journal = Some((journald, Format::for_programs(settings)));
            } else {
                outputs.push(Output::open(output, settings)?);
            }
        }
        let journal = Mutex::new(journal);
        Ok(Self { level: settings.level, outputs: Arc::new(Mutex::new(outputs)), journal })
    }

    /// Uses `writers`, none of which is a terminal, instead of the configured outputs.
    #[must_use]
    pub fn to(settings: &LogSettings, writers: Vec<Box<dyn Write + Send>>) -> Self {
        let format = Format::for_programs(settings);
        let outputs = writers.into_iter().map(|writer| Output { writer, format }).collect();
        Self {
            level: settings.level,
            outputs: Arc::new(Mutex::new(outputs)),
            journal: Mutex::new(None),
        }
    }

    fn terminals(&self) -> Terminals {
        Terminals { level: self.level, outputs: Arc::clone(&self.outputs) }
    }

    fn is_enabled(&self, metadata: &Metadata<'_>) -> bool {
        if metadata.is_span() {
            return metadata.target() == HOSTED;
        }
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

fn cannot_open(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("--log-outputs: open {}: {error}", path.display()))
}

/// Returns the error that [`install`] would return. Creates and writes nothing.
pub fn check(settings: &LogSettings) -> io::Result<()> {
    let folders =
        if settings.rotation.is_some() { MissingFolders::Created } else { MissingFolders::Refused };
    for output in &settings.outputs {
        match output {
            LogOutput::Stderr | LogOutput::Stdout => {}
            LogOutput::Journal => drop(Journald::open(Path::new(SOCKET))?),
            LogOutput::File(path) => {
                writable::check(path, folders).map_err(|error| cannot_open(path, &error))?;
            }
        }
    }
    Ok(())
}

/// Installs the global logger.
pub fn install(settings: &LogSettings) -> io::Result<Terminals> {
    let lines = LogLines::open(settings)?;
    let terminals = lines.terminals();
    tracing::subscriber::set_global_default(Registry::default().with(lines))
        .map_err(io::Error::other)?;
    Ok(terminals)
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for LogLines {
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

    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = Line::new(LogLevel::Info, String::new(), String::new());
        attributes.record(&mut fields);
        if let (Some(span), Some((_, Value::Text(name)))) = (context.span(id), fields.fields.pop())
        {
            span.extensions_mut().insert(AccountName(name));
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let metadata = event.metadata();
        if !self.is_enabled(metadata) {
            return;
        }
        let level = level_of(*metadata.level()).unwrap_or(LogLevel::Info);
        let mut line = Line::new(level, timestamp(SystemTime::now()), caller(metadata));
        event.record(&mut line);
        if let Some(span) = context.event_span(event)
            && let Some(AccountName(name)) = span.extensions().get()
        {
            line.fields.retain(|(field, _)| *field != ACCOUNT);
            line.fields.insert(0, (ACCOUNT, Value::Text(name.clone())));
            let is_routine = line.level == LogLevel::Info || metadata.target() == SUMMARIZED;
            if is_routine && span.name() == ACCOUNT {
                line.level = LogLevel::Debug;
            }
        }
        if line.level < self.level {
            return;
        }

        // Above `info` there are no summaries.
        let is_summarized = metadata.target() == SUMMARIZED && self.level <= LogLevel::Info;
        let mut outputs = self.outputs.lock();
        for output in outputs.iter_mut() {
            if !(is_summarized && matches!(output.format, Format::Readable(_))) {
                output.write(&output.format.text(&line));
            }
        }
        let mut journal = self.journal.lock();
        if let Some((journal, format)) = &*journal {
            journal.line(line.level, &line.caller, &format.text(&line));
        }

        // The locks are still held, so no line gets in between.
        if metadata.target() == LAST {
            outputs.clear();
            *journal = None;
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

#[cfg(test)]
#[path = "logs_tests.rs"]
mod tests;
