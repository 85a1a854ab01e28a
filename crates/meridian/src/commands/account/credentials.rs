//! `meridian account credentials`: writes the files with which a client opens an account.

use std::fs::{DirBuilder, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use account::{AccountId, Name};
use admin::model::{AccountView, Credentials, CredentialsRequest};
use admin::{AdminClient, Request};
use basics::without_controls;
use clap::ValueHint;
use serde::Serialize;
use tempfile::NamedTempFile;

use crate::commands::admin_task::Task;
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account credentials shop --out shop
  meridian account credentials shop --out anna --user anna --valid-for 8h
  meridian account credentials shop --out shop --rotate";

const CA: &str = "ca.crt";
const CERTIFICATE: &str = "client.crt";
const KEY: &str = "client.key";

/// Write a client certificate for an account
///
/// It writes ca.crt, client.crt and client.key, and prints the flags for kube-apiserver and
/// etcdctl. Each call makes a new key. Earlier certificates stay valid until they expire or are
/// revoked.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Issue {
    /// The account
    name: Name,

    /// The folder for the files
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    out: PathBuf,

    /// The user, once etcd's auth is on [default: root]
    ///
    /// With an empty name, the certificate names no user. A proxy needs such a certificate.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,

    /// The time until it expires [default: 365d]
    #[arg(long, value_name = "DURATION")]
    valid_for: Option<String>,

    /// Sign with a new CA, to revoke the old one later
    ///
    /// The certificates of both are trusted until "account revoke NAME --old".
    #[arg(long)]
    rotate: bool,

    /// Replace files that are not this account's
    #[arg(long)]
    force: bool,
}

/// The JSON of the command. It names the files, and has no key.
#[derive(Serialize)]
struct WrittenFiles<'a> {
    /// The account that the certificate opens.
    account: &'a Name,
    /// The certificate's common name.
    user: &'a str,
    /// Its serial number, for `account revoke --serial`.
    serial: &'a str,
    /// When the certificate expires.
    expires: &'a str,
    /// Where to connect.
    endpoints: &'a [String],
    /// The absolute path of the hosts' CA; null if they have the operator's own certificates.
    ca_file: Option<String>,
    /// The absolute path of the certificate.
    certificate_file: String,
    /// The absolute path of its private key.
    key_file: String,
    /// The same as flags, without quotes for a shell.
    kube_apiserver_flags: Vec<String>,
}

impl Task for Issue {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        // What can fail here does so before the request, which may begin a rotation.
        let path = format!("/v1/accounts/{}", self.name);
        let account: AccountView = admin.call(Request::get(&path))?;
        if !self.force {
            self.check_replaceable(account.id)?;
        }
        let cannot_write = |error: io::Error| {
            format!("cannot write to {}: {error}; give another --out", self.out.display())
        };
        let folder = prepare(&self.out).map_err(cannot_write)?;

        let request = CredentialsRequest {
            user: self.user.clone(),
            valid_for: self.valid_for.clone(),
            rotate: self.rotate,
        };
        let issued: Credentials =
            admin.call(Request::post(format!("{path}/credentials")).json(&request))?;
        write(&folder, &issued).map_err(cannot_write)?;

        self.report(admin, &folder, &issued, console);
        Ok(())
    }
}

impl Issue {
    /// The folder may be that of a cluster's own CA, or of a control plane that would come up on
    /// the wrong store after its next restart.
    fn check_replaceable(&self, id: AccountId) -> Result<(), String> {
        let mut paths = [CA, CERTIFICATE, KEY].into_iter().map(|file| self.out.join(file));
        let Some(existing) = paths.find(|path| path.symlink_metadata().is_ok()) else {
            return Ok(());
        };

        let text = text::read_bytes(&self.out.join(CERTIFICATE)).unwrap_or_default();
        let chain = tls::certificates(&text).unwrap_or_default().all;
        let leaf = chain.first().and_then(|der| tls::Certificate::parse(der).ok());
        let issuer = leaf.and_then(|leaf| leaf.issuer().common_name()).unwrap_or_default();
        if issuer.contains(&id.to_string()) {
            return Ok(());
        }
        Err(format!(
            "{} exists, and was not written for the account {}: give another --out, or replace \
             the files with --force",
            existing.display(),
            self.name
        ))
    }

