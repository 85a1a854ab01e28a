//! Flag values from the command line, the environment or the configuration file. Each value is
//! checked for its type only.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;

use super::aliases::{self, Alias};
use super::duration::SignedDuration;
use super::notice::Notice;
use super::table::{self, Flag};
use super::url::Url;
use super::value::{Value, ValueType};
use crate::error::ConfigError;

/// The values of the flags that were set. Getters return the table's default for the others.
#[derive(Debug, Default)]
pub struct Flags {
    set: BTreeMap<&'static str, Value>,
    notices: Vec<Notice>,
    pub(crate) program: Program,
}

/// The program whose flags are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Program {
    /// A single server.
    #[default]
    Server,
    /// `meridian host`, which has further flags and some other defaults.
    Host,
}

impl Program {
    /// Its flags. Of two with one name, the first counts.
    pub(crate) fn flags(self) -> impl Iterator<Item = &'static Flag> {
        let of_host = (self == Self::Host).then(table::host::all);
        of_host.into_iter().flatten().chain(table::all())
    }

    fn find(self, name: &str) -> Option<&'static Flag> {
        self.flags().find(|flag| flag.name == name)
    }
}

/// The reason why command-line parsing stopped.
#[derive(Debug, PartialEq, Eq)]
pub enum FlagError {
    /// `-h`, `--help` or `--help-all` was given.
    Help,
    /// An unknown flag or invalid value; etcd exits with 2.
    Syntax(String),
    /// A positional argument; etcd exits with 1.
    Positional(String),
}

impl Flags {
    pub(crate) fn of(program: Program) -> Self {
        Self { program, ..Self::default() }
    }

    /// Reads a command line without the program's name, by the rules of Go's `flag` package: one
    /// dash or two, `=value` or the next word, and no next word for a switch.
    pub fn read_arguments(&mut self, arguments: &[OsString]) -> Result<(), FlagError> {
        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            if word == "--" {
                return words.next().map_or(Ok(()), |next| Err(positional(next)));
            }
            let bytes = word.as_bytes();
            let Some(body) = bytes.strip_prefix(b"-").filter(|rest| !rest.is_empty()) else {
                return Err(positional(word));
            };
            let body = body.strip_prefix(b"-").unwrap_or(body);
            if matches!(body, [] | [b'-' | b'=', ..]) {
                return Err(FlagError::Syntax(format!("bad flag syntax: {}", word.display())));
            }
            let mut parts = body.splitn(2, |byte| *byte == b'=');
            let name = String::from_utf8_lossy(parts.next().unwrap_or_default());
            let kind = kind_of(self.program, &name)?;
            let value = match parts.next() {
                Some(value) => OsStr::from_bytes(value),
                None if kind.is_switch() => OsStr::new("true"),
                None => words
                    .next()
                    .ok_or_else(|| FlagError::Syntax(format!("flag needs an argument: -{name}")))?,
            };
            self.set_os(&name, value).map_err(|why| invalid(kind, &name, value, &why))?;
        }
        Ok(())
    }

    /// Returns true if `word` is a flag whose value is the next word.
    #[must_use]
    pub fn takes_next_word(word: &OsStr) -> bool {
        let Some(body) = word.to_str().and_then(|word| word.strip_prefix('-')) else {
            return false;
        };
        let name = body.strip_prefix('-').unwrap_or(body);
        let kind = kind_of(Program::Server, name).or_else(|_| kind_of(Program::Host, name));
        kind.is_ok_and(|kind| !kind.is_switch())
    }

    /// Parses and sets a flag by its current, experimental or obsolete name. Only paths may be
    /// non-UTF-8.
    pub fn set_os(&mut self, name: &str, value: &OsStr) -> Result<(), ConfigError> {
        if let Some(flag) = self.program.find(name) {
            let value = flag.kind.parse_os(value)?;
            self.set(flag, value);
        } else if let Some(alias) = aliases::alias(name) {
            self.set_alias(name, alias, value.to_str().ok_or("not UTF-8")?)?;
        } else {
            self.notices.push(Notice::warning(name, "flag is no longer supported - ignoring"));
        }
        Ok(())
    }

    /// Sets a flag to a parsed value. Feature gates accumulate; other values replace.
    pub(crate) fn set(&mut self, flag: &'static Flag, value: Value) {
        match (flag.kind, value) {
            (ValueType::Urls, Value::Urls(urls)) if urls.is_empty() => {
                // An empty list leaves the default in place, and yet counts as given.
                self.set.insert(flag.name, default(flag));
            }
            (ValueType::Gates, Value::Gates(more)) => {
                let mut all = self.gates(flag.name);
                all.extend(more);
                self.set.insert(flag.name, Value::Gates(all));
            }
            (_, value) => {
                self.set.insert(flag.name, value);
            }
        }
    }

    fn set_alias(&mut self, old: &str, alias: Alias, text: &str) -> Result<(), String> {
        let (name, text) = match alias {
            Alias::Flag(name) => (name, text.to_owned()),
            Alias::Gate(gate) => {
                let Value::Bool(on) = ValueType::Bool.parse(text)? else { return Ok(()) };
                ("feature-gates", format!("{gate}={on}"))
            }
        };
        self.set_os(name, OsStr::new(&text))?;
        let effect = match alias {
            Alias::Flag(name) => format!("removed in etcd 3.7; read as --{name}"),
            Alias::Gate(_) => format!("removed in etcd 3.7; read as --feature-gates={text}"),
        };
        self.notices.push(Notice::warning(old, &effect));
        Ok(())
    }

    pub(crate) fn note(&mut self, notice: Notice) {
        self.notices.push(notice);
    }

    /// Returns the notices collected during parsing.
    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// The flags that were set, in the order of their names.
    pub(crate) fn given(&self) -> impl Iterator<Item = &'static str> {
        self.set.keys().copied()
    }

    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.set.contains_key(name)
    }

    /// Unsets a flag and returns its value.
    pub(crate) fn remove(&mut self, name: &str) -> Option<Value> {
        self.set.remove(name)
    }

    /// The value that was set, or the default.
    pub(crate) fn value(&self, name: &str) -> Value {
        let typed = self.set.get(name).cloned();
        typed.or_else(|| self.program.find(name).map(default)).unwrap_or(Value::Bool(false))
    }

    pub(crate) fn text(&self, name: &str) -> String {
        if let Value::Text(text) = self.value(name) { text } else { String::new() }
    }

    /// Returns `None` for an empty path.
    pub(crate) fn path(&self, name: &str) -> Option<PathBuf> {
        let Value::Path(path) = self.value(name) else { return None };
        Some(PathBuf::from(path)).filter(|path| !path.as_os_str().is_empty())
    }

    pub(crate) fn switch(&self, name: &str) -> bool {
        self.value(name) == Value::Bool(true)
    }

    pub(crate) fn uint(&self, name: &str) -> u64 {
        if let Value::Uint(number) = self.value(name) { number } else { 0 }
    }

    pub(crate) fn int(&self, name: &str) -> i64 {
        if let Value::Int(number) = self.value(name) { number } else { 0 }
    }

    pub(crate) fn duration(&self, name: &str) -> SignedDuration {
        if let Value::Duration(duration) = self.value(name) { duration } else { SignedDuration(0) }
    }

    /// A duration where zero and less mean "off".
    pub(crate) fn positive(&self, name: &str) -> Option<Duration> {
        self.duration(name).positive()
    }

    pub(crate) fn urls(&self, name: &str) -> Vec<Url> {
        if let Value::Urls(urls) = self.value(name) { urls } else { Vec::new() }
    }

    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        if let Value::List(list) = self.value(name) { list } else { Vec::new() }
    }

    pub(crate) fn gates(&self, name: &str) -> BTreeMap<String, bool> {
        if let Value::Gates(gates) = self.value(name) { gates } else { BTreeMap::new() }
    }
}

