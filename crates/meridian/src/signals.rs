//! Signal handling. SIGTERM and SIGINT end the process within ten seconds, unless the last
//! entries are being archived by then. `main` receives them on a thread that does nothing else, so
//! a blocked member cannot delay the exit.

use std::future::pending;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::time::sleep;

/// Limit on graceful shutdown. Exiting is always safe, because acknowledged writes are durable.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(8);
/// The same during a recovery, which has no requests to finish and cannot react while it loads a
/// checkpoint.
const RECOVERY_TIMEOUT: Duration = Duration::from_millis(500);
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

/// The handlers of the process's signals.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    first: watch::Sender<Option<&'static str>>,
    is_recovering: Arc<AtomicBool>,
}

impl Signals {
    /// Installs the handlers on the current runtime.
    ///
    /// # Errors
    /// If a handler cannot be created.
    pub fn install() -> io::Result<Self> {
        for number in IGNORED.into_iter().chain(REAL_TIME) {
            // The handler stays installed after the stream is dropped.
            drop(signal(SignalKind::from_raw(number))?);
        }
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            first: watch::Sender::new(None),
            is_recovering: Arc::default(),
        })
    }

    /// A handle with which another thread waits for the first signal, while [`Signals::overdue`]
    /// runs.
    #[must_use]
    pub fn shutdown(&self) -> Shutdown {
        Shutdown { first: self.first.subscribe(), is_recovering: Arc::clone(&self.is_recovering) }
    }

    /// Passes the first signal on, then waits for a second one or for the time limit of a shutdown.
    /// Returns the reason for exiting at once.
    pub async fn overdue(mut self) -> String {
        let first = self.next().await;
        self.first.send_replace(Some(first));

        let is_recovering = Arc::clone(&self.is_recovering);
        let recovery_goes_on = async {
            sleep(RECOVERY_TIMEOUT).await;
            while !is_recovering.load(Ordering::Relaxed) {
                sleep(RECOVERY_TIMEOUT).await;
            }
        };
        let is_late = async {
            sleep(SHUTDOWN_TIMEOUT).await;
            let for_archive = server::member::archive_wait().unwrap_or_default();
            sleep(for_archive).await;
            (SHUTDOWN_TIMEOUT + for_archive).as_secs()
        };
        tokio::select! {
            second = self.next() => format!("{first}, then {second}"),
            () = recovery_goes_on => format!("{first} during the recovery"),
            seconds = is_late => {
                format!("{first}; requests or the journal were not done within {seconds} s")
            }
        }
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// A handle for awaiting the signal to shut down.
#[derive(Clone)]
pub struct Shutdown {
    first: watch::Receiver<Option<&'static str>>,
    is_recovering: Arc<AtomicBool>,
}

impl Shutdown {
    /// Lets a signal end the process without waiting for the member, until
    /// [`Shutdown::end_recovery`].
    pub fn begin_recovery(&self) {
        self.is_recovering.store(true, Ordering::Relaxed);
    }

    /// From now on the member may have requests to finish.
    pub fn end_recovery(&self) {
        self.is_recovering.store(false, Ordering::Relaxed);
    }

    /// Waits for the first SIGTERM or SIGINT and returns its name.
    pub async fn requested(&mut self) -> &'static str {
        match self.first.wait_for(Option::is_some).await.map(|name| *name) {
            Ok(Some(name)) => name,
            _ => pending().await,
        }
    }
}
