//! Parses the policy file, in YAML or JSON. Unknown, repeated and empty keys are errors, because a
//! typing mistake would otherwise silently change what is audited.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
pub use basics::settings::WhenFull;
use config::Rotation;
use config::node::{Document, Entry, Node};

use super::error::AuditError;
use super::record::RequestKind;
use super::rules::{Level, Rule, Rules, Selector};

const MODES: [(&str, WhenFull); 3] =
    [("wait", WhenFull::Wait), ("drop", WhenFull::Drop), ("refuse", WhenFull::Refuse)];
const LEVELS: [(&str, Level); 3] =
    [("none", Level::None), ("metadata", Level::Metadata), ("values", Level::Values)];
const KINDS: [(&str, RequestKind); 7] = [
    ("read", RequestKind::Read),
    ("write", RequestKind::Write),
    ("watch", RequestKind::Watch),
    ("lease", RequestKind::Lease),
    ("auth", RequestKind::Auth),
    ("admin", RequestKind::Admin),
    ("status", RequestKind::Status),
];

/// The destination of the log.
#[derive(Clone, Debug)]
pub(super) enum Target {
    Stdout,
    /// A regular file, a named pipe or a device.
    File(PathBuf),
    Rotating(PathBuf, Rotation),
}

/// The validated contents of the file named by `--audit-policy`.
#[derive(Clone, Debug)]
pub struct Policy {
    pub(super) target: Target,
    pub(super) when_full: WhenFull,
    pub(super) rules: Rules,
}

