//! Opens the progress report of a command, and its page for a browser.

use std::io;

use config::Listen;
use dashboard::CommandPage;
use observe::jobs::Jobs;
use observe::progress::Lines;

use super::contract::UsageError;

/// The flag of a long command that shows its progress in a browser.
#[derive(clap::Args)]
pub(super) struct ProgressFlags {
    /// Also show the progress at this loopback http:// URL
    #[arg(long, value_name = "URL", hide_short_help = true, global = true)]
    listen_dashboard_urls: Option<String>,
}

impl ProgressFlags {
    /// The listeners of the progress page.
    pub(super) fn resolve(&self) -> Result<Vec<Listen>, UsageError> {
        let Some(urls) = &self.listen_dashboard_urls else { return Ok(Vec::new()) };
        let listeners = config::command_dashboard(urls);
        listeners.map_err(|why| format!("--listen-dashboard-urls: {why}").into())
    }
}

/// Reports to `out`, which stands for standard error, and serves the progress at `dashboard`.
pub(super) fn open<'a>(
    command: &'static str,
    out: &'a mut dyn io::Write,
    dashboard: &[Listen],
) -> Result<Lines<'a>, String> {
    let jobs = Jobs::default();
    let page = (!dashboard.is_empty()).then(|| CommandPage::start(command, dashboard, &jobs));
    let page = page.transpose().map_err(|error| error.to_string())?;

    let mut lines = Lines::new(out, jobs, page);
    for listen in dashboard {
        lines.say(&format!("progress is shown at {}", listen.url));
    }
    Ok(lines)
}
