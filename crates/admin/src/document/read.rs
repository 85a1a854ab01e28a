//! Reads documents, fills in the defaults, and refuses what no service could do.

use std::collections::HashMap;
use std::path::Path;

use account::{Clients, Document, Name, Retention, Throughput};
use config::economy;
use config::node::{self, Node};
use host::life::records::MAX_ACCOUNTS;
use serde_json::Value;

use super::certificates;
use super::fields::{DocumentError, Field, Section, quoted};
use super::units::size_text;
use super::written::{NoNames, Written};

pub(super) const FIELDS: [&str; 13] = [
    "name",
    "clients",
    "quota",
    "memory",
    "throughput",
    "copies",
    "regions",
    "backend",
    "gather_writes",
    "archive_lag",
    "retention",
    "protected",
    "limited_ca",
];

/// No request could carry more. Many documents can name one file, so their size is no limit.
const MAX_PEM_MIB: usize = 16;

pub(super) const CLIENT_FIELDS: [&str; 8] = [
    "certificates",
    "certificate_files",
    "ca",
    "ca_file",
    "names",
    "unrestricted",
    "of",
    "passwords",
];

/// A smaller quota is a number whose unit was forgotten.
pub(super) const MIN_QUOTA: u64 = 64 << 10;
/// An empty account needs half of this.
pub(super) const MIN_MEMORY: u64 = 1 << 20;
pub(super) const MAX_QUOTA: u64 = 100 << 40;
pub(super) const MAX_RATE: u32 = 100_000_000;
pub(super) const MAX_COPIES: u32 = 9;
pub(super) const MAX_REGIONS: usize = 16;
pub(super) const MAX_CERTIFICATES: usize = 2;
pub(super) const MAX_CLIENT_NAMES: usize = 64;
const MAX_WORD_BYTES: usize = 255;

type Read<T> = Result<T, DocumentError>;

/// Where the files are that a document names.
#[derive(Clone, Copy, Debug)]
pub enum Files<'a> {
    /// A relative path begins in this folder.
    In(&'a Path),
    /// The document has come over the network, and must not make a host read its own files.
    Refused,
}

/// A document, and where it stands in its text.
#[derive(Debug)]
pub struct Located {
    /// What is declared.
    pub document: Document,
    /// The line of its name.
    pub line: u64,
    /// It counts only if the document has a CA and no names.
    pub no_names: NoNames,
    /// What it adds to the account's clients counts as a limited administrator's.
    pub is_ca_limited: bool,
}

impl Located {
    /// The JSON from which the API reads the same.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let written = Written { limited_ca: self.is_ca_limited, ..Written::from(&self.document) };
        written.to_json(self.no_names)
    }
}

/// Reads the accounts of a text: documents between lines of `---`, each of which is an account or
/// a list of accounts.
pub fn read_all(text: &str, files: Files<'_>) -> Read<Vec<Located>> {
    let too_many = format!(
        "there are more than {MAX_ACCOUNTS} accounts, which is the most that a service can have: \
         declare the others in a second service"
    );
    let roots = node::parse_all(text, MAX_ACCOUNTS, &too_many);
    let roots = roots.map_err(|why| DocumentError::at(0, why))?;

    let mut all = Vec::new();
    let mut pem_bytes = 0;
    let mut lines: HashMap<Name, u64> = HashMap::new();
    for root in &roots {
        let nodes = match &root.node {
            Node::List(items) => items.as_slice(),
            single => std::slice::from_ref(single),
        };
        for node in nodes {
            let located = read(node, root.line, files)?;
            let name = &located.document.name;
            if let Some(first) = lines.insert(name.clone(), located.line) {
                return Err(DocumentError::at(
                    located.line,
                    format!("the account {name} is already in line {first}: rename or remove one"),
                ));
            }

            let Clients { certificates, ca, .. } = &located.document.clients;
            pem_bytes += certificates.iter().chain(ca).map(String::len).sum::<usize>();
            if pem_bytes > MAX_PEM_MIB << 20 {
                return Err(DocumentError::at(
                    located.line,
                    format!("the certificates exceed {MAX_PEM_MIB} MiB: apply the file in parts"),
                ));
            }
            all.push(located);
        }
    }
    Ok(all)
}

