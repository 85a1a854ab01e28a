//! The command line of `meridian restore`, in the spelling of `etcdutl snapshot restore`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use backup::Selection;
use config::{ArchiveUrl, Config, ConfigError, Flags, Identity, Listen, restored_identity};

use crate::commands::selection;

/// The store that a restore reads.
#[derive(Clone, Debug, PartialEq)]
pub enum Source {
    /// A file or a directory.
    Path(PathBuf),
    /// A state in an archive.
    Archive(ArchiveSource),
}

/// A state in an archive.
#[derive(Clone, Debug, PartialEq)]
pub struct ArchiveSource {
    /// The archive.
    pub url: ArchiveUrl,
    /// Its URL as it was given, with the parameters that a server needs too. A URL with a secret is
    /// refused.
    pub text: String,
    /// The state.
    pub selection: Selection,
}

/// What becomes of the restored revision. All history before a higher one is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Jump {
    /// It stays: the default for a file or directory, as in etcd.
    None,
    /// It is raised by so much: `--bump-revision`.
    By(u64),
    /// It becomes the first of a new timeline: the default for an archive, and `--new-timeline`.
    NewTimeline,
}

/// The parsed arguments of `meridian restore`.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The store to read.
    pub source: Source,
    /// The settings of the shared journal to restore into; `None` for a file journal.
    pub journal: Option<Config>,
    /// Begin a timeline in the cluster that the journal has, instead of creating one.
    pub replace: bool,
    /// The directory to make.
    pub data_dir: PathBuf,
    /// Where an etcd's directory has its log.
    pub wal_dir: Option<PathBuf>,
    /// The keys that decrypt the source and encrypt the result.
    pub encryption_config: Option<PathBuf>,
    /// The listeners of the progress page.
    pub dashboard: Vec<Listen>,
    /// Do without the checksum of a snapshot.
    pub skip_hash_check: bool,
    /// What becomes of the revision.
    pub jump: Jump,
    /// The new member's identity, if one of its flags was given.
    pub identity: Option<Identity>,
    /// The identity if neither the flags nor the source give one.
    pub default_identity: Identity,
}

/// The reason for which the arguments do not start a restore.
#[derive(Clone, Debug, PartialEq)]
pub enum Refused {
    /// The text of `--help` was asked for.
    Help,
    /// The command line is invalid.
    Wrong(String),
}

/// The flags from which the identity is computed.
const IDENTITY: [&str; 4] =
    ["name", "initial-cluster", "initial-cluster-token", "initial-advertise-peer-urls"];
/// Flags without a value.
const SWITCHES: [&str; 5] =
    ["skip-hash-check", "mark-compacted", "new-timeline", "replace", "help"];
const VALUES: [&str; 8] = [
    "archive",
    "listen-dashboard-urls",
    "data-dir",
    "journal",
    "encryption-config",
    "wal-dir",
    "bump-revision",
    "initial-memory-map-size",
];

/// The arguments before they are validated together.
#[derive(Default)]
struct RawArguments {
    sources: Vec<OsString>,
    identity: Vec<OsString>,
    name: Option<String>,
    data_dir: Option<OsString>,
    wal_dir: Option<OsString>,
    encryption_config: Option<OsString>,
    journal: Option<String>,
    archive: Option<String>,
    replace: bool,
    token: Option<String>,
    dashboard: Vec<Listen>,
    selection: Selection,
    bump: Option<u64>,
    mark_compacted: bool,
    new_timeline: bool,
    skip_hash_check: bool,
}

impl Options {
    /// Parses the arguments after `restore`.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn parse(arguments: &[OsString]) -> Result<Self, Refused> {
        let raw = RawArguments::read(arguments)?;
        let source = raw.source().map_err(Refused::Wrong)?;
        let journal = raw.journal().map_err(Refused::Wrong)?;
        let jump = raw.jump(&source).map_err(Refused::Wrong)?;
        raw.check_replace(journal.as_ref()).map_err(Refused::Wrong)?;
        // The members of a shared journal get their identities when they start.
        let identity_flags = if journal.is_some() { &[] } else { raw.identity.as_slice() };
        let wrong_setting = |error: ConfigError| Refused::Wrong(error.to_string());
        let identity = restored_identity(identity_flags).map_err(wrong_setting)?;
        let default_identity = restored_identity(&[]).map_err(wrong_setting)?;
        let name = raw.name.as_deref().unwrap_or("default");
        let data_dir = raw.data_dir.filter(|dir| !dir.is_empty());
        Ok(Self {
            data_dir: data_dir.unwrap_or_else(|| format!("{name}.etcd").into()).into(),
            wal_dir: raw.wal_dir.filter(|dir| !dir.is_empty()).map(PathBuf::from),
            encryption_config: raw.encryption_config.map(PathBuf::from),
            dashboard: raw.dashboard,
            skip_hash_check: raw.skip_hash_check,
            jump,
            replace: raw.replace,
            identity: (!raw.identity.is_empty()).then_some(identity),
            default_identity,
            source,
            journal,
        })
    }
}

