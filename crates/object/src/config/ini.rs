//! Reads one section of the INI files of the AWS and Azure command-line tools.

use std::collections::BTreeMap;
use std::path::Path;

use super::settings::read;

/// The properties of a section. One that is indented below `PARENT =` is named `PARENT.NAME`.
#[derive(Default)]
pub(super) struct Section(pub(super) BTreeMap<String, String>);

impl Section {
    /// Reads `[name]`. It is empty if the file or the section does not exist.
    pub(super) fn read(file: Option<&Path>, name: &str) -> Result<Self, String> {
        match file.filter(|file| file.is_file()) {
            Some(file) => Ok(Self::parse(&read(file)?, name)),
            None => Ok(Self::default()),
        }
    }

    fn parse(text: &str, name: &str) -> Self {
        let mut section = Self::default();
        let mut inside = false;
        let mut parent = None;
        for line in text.split(['\n', '\r']) {
            let content = without_comment(line).trim();
            if let Some(header) = content.strip_prefix('[') {
                let header = header.split(']').next().unwrap_or_default().replace('"', "");
                (inside, parent) = (header.split_whitespace().eq(name.split_whitespace()), None);
            } else if inside && let Some((key, value)) = content.split_once(['=', ':']) {
                let mut key = key.trim().to_ascii_lowercase();
                let value = value.trim();
                let indent = line.len() - line.trim_start().len();
                match &parent {
                    Some((parent, outer)) if indent > *outer => key = format!("{parent}.{key}"),
                    _ => parent = value.is_empty().then(|| (key.clone(), indent)),
                }
                section.0.insert(key, value.trim_matches('"').to_owned());
            }
        }
        section
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }
}

/// A comment begins with `#` or `;` at the start of the line or after white space.
fn without_comment(line: &str) -> &str {
    let mut before = line.match_indices(['#', ';']).map(|(at, _)| &line[..at]);
    before.find(|text| text.is_empty() || text.ends_with(char::is_whitespace)).unwrap_or(line)
}
