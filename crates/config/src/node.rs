//! A YAML or JSON document as a tree with line numbers. `scalar` gives unquoted values the types
//! that etcd's YAML library gives them.

mod scalar;

use std::collections::{HashMap, HashSet};

use granit_parser::{Event, Options, Parser, ScalarStyle, ScanError, Tag};

pub(crate) use self::scalar::to_text;
use crate::error::ConfigError;

/// Maximum number of values in a document after aliases are expanded.
const MAX_VALUES: usize = 100_000;
/// The same for all documents of [`parse_all`] together.
const MAX_VALUES_OF_ALL: usize = 2_000_000;
/// The most text that anchors and aliases may copy. Without them the file's size limits the text.
const MAX_COPIED_MIB: usize = 32;

/// A value of a YAML or JSON document.
#[derive(Clone, Debug, PartialEq)]
pub enum Node {
    /// `null`, `~` or nothing.
    Null,
    /// True or false.
    Bool(bool),
    /// A whole number.
    Int(i128),
    /// Any other number.
    Float(f64),
    /// A string.
    Text(String),
    /// A sequence.
    List(Vec<Node>),
    /// A mapping, in the order of the file. A repeated key stands twice.
    Map(Vec<Entry>),
}

/// One key of a map.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// The key, as text.
    pub key: String,
    /// The line of the key, from 1.
    pub line: u64,
    /// The value.
    pub value: Node,
}

/// The first document of a text.
#[derive(Debug, PartialEq)]
pub struct Document {
    /// Its content.
    pub root: Node,
    /// The first line of content after the first document, which etcd ignores.
    pub more: Option<u64>,
}

/// One of the documents of a text.
#[derive(Debug, PartialEq)]
pub struct Root {
    /// The line on which its content begins, from 1.
    pub line: u64,
    /// Its content.
    pub node: Node,
}

/// Reads every document of a text that is Meridian's own and not etcd's; an error names its line.
///
/// `<<` has YAML's meaning here: it adds only the keys that a map does not have. So a key that
/// stands twice in the result was written twice. A number is refused if YAML reads it otherwise
/// than people do, and empty documents are left out.
///
/// Each document is an item or a list of items. Reading stops at the first one beyond `max_items`,
/// with the error `too_many`.
pub fn parse_all(text: &str, max_items: usize, too_many: &str) -> Result<Vec<Root>, ConfigError> {
    let mut tree = TreeBuilder::new(Merging::MissingKeys, MAX_VALUES_OF_ALL);
    let mut roots = Vec::new();
    let mut first_line = None;
    let mut items = 0;
    for next in Parser::new_from_str_with_options(text, options()) {
        let (event, span) = next.map_err(|error| describe_error(text, &error))?;
        let line = span.start.line() as u64;
        match event {
            Event::StreamStart { .. } | Event::DocumentStart { .. } => {}
            Event::DocumentEnd { .. } => {
                let node = tree.root.take().unwrap_or(Node::Null);
                let line = first_line.take().unwrap_or(line);
                items += match &node {
                    Node::Null => continue,
                    Node::List(list) => list.len(),
                    _ => 1,
                };
                roots.push(Root { line, node });
            }
            event => {
                first_line.get_or_insert(line);
                let taken = check_spelling(&event).and_then(|()| tree.take(event, line));
                taken.map_err(|why| format!("line {line}: {why}"))?;
            }
        }
        if items + tree.items_of_open_root() > max_items {
            return Err(format!("line {line}: {too_many}").into());
        }
    }
    Ok(roots)
}

/// Refuses `0100`, which YAML reads as 64, and `1.000`, which it reads as 1.
fn check_spelling(event: &Event<'_>) -> Result<(), String> {
    let Event::Scalar { value: text, style, tag, .. } = event else { return Ok(()) };
    let reading = match value(text, *style, tag.as_deref()) {
        Node::Int(number) => number.to_string(),
        Node::Float(number) => number.to_string(),
        _ => return Ok(()),
    };

    let digits = text.trim_start_matches(['+', '-']).replace('_', "");
    let fault = match digits.as_bytes() {
        [b'0', b'0'..=b'9', ..] => "leading zeros",
        [b'1'..=b'9', .., b'.', b'0'..=b'9', b'0'..=b'9', b'0'..=b'9'] => "separators",
        _ => return Ok(()),
    };
    Err(format!(
        "{text:.32} would be read as {reading}: write a number without {fault}, or a text in quotes"
    ))
}

fn options() -> Options {
    granit_parser::options! {
        emit_comments: false,
        bom_inside_document_as_content: true,
    }
}

