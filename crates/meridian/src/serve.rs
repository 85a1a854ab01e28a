//! Runs a single server: one member, until a signal or a failure stops it.

use std::process::ExitCode;
use std::sync::{Arc, OnceLock};

use config::{Config, Notice};
use observe::logs::Terminals;
use observe::supervisor::Supervisor;
use server::member::{Member, MemberError, Stopped};
use server::start::{Kept, after_moves, start_keeping};

use crate::process::{self, Program};
use crate::signals::Shutdown;
use crate::summary;

const IS_CATALOGUE: &str = "this store is the catalogue of a service, and a plain server would \
                            give its private keys to any client: start `meridian host` instead";

/// Runs a member, and returns the exit code of the process.
pub fn serve(flags: Box<Config>, mut notices: Vec<Notice>) -> ExitCode {
    let config = Box::new(as_moved(&flags));
    if config.journal.is_shared() {
        notices.retain(|notice| notice.text != config::NO_EFFECT_ON_A_FILE);
    }
    process::supervise(SingleServer { flags, config, refused_at: OnceLock::new() }, notices)
}

/// The start reports an error in the record of moves, once there is a log.
fn as_moved(flags: &Config) -> Config {
    after_moves(flags).unwrap_or_else(|_| flags.clone())
}

struct SingleServer {
    flags: Box<Config>,
    /// With the journal that the store had when the process began.
    config: Box<Config>,
    /// With the journal that has refused the start, if the data directory records another.
    refused_at: OnceLock<Config>,
}

impl Program for SingleServer {
    fn config(&self) -> &Config {
        &self.config
    }

    fn way_back(&self) -> String {
        server::start::way_back(self.refused_at.get().unwrap_or(&as_moved(&self.flags)), None)
    }

    fn announce(&self, terminals: &Terminals) {
        server::announce::log_settings(&self.config);
        terminals.show(&summary::of_settings(&self.config));
    }

    async fn run(
        &self,
        terminals: &Terminals,
        shutdown: Shutdown,
    ) -> Result<&'static str, MemberError> {
        let mut kept = Kept::default();
        let ended = run_until_stopped(&self.config, &mut kept, terminals, shutdown).await;
        if let Some(config) = kept.refused_at {
            self.refused_at.get_or_init(|| config);
        }
        ended
    }
}

/// Runs the member, and starts it again whenever the journal was trimmed past it. Returns the
/// reason for the stop.
async fn run_until_stopped(
    config: &Config,
    kept: &mut Kept,
    terminals: &Terminals,
    mut shutdown: Shutdown,
) -> Result<&'static str, MemberError> {
    loop {
        let notified = shutdown.clone();
        let on_recovery = move || notified.begin_recovery();
        let member = tokio::select! {
            member = start_keeping(config, kept, on_recovery) => member?,
            // The start can wait a long time for the database.
            signal = shutdown.requested() => return Ok(signal),
        };
        shutdown.end_recovery();
        if host::is_catalogue(&member.engine().view()) {
            return Err(MemberError::refused(IS_CATALOGUE));
        }

        match run_supervised(member, config, terminals, &mut shutdown).await? {
            Stopped::Requested(signal) => return Ok(signal),
            Stopped::Removed => return Ok("removed from the cluster"),
            Stopped::Overtaken => {
                tracing::warn!("restarting from a checkpoint")
            }
        }
    }
}

/// Runs a member, and tells the log and systemd when it serves and when it stops.
async fn run_supervised(
    mut member: Member,
    config: &Config,
    terminals: &Terminals,
    shutdown: &mut Shutdown,
) -> Result<Stopped, MemberError> {
    // Scripts wait for this line and then probe. They must not be told that the member is starting.
    member.end_start();
    for listen in &config.listen_client_urls {
        tracing::info!(address = listen.url.as_str(), "ready to serve client requests");
    }
    if let Some(arrival) = member.arrival() {
        terminals.show(&summary::of_arrival(config, arrival, member.engine()));
    }

    let supervisor = Arc::new(Supervisor::from_env());
    let notified = Arc::clone(&supervisor);
    member.on_stopping(move || notified.stopping());
    let stop = async {
        supervisor.ready(&addresses(config));
        let signal = shutdown.requested().await;
        tracing::info!(signal, "received signal; shutting down");
        signal
    };
    member.run(stop).await
}

/// The client URLs, as systemd shows them.
pub(crate) fn addresses(config: &Config) -> String {
    let urls = config.listen_client_urls.iter().map(|listen| listen.url.as_str());
    urls.collect::<Vec<_>>().join(" ")
}
