//! Signal handling. SIGTERM and SIGINT end the process within ten seconds. A dedicated thread
//! receives them, so a blocked server cannot delay the exit.

use std::future::pending;
use std::io;
use std::ops::RangeInclusive;
use std::process::exit;
use std::thread;
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Limit on graceful shutdown. Exiting is always safe, because acknowledged writes are durable.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(8);
/// Limit on writing the last log line, which blocks on a suspended terminal.
const LOG_TIMEOUT: Duration = Duration::from_secs(1);
/// Signals that terminate by default but must not stop a server. Log rotation scripts send some.
const IGNORED: [i32; 10] = [
    1,  // SIGHUP: unlike etcd, Meridian survives a closed terminal
    10, // SIGUSR1
    12, // SIGUSR2
    14, // SIGALRM
    24, // SIGXCPU
    25, // SIGXFSZ
    26, // SIGVTALRM
    27, // SIGPROF
    29, // SIGIO
    30, // SIGPWR
];
/// etcd also ignores all real-time signals but the first.
const REAL_TIME: RangeInclusive<i32> = 35..=64;

/// A handle for awaiting the shutdown signal.
#[derive(Clone)]
pub struct Signals {
    first: watch::Receiver<Option<&'static str>>,
}

impl Signals {
    /// Installs the handlers and starts the signal thread.
    ///
    /// # Errors
    /// If a handler or the thread cannot be created.
    pub fn install() -> io::Result<Self> {
        let (sender, first) = watch::channel(None);
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let signals = {
            let _inside = runtime.enter();
            for number in IGNORED.into_iter().chain(REAL_TIME) {
                // The handler stays installed after the stream is dropped.
                drop(signal(SignalKind::from_raw(number))?);
            }
            ShutdownSignals {
                terminate: signal(SignalKind::terminate())?,
                interrupt: signal(SignalKind::interrupt())?,
            }
        };
        let thread = thread::Builder::new().name("signals".to_owned());
        thread.spawn(move || runtime.block_on(signals.enforce_shutdown(&sender)))?;
        Ok(Self { first })
    }

    /// Waits for the first SIGTERM or SIGINT and returns its name.
    pub async fn shutdown(&mut self) -> &'static str {
        match self.first.wait_for(Option::is_some).await.map(|name| *name) {
            Ok(Some(name)) => name,
            _ => pending().await,
        }
    }
}

struct ShutdownSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl ShutdownSignals {
    async fn next(&mut self) -> &'static str {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }

    /// Forwards the first signal, then exits on a second signal or the shutdown timeout.
    async fn enforce_shutdown(mut self, sender: &watch::Sender<Option<&'static str>>) {
        let first = self.next().await;
        sender.send_replace(Some(first));
        let reason = tokio::select! {
            second = self.next() => format!("{first}, then {second}"),
            () = sleep(SHUTDOWN_TIMEOUT) => {
                format!("{first}; requests or the journal were not done within {} s", SHUTDOWN_TIMEOUT.as_secs())
            }
        };
        let line = tokio::task::spawn_blocking(move || tracing::warn!(reason, "stopped"));
        drop(timeout(LOG_TIMEOUT, line).await);
        exit(0);
    }
}
