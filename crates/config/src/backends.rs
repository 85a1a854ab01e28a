//! The backends of a service: their addresses, and the file of `--backends` that names them.

use std::collections::BTreeMap;
use std::fmt;

use crate::journal::{JournalPlace, PlaceError};
use crate::node::{self, Entry, Node};
use crate::{Config, parse_size, query_of};

/// The name of the backend that `--journal` names, which has the catalogue.
pub const DEFAULT_BACKEND: &str = "default";
/// Every host keeps connections to each, and asks each every few seconds.
const MAX_BACKENDS: usize = 64;
const MAX_NAME: usize = 63;

/// The address of a journal with its parameters. It is displayed with only those that tell one
/// bucket or schema from another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalAddress {
    text: String,
    place: JournalPlace,
}

impl JournalAddress {
    /// Reads what `--journal` takes. An error begins with `label`.
    ///
    /// # Errors
    /// If it names no journal, or holds a secret.
    pub fn parse(label: &'static str, text: &str) -> Result<Self, PlaceError> {
        Ok(Self { place: JournalPlace::parse_as(label, text)?, text: text.to_owned() })
    }

    /// The journal of these settings.
    #[must_use]
    pub fn of(config: &Config) -> Self {
        let text = format!("{}{}", config.journal, config.journal_query);
        Self { text, place: config.journal.clone() }
    }

    /// As `--journal` would have it.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Where it is.
    #[must_use]
    pub const fn place(&self) -> &JournalPlace {
        &self.place
    }

    /// The journal of the store with `token` in this backend. A bucket has no logs, so there each
    /// store gets a prefix of its own.
    #[must_use]
    pub fn of_store(&self, token: &str) -> Self {
        match &self.place {
            JournalPlace::Bucket(bucket) => self.at(bucket.join(token)),
            _ => self.clone(),
        }
    }

    /// The reverse of [`JournalAddress::of_store`].
    #[must_use]
    pub fn of_service(&self, token: &str) -> Self {
        match &self.place {
            JournalPlace::Bucket(bucket) => self.at(bucket.without(token)),
            _ => self.clone(),
        }
    }

    /// Makes this the journal of `config`.
    pub fn put_into(&self, config: &mut Config) {
        config.journal = self.place.clone();
        config.journal_query = query_of(&self.text);
    }

    fn at(&self, bucket: address::bucket::Address) -> Self {
        let text = format!("{bucket}{}", query_of(&self.text));
        Self { text, place: JournalPlace::Bucket(Box::new(bucket)) }
    }
}

impl fmt::Display for JournalAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.place.fmt(f)?;
        if let JournalPlace::Postgres(database) = &self.place
            && let Some(options) = database.options.as_ref().filter(|it| it.contains("search_path"))
        {
            return write!(f, "?options={options}");
        }

        let JournalPlace::Bucket(bucket) = &self.place else { return Ok(()) };
        let mut separator = '?';
        for name in ["account", "endpoint"] {
            if let Some(value) = bucket.parameter(name) {
                write!(f, "{}{name}={value}", std::mem::replace(&mut separator, '&'))?;
            }
        }
        Ok(())
    }
}

/// What the file of `--backends` declares.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backends {
    /// The backends beside that of `--journal`.
    pub named: BTreeMap<String, NamedBackend>,
    /// The bytes up to which a backend takes accounts that name none, by its name.
    pub capacities: BTreeMap<String, u64>,
}

/// One backend of that file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedBackend {
    /// Where it is.
    pub address: JournalAddress,
    /// Confirms that the catalogue which was at this address is now at `--journal`.
    pub replaces: Option<String>,
}

/// What is wrong with that file, or with a backend's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackendsError {
    /// It is no YAML; the text says why.
    #[error("{0}")]
    Syntax(String),
    /// It is no map.
    #[error("write one line 'NAME: {{journal: URL}}' for each backend")]
    Shape,
    /// It has too many entries.
    #[error("there are more than {MAX_BACKENDS} backends")]
    TooMany,
    /// An entry is wrong.
    #[error("line {line}: {problem}")]
    Entry {
        /// From 1.
        line: u64,
        /// The cause and the remedy.
        problem: String,
    },
    /// A name is malformed.
    #[error("a backend's name has 1 to {MAX_NAME} lower-case letters, digits and hyphens")]
    Name,
}

impl Backends {
    /// Reads the file's text.
    ///
    /// # Errors
    /// The first fault, with its line and its remedy.
    pub fn parse(text: &str) -> Result<Self, BackendsError> {
        let too_many = BackendsError::TooMany.to_string();
        let roots = node::parse_all(text, MAX_BACKENDS, &too_many)
            .map_err(|why| BackendsError::Syntax(why.to_string()))?;
        let entries = match &roots[..] {
            [node::Root { node: Node::Map(entries), .. }] => entries,
            _ => return Err(BackendsError::Shape),
        };
        if entries.len() > MAX_BACKENDS {
            return Err(BackendsError::TooMany);
        }

        let mut backends = Self::default();
        for (index, entry) in entries.iter().enumerate() {
            let added = match entries[..index].iter().find(|other| other.key == entry.key) {
                Some(first) => Err(format!("this name is already in line {}", first.line)),
                None => backends.add(entry),
            };
            added.map_err(|problem| BackendsError::Entry { line: entry.line, problem })?;
        }
        Ok(backends)
    }

