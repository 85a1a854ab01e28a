//! Loads and reloads the files of a [`Tls`] configuration. The certificate, key and CAs stay in use
//! until their files hold valid replacements. While the revocation list is invalid, every client is
//! rejected, as in etcd.

use std::fmt;
use std::sync::Arc;

use config::{Side, Tls};
use parking_lot::Mutex;
use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ServerConfig};
use tls::Seconds;

use super::configuration;
use super::error::CredentialsError;
use super::files::{Contents, Source, Stamp};
use super::material::{self, Authority, Identity};
use super::reason::HandshakeSources;
use super::revoked::RevocationList;
use super::self_signed;
use super::sources::{self, PerFile, Sources};

/// The pause after an attempt to renew a generated certificate.
const RENEWAL_PAUSE: Seconds = 60;

/// The TLS certificate, key, CAs and revocation list of the client or peer listeners. Changed files
/// are reloaded when a connection begins, and a generated certificate that has ended is renewed.
pub struct Credentials {
    tls: Tls,
    provider: Arc<CryptoProvider>,
    sources: Sources,
    loaded: Mutex<Loaded>,
}

/// The last file contents and the configuration in use.
struct Loaded {
    stamps: PerFile<Stamp>,
    /// Reload even if the stamps are equal: a file is too recent for its stamp to be reliable, or a
    /// read failed, perhaps temporarily.
    must_reload: bool,
    read: PerFile<Contents>,
    identity: Identity,
    authorities: Vec<Authority>,
    revoked: Arc<Result<RevocationList, String>>,
    /// The next time a CA becomes valid or expires.
    next_ca_change: Seconds,
    /// The earliest time of another attempt to renew a generated certificate.
    next_renewal: Seconds,
    config: Arc<ServerConfig>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("sources", &self.sources).finish_non_exhaustive()
    }
}

impl Credentials {
    /// Loads all files. With `--auto-tls`, missing files are created in the data directory, so the
    /// caller must already own that directory.
    ///
    /// # Errors
    /// A file is unusable. An invalid revocation list is not an error: as in etcd, the server
    /// starts and rejects every client until it is fixed.
    pub fn open(tls: &Tls) -> Result<Self, CredentialsError> {
        if let Some(wanted) = &tls.self_signed {
            self_signed::ensure_exists(tls, wanted)?;
            self_signed::renew_if_ended(tls, wanted);
        }
        let provider = Arc::new(configuration::provider(&tls.cipher_suites));
        sources::client_identity(tls)?;
        let sources = Sources::of(tls)?;
        let loaded = Loaded::load(tls, &sources, &provider)?;
        Ok(Self { tls: tls.clone(), provider, sources, loaded: Mutex::new(loaded) })
    }

    /// The configuration for a new connection. Reloads changed files; a failure is logged once and
    /// keeps the previous contents. Normally costs four `stat` calls and a lock.
    #[must_use]
    pub fn current(&self) -> Arc<ServerConfig> {
        let mut loaded = self.loaded.lock();
        if let Some(wanted) = &self.tls.self_signed
            && material::now() >= loaded.identity.not_after.max(loaded.next_renewal)
        {
            loaded.next_renewal = material::now() + RENEWAL_PAUSE;
            self_signed::renew_if_ended(&self.tls, wanted);
        }

        let stamps = self.sources.stamps();
        if loaded.must_reload || stamps != loaded.stamps || material::now() >= loaded.next_ca_change
        {
            self.refresh(&mut loaded);
        }
        Arc::clone(&loaded.config)
    }

    /// The configuration for an outgoing connection. Reloads changed files.
    ///
    /// # Errors
    /// The client certificate, its key or the CAs are unusable.
    pub fn client_config(&self) -> Result<Arc<ClientConfig>, CredentialsError> {
        drop(self.current());
        let own = sources::client_identity(&self.tls)?;
        let loaded = self.loaded.lock();
        let identity = own.as_ref().unwrap_or(&loaded.identity);
        let tls = &self.tls;
        let sources = &self.sources;
        let provider = &self.provider;
        let builder = configuration::ConfigBuilder { tls, sources, provider, identity };
        if tls.trusted_ca_file.is_some() || tls.self_signed.is_some() {
            return builder.client_config(&loaded.authorities);
        }
        builder.client_config(&sources::system_authorities("--peer-trusted-ca-file")?)
    }