impl Node {
    /// Reads the first document; of equal keys both are kept, in order.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Ok(Document::parse(text)?.root)
    }

    /// Counts this node and its descendants.
    fn size(&self) -> usize {
        1 + match self {
            Self::List(items) => items.iter().map(Self::size).sum(),
            Self::Map(entries) => entries.iter().map(|entry| entry.value.size()).sum(),
            _ => 0,
        }
    }

    /// Counts the bytes of all keys and strings in this node.
    fn text_bytes(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::List(items) => items.iter().map(Self::text_bytes).sum(),
            Self::Map(entries) => {
                entries.iter().map(|entry| entry.key.len() + entry.value.text_bytes()).sum()
            }
            _ => 0,
        }
    }
}

impl Document {
    /// Reads the first document; an error names its line.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let mut events = Parser::new_from_str_with_options(text, options());
        let mut tree = TreeBuilder::new(Merging::AllKeys, MAX_VALUES);
        for next in events.by_ref() {
            let (event, span) = next.map_err(|error| describe_error(text, &error))?;
            if matches!(event, Event::DocumentEnd { .. }) {
                break;
            }
            let line = span.start.line() as u64;
            tree.take(event, line).map_err(|why| format!("line {line}: {why}"))?;
        }
        let more = events.find_map(|next| match next {
            Ok((
                Event::StreamEnd { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. },
                _,
            )) => None,
            // An empty document.
            Ok((Event::Scalar { value, style, .. }, _)) if value == "~" && is_plain(style) => None,
            Ok((_, span)) => Some(span.start.line() as u64),
            Err(error) => Some(error.marker().line() as u64),
        });
        Ok(Self { root: tree.root.unwrap_or(Node::Null), more })
    }
}

fn describe_error(text: &str, error: &ScanError) -> String {
    let position = error.marker();
    if text.starts_with("```") {
        return "line 1: Markdown code fence (```): remove it and the closing one".to_owned();
    }
    // Text copied from web pages often has no-break spaces, which look like ordinary ones.
    let mut lines = text.lines().enumerate().take(position.line());
    let found = lines.find_map(|(at, line)| {
        let (before, _) = line.split_once('\u{a0}')?;
        let is_syntax = before.trim().is_empty() || before.ends_with([':', '-']);
        (is_syntax && !before.contains('#')).then(|| (at + 1, before.chars().count() + 1))
    });
    if let Some((line, column)) = found {
        return format!(
            "line {line}, column {column}: a no-break space (U+00A0): type an ordinary one"
        );
    }
    format!("line {}, column {}: {}", position.line(), position.col() + 1, error.info())
}

/// Builds the tree from parser events.
struct TreeBuilder {
    merging: Merging,
    max_size: usize,
    root: Option<Node>,
    /// Unclosed lists and maps, innermost last.
    open: Vec<Container>,
    anchors: HashMap<usize, Node>,
    size: usize,
    /// The text that anchors and aliases have copied.
    copied_bytes: usize,
}

/// What `<<` adds to a map.
#[derive(Clone, Copy)]
enum Merging {
    /// Every key, at the place of the `<<`, as etcd's library does.
    AllKeys,
    /// The keys that the map does not have itself.
    MissingKeys,
}

struct Container {
    anchor: usize,
    content: Content,
    /// With [`Merging::MissingKeys`], what `<<` offers. Later entries take precedence.
    offered: Vec<Entry>,
}

enum Content {
    List(Vec<Node>),
    Map(Vec<Entry>, Option<Key>),
}

struct Key {
    name: String,
    line: u64,
    /// `<<`: the value's keys become this map's.
    merges: bool,
}

impl TreeBuilder {
    fn new(merging: Merging, max_size: usize) -> Self {
        Self {
            merging,
            max_size,
            root: None,
            open: Vec::new(),
            anchors: HashMap::new(),
            size: 0,
            copied_bytes: 0,
        }
    }

    /// The items so far of a list that is the whole document.
    fn items_of_open_root(&self) -> usize {
        match self.open.first() {
            Some(Container { content: Content::List(items), .. }) => items.len(),
            _ => 0,
        }
    }

