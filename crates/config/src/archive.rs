//! `--archive` and its companions: where backups are kept, for how long, and how often they are
//! tested.

use std::fmt;
use std::path::{self, Path, PathBuf};
use std::time::Duration;

use address::bucket::Address;
use basics::Retention;

use super::duration;
use super::url::shown_scheme;
use crate::error::ConfigError;

const FORMS: &str =
    "use file:///FOLDER, s3://BUCKET/PREFIX, az://CONTAINER/PREFIX or gs://BUCKET/PREFIX";

/// Keeps the arithmetic on times in milliseconds from overflowing.
const MAX_PERIOD: Duration = Duration::from_secs(24 * 3600 * u32::MAX as u64);

/// The location of an archive. It is displayed without parameters and secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchiveUrl {
    /// A folder that all members mount.
    Folder(PathBuf),
    /// A prefix in an object store.
    Bucket(Box<Address>),
}

impl ArchiveUrl {
    /// True if it is a folder that exists in `directory`, or is that itself.
    ///
    /// An archive's mount may hang, so the file system is asked about it only if its path as it is
    /// written begins with the directory. A link from elsewhere into the directory is not found.
    #[must_use]
    pub fn is_inside(&self, directory: &Path) -> bool {
        let Self::Folder(folder) = self else { return false };
        let Ok(real) = directory.canonicalize() else { return false };
        let seems_so = folder.starts_with(&real)
            || path::absolute(directory).is_ok_and(|written| folder.starts_with(written));
        seems_so && folder.canonicalize().is_ok_and(|folder| folder.starts_with(real))
    }

    /// An error shows only the scheme, because the rest may contain a password.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        match text.split_once("://") {
            Some(("file", path)) if path.starts_with('/') && path.len() > 1 => {
                Ok(Self::Folder(PathBuf::from(path)))
            }
            Some(("file", _)) => {
                Err("file://... needs an absolute path, as in file:///mnt/backup".into())
            }
            Some((scheme, _)) if Address::SCHEMES.contains(&scheme) => match Address::parse(text) {
                Ok(address) => Ok(Self::Bucket(Box::new(address))),
                Err(error) => Err(format!("{scheme}://...: {error}").into()),
            },
            Some((scheme, _)) => {
                Err(format!("{}://... is not an archive: {FORMS}", shown_scheme(scheme)).into())
            }
            None => Err(format!("an archive is a URL: {FORMS}").into()),
        }
    }
}

impl fmt::Display for ArchiveUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(path) => write!(f, "file://{}", path.display()),
            Self::Bucket(address) => address.fmt(f),
        }
    }
}

/// The settings of a member that has an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveSettings {
    /// `--archive`
    pub url: ArchiveUrl,
    /// The parameters of a bucket's URL with their `?`, for the commands that messages print.
    pub query: String,
    /// `--archive-retention`
    pub retention: Retention,
    /// `--archive-proof-interval`; `None` if it is 0.
    pub proof_interval: Option<Duration>,
}

impl ArchiveSettings {
    /// Returns `None` if `url` is empty.
    pub(crate) fn parse(
        url: &str,
        retention: &str,
        proof_interval: &str,
    ) -> Result<Option<Self>, String> {
        let retention = parse_retention(retention).ok_or_else(|| {
            format!(
                "--archive-retention={retention} is invalid: give an age such as 7d or 36h, a \
                 number such as 10checkpoints, or forever"
            )
        })?;
        let proof_interval = match proof_interval {
            text if duration::nanoseconds(text) == Ok(0) => None,
            text => Some(parse_period(text).ok_or_else(|| {
                format!(
                    "--archive-proof-interval={text} is invalid: give a period such as 1d or 6h, \
                     or 0 for no restore tests"
                )
            })?),
        };

        if url.is_empty() {
            return Ok(None);
        }
        let query = super::url::query_of(url);
        let url = ArchiveUrl::parse(url).map_err(|error| format!("--archive: {error}"))?;
        Ok(Some(Self { url, query, retention, proof_interval }))
    }
}

/// A bare number is refused: read in the wrong unit, it would delete backups.
fn parse_retention(text: &str) -> Option<Retention> {
    if text == "forever" {
        return Some(Retention::Unlimited);
    }
    if let Some(count) = text.strip_suffix("checkpoints").or(text.strip_suffix("checkpoint")) {
        return count.trim().parse().ok().map(Retention::Checkpoints);
    }
    parse_period(text).map(Retention::Age)
}

/// `None` unless the duration is above zero. It may be longer than one of Go.
fn parse_period(text: &str) -> Option<Duration> {
    const NANOS_PER_SECOND: i128 = 1_000_000_000;

    let nanos = duration::nanoseconds(text).ok().filter(|nanos| *nanos > 0)?;
    let seconds = u64::try_from(nanos / NANOS_PER_SECOND).ok()?;
    let period = Duration::new(seconds, (nanos % NANOS_PER_SECOND) as u32);
    (period <= MAX_PERIOD).then_some(period)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_url_is_refused_without_its_secret() {
        assert_eq!(ArchiveUrl::parse("file:///mnt/a"), Ok(ArchiveUrl::Folder("/mnt/a".into())));
        assert_eq!(ArchiveSettings::parse("", "7d", "1d"), Ok(None));
        for (text, words) in [
            ("s3://key:s3cret@bucket", "s3://...: "),
            ("nfs://u:s3cret@h/x", "nfs://... is not an archive"),
            ("key=s3cret;url=s3://bucket", "is not an archive"),
            ("file://host/x", "needs an absolute path"),
            ("file:///", "needs an absolute path"),
            ("/mnt/s3cret", "is a URL"),
        ] {
            let error = ArchiveUrl::parse(text).unwrap_err().to_string();
            assert!(error.contains(words) && !error.contains("s3cret"), "{text}: {error}");
        }
    }

    #[test]
    fn retention_needs_a_unit() {
        assert_eq!(parse_retention("7d"), Some(Retention::default()));
        assert_eq!(parse_retention("168h"), Some(Retention::default()));
        assert_eq!(parse_retention("6d24h"), Some(Retention::default()));
        assert!(parse_retention("999999d").is_some());
        assert_eq!(parse_retention("3 checkpoints"), 3.try_into().ok().map(Retention::Checkpoints));
        for text in ["", "7", "0", "0d", "-1h", "0checkpoints", "week"] {
            assert_eq!(parse_retention(text), None, "{text}");
        }
    }
}