impl RawArguments {
    fn read(arguments: &[OsString]) -> Result<Self, Refused> {
        let mut raw = Self::default();
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            if argument == "--" {
                raw.sources.extend(rest.by_ref().cloned());
                break;
            }
            let Some(flag) = argument.as_bytes().strip_prefix(b"--") else {
                if argument == "-h" {
                    return Err(Refused::Help);
                }
                raw.sources.push(argument.clone());
                continue;
            };
            let mut parts = flag.splitn(2, |byte| *byte == b'=');
            let name = &*String::from_utf8_lossy(parts.next().unwrap_or_default());
            let value = parts.next().map(OsStr::from_bytes);
            if SWITCHES.contains(&name) {
                raw.switch(name, value.map(OsStr::to_string_lossy).as_deref())?;
                continue;
            }
            if !IDENTITY.iter().chain(&VALUES).chain(&selection::FLAGS).any(|known| *known == name)
            {
                let what = format!("unknown flag: --{name} (run 'meridian restore --help')");
                return Err(Refused::Wrong(what));
            }
            let value = value.or_else(|| rest.next().map(OsString::as_os_str));
            let Some(value) = value else {
                return Err(Refused::Wrong(format!("flag needs an argument: --{name}")));
            };
            raw.value(name, value)?;
        }
        Ok(raw)
    }

    fn source(&self) -> Result<Source, String> {
        let [source] = self.sources.as_slice() else {
            return Err(
                "restore requires exactly one argument: a file, a directory or a URL".into()
            );
        };
        match source.to_str().filter(|text| text.contains("://")) {
            Some(url) => Ok(Source::Archive(ArchiveSource {
                url: ArchiveUrl::parse(url)?,
                text: url.to_owned(),
                selection: self.selection,
            })),
            None if self.selection == Selection::default() => Ok(Source::Path(source.into())),
            None => Err("--at, --revision and --timeline need the URL of an archive".into()),
        }
    }

    fn jump(&self, source: &Source) -> Result<Jump, String> {
        if self.new_timeline {
            return match self.bump {
                Some(_) => Err("give only one of --new-timeline and --bump-revision".into()),
                None => Ok(Jump::NewTimeline),
            };
        }
        if self.bump.is_some_and(|by| by > 0) != self.mark_compacted {
            return Err(
                "--mark-compacted required if --bump-revision > 0, disallowed otherwise".into()
            );
        }

        Ok(match (self.bump, source) {
            (None, Source::Archive(_)) => Jump::NewTimeline,
            (None | Some(0), _) => Jump::None,
            (Some(by), _) => Jump::By(by),
        })
    }

    fn check_replace(&self, journal: Option<&Config>) -> Result<(), String> {
        let why = match self.replace {
            true if journal.is_none() => {
                "--replace needs a shared --journal; a running single server has `meridian \
                 rollback`"
            }
            true if self.bump.is_some() => "--replace chooses the revision: remove --bump-revision",
            false if self.archive.is_some() => "--archive needs --replace; the source comes first",
            _ => return Ok(()),
        };
        Err(why.to_owned())
    }

    /// The settings of a server with the same `--journal` and token, if that journal is shared.
    fn journal(&self) -> Result<Option<Config>, String> {
        let Some(journal) = &self.journal else { return Ok(None) };
        let mut flags = Flags::default();
        flags.set_os("journal", journal.as_ref())?;
        if let Some(token) = &self.token {
            flags.set_os("initial-cluster-token", token.as_ref())?;
        }
        if let Some(archive) = &self.archive {
            flags.set_os("archive", archive.as_ref())?;
        }
        let (config, _) = config::load(flags, &[], |_| unreachable!("--config-file is not set"))?;
        Ok(Some(config).filter(|config| config.journal.is_shared()))
    }

    fn switch(&mut self, name: &str, value: Option<&str>) -> Result<(), Refused> {
        let on = match value {
            None | Some("true" | "1" | "t" | "T" | "TRUE" | "True") => true,
            Some("false" | "0" | "f" | "F" | "FALSE" | "False") => false,
            Some(other) => {
                let what = format!("invalid argument \"{other}\" for \"--{name}\" flag");
                return Err(Refused::Wrong(what));
            }
        };
        match name {
            "skip-hash-check" => self.skip_hash_check = on,
            "mark-compacted" => self.mark_compacted = on,
            "replace" => self.replace = on,
            "new-timeline" => self.new_timeline = on,
            _ if on => return Err(Refused::Help),
            _ => {}
        }
        Ok(())
    }

    fn value(&mut self, name: &str, value: &OsStr) -> Result<(), Refused> {
        let wrong = |what: &str| {
            let value = value.display();
            Refused::Wrong(format!("invalid argument \"{value}\" for \"--{name}\" flag: {what}"))
        };
        let text = value.to_str().ok_or_else(|| wrong("not UTF-8"));
        let number = || text.clone()?.parse::<u64>().map_err(|_| wrong("a number is wanted"));
        match name {
            "data-dir" => self.data_dir = Some(value.to_owned()),
            "wal-dir" => self.wal_dir = Some(value.to_owned()),
            "encryption-config" => self.encryption_config = Some(value.to_owned()),
            "bump-revision" => self.bump = Some(number()?),
            "listen-dashboard-urls" => {
                self.dashboard =
                    config::command_dashboard(text?).map_err(|why| wrong(&why.to_string()))?
            }
            "archive" => self.archive = Some(text?.to_owned()),
            "journal" => self.journal = Some(text?.to_owned()),
            _ if selection::FLAGS.contains(&name) => {
                selection::set(&mut self.selection, name, text?).map_err(wrong)?
            }
            // Nothing is mapped into memory here.
            "initial-memory-map-size" => drop(number()?),
            _ => {
                let text = text?;
                match name {
                    "name" => self.name = Some(text.to_owned()),
                    "initial-cluster-token" => self.token = Some(text.to_owned()),
                    _ => {}
                }
                self.identity.push(format!("--{name}={text}").into());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, Refused> {
        Options::parse(&line.split_whitespace().map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn a_line_for_etcdutl_is_understood() {
        let options = parse(
            "a.db --data-dir=/new --wal-dir /wal --skip-hash-check --name m --initial-cluster \
             m=http://h:2380 --initial-cluster-token t --initial-advertise-peer-urls http://h:2380 \
             --bump-revision 1000 --mark-compacted --initial-memory-map-size 10",
        );
        let options = options.expect("an order");
        assert_eq!(options.source, Source::Path("a.db".into()));
        assert_eq!(options.data_dir, PathBuf::from("/new"));
        assert_eq!(options.wal_dir, Some(PathBuf::from("/wal")));
        assert!(options.skip_hash_check);
        assert_eq!(options.jump, Jump::By(1000));
        assert_ne!(options.identity, Some(options.default_identity));
        assert_eq!(options.default_identity.member_id, 0x8e9e_05c5_2164_694d);
    }

    #[test]
    fn the_defaults_are_those_of_etcdutl() {
        let options = parse("a.db").expect("an order");
        assert_eq!(options.data_dir, PathBuf::from("default.etcd"));
        assert_eq!((options.wal_dir, options.jump, options.identity), (None, Jump::None, None));
        assert_eq!(parse("a.db --name m").expect("an order").data_dir, PathBuf::from("m.etcd"));
    }

    #[test]
    fn invalid_arguments_are_refused() {
        let wrong = |line: &str| match parse(line) {
            Err(Refused::Wrong(why)) => why,
            other => panic!("{line}: {other:?}"),
        };
        assert!(wrong("").contains("exactly one argument"));
        assert!(wrong("a b").contains("exactly one argument"));
        assert!(wrong("a --bump-revision 5").contains("--mark-compacted required"));
        assert!(wrong("a --mark-compacted").contains("--mark-compacted required"));
        assert!(wrong("a --bump-revision -5").contains("a number is wanted"));
        assert!(wrong("a --new-timeline --bump-revision 0").contains("only one"));
        assert!(wrong("a --datadir x").contains("unknown flag: --datadir"));
        assert!(wrong("a --data-dir").contains("needs an argument"));
        assert!(wrong("a --initial-cluster a=http://a:1,b=http://b:1").contains("2 members"));
        assert!(wrong("a --revision 5").contains("need the URL of an archive"));
        assert!(wrong("file:///a --at 2020-01-01T00:00:00").contains("with its zone"));
        assert!(wrong("file:///a --at 2999-01-01T00:00:00Z").contains("in the future"));
        assert!(wrong("file:///a --at 2020-01-01T00:00:00Z --revision 5").contains("only one"));
        assert_eq!(parse("--help"), Err(Refused::Help));
    }
}
