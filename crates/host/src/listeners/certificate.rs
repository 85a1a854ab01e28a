//! The certificates that a host issues to itself with the service's CA, and their renewal.

use std::sync::Arc;
use std::time::Duration;

use account::KeyPair;
use account::authority::{self, HostUse};
use parking_lot::Mutex;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tls::Seconds;

const VALIDITY: Duration = Duration::from_hours(365 * 24);
/// A third of the validity, so that no monitor ever sees a certificate near its end.
const RENEW_AFTER: Seconds = 120 * 24 * 60 * 60;
/// How far the clock may be set back before a certificate would seem not to be valid yet.
const CLOCK_STEP: Seconds = 10 * 60;

/// Something that is made from a certificate of this host. It is made again when it is next needed
/// after the certificate has grown old, so no timer runs.
pub(super) struct Renewed<T>(Mutex<Option<Issued<T>>>);

struct Issued<T> {
    /// The certificates of the CAs that it depends on.
    authorities: String,
    at: Seconds,
    value: T,
}

impl<T: Clone> Renewed<T> {
    pub(super) fn new() -> Self {
        Self(Mutex::new(None))
    }

    pub(super) fn get(
        &self,
        authorities: &str,
        now: Seconds,
        make: impl FnOnce() -> Result<T, String>,
    ) -> Result<T, String> {
        let mut issued = self.0.lock();
        if let Some(Issued { authorities: known, at, value }) = &*issued
            && known == authorities
            && (at - CLOCK_STEP..at + RENEW_AFTER).contains(&now)
        {
            return Ok(value.clone());
        }

        let value = make()?;
        *issued =
            Some(Issued { authorities: authorities.to_owned(), at: now, value: value.clone() });
        Ok(value)
    }
}

/// Makes a key and a certificate for the host `name`. The key never leaves the process.
pub(super) fn issue(
    authority: &KeyPair,
    name: &str,
    purpose: HostUse<'_>,
) -> Result<Arc<SingleCertAndKey>, String> {
    let failed = |error: &dyn std::error::Error| format!("this host has no certificate: {error}");
    let pair = authority::issue_host(authority, name, purpose, VALIDITY).map_err(|e| failed(&e))?;
    let chain = tls::certificates(pair.certificate.as_bytes()).map_err(|e| failed(&e))?;
    let key = tls::private_key(pair.key.0.as_bytes()).map_err(|e| failed(&e))?;
    Ok(Arc::new(CertifiedKey::new(chain.all, key).into()))
}

pub(super) fn now() -> Seconds {
    tls::seconds(rustls::pki_types::UnixTime::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_renewed_for_age_for_a_clock_step_and_for_another_ca() {
        const DAY: Seconds = 24 * 60 * 60;
        let renewed = Renewed::new();
        let made_on = |authority, day: Seconds| renewed.get(authority, day * DAY, || Ok(day));

        assert_eq!(made_on("one", 0), Ok(0));
        assert_eq!(made_on("one", 119), Ok(0));
        assert_eq!(made_on("one", 120), Ok(120));
        assert_eq!(made_on("one", 119), Ok(119));
        assert_eq!(made_on("other", 130), Ok(130));
    }
}
