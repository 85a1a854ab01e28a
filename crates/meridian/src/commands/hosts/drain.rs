//! Takes a host out of service and back: `meridian host drain`, `undrain` and `forget`.

use std::thread::sleep;
use std::time::{Duration, Instant};

use account::Presence;
use admin::model::{HostList, HostView};
use admin::{AdminClient, Request};
use basics::{counted, without_controls};

use crate::commands::admin_flags::time_limit;
use crate::commands::admin_task::Task;
use crate::commands::contract::UsageError;
use crate::commands::output::Console;

const DRAIN_EXAMPLES: &str = "\
Examples:
  meridian host drain host-1
  meridian host drain host-1 --timeout 30m";
const UNDRAIN_EXAMPLES: &str = "\
Examples:
  meridian host undrain host-1";
const FORGET_EXAMPLES: &str = "\
Examples:
  meridian host forget host-1";

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The shortest time between two lines of progress.
const LINE_INTERVAL: Duration = Duration::from_secs(1);

/// Move all accounts off a host, and wait until done
///
/// The accounts serve throughout. The drain is refused if an account has no other host to go to.
/// The host stays drained, also after a restart, until "host undrain"; it still forwards the
/// clients that connect to it.
#[derive(clap::Args)]
#[command(after_help = DRAIN_EXAMPLES)]
pub(super) struct DrainFlags {
    /// The host's --name
    #[arg(value_parser = host_name)]
    name: String,

    /// How long to wait; the drain goes on after it
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    timeout: String,
}

/// Let a drained host take accounts again
#[derive(clap::Args, Debug)]
#[command(after_help = UNDRAIN_EXAMPLES)]
pub(super) struct Undrain {
    /// The host's --name
    #[arg(value_parser = host_name)]
    name: String,
}

/// Take a host off the list once it is gone
///
/// Its address then leaves the endpoints of the accounts. If it starts again, it joins as a new
/// host. Forgetting the last host of an earlier release lets the service's level rise, unless
/// another host has --hold-level. After that, the earlier release cannot start on the service.
#[derive(clap::Args, Debug)]
#[command(after_help = FORGET_EXAMPLES)]
pub(super) struct Forget {
    /// The host's --name
    #[arg(value_parser = host_name)]
    name: String,
}

/// What `meridian host drain` is asked to do.
#[derive(Debug)]
pub(super) struct Drain {
    name: String,
    timeout: Duration,
}

/// The rule of `--name`, by which a name needs no escaping in a path.
fn host_name(text: &str) -> Result<String, &'static str> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    if text.is_empty() || !text.chars().all(is_allowed) {
        return Err("give a name that 'meridian host list' shows");
    }
    Ok(text.to_owned())
}

impl DrainFlags {
    pub(super) fn resolve(self) -> Result<Drain, UsageError> {
        Ok(Drain { name: self.name, timeout: time_limit("--timeout", &self.timeout)? })
    }
}

impl Task for Drain {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let mut list: HostList = admin.call(Request::post(format!("/v1/hosts/{name}/drain")))?;

        let begun = Instant::now();
        let mut last_line: Option<(String, Instant)> = None;
        loop {
            let host = list.hosts.iter().find(|host| host.name == *name);
            let host = host.ok_or_else(|| format!("the host {name} was forgotten meanwhile"))?;
            let Some(left) = what_is_left(host)? else {
                console.result(&format!("The host {name} is drained and empty."), &host);
                return Ok(());
            };
            if begun.elapsed() >= self.timeout {
                return Err(format!(
                    "the host {name} is not empty yet: {left}; the drain goes on, so run the \
                     command again to wait longer"
                ));
            }

            let is_news =
                |(line, at): &(String, Instant)| *line != left && at.elapsed() >= LINE_INTERVAL;
            if last_line.as_ref().is_none_or(is_news) {
                drop(writeln!(console.err, "draining {name}: {left}"));
                last_line = Some((left, Instant::now()));
            }
            sleep(POLL_INTERVAL);
            list = admin.call(Request::get("/v1/hosts"))?;
        }
    }
}

/// `None` if the host is empty, and an error if it will not become so.
fn what_is_left(host: &HostView) -> Result<Option<String>, String> {
    let name = &host.name;
    if !host.is_drained {
        return Err(format!("the host {name} was undrained meanwhile"));
    }
    if host.placed > 0 {
        return Err(format!(
            "no other host can take {} of {name} any more: start or undrain one, and the drain \
             goes on",
            counted(host.placed, "account")
        ));
    }

    Ok(match host.loaded {
        _ if host.presence == Presence::Down => None,
        Some(0) => None,
        Some(loaded) => Some(format!("{} to move", counted(loaded, "account"))),
        None => Some(without_controls(host.silence.as_deref().unwrap_or("it does not answer"))),
    })
}

impl Task for Undrain {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let list: HostList = admin.call(Request::post(format!("/v1/hosts/{name}/undrain")))?;
        let host = list.hosts.iter().find(|host| host.name == *name);
        console.result(&format!("The host {name} takes its share of accounts again."), &host);
        Ok(())
    }
}

impl Task for Forget {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let list: HostList = admin.call(Request::delete(format!("/v1/hosts/{name}")))?;
        console.result(&format!("Forgot the host {name}."), &list);
        Ok(())
    }
}
