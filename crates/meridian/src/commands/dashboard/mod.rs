//! `meridian dashboard`: serves the page of a remote cluster on loopback.
//!
//! The browser talks to `tunnel.rs`, which admits only calls that have this run's secret
//! (`secret.rs`). A [`Link`] passes them on to a member, with the command's credentials, which the
//! browser never sees. The page itself comes from that member too. With `--admin`, `service.rs`
//! answers the calls instead, from the admin API of a service.

mod arguments;
mod browser;
mod secret;
mod service;
mod tunnel;

use std::fmt;
use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::sync::Arc;

use admin::ClientError;
use dashboard::Api;
use remote::dashboard::{Link, NoMember, Page};
use serde::Serialize;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

pub(crate) use self::arguments::DashboardFlags;
use self::arguments::{Arguments, Source};
use self::secret::Secret;
use self::service::ServiceSite;
use self::tunnel::Tunnel;
use super::contract::Job;
use super::output::Console;

/// A source of the page that has answered.
struct Connected {
    site: Arc<dyn Api>,
    /// Who has answered, for a terminal.
    name: String,
    origin: Origin,
    /// Tells when the page has moved to another member. That of a service never does.
    pages: Option<watch::Receiver<Arc<Page>>>,
}

/// The JSON of the command, which is printed before it serves.
#[derive(Serialize)]
struct Document<'a> {
    /// The address of the page, with this run's secret.
    url: &'a str,
    #[serde(flatten)]
    origin: Origin,
}

/// The name of the member or host that has answered, and the URL at which it has.
#[derive(Serialize)]
#[serde(untagged)]
enum Origin {
    Member { member: String, endpoint: String },
    Host { host: String, endpoint: String },
}

/// The reason why the command could not begin to serve.
enum StartError {
    Listen(SocketAddr, io::Error),
    NoMember(NoMember),
    NoHost(ClientError),
    /// The operating system refused something that hardly ever fails.
    System(io::Error),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listen(address, error) => write!(
                f,
                "cannot listen on {address}: {error}; leave out --port and --listen to get a free \
                 port"
            ),
            Self::NoMember(error) => error.fmt(f),
            Self::NoHost(error) => error.fmt(f),
            Self::System(error) => write!(f, "cannot start: {error}"),
        }
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let served = runtime.map_err(StartError::System).and_then(|runtime| {
            let served = runtime.block_on(self.serve(console));
            // Do not wait for blocked threads, such as a DNS lookup.
            runtime.shutdown_background();
            served
        });

        match served {
            Ok(()) => 0,
            Err(error) => {
                console.error(&error);
                1
            }
        }
    }
}

impl Arguments {
    /// Serves until SIGINT or SIGTERM. Prints nothing before a member has answered.
    async fn serve(&self, console: &mut Console<'_>) -> Result<(), StartError> {
        let cannot_listen = |error| StartError::Listen(self.listen, error);
        let listener = TcpListener::bind(self.listen).await.map_err(cannot_listen)?;
        let address = listener.local_addr().map_err(cannot_listen)?;
        let secret = Secret::generate().map_err(StartError::System)?;
        let url = secret.url(address);
        let Connected { site, name, origin, mut pages } = self.connect(secret).await?;

        // Whoever has read the address may send a signal at once, so the handlers come first.
        let mut interrupt = signal(SignalKind::interrupt()).map_err(StartError::System)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(StartError::System)?;

        announce(console, &url, &name, origin);
        let _redirect = self.open_browser(console, &url);

        let report_moves = async {
            while let Some(pages) = &mut pages
                && pages.changed().await.is_ok()
            {
                let page = Arc::clone(&pages.borrow_and_update());
                drop(writeln!(console.err, "The page now shows {page}."));
            }
            std::future::pending().await
        };
        tokio::select! {
            () = dashboard::serve_listener(listener, site) => {}
            () = report_moves => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        Ok(())
    }

    async fn connect(&self, secret: Secret) -> Result<Connected, StartError> {
        match &self.source {
            Source::Members(remote) => {
                let link = Link::open(Arc::clone(remote)).await.map_err(StartError::NoMember)?;
                let page = link.page();
                Ok(Connected {
                    name: page.to_string(),
                    origin: Origin::Member {
                        member: page.member.clone(),
                        endpoint: page.endpoint.clone(),
                    },
                    pages: Some(link.pages()),
                    site: Arc::new(Tunnel::new(link, secret)),
                })
            }
            Source::Service(admin) => {
                let connected = ServiceSite::connect(Arc::clone(admin), secret).await;
                let (site, host) = connected.map_err(StartError::NoHost)?;
                let service = match host.as_str() {
                    "" => "the service".to_owned(),
                    host => format!("the service of host {}", host.escape_debug()),
                };
                Ok(Connected {
                    name: format!("{service} at {}", admin.url()),
                    origin: Origin::Host { host, endpoint: admin.url().to_owned() },
                    pages: None,
                    site: Arc::new(site),
                })
            }
        }
    }

    /// Returns the file that leads the browser to `url`. Dropping it removes it.
    fn open_browser(&self, console: &mut Console<'_>, url: &str) -> Option<NamedTempFile> {
        let browser = self.browser.as_ref()?;
        if !io::stdout().is_terminal() {
            return None;
        }

        match browser.open(url) {
            Ok(redirect) => Some(redirect),
            Err(error) => {
                let remedy = "Open the address yourself, or name a browser in BROWSER.";
                drop(writeln!(console.err, "Cannot open a browser: {error}. {remedy}"));
                None
            }
        }
    }
}

fn announce(console: &mut Console<'_>, url: &str, name: &str, origin: Origin) {
    let text = format!(
        "Connected to {name}. Open its dashboard at\n\n  {url}\n\n\
         Keep this address to yourself. Press Ctrl-C to stop."
    );
    console.result(&text, &Document { url, origin });
    drop(console.out.flush());
}