    /// Identifies the trusted CAs by their public keys: a line of hexadecimal digits for each.
    pub fn authority_fingerprints(&self) -> Vec<String> {
        self.loaded.lock().authorities.iter().filter_map(Authority::fingerprint).collect()
    }

    /// Returns true if a client certificate must match the connection's remote address.
    pub fn compares_addresses(&self) -> bool {
        let comparing = Side::Peers { any_address: false };
        self.tls.side == comparing && self.tls.demands_certificate()
    }

    /// Explains a handshake error from `tokio_rustls` or [`rustls`], for etcd's log line
    /// `rejected connection on client endpoint`.
    #[must_use]
    pub fn reason(&self, error: &(dyn std::error::Error + 'static)) -> String {
        let Sources { cert, key, authorities, .. } = &self.sources;
        let authorities = authorities.as_ref().map_or(String::new(), Source::to_string);
        HandshakeSources { cert: cert.to_string(), key: key.to_string(), authorities }.reason(error)
    }

    fn refresh(&self, loaded: &mut Loaded) {
        let (stamps, read) = self.sources.read();
        loaded.must_reload = needs_reload(&stamps, &read);
        loaded.stamps = stamps;
        let mut changed = material::now() >= loaded.next_ca_change;
        if changed {
            self.sources.warn_if_outside_validity(&loaded.authorities);
        }
        for reloaded in [
            self.reload_identity(loaded, &read),
            self.reload_authorities(loaded, &read),
            self.reload_revocations(loaded, &read),
        ] {
            changed |= reloaded;
        }
        loaded.read = read;
        if changed {
            let tls = &self.tls;
            let sources = &self.sources;
            let provider = &self.provider;
            let builder =
                configuration::ConfigBuilder { tls, sources, provider, identity: &loaded.identity };
            match builder.server_config(&loaded.authorities, &loaded.revoked) {
                Ok(config) => loaded.config = config,
                Err(error) => {
                    let reason = error.to_string();
                    tracing::error!(reason, "keeping the last TLS configuration");
                }
            }
            loaded.next_ca_change = material::next_change(&loaded.authorities, material::now());
        }
    }

    fn reload_identity(&self, loaded: &mut Loaded, read: &PerFile<Contents>) -> bool {
        if read.cert == loaded.read.cert && read.key == loaded.read.key {
            return false;
        }
        match self.sources.identity(read) {
            Ok(identity) => {
                identity.log(&self.sources.cert, "reloaded the server certificate and key");
                loaded.identity = identity;
                true
            }
            Err(error) => {
                let reason = error.to_string();
                tracing::warn!(reason, "keeping the previous server certificate and key");
                false
            }
        }
    }

    fn reload_authorities(&self, loaded: &mut Loaded, read: &PerFile<Contents>) -> bool {
        if read.authorities == loaded.read.authorities {
            return false;
        }
        match self.sources.authorities(&self.tls, read) {
            Ok(authorities) => {
                let file = self.sources.authorities.as_ref().map(Source::to_string);
                tracing::info!(file, count = authorities.len(), "reloaded the trusted CAs");
                loaded.authorities = authorities;
                true
            }
            Err(error) => {
                let reason = error.to_string();
                tracing::warn!(reason, "keeping the previous trusted CAs");
                false
            }
        }
    }

    fn reload_revocations(&self, loaded: &mut Loaded, read: &PerFile<Contents>) -> bool {
        if read.revoked == loaded.read.revoked {
            return false;
        }
        loaded.revoked = Arc::new(self.sources.revoked(read));
        true
    }
}

fn needs_reload(stamps: &PerFile<Stamp>, read: &PerFile<Contents>) -> bool {
    stamps.any(Stamp::is_recent) || read.any(Result::is_err)
}

impl Loaded {
    fn load(
        tls: &Tls,
        sources: &Sources,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, CredentialsError> {
        let (stamps, read) = sources.read();
        let identity = sources.identity(&read)?;
        identity.log(&sources.cert, "loaded the server certificate and key");
        let authorities = sources.authorities(tls, &read)?;
        let revoked = Arc::new(sources.revoked(&read));
        let next_ca_change = material::next_change(&authorities, material::now());
        let builder = configuration::ConfigBuilder { tls, sources, provider, identity: &identity };
        let config = builder.server_config(&authorities, &revoked)?;
        let must_reload = needs_reload(&stamps, &read);
        Ok(Self {
            stamps,
            must_reload,
            read,
            identity,
            authorities,
            revoked,
            next_ca_change,
            next_renewal: 0,
            config,
        })
    }
}
