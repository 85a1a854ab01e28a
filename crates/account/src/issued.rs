//! What an account remembers of the credentials that were issued for it.
//!
//! A client that has not connected for a month shows its certificate to nobody before that expires.
//! So the record has, for each user, the certificate that lasts longest, and a finding announces
//! its end. Earlier ones count as replaced by it.

use tls::Seconds;

use crate::authority;
use crate::record::{Account, IssuedCertificate};

/// A certificate with a shorter life is for one job, and is meant to end.
const MIN_LIFETIME: Seconds = 7 * 24 * 3600;
/// Every host keeps every record in memory. Those that expire first are kept.
const MAX_USERS: usize = 16;

impl Account {
    /// Remembers `new`, unless it is short-lived or its user has one that lasts longer.
    pub fn note_issued(&mut self, new: IssuedCertificate, now: Seconds) {
        if new.not_after - new.not_before < MIN_LIFETIME {
            return;
        }

        let mut all = std::mem::take(&mut self.issued);
        all.retain(|known| self.admits(known, now));
        // In a rotation the new CA's certificate takes over, however long the old one lasts.
        let is_replaced = |known: &IssuedCertificate| {
            known.user == new.user
                && (known.not_after <= new.not_after || known.issuer != new.issuer)
        };
        all.retain(|known| !is_replaced(known));
        if all.iter().all(|known| known.user != new.user) {
            all.push(new);
        }

        all.sort_by_key(|known| known.not_after);
        all.truncate(MAX_USERS);
        self.issued = all;
    }

    /// False once `certificate` has expired, or it or its CA was revoked. It parses the CAs.
    #[must_use]
    pub fn admits(&self, certificate: &IssuedCertificate, now: Seconds) -> bool {
        let mut issuers = self.authorities.iter().filter_map(authority::key_id);
        now <= certificate.not_after
            && !self.revoked_serials.contains(&certificate.serial)
            && issuers.any(|issuer| issuer == certificate.issuer)
    }
}