    fn report(
        &self,
        admin: &AdminClient,
        folder: &Path,
        issued: &Credentials,
        console: &mut Console<'_>,
    ) {
        let path = |file| folder.join(file).display().to_string();
        let ca = issued.ca.as_ref().map(|_| path(CA));
        let values = [
            Some(issued.endpoints.join(",")),
            ca.clone(),
            Some(path(CERTIFICATE)),
            Some(path(KEY)),
        ];
        let flags = |names: [&str; 4], quote: fn(&str) -> String| -> Vec<String> {
            let pairs = names.into_iter().zip(&values);
            pairs
                .filter_map(|(name, value)| Some(format!("--{name}={}", quote(value.as_ref()?))))
                .collect()
        };
        let of_apiserver = ["etcd-servers", "etcd-cafile", "etcd-certfile", "etcd-keyfile"];
        let of_etcdctl = ["endpoints", "cacert", "cert", "key"];

        let holder = match issued.user.as_str() {
            "" => "no user".to_owned(),
            user => format!("the user {}", without_controls(user)),
        };
        let mut text = format!(
            "Wrote a certificate for {holder} of {}, valid until {}.\n\n\
             For kube-apiserver:\n  {}\n\nFor etcdctl:\n  {}\n",
            self.name,
            without_controls(&issued.expires),
            flags(of_apiserver, for_shell).join(" \\\n  "),
            flags(of_etcdctl, for_shell).join(" \\\n  "),
        );
        if ca.is_none() {
            text += "\nThere is no ca.crt, because the hosts have your own --cert-file. Unless \
                     the system\ntrusts its CA, add that as --etcd-cafile or --cacert.\n";
        }
        if self.rotate {
            text += &format!(
                "\nOlder certificates still work. Once every client has a new one, run:\n  \
                 meridian account revoke {} --old{}\n",
                self.name,
                admin.flags()
            );
        }

        let json = WrittenFiles {
            account: &self.name,
            user: &issued.user,
            serial: &issued.serial,
            expires: &issued.expires,
            endpoints: &issued.endpoints,
            ca_file: ca,
            certificate_file: path(CERTIFICATE),
            key_file: path(KEY),
            kube_apiserver_flags: flags(of_apiserver, str::to_owned),
        };
        console.result(&text, &json);
    }
}

fn for_shell(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/.,:_-".contains(letter);
    if text.chars().all(is_plain) {
        return text.to_owned();
    }
    shlex::try_quote(&without_controls(text)).unwrap_or_default().into_owned()
}

/// Makes the folder, tries a file in it, and returns its absolute path.
fn prepare(folder: &Path) -> io::Result<PathBuf> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    NamedTempFile::new_in(folder)?;
    std::path::absolute(folder)
}

/// Writes all files before it renames any, so that a full disk leaves the old key with the old
/// certificate.
fn write(folder: &Path, issued: &Credentials) -> io::Result<()> {
    let mut files = vec![(CERTIFICATE, &issued.certificate, 0o644), (KEY, &issued.key, 0o600)];
    files.extend(issued.ca.as_ref().map(|ca| (CA, ca, 0o644)));

    let mut written = Vec::new();
    for (name, text, mode) in files {
        // A temporary file is readable only by its owner from the start.
        let mut file = NamedTempFile::new_in(folder)?;
        file.write_all(text.as_bytes())?;
        file.as_file().set_permissions(Permissions::from_mode(mode))?;
        file.as_file().sync_all()?;
        written.push((file, folder.join(name)));
    }
    for (file, path) in written {
        file.persist(path)?;
    }
    Ok(())
}