    fn take(&mut self, event: Event<'_>, line: u64) -> Result<(), String> {
        match event {
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let node = value(&text, style, tag.as_deref());
                if anchor != 0 {
                    self.anchors.insert(anchor, copy(&node, &mut self.copied_bytes)?);
                }
                if let Some(key) = self.awaited_key() {
                    let merges = text == "<<" && is_plain(style);
                    *key = Some(Key { name: text.into_owned(), line, merges });
                    return Ok(());
                }
                self.put(node)
            }
            Event::Alias { anchor_id: anchor, .. } => {
                let node = self.anchors.get(&anchor).ok_or("recursive alias")?;
                let node = copy(node, &mut self.copied_bytes)?;
                if let Some(key) = self.awaited_key() {
                    let name = to_text(&node)?;
                    *key = Some(Key { name, line, merges: false });
                    return Ok(());
                }
                self.put(node)
            }
            Event::SequenceStart { anchor_id, .. } => {
                self.begin(anchor_id, Content::List(Vec::new()))
            }
            Event::MappingStart { anchor_id, .. } => {
                self.begin(anchor_id, Content::Map(Vec::new(), None))
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => self.end(),
            _ => Ok(()),
        }
    }

    /// Returns the empty key slot if the innermost map expects a key.
    fn awaited_key(&mut self) -> Option<&mut Option<Key>> {
        match self.open.last_mut() {
            Some(Container { content: Content::Map(_, key @ None), .. }) => Some(key),
            _ => None,
        }
    }

    fn begin(&mut self, anchor: usize, content: Content) -> Result<(), String> {
        if self.awaited_key().is_some() {
            return Err("a key must be a single value".to_owned());
        }
        self.open.push(Container { anchor, content, offered: Vec::new() });
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        let Some(Container { anchor, content, offered }) = self.open.pop() else { return Ok(()) };
        let node = match content {
            Content::List(items) => Node::List(items),
            Content::Map(entries, _) => Node::Map(with_missing_keys(entries, offered)),
        };
        if anchor != 0 {
            self.anchors.insert(anchor, copy(&node, &mut self.copied_bytes)?);
        }
        self.put(node)
    }

    /// Adds a value to the innermost list or map, or makes it the root.
    fn put(&mut self, node: Node) -> Result<(), String> {
        self.size += node.size();
        if self.size > self.max_size {
            return Err(format!(
                "more than {} values: split the file, or use fewer aliases",
                self.max_size
            ));
        }
        let Some(Container { content, offered, .. }) = self.open.last_mut() else {
            self.root = Some(node);
            return Ok(());
        };
        match content {
            Content::List(items) => items.push(node),
            Content::Map(entries, key) => match key.take() {
                Some(key) if key.merges => match self.merging {
                    Merging::AllKeys => merge(entries, node)?,
                    Merging::MissingKeys => merge(offered, node)?,
                },
                Some(Key { name, line, .. }) => {
                    entries.push(Entry { key: name, line, value: node });
                }
                None => return Err("a value without a key".to_owned()),
            },
        }
        Ok(())
    }
}

/// Clones `node` for an anchor or an alias, if the limit allows it.
fn copy(node: &Node, copied_bytes: &mut usize) -> Result<Node, String> {
    *copied_bytes += node.text_bytes();
    if *copied_bytes > MAX_COPIED_MIB << 20 {
        return Err(format!(
            "anchors and aliases repeat more than {MAX_COPIED_MIB} MiB of text: split the file, \
             or use fewer of them"
        ));
    }
    Ok(node.clone())
}

/// Applies a `<<` merge. Earlier maps take precedence.
fn merge(entries: &mut Vec<Entry>, node: Node) -> Result<(), String> {
    let maps = match node {
        Node::List(items) => items,
        map => vec![map],
    };
    for map in maps.into_iter().rev() {
        let Node::Map(more) = map else {
            return Err("'<<' takes a map or a list of maps".to_owned());
        };
        entries.extend(more);
    }
    Ok(())
}

fn with_missing_keys(mut entries: Vec<Entry>, offered: Vec<Entry>) -> Vec<Entry> {
    if offered.is_empty() {
        return entries;
    }
    let mut keys: HashSet<String> = entries.iter().map(|entry| entry.key.clone()).collect();
    entries.extend(offered.into_iter().rev().filter(|entry| keys.insert(entry.key.clone())));
    entries
}

fn is_plain(style: ScalarStyle) -> bool {
    matches!(style, ScalarStyle::Plain { .. })
}