/// Returns a flag's default. A test checks that every default in the table parses.
fn default(flag: &'static Flag) -> Value {
    if flag.default.is_empty() && matches!(flag.kind, ValueType::List | ValueType::Set) {
        return Value::List(Vec::new());
    }
    flag.kind.parse(flag.default).unwrap_or(Value::Bool(false))
}

fn positional(word: &OsStr) -> FlagError {
    let advice = match word.to_str() {
        Some(value @ ("true" | "false")) => format!("; a switch is written --NAME={value}"),
        _ => String::new(),
    };
    FlagError::Positional(format!("{word:?} is not a valid flag{advice}"))
}

/// The kind of a flag by any of its names.
fn kind_of(program: Program, name: &str) -> Result<ValueType, FlagError> {
    if let Some(flag) = program.find(name) {
        return Ok(flag.kind);
    }
    match aliases::alias(name) {
        Some(Alias::Gate(_)) => return Ok(ValueType::Bool),
        Some(Alias::Flag(current)) => return kind_of(program, current),
        None => {}
    }
    if table::OBSOLETE.contains(&name) {
        return Ok(ValueType::Ignored);
    }
    if matches!(name, "h" | "help" | "help-all") {
        return Err(FlagError::Help);
    }
    let nearest = table::nearest_among(program.flags(), name);
    let hint = nearest.map_or(String::new(), |n| format!("; did you mean --{n}?"));
    Err(FlagError::Syntax(format!("flag provided but not defined: -{name}{hint}")))
}

fn invalid(kind: ValueType, name: &str, value: &OsStr, why: &ConfigError) -> FlagError {
    FlagError::Syntax(match kind {
        ValueType::Bool => format!("invalid boolean value {value:?} for -{name}: {why}"),
        _ => format!("invalid value {value:?} for flag -{name}: {why}"),
    })
}
