//! `meridian account revoke`: shuts out one certificate, or many that the service has issued.

use std::path::PathBuf;

use account::{Clients, Name, Serial};
use admin::document::certificates_in;
use admin::model::{AccountView, Issued, Revocation};
use admin::{AdminClient, Request};
use clap::ValueHint;

use crate::commands::admin_task::{Task, warn};
use crate::commands::consent::{Consent, Declined, Unattended};
use crate::commands::contract::UsageError;
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account revoke shop --certificate anna/client.crt
  meridian account revoke shop --old
  meridian account revoke shop --all";

/// Stop trusting one certificate, or many
///
/// Connections that use a revoked certificate are closed. --old and --all revoke only certificates
/// that "account credentials" has issued. They do not affect your own certificates, which the
/// account's document admits.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Revoke {
    /// The account
    name: Name,

    /// This one, whoever has issued it
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    certificate: Option<PathBuf>,

    /// The issued certificate with this serial, from a host's log
    #[arg(long, value_name = "HEX")]
    serial: Option<Serial>,

    /// Those from before "credentials --rotate"
    #[arg(long)]
    old: bool,

    /// Every one so far
    #[arg(long)]
    all: bool,

    /// Do not ask on a terminal
    #[arg(long)]
    yes: bool,
}

impl Revoke {
    pub(super) fn checked(self) -> Result<Self, UsageError> {
        let choices = [self.certificate.is_some(), self.serial.is_some(), self.old, self.all];
        if choices.into_iter().filter(|is_given| *is_given).count() != 1 {
            let why = "give either --old, which ends a rotation, or --all, or for a single \
                       certificate --certificate or --serial";
            return Err(why.into());
        }
        Ok(self)
    }
}

impl Task for Revoke {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let revocation = Revocation {
            issued: self.all.then_some(Issued::All).or(self.old.then_some(Issued::Old)),
            serial: self.serial.as_ref().map(Serial::to_string),
            certificate: self
                .certificate
                .as_deref()
                .map(certificates_in)
                .transpose()
                .map_err(|why| why.problem)?,
        };
        let question = format!("Revoke for {name}? That cannot be undone.");
        let consent = Consent::of(self.yes, Unattended::Proceeds);
        consent.confirm(console.narration(), &question).map_err(Declined::unchanged)?;

        let request = Request::post(format!("/v1/accounts/{name}/revoke"));
        let view: AccountView = admin.call(request.json(&revocation))?;
        warn(console, &view.warnings);

        let Some(issued) = revocation.issued else {
            // OpenSSL marks many a client's certificate as a CA, so the service cannot refuse it.
            if revocation.certificate.as_deref().is_some_and(is_ca) {
                let warning = "that certificate is marked as a CA. Any that it has signed are \
                               still trusted: revoke each, or narrow clients.ca or clients.names";
                warn(console, [&warning.to_owned()]);
            }
            console.result(&format!("Revoked that certificate of {name}."), &view);
            return Ok(());
        };
        let mut text = match issued {
            Issued::Old => format!("Revoked the certificates of {name} from before the rotation."),
            Issued::All => format!(
                "Revoked all certificates that were issued for {name}. To get a new one:\n\n  \
                 meridian account credentials {name} --out {name}{}",
                admin.flags()
            ),
        };
        if view.document.clients != Clients::default() {
            text += "\n\nThe clients in its document are still trusted.";
        }
        console.result(&text, &view);
        Ok(())
    }
}

fn is_ca(pem: &str) -> bool {
    let chain = tls::certificates(pem.as_bytes()).unwrap_or_default().all;
    chain.first().is_some_and(|der| tls::Certificate::parse(der).is_ok_and(|it| it.is_ca()))
}