fn value(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Node {
    match tag {
        None if is_plain(style) => scalar::resolve(text),
        Some(tag) if ["int", "float", "bool", "null"].map(Some).contains(&tag.core_suffix()) => {
            scalar::resolve(text)
        }
        _ => Node::Text(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::{Document, Entry, Node, Root, parse_all};

    fn entry(key: &str, line: u64, value: Node) -> Entry {
        Entry { key: key.to_owned(), line, value }
    }

    fn text(text: &str) -> Node {
        Node::Text(text.to_owned())
    }

    #[test]
    fn keys_have_line_numbers_in_yaml_and_json() {
        let yaml = "# first\na: 1\nb:\n  c: 'x'\n  d: [true, null]\na: -2\n";
        let inner = vec![
            entry("c", 4, text("x")),
            entry("d", 5, Node::List(vec![Node::Bool(true), Node::Null])),
        ];
        let want = Node::Map(vec![
            entry("a", 2, Node::Int(1)),
            entry("b", 3, Node::Map(inner)),
            entry("a", 6, Node::Int(-2)),
        ]);
        assert_eq!(Node::parse(yaml), Ok(want));
        let json = Node::parse("{\n \"a\": \"b\"\n}").unwrap();
        assert_eq!(json, Node::Map(vec![entry("a", 2, text("b"))]));
    }

    #[test]
    fn syntax_errors_name_the_line() {
        for wrong in ["a: 1\nb: [1\n", "a: 1\n\tb: 2\n", "a: 1\n? [b]\n: c\n", "a: 1\nb: *c\n"] {
            let error = Node::parse(wrong).unwrap_err();
            assert!(error.starts_with("line "), "{error}");
        }
        let fenced = Node::parse("```yaml\na: 1\n```\n").unwrap_err();
        assert!(fenced.starts_with("line 1: Markdown code fence"), "{fenced}");
        for nothing in ["", "\n", "# only a remark\n", "---\n", "~"] {
            assert_eq!(Node::parse(nothing), Ok(Node::Null), "{nothing:?}");
        }
    }

    #[test]
    fn reports_content_after_the_first_document() {
        for (yaml, more) in [
            ("a: 1\n", None),
            ("---\na: 1\n---\n", None),
            ("a: 1\n...\n# end\n", None),
            ("---\na: 1\n---\nb: 2\n", Some(4)),
            ("a: 1\n---\n}\n", Some(3)),
        ] {
            let document = Document::parse(yaml).unwrap();
            assert_eq!(document.root, Node::Map(vec![entry("a", document.line(), Node::Int(1))]));
            assert_eq!(document.more, more, "{yaml:?}");
        }
    }

    #[test]
    fn all_documents_are_read_and_a_merge_adds_only_missing_keys() {
        let yaml = "# first\na\n---\nb: 1\n<<: [{b: 2, c: 3}, {c: 4}]\n---\n";
        let roots = parse_all(yaml, 2, "too many").unwrap();
        let merged = Node::Map(vec![entry("b", 4, Node::Int(1)), entry("c", 5, Node::Int(3))]);
        assert_eq!(roots, [Root { line: 2, node: text("a") }, Root { line: 4, node: merged }]);
    }

    impl Document {
        fn line(&self) -> u64 {
            let Node::Map(entries) = &self.root else { panic!("a map") };
            entries[0].line
        }
    }

    #[test]
    fn anchors_are_followed_within_a_limit() {
        let yaml = "a: &a {x: 1}\nb: *a\nc: {<<: *a, y: 2}\n";
        let x = || entry("x", 1, Node::Int(1));
        let want = Node::Map(vec![
            entry("a", 1, Node::Map(vec![x()])),
            entry("b", 2, Node::Map(vec![x()])),
            entry("c", 3, Node::Map(vec![x(), entry("y", 3, Node::Int(2))])),
        ]);
        assert_eq!(Node::parse(yaml), Ok(want));
        let mut bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for at in 1..10 {
            let before = format!("*a{}", at - 1);
            bomb += &format!("a{at}: &a{at} [{}]\n", [before.as_str(); 10].join(", "));
        }
        assert!(Node::parse(&bomb).unwrap_err().contains("more than 100000 values"));
    }

    #[test]
    fn aliases_of_a_long_text_are_refused_as_values_and_as_keys() {
        let long = "x".repeat(100_000);
        for (anchored, alias) in
            [(&*long, "*a,"), (&*long, "{*a : 1},"), (&*format!("{{? {long} : 1}}"), "*a,")]
        {
            let yaml = format!("a: &a {anchored}\nb: [{}]", alias.repeat(400));
            let error = Node::parse(&yaml).map(drop).unwrap_err();
            assert!(error.starts_with("line 2: anchors and aliases repeat more than"), "{error}");
            assert!(parse_all(&yaml, 1, "too many").is_err());
        }
    }

    #[test]
    fn reading_stops_at_the_first_item_too_many() {
        // The mistake at the end is never reached.
        for yaml in ["- a\n- b\n- c\n- d\n- [", "- a\n- b\n---\nc\n---\nd\n---\n["] {
            let error = parse_all(yaml, 2, "too many").unwrap_err().to_string();
            assert!(error.ends_with(": too many"), "{error}");
        }
        assert!(parse_all("- [a, b, c]\n- d", 2, "too many").is_ok());
    }
}