    fn add(&mut self, Entry { key: name, value, .. }: &Entry) -> Result<(), String> {
        const FIELDS: &str = "a backend has the fields journal, capacity and replaces, each once";
        check_name(name).map_err(|why| why.to_string())?;
        let Node::Map(fields) = value else { return Err(FIELDS.to_owned()) };

        let mut texts = BTreeMap::new();
        for Entry { key, value, .. } in fields {
            if !matches!(key.as_str(), "journal" | "capacity" | "replaces") {
                // A mistyped line can make an address, with its password, the name of a field.
                let is_word = key.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_');
                let unknown = if is_word { format!("{key} is unknown: ") } else { String::new() };
                return Err(format!("{unknown}{FIELDS}"));
            }
            let Node::Text(text) = value else {
                return Err(format!("{FIELDS}. Write each as a text, and a size with its unit"));
            };
            // A text after `>` or `|` ends with a line end.
            if texts.insert(key.as_str(), text.trim()).is_some() {
                return Err(FIELDS.to_owned());
            }
        }

        if let Some(capacity) = texts.remove("capacity") {
            let bytes = parse_size(capacity).map_err(|why| format!("capacity: {why}"))?;
            self.capacities.insert(name.clone(), bytes);
        }
        if name == DEFAULT_BACKEND {
            let why = "default stands for --journal, and takes only a capacity here";
            return if texts.is_empty() { Ok(()) } else { Err(why.to_owned()) };
        }

        let address = texts.get("journal").ok_or("add the backend's address as journal")?;
        let address = JournalAddress::parse("journal: ", address).map_err(|why| why.to_string())?;
        if !address.place.is_shared() {
            return Err("only --journal can be a file: name a database or a bucket".to_owned());
        }
        let replaces = texts.get("replaces").map(|text| (*text).to_owned());
        self.named.insert(name.clone(), NamedBackend { address, replaces });
        Ok(())
    }
}

/// Checks the name of a backend.
///
/// # Errors
/// What a name looks like.
pub fn check_name(name: &str) -> Result<(), BackendsError> {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    if (1..=MAX_NAME).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(BackendsError::Name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_has_a_prefix_of_its_own_only_in_a_bucket() {
        for (backend, store) in [
            ("s3://bucket?region=a", "s3://bucket/svc.00ff?region=a"),
            ("s3://bucket/p", "s3://bucket/p/svc.00ff"),
            ("postgres://u@h/d?sslmode=require", "postgres://u@h/d?sslmode=require"),
        ] {
            let [backend, store] =
                [backend, store].map(|it| JournalAddress::parse("", it).unwrap());
            assert_eq!(backend.of_store("svc.00ff"), store);
            assert_eq!(store.of_service("svc.00ff"), backend);
        }
    }

    #[test]
    fn a_schema_is_part_of_what_is_shown_and_other_parameters_are_not() {
        let shown = |query| {
            JournalAddress::parse("", &format!("postgres://u@h/d{query}")).unwrap().to_string()
        };
        assert_eq!(shown("?sslmode=require&options=-c%20work_mem%3D1MB"), shown(""));
        assert_ne!(shown("?options=-c%20search_path%3Dcopy"), shown(""));
    }

    #[test]
    fn a_service_has_at_most_sixty_four_backends() {
        let file = |count| {
            Vec::from_iter((0..count).map(|n| format!("b{n}: {{journal: s3://bucket/{n}}}")))
        };
        assert_eq!(Backends::parse(&file(64).join("\n")).unwrap().named.len(), 64);
        assert_eq!(Backends::parse(&file(65).join("\n")), Err(BackendsError::TooMany));
    }

    #[test]
    fn a_file_is_read_or_refused_with_its_line() {
        let text = "default: {capacity: 1GiB}\neast:\n  journal: postgres://u@a:1,b:2/d\n";
        let backends = Backends::parse(text).unwrap();
        assert_eq!(backends.capacities, BTreeMap::from([("default".to_owned(), 1 << 30)]));
        assert_eq!(backends.named["east"].address.text(), "postgres://u@a:1,b:2/d");

        for (text, words) in [
            ("", "write one line"),
            ("a: {journal: s3://bucket}\na: {journal: s3://other}", "line 2: this name is already"),
            ("A: {journal: s3://bucket}", "lower-case"),
            ("a: s3://bucket", "has the fields"),
            ("a: {journal: s3://bucket, size: 1GiB}", "has the fields"),
            ("a: {journal: s3://bucket, capacity: 500}", "with its unit"),
            ("a: {capacity: 1GiB}", "add the backend's address"),
            ("a: {journal: file}", "only --journal can be a file"),
            ("default: {journal: s3://bucket}", "takes only a capacity"),
        ] {
            let refusal = Backends::parse(text).unwrap_err().to_string();
            assert!(refusal.contains(words), "{text}: {refusal}");
        }
    }

    #[test]
    fn a_folded_address_loses_its_line_end_and_an_unknown_field_is_named() {
        let address = |text| Backends::parse(text).unwrap().named["east"].address.text().to_owned();
        assert_eq!(address("east:\n  journal: >\n    s3://bucket/east\n"), "s3://bucket/east");

        let error = Backends::parse("east: {jornal: s3://bucket/east}").unwrap_err().to_string();
        assert!(error.contains("jornal is unknown"), "{error}");
    }
}