/// Reads one account. `line` stands in an error if `node` has no line of its own.
pub fn read(node: &Node, line: u64, files: Files<'_>) -> Read<Located> {
    let first_entry = if let Node::Map(entries) = node { entries.first() } else { None };
    if let Some(entry) = first_entry.filter(|entry| entry.key == "accounts") {
        let problem = "remove \"accounts:\", and write the list of accounts by itself";
        return Err(DocumentError::at(entry.line, problem));
    }
    let root = Field::root(node, first_entry.map_or(line, |entry| entry.line));
    let fields = root.section(&FIELDS)?;

    let name = fields.get("name");
    let name = name.ok_or_else(|| root.error("this account has no name: add \"name: NAME\""))?;
    let mut document = Document::new(name.text()?.parse().map_err(|why| name.error(why))?);

    let mut no_names = NoNames::Omitted;
    if let Some(field) = fields.get("clients") {
        let section = field.section(&CLIENT_FIELDS)?;
        document.clients = clients(&field, &section, files)?;
        no_names = why_no_names(&section, &document.clients)?;
        if document.clients.of.as_ref() == Some(&document.name) {
            return Err(field.error("\"of\" names this account itself: name another, or remove it"));
        }
    }
    if let Some(field) = fields.get("quota") {
        document.quota_bytes = size(&field, MIN_QUOTA)?;
    }
    if let Some(field) = fields.get("memory") {
        document.memory_bytes = Some(size(&field, MIN_MEMORY)?);
    }
    if let Some(field) = fields.get("throughput") {
        document.throughput = throughput(&field, document.throughput)?;
    }
    if let Some(field) = fields.get("copies") {
        document.copies = field.number(1, MAX_COPIES)? as usize;
    }
    if let Some(field) = fields.get("regions") {
        document.regions = words(&field, MAX_REGIONS)?;
    }
    if let Some(field) = fields.get("backend") {
        config::backends::check_name(field.text()?).map_err(|why| field.error(why))?;
        document.backend = Some(field.text()?.to_owned());
    }
    if let Some(field) = fields.get("gather_writes") {
        let pause = field.duration(economy::parse_gathering)?;
        document.gather_writes_ms = Some(pause.as_millis() as u64);
    }
    if let Some(field) = fields.get("archive_lag") {
        document.archive_lag_seconds = Some(field.duration(economy::parse_archive_lag)?.as_secs());
    }
    if let Some(field) = fields.get("retention") {
        document.retention = retention(&field, document.retention)?;
    }
    if let Some(field) = fields.get_even_if_null("protected") {
        document.is_protected = field.switch()?;
    }
    let is_ca_limited = fields.get("limited_ca").map_or(Ok(false), |field| field.switch())?;
    Ok(Located { document, line: name.line(), no_names, is_ca_limited })
}

fn why_no_names(fields: &Section<'_>, clients: &Clients) -> Read<NoNames> {
    if let Some(field) = fields.get("unrestricted")
        && field.switch()?
    {
        if !clients.admits_whole_ca() {
            return Err(field.error("this admits all of a CA: give that CA, and no names"));
        }
        return Ok(NoNames::Intended);
    }
    let is_written = fields.get_even_if_null("names").is_some();
    Ok(if is_written { NoNames::Empty } else { NoNames::Omitted })
}

fn clients(field: &Field<'_>, fields: &Section<'_>, files: Files<'_>) -> Read<Clients> {
    let items = |key| fields.get(key).map_or(Ok(Vec::new()), |it| it.items(MAX_CERTIFICATES));
    let mut clients = Clients::default();

    for item in items("certificates")? {
        clients.certificates.push(inline(&item, certificates::single)?);
    }
    for item in items("certificate_files")? {
        clients.certificates.push(in_file(&item, files, certificates::single)?);
    }
    match clients.certificates.as_slice() {
        [one, other] if one == other => {
            return Err(field.error("the same certificate is given twice: remove one"));
        }
        [_, _, _, ..] => {
            return Err(field.error("at most two certificates are trusted: for more, give a CA"));
        }
        _ => {}
    }

    clients.ca = match (fields.get("ca"), fields.get("ca_file")) {
        (None, None) => None,
        (Some(text), None) => Some(inline(&text, certificates::bundle)?),
        (None, Some(file)) => Some(in_file(&file, files, certificates::bundle)?),
        (Some(_), Some(file)) => return Err(file.error("ca is given too: remove one of the two")),
    };

    if let Some(names) = fields.get("names") {
        clients.names = words(&names, MAX_CLIENT_NAMES)?;
        if clients.ca.is_none() && !clients.names.is_empty() {
            return Err(names.error("these restrict the certificates of a CA: give that CA too"));
        }
    }
    if let Some(of) = fields.get("of") {
        clients.of = Some(of.text()?.parse().map_err(|why| of.error(why))?);
    }
    if let Some(passwords) = fields.get("passwords") {
        clients.passwords = passwords.switch()?;
    }
    account::trust::check_clients(&clients).map_err(|why| field.error(why))?;
    Ok(clients)
}

