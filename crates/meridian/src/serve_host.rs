//! Runs `meridian host`: a host and its admin API, until a signal or a failure stops them.

use std::pin::pin;
use std::process::ExitCode;

use admin::Admin;
use config::{Config, HostSettings, Listen, Notice, Url};
use host::Running;
use observe::logs::{SUMMARIZED, Terminals};
use observe::supervisor::Supervisor;
use server::announce::{self, Origin};
use server::member::MemberError;

use crate::process::{self, Program};
use crate::signals::Shutdown;
use crate::{allocator, serve, summary};

/// Runs a host, and returns the exit code of the process.
pub fn serve_host(settings: Box<HostSettings>, notices: Vec<Notice>) -> ExitCode {
    process::supervise(HostProgram(settings), notices)
}

struct HostProgram(Box<HostSettings>);

impl Program for HostProgram {
    fn config(&self) -> &Config {
        &self.0.member
    }

    fn way_back(&self) -> String {
        server::start::way_back(&self.0.member, Some(&self.0))
    }

    fn announce(&self, terminals: &Terminals) {
        log_settings(&self.0);
        terminals.show(&summary::of_host_settings(&self.0));
    }

    async fn run(
        &self,
        terminals: &Terminals,
        mut shutdown: Shutdown,
    ) -> Result<&'static str, MemberError> {
        let admin = Admin::bind(&self.0)?;
        let mut listening = pin!(admin.listen());
        let running = tokio::select! {
            running = Running::start(HostSettings::clone(&self.0)) => running?,
            // The start can wait a long time for the database.
            signal = shutdown.requested() => return Ok(signal),
            never = &mut listening => match never {},
        };

        let supervisor = Supervisor::from_env();
        let stop = async {
            let signal = shutdown.requested().await;
            // The catalogue's member polls this future, and the line is not about that member.
            tracing::info!(parent: None, signal, "received signal; shutting down");
            supervisor.stopping();
            signal
        };
        tokio::select! {
            ended = running.run(stop, allocator::release_freed_memory) => {
                ended.map_err(|error| running.site().explain_for_catalogue(error))
            }
            never = listening => match never {},
            never = admin.run(&running) => match never {},
            never = announce_readiness(&running, terminals, &supervisor) => match never {},
        }
    }
}

async fn announce_readiness(
    running: &Running,
    terminals: &Terminals,
    supervisor: &Supervisor,
) -> ! {
    let origin = running.ready().await;
    let settings = running.settings();
    let contents = running.host().catalogue().contents();

    let service = &settings.service;
    let hosts = contents.hosts.len();
    let accounts = contents.accounts().len();
    match origin {
        // This is a warning, because a volume that is not mounted or a mistyped --service leaves no
        // other trace.
        Origin::Created => tracing::warn!(target: SUMMARIZED, service, "created a new service"),
        Origin::Joined => {
            tracing::info!(target: SUMMARIZED, service, hosts, accounts, "joined the service");
        }
        Origin::Resumed => {
            tracing::info!(target: SUMMARIZED, service, hosts, accounts, "resumed the service");
        }
    }
    for listen in &settings.member.listen_client_urls {
        tracing::info!(address = listen.url.as_str(), "ready to serve client requests");
    }

    terminals.show(&summary::of_service(settings, origin, &contents));
    supervisor.ready(&serve::addresses(&settings.member));
    std::future::pending().await
}

fn log_settings(settings: &HostSettings) {
    let config = &settings.member;
    let joined = |urls: &[Url]| urls.iter().map(Url::as_str).collect::<Vec<_>>().join(",");
    let listed = |listeners: &[Listen]| {
        joined(&listeners.iter().map(|listen| listen.url.clone()).collect::<Vec<_>>())
    };
    // A host with file journals opens no port for other hosts.
    let is_shared = config.journal.is_shared();
    let archive = config.archive.as_ref().map(|archive| archive.url.to_string());
    let encryption = config.flags.encryption_config.as_ref().map(|path| path.display().to_string());

    tracing::info!(
        target: SUMMARIZED,
        {
            "meridian-version" = announce::VERSION,
            name = config.flags.name,
            service = settings.service,
            domain = settings.domain,
            region = config.region,
            "data-dir" = %announce::data_dir(config).display(),
            journal = %config.journal,
            archive,
            "encryption-config" = encryption,
            "listen-client-urls" = listed(&config.listen_client_urls),
            "advertise-client-urls" = joined(&config.flags.advertise_client_urls),
            "listen-peer-urls" = is_shared.then(|| listed(&config.listen_peer_urls)),
            "initial-advertise-peer-urls" =
                is_shared.then(|| joined(&config.initial_advertise_peer_urls)),
            "listen-admin-urls" = listed(&settings.listen_admin_urls),
            "listen-metrics-urls" = listed(&config.listen_metrics_urls),
        },
        "starting a host"
    );
}