impl Policy {
    /// Reads a policy. `methods` are the request names that its rules may use.
    ///
    /// # Errors
    /// The file is unreadable or invalid. The message names the line and the remedy.
    pub fn load(path: &Path, methods: &[&'static str]) -> Result<Self, AuditError> {
        let text = text::read(path).map_err(AuditError::Unreadable)?;
        Self::parse(&text, methods).map_err(|why| AuditError::Invalid { path: path.into(), why })
    }

    /// The policy of one account on a host, where `output` names a directory with a file for each.
    ///
    /// # Errors
    /// If the output is stdout, which the accounts could only share.
    pub fn for_account(&self, file_name: &str) -> Result<Self, AuditError> {
        let target = match &self.target {
            Target::Stdout => return Err(AuditError::SharedStdout),
            Target::File(dir) => Target::File(dir.join(file_name)),
            Target::Rotating(dir, rotation) => Target::Rotating(dir.join(file_name), *rotation),
        };
        Ok(Self { target, ..self.clone() })
    }

    pub(super) fn parse(text: &str, methods: &[&'static str]) -> Result<Self, String> {
        let document = Document::parse(text)?;
        if let Some(line) = document.more {
            return Err(format!("line {line}: a second YAML document; merge it into the first"));
        }
        let [output, when_full, rotation, rules] =
            fields(&document.root, 1, ["output", "when-full", "rotation", "rules"])?;
        let output =
            output.ok_or("line 1: output is missing; add `output: FILE` or `output: stdout`")?;
        let rules = rules
            .ok_or("line 1: rules is missing; `rules: [{level: metadata}]` logs every request")?;
        Ok(Self {
            target: parse_target(output, rotation)?,
            when_full: when_full.map_or(Ok(WhenFull::Wait), |entry| choice(entry, MODES))?,
            rules: parse_rules(rules, methods)?,
        })
    }
}

fn parse_target(output: &Entry, rotation: Option<&Entry>) -> Result<Target, String> {
    match (string(output, &output.value)?, rotation) {
        ("" | "stderr", _) => Err(invalid(output, "use a file name or stdout")),
        ("stdout" | "-", None) => Ok(Target::Stdout),
        ("stdout" | "-", Some(entry)) => {
            Err(invalid(entry, "stdout cannot rotate; remove this key"))
        }
        (path, None) => Ok(Target::File(path.into())),
        (path, Some(entry)) => Ok(Target::Rotating(path.into(), parse_rotation(entry)?)),
    }
}

/// The keys and units are those of etcd's `--log-rotation-config-json`; 0 selects the default.
fn parse_rotation(entry: &Entry) -> Result<Rotation, String> {
    let [size, age, backups, compress] =
        fields(&entry.value, entry.line, ["maxsize", "maxage", "maxbackups", "compress"])?;
    let compress = compress.map_or(Ok(false), |entry| match entry.value {
        Node::Bool(on) => Ok(on),
        _ => Err(invalid(entry, "use true or false")),
    })?;
    Ok(Rotation {
        max_bytes: number(size, "MiB")?.map_or(Rotation::default().max_bytes, |mib| mib << 20),
        max_age: number(age, "days")?.map(|days| Duration::from_secs(days * 24 * 3600)),
        max_backups: number(backups, "files")?.map(|count| count as usize),
        compress,
    })
}

fn parse_rules(entry: &Entry, methods: &[&'static str]) -> Result<Rules, String> {
    let items = match &entry.value {
        Node::List(items) if !items.is_empty() => items,
        _ => return Err(invalid(entry, "expected a list of rules, each like `- level: metadata`")),
    };
    let mut rules: Vec<Rule> = Vec::new();
    for item in items {
        let line = match item {
            Node::Map(entries) => entries.first().map_or(entry.line, |first| first.line),
            _ => entry.line,
        };
        if rules.last().is_some_and(|it| {
            it.users.is_empty() && it.requests.is_empty() && it.prefixes.is_empty()
        }) {
            return Err(format!(
                "line {line}: the previous rule matches every request; move this rule above it"
            ));
        }
        rules.push(parse_rule(item, line, methods)?);
    }
    Ok(Rules(rules))
}

fn parse_rule(node: &Node, line: u64, methods: &[&'static str]) -> Result<Rule, String> {
    let [level, users, requests, prefixes, encoded] =
        fields(node, line, ["level", "users", "requests", "prefixes", "prefixes-base64"])?;
    let level = level.ok_or_else(|| {
        format!("line {line}: the rule has no level; add `level:` with none, metadata or values")
    })?;
    let mut prefixes = list(prefixes, |prefix| Ok(literal(prefix)?.into_bytes()))?;
    prefixes.extend(list(encoded, |text| {
        BASE64.decode(text).map_err(|_| format!("{text:?} is not base64; put text under prefixes"))
    })?);
    Ok(Rule {
        level: choice(level, LEVELS)?,
        users: list(users, literal)?,
        requests: list(requests, |name| selector(name, methods))?,
        prefixes,
    })
}

/// Rejects a user or prefix written as a pattern, which would match nothing.
fn literal(text: &str) -> Result<String, String> {
    if text.ends_with('*') {
        return Err(format!(
            "{text:?}: wildcards are not supported; remove the *, or omit the key to match all"
        ));
    }
    Ok(text.to_owned())
}

/// An exact method name wins, so `Status` is the method and `status` the kind.
fn selector(name: &str, methods: &[&'static str]) -> Result<Selector, String> {
    let kinds = KINDS.into_iter().map(|(name, kind)| (name, Selector::Kind(kind)));
    let mut known = kinds.chain(methods.iter().map(|name| (*name, Selector::Method(name))));
    let exact = known.clone().find(|(known, _)| *known == name);
    let found = exact.or_else(|| known.find(|(known, _)| known.eq_ignore_ascii_case(name)));
    found.map(|(_, selector)| selector).ok_or_else(|| {
        let kinds = KINDS.map(|(name, _)| name).join(", ");
        format!("unknown request {name:?}; use one of {kinds}, or a method such as DeleteRange")
    })
}

/// The entries of a map, in the order of `names`.
fn fields<'a, const N: usize>(
    node: &'a Node,
    line: u64,
    names: [&str; N],
) -> Result<[Option<&'a Entry>; N], String> {
    let allowed = names.join(", ");
    let Node::Map(entries) = node else {
        return Err(format!("line {line}: expected `key: value` pairs with the keys {allowed}"));
    };
    let mut found = [None; N];
    for entry in entries {
        let index = names.iter().position(|name| name.eq_ignore_ascii_case(&entry.key));
        let index =
            index.ok_or_else(|| invalid(entry, format!("unknown key; use one of {allowed}")))?;
        if let Some(first) = found[index].replace(entry) {
            return Err(invalid(entry, format!("already set in line {}; remove one", first.line)));
        }
    }
    Ok(found)
}

/// Parses a list of strings. A single string counts as a list of one.
fn list<T>(
    entry: Option<&Entry>,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    let Some(entry) = entry else { return Ok(Vec::new()) };
    let items = match &entry.value {
        Node::List(items) => items.as_slice(),
        Node::Null => &[],
        Node::Text(text) if text.contains(',') => {
            return Err(invalid(entry, "write a list in brackets, like [a, b]"));
        }
        single => std::slice::from_ref(single),
    };
    if items.is_empty() {
        return Err(invalid(entry, "the list is empty; add an item, or omit the key to match all"));
    }
    items
        .iter()
        .map(|item| parse(string(entry, item)?).map_err(|why| invalid(entry, why)))
        .collect()
}

fn string<'a>(entry: &Entry, node: &'a Node) -> Result<&'a str, String> {
    match node {
        Node::Text(text) if text.starts_with(['“', '‘', '„']) => {
            Err(invalid(entry, "typographic quotes; replace them with \""))
        }
        Node::Text(text) => Ok(text),
        _ => Err(invalid(entry, "expected text; put the value in quotes")),
    }
}

fn choice<T: Copy>(entry: &Entry, choices: [(&str, T); 3]) -> Result<T, String> {
    let is_named =
        |name: &str| matches!(&entry.value, Node::Text(text) if text.eq_ignore_ascii_case(name));
    let found = choices.iter().find(|(name, _)| is_named(name)).map(|(_, value)| *value);
    found.ok_or_else(|| {
        invalid(entry, format!("use one of {}", choices.map(|(name, _)| name).join(", ")))
    })
}

/// `None` if the key is absent or 0.
fn number(entry: Option<&Entry>, unit: &str) -> Result<Option<u64>, String> {
    let Some(entry) = entry else { return Ok(None) };
    match entry.value {
        Node::Int(0) => Ok(None),
        Node::Int(number @ 1..=1_000_000) => Ok(Some(number as u64)),
        _ => Err(invalid(entry, format!("use a whole number of {unit}, from 0 to 1000000"))),
    }
}

fn invalid(entry: &Entry, remedy: impl Display) -> String {
    format!("line {}: {}: {remedy}", entry.line, entry.key.escape_debug())
}