/// One of the readers of [`certificates`].
type ReadPem = fn(&[u8]) -> Result<String, String>;

fn inline(field: &Field<'_>, read_pem: ReadPem) -> Read<String> {
    let text = field.text()?;
    if !text.contains("-----BEGIN") {
        return Err(field.error(
            "expected PEM, which begins with -----BEGIN CERTIFICATE-----; the name of a file \
             belongs into certificate_files or ca_file",
        ));
    }
    read_pem(text.as_bytes()).map_err(|why| field.error(format!("the text {why}")))
}

fn in_file(field: &Field<'_>, files: Files<'_>, read_pem: ReadPem) -> Read<String> {
    let Files::In(folder) = files else {
        return Err(field.error("the API reads no files: send the PEM in certificates or ca"));
    };
    let name = field.text()?;
    // The text is not repeated, because it may have a key in it.
    if name.contains("-----BEGIN") {
        return Err(field.error("expected the name of a file; PEM belongs into certificates or ca"));
    }

    read_file(&folder.join(name), read_pem).map_err(|why| field.error(why))
}

/// The certificates of a file in PEM, without anything else that it has.
pub fn certificates_in(path: &Path) -> Result<String, DocumentError> {
    read_file(path, certificates::bundle).map_err(|why| DocumentError::at(0, why))
}

fn read_file(path: &Path, read_pem: ReadPem) -> Result<String, String> {
    let bytes = text::read_bytes(path).map_err(|why| format!("cannot read {why}"))?;
    read_pem(&bytes).map_err(|why| format!("{}: {why}", path.display()))
}

fn size(field: &Field<'_>, least: u64) -> Read<u64> {
    let bytes = field.size()?;
    if !(least..=MAX_QUOTA).contains(&bytes) {
        return Err(field.error(format!(
            "{} is not from {} to {}: write a size with its unit, such as 8GiB",
            size_text(bytes),
            size_text(least),
            size_text(MAX_QUOTA)
        )));
    }
    Ok(bytes)
}

fn throughput(field: &Field<'_>, default: Throughput) -> Read<Throughput> {
    let fields = field.section(&["floor", "ceiling"])?;
    let ceiling = fields.get("ceiling").map(|field| field.number(1, MAX_RATE)).transpose()?;
    let highest = ceiling.unwrap_or(MAX_RATE);

    let Some(field) = fields.get("floor") else {
        return Ok(Throughput { floor: default.floor.min(highest), ceiling });
    };
    let floor = field.number(0, MAX_RATE)?;
    if floor > highest {
        let problem = format!("{floor} is above the ceiling of {highest}: change one of the two");
        return Err(field.error(problem));
    }
    Ok(Throughput { floor, ceiling })
}

fn retention(field: &Field<'_>, mut retention: Retention) -> Read<Retention> {
    let fields = field.section(&["history", "backup", "deleted"])?;
    if let Some(history) = fields.get("history") {
        retention.history_seconds = history.seconds()?;
    }
    if let Some(backup) = fields.get("backup") {
        retention.backup_seconds = match backup.seconds()? {
            0 => return Err(backup.error("the backup cannot be turned off: give a time above 0")),
            seconds => Some(seconds),
        };
    }
    if let Some(deleted) = fields.get("deleted") {
        retention.deleted_seconds = deleted.seconds()?;
    }
    Ok(retention)
}

/// A list of different names.
fn words(field: &Field<'_>, limit: usize) -> Read<Vec<String>> {
    let mut words: Vec<String> = Vec::new();
    for item in field.items(limit)? {
        let word = item.text()?;
        let is_visible = word.trim() == word && !word.contains(char::is_control);
        if word.is_empty() || word.len() > MAX_WORD_BYTES || !is_visible {
            return Err(item.error(format!(
                "{} is no name: use 1 to {MAX_WORD_BYTES} bytes, without control characters or \
                 spaces at the ends",
                quoted(word)
            )));
        }
        if words.iter().any(|other| other == word) {
            return Err(item.error(format!("{} is listed twice: remove one", quoted(word))));
        }
        words.push(word.to_owned());
    }
    Ok(words)
}
