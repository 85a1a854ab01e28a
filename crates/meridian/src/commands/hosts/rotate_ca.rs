//! `meridian host rotate-ca`: replaces the CA by which clients verify the hosts.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use admin::model::{Authority, RotationRequest, RotationStep};
use admin::{AdminClient, Request};
use clap::ValueHint;
use tempfile::NamedTempFile;

use crate::commands::admin_task::Task;
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian host rotate-ca begin --out ca.crt
  meridian host rotate-ca switch
  meridian host rotate-ca finish";

/// Replace the CA of the hosts' certificates
///
/// Run "begin", and give every client the new ca.crt, which contains both CAs. Then run "switch",
/// after which the new CA signs the certificates, and "finish", which removes the old CA. Before
/// "finish", "cancel" returns to the old CA. Without a step, the command shows the state of the
/// rotation.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct RotateCa {
    /// The next step
    #[arg(value_parser = ["begin", "switch", "finish", "cancel"])]
    step: Option<String>,

    /// Write the CAs that clients must trust to this file
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    out: Option<PathBuf>,
}

impl Task for RotateCa {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        if let Some(path) = &self.out {
            check_replaceable(path)?;
        }
        let request = match &self.step {
            Some(step) => {
                let step =
                    serde_json::from_value(step.as_str().into()).expect("clap has checked it");
                Request::post("/v1/authority").json(&RotationRequest { step })
            }
            None => Request::get("/v1/authority"),
        };
        let authority: Authority = admin.call(request)?;
        if let Some(path) = &self.out {
            write(path, &authority.ca).map_err(|error| {
                format!("the step is taken, but {} cannot be written: {error}", path.display())
            })?;
        }

        let command = |step| format!("meridian host rotate-ca {step}{}", admin.flags());
        let text = match authority.rotation {
            Some(RotationStep::Begin) if authority.is_internal => format!(
                "The hosts trust a second CA. Clients see your --cert-file, and need nothing. \
                 Run:\n\n  {}",
                command("switch")
            ),
            Some(RotationStep::Begin) => format!(
                "The hosts trust a second CA. Give every client the ca.crt that --out or `account \
                 credentials` now\nwrites, and restart those that read it only once. Then \
                 run:\n\n  {}",
                command("switch")
            ),
            Some(_) => format!(
                "The new CA signs. A client that does not trust it fails when it next connects, \
                 and `cancel` helps\nthen. Once all have connected again, run:\n\n  {}",
                command("finish")
            ),
            None => "The service has one CA, and no rotation is under way.".to_owned(),
        };
        console.result(&text, &authority);
        Ok(())
    }
}

/// The file may be a cluster's own `ca.crt`.
fn check_replaceable(path: &Path) -> Result<(), String> {
    let Ok(text) = fs::read(path) else { return Ok(()) };
    let certificates = tls::certificates(&text).unwrap_or_default().all;
    let is_ours = |der: &[u8]| {
        let name = tls::Certificate::parse(der).ok().and_then(|it| it.subject().common_name());
        name.is_some_and(|name| name.starts_with(account::authority::SERVICE_PREFIX))
    };
    if text.is_empty() || !certificates.is_empty() && certificates.iter().all(|it| is_ours(it)) {
        return Ok(());
    }
    Err(format!(
        "{} exists, and has more than CAs of a service: give another --out",
        path.display()
    ))
}

/// A client that reads the file meanwhile gets the old one or the new.
fn write(path: &Path, text: &str) -> io::Result<()> {
    let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let mut file = NamedTempFile::new_in(folder.unwrap_or(Path::new(".")))?;
    file.write_all(text.as_bytes())?;
    file.as_file().set_permissions(Permissions::from_mode(0o644))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}
