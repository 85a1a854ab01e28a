//! Certificate verification errors, worded for the operator.

use std::fmt;
use std::io;
use std::sync::Arc;

use rustls::{CertificateError, Error, OtherError};
use time::OffsetDateTime;

use crate::certificate::{Certificate, Seconds};

/// A failed certificate verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyError {
    /// Selects the TLS alert.
    pub cause: Cause,
    /// The subject, where the certificate could be read.
    pub subject: Option<String>,
    /// The cause and remedy, such as "it expired at …".
    pub why: String,
}

/// The class of a verification error, which the peer learns from the TLS alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The certificate cannot be parsed.
    Malformed,
    /// The certificate has expired or is not valid yet.
    Expired,
    /// No chain leads to a certificate that is trusted.
    UnknownAuthority,
    /// The certificate is not valid for this purpose or name.
    NotPermitted,
}

impl VerifyError {
    /// `certificate` is `None` if it could not be parsed.
    #[must_use]
    pub fn new(cause: Cause, certificate: Option<&Certificate<'_>>, why: &str) -> Self {
        let subject = certificate.map(|certificate| certificate.subject().to_string());
        Self { cause, subject, why: why.to_owned() }
    }

    /// The rustls error that produces the same alert as Go. It cannot carry the reason.
    #[must_use]
    pub fn alert(&self) -> Error {
        Error::InvalidCertificate(match self.cause {
            Cause::Malformed | Cause::NotPermitted => CertificateError::BadEncoding,
            Cause::Expired => CertificateError::Expired,
            Cause::UnknownAuthority => CertificateError::UnknownIssuer,
        })
    }
}

impl fmt::Display for VerifyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = self.subject.iter().map(|subject| format!("({subject}) "));
        write!(f, "certificate {}is refused: {}", subject.collect::<String>(), self.why)
    }
}

impl std::error::Error for VerifyError {}

/// Keeps the reason for the local side. The peer gets a generic alert.
impl From<VerifyError> for Error {
    fn from(refusal: VerifyError) -> Self {
        Self::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(refusal))))
    }
}

/// Extracts the verification error from a failed connection, if this side rejected the certificate.
#[must_use]
pub fn verify_error(error: &io::Error) -> Option<&VerifyError> {
    match error.get_ref()?.downcast_ref::<Error>()? {
        Error::InvalidCertificate(CertificateError::Other(other)) => other.0.downcast_ref(),
        _ => None,
    }
}

/// Formats Unix seconds as RFC 3339.
#[must_use]
pub fn format_time(seconds: Seconds) -> String {
    // The library's dates end with the year 9999, and a certificate with a time zone can lie beyond
    // that. The calendar repeats every 400 years, so whole cycles are taken out and added again.
    const CYCLE: Seconds = 146_097 * 86_400;
    let time = OffsetDateTime::UNIX_EPOCH + time::Duration::seconds(seconds.rem_euclid(CYCLE));
    let year = i64::from(time.year()) + 400 * seconds.div_euclid(CYCLE);

    let month = u8::from(time.month());
    let day = time.day();
    let (hour, minute, second) = time.to_hms();
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}

#[cfg(test)]
mod tests {
    use super::format_time;

    #[test]
    fn times_are_formatted_as_rfc_3339() {
        for (seconds, expected) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_825_599, "2000-02-29T11:59:59Z"),
            (2_524_607_999, "2049-12-31T23:59:59Z"),
            (-62_135_596_800, "0001-01-01T00:00:00Z"),
            (253_402_300_799, "9999-12-31T23:59:59Z"),
            (253_402_387_199, "10000-01-01T23:59:59Z"),
            (-62_167_222_800, "-001-12-31T23:00:00Z"),
            (i64::MAX, "292277026596-12-04T15:30:07Z"),
            (1_709_251_200, "2024-03-01T00:00:00Z"),
        ] {
            assert_eq!(format_time(seconds), expected);
        }
    }
}
