//! Takes a map of a document apart into its fields, and converts their values.

use std::fmt;
use std::time::Duration;

use config::node::{Entry, Node};

use super::units;

/// The longest piece of a document that an error repeats.
const MAX_QUOTED: usize = 64;

/// What is wrong with a document, and how to mend it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentError {
    /// From 1. It is 0 if the document came from no text, or if `problem` has the line.
    pub line: u64,
    /// Such as `retention.history`; empty for the document as a whole.
    pub field: String,
    /// The cause and the remedy.
    pub problem: String,
}

impl DocumentError {
    pub(super) fn at(line: u64, problem: impl fmt::Display) -> Self {
        Self { line, field: String::new(), problem: problem.to_string() }
    }
}

impl fmt::Display for DocumentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.line > 0 {
            write!(f, "line {}: ", self.line)?;
        }
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        f.write_str(&self.problem)
    }
}

impl std::error::Error for DocumentError {}

/// A value with its place in the document.
pub(super) struct Field<'a> {
    path: String,
    line: u64,
    value: &'a Node,
}

/// A map whose keys are all known, and each there once.
pub(super) struct Section<'a> {
    path: String,
    entries: &'a [Entry],
}

impl<'a> Section<'a> {
    /// `None` if the key is absent or null, which both mean the default.
    pub(super) fn get(&self, key: &str) -> Option<Field<'a>> {
        self.get_even_if_null(key).filter(|field| *field.value != Node::Null)
    }

    /// Like [`Self::get`], where the default grants more than a value would. A null is what an
    /// unset variable of a template leaves, or the removal of a list's last line.
    pub(super) fn get_even_if_null(&self, key: &str) -> Option<Field<'a>> {
        let entry = self.entries.iter().find(|entry| entry.key == key)?;
        let path = if self.path.is_empty() { key.into() } else { format!("{}.{key}", self.path) };
        Some(Field { path, line: entry.line, value: &entry.value })
    }
}

impl<'a> Field<'a> {
    /// A whole document that begins at `line`.
    pub(super) const fn root(value: &'a Node, line: u64) -> Self {
        Self { path: String::new(), line, value }
    }

    pub(super) const fn line(&self) -> u64 {
        self.line
    }

    pub(super) fn error(&self, problem: impl fmt::Display) -> DocumentError {
        DocumentError { field: self.path.clone(), ..DocumentError::at(self.line, problem) }
    }

    /// The value as a map that may have the keys `known`.
    pub(super) fn section(&self, known: &[&str]) -> Result<Section<'a>, DocumentError> {
        let expected = known.join(", ");
        let Node::Map(entries) = self.value else {
            return Err(self.error(format!(
                "expected fields, each written as \"FIELD: VALUE\": use {expected}"
            )));
        };

        for (position, Entry { key, line, .. }) in entries.iter().enumerate() {
            let error = |problem: String| DocumentError { line: *line, ..self.error(problem) };
            if !known.contains(&key.as_str()) {
                let key = quoted(key);
                return Err(error(format!(
                    "unknown field {key}: check its spelling and indentation; the fields here \
                     are {expected}"
                )));
            }
            if let Some(first) = entries[..position].iter().find(|other| other.key == *key) {
                let remedy = match key.as_str() {
                    "name" => "put a line \"---\" between two accounts",
                    _ => "remove one of the two",
                };
                let first = first.line;
                return Err(error(format!("{key} is already in line {first}: {remedy}")));
            }
        }
        Ok(Section { path: self.path.clone(), entries })
    }

    /// The items of a list. A single value counts as a list of one.
    pub(super) fn items(&self, limit: usize) -> Result<Vec<Self>, DocumentError> {
        let items = match self.value {
            Node::List(items) => items.as_slice(),
            single => std::slice::from_ref(single),
        };
        if items.len() > limit {
            return Err(self.error(format!("has {} items: give at most {limit}", items.len())));
        }
        let item = |value| Self { path: self.path.clone(), line: self.line, value };
        Ok(items.iter().map(item).collect())
    }

    /// Numbers and truth values are refused, because their spelling is lost by now: `010` has
    /// become 8, and `no` has become false.
    pub(super) fn text(&self) -> Result<&'a str, DocumentError> {
        let reading = match self.value {
            Node::Text(text) => return Ok(text),
            Node::Bool(_) => "true or false",
            Node::Int(_) | Node::Float(_) => "a number",
            Node::Null => "no value",
            Node::List(_) | Node::Map(_) => return Err(self.error("expected a single text")),
        };
        Err(self.error(format!("this is read as {reading}: write a text in quotes")))
    }

    /// True or false.
    pub(super) fn switch(&self) -> Result<bool, DocumentError> {
        match self.value {
            Node::Bool(value) => Ok(*value),
            _ => Err(self.error("write true or false, without quotes")),
        }
    }

    /// A whole number from `least` to `most`.
    pub(super) fn number(&self, least: u32, most: u32) -> Result<u32, DocumentError> {
        let number = self.scalar()?.trim().parse().ok();
        let number = number.filter(|number| (least..=most).contains(number));
        number.ok_or_else(|| self.error(format!("write a whole number from {least} to {most}")))
    }

    /// A size in bytes.
    pub(super) fn size(&self) -> Result<u64, DocumentError> {
        config::parse_size(&self.amount()?).map_err(|why| self.error(why))
    }

    /// A duration in seconds.
    pub(super) fn seconds(&self) -> Result<u64, DocumentError> {
        units::seconds(&self.amount()?).map_err(|why| self.error(why))
    }

    pub(super) fn duration(
        &self,
        parse: fn(&str) -> Result<Duration, config::ConfigError>,
    ) -> Result<Duration, DocumentError> {
        parse(&self.amount()?).map_err(|why| self.error(why))
    }

    /// A number with a unit. Nobody ends three decimals with a zero, so `1.000d` is meant as a
    /// thousand days, and would be read as one.
    fn amount(&self) -> Result<String, DocumentError> {
        let text = self.scalar()?;
        let number = text.trim().split(|it: char| it != '.' && !it.is_ascii_digit()).next();
        if let [b'1'..=b'9', .., b'.', _, _, b'0'] = number.unwrap_or_default().as_bytes() {
            return Err(self.error(format!(
                "the point in {} may separate thousands or decimals: write the number without \
                 separators, and without zeros after its decimals",
                quoted(&text)
            )));
        }
        Ok(text)
    }

    fn scalar(&self) -> Result<String, DocumentError> {
        match self.value {
            Node::Text(text) => Ok(text.clone()),
            Node::Int(number) => Ok(number.to_string()),
            Node::Float(number) => Ok(number.to_string()),
            Node::Bool(value) => Ok(value.to_string()),
            Node::Null | Node::List(_) | Node::Map(_) => Err(self.error("expected a single value")),
        }
    }
}

/// The start of `text` in quotes, with its control characters escaped.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(MAX_QUOTED).collect::<String>())
}
