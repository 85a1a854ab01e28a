//! Modules of a crate do not import each other in a cycle.
//!
//! Two sibling modules depend on each other if one of them, or a module below it, uses an item of
//! the other. An item belongs to the module that defines it: a re-export by a parent does not hide
//! a dependency. Imports between a module and its own children do not count.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::Path;

use crate::{is_test, production, root, rust_files};

#[test]
fn modules_do_not_import_each_other_in_a_cycle() {
    let mut report = String::new();
    let crates = fs::read_dir(root().join("crates")).expect("the crates");
    let crates = crates.map(|entry| entry.expect("a crate").path());
    for folder in crates.chain([root().join("sim")]) {
        let name = folder.file_name().and_then(|name| name.to_str()).expect("a name");
        let cycles = Modules::read(&folder.join("src")).cycles();
        cycles.iter().for_each(|cycle| writeln!(report, "{name}: {cycle}").unwrap());
    }
    assert!(report.is_empty(), "\n{report}");
}

/// The names from the crate's root to a module; empty for the root itself.
type ModulePath = Vec<String>;

/// The modules of a crate and the paths that their files contain.
#[derive(Default)]
struct Modules {
    files: BTreeMap<ModulePath, Vec<Import>>,
}

/// A path such as `crate::ids::Revision`, as it stands in a file.
struct Import {
    file: String,
    path: Vec<String>,
    /// The name that a `use` declaration gives to the item.
    name: Option<String>,
}

/// For each pair of sibling modules, the imports of the one from the other.
type Edges<'a> = BTreeMap<(&'a str, &'a str), Vec<&'a Import>>;

impl Modules {
    fn read(source: &Path) -> Self {
        let mut modules = Self::default();
        for path in rust_files(source).iter().filter(|path| !is_test(path)) {
            let file = path.strip_prefix(source).expect("a file of the crate").with_extension("");
            let mut module: ModulePath =
                file.iter().map(|part| part.to_string_lossy().into_owned()).collect();
            let is_root = module == ["lib"] || module == ["main"];
            if is_root || module.last().is_some_and(|last| last == "mod") {
                module.pop();
            }
            let text = fs::read_to_string(path).expect("a source");
            let name = format!("{}.rs", file.display());
            modules.files.entry(module).or_default().extend(imports(&text, &name));
        }
        modules
    }

    /// A description of each group of siblings that depend on each other.
    fn cycles(&self) -> Vec<String> {
        let mut levels: BTreeMap<&[String], Edges<'_>> = BTreeMap::new();
        for (module, imports) in &self.files {
            for import in imports {
                let target = self.resolve(module, &import.path, 0).unwrap_or_default();
                let common = module.iter().zip(&target).take_while(|(a, b)| a == b).count();
                if let (Some(from), Some(to)) = (module.get(common), target.get(common)) {
                    let to =
                        self.files.keys().find_map(|key| key.get(common).filter(|key| *key == to));
                    let edges = levels.entry(&module[..common]).or_default();
                    edges.entry((from, to.expect("a module"))).or_default().push(import);
                }
            }
        }
        levels.values().flat_map(describe).collect()
    }

    /// The module that defines the item at `path`, as seen from `module`. `None` for other crates.
    fn resolve(&self, module: &[String], path: &[String], depth: usize) -> Option<ModulePath> {
        let mut rest = path;
        let mut at = module.to_vec();
        match path.first()?.as_str() {
            "crate" => at.clear(),
            "self" => {}
            "super" => drop(at.pop()),
            child => {
                at.push(child.to_owned());
                self.files.get(&at)?;
            }
        }
        rest = &rest[1..];
        while let Some((name, after)) = rest.split_first() {
            if name == "super" {
                at.pop();
            } else {
                at.push(name.clone());
                if !self.files.contains_key(&at) {
                    at.pop();
                    let imported = |import: &&Import| import.name.as_ref() == Some(name);
                    let import = self.files.get(&at)?.iter().find(imported);
                    let import = import.filter(|_| depth < 8);
                    let origin = import.and_then(|it| self.resolve(&at, &it.path, depth + 1));
                    return Some(origin.unwrap_or(at));
                }
            }
            rest = after;
        }
        Some(at)
    }
}

/// Describes the groups of modules that can reach each other.
fn describe(edges: &Edges<'_>) -> Vec<String> {
    let modules: BTreeSet<&str> = edges.keys().flat_map(|(from, to)| [*from, *to]).collect();
    let reach: BTreeMap<&str, BTreeSet<&str>> =
        modules.iter().map(|module| (*module, reachable(edges, module))).collect();
    let mut groups: BTreeSet<Vec<&str>> = BTreeSet::new();
    for module in &modules {
        let mutual = reach[module].iter().filter(|other| reach[**other].contains(module));
        let group: Vec<&str> = mutual.copied().collect();
        if group.len() > 1 {
            groups.insert(group);
        }
    }
    let describe = |group: &Vec<&str>| {
        let mut text = format!("{} import each other:", group.join(", "));
        for ((from, to), imports) in edges {
            if group.contains(from) && group.contains(to) {
                let Import { file, path, .. } = imports[0];
                let path = path.join("::");
                let more = imports.len() - 1;
                write!(text, "\n    {from} -> {to}: {file} uses {path}").unwrap();
                if more > 0 {
                    write!(text, " (and {more} more)").unwrap();
                }
            }
        }
        text
    };
    groups.iter().map(describe).collect()
}

/// The modules that `from` depends on, directly or not.
fn reachable<'a>(edges: &Edges<'a>, from: &'a str) -> BTreeSet<&'a str> {
    let mut seen = BTreeSet::new();
    let mut open = vec![from];
    while let Some(at) = open.pop() {
        let next = edges.keys().filter(|(from, _)| *from == at).map(|(_, to)| *to);
        open.extend(next.filter(|to| seen.insert(*to)));
    }
    seen
}

/// The paths in a file that begin with `crate`, `self` or `super`, and those of its `use`
/// declarations. Comments and tests are left out.
fn imports(text: &str, file: &str) -> Vec<Import> {
    let lines =
        production(text).into_iter().map(|line| line.split("//").next().unwrap_or_default());
    let text: Vec<&str> = lines.collect();
    let text = text.join("\n");
    let mut found = Vec::new();
    let mut rest = text.as_str();
    while let Some(begin) = rest.find(|c: char| c.is_alphabetic() || c == '_') {
        let before = rest[..begin].trim_end();
        let is_continued = before.ends_with("::") || before.ends_with('.');
        rest = &rest[begin..];
        let word = identifier(rest);
        let is_use = word == "use" && !is_continued;
        let is_path =
            matches!(word, "crate" | "self" | "super") && rest[word.len()..].starts_with("::");
        if is_use {
            let tree = rest[word.len()..].split(';').next().unwrap_or_default();
            expand(tree, &[], &mut |path, name| {
                found.push(Import { file: file.to_owned(), path, name: Some(name) });
            });
            rest = &rest[word.len() + tree.len()..];
        } else if is_path && !is_continued {
            let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
            let path = rest.split(|c| !is_part(c)).next().unwrap_or_default();
            let segments = path.split("::").filter(|part| !part.is_empty()).map(str::to_owned);
            found.push(Import { file: file.to_owned(), path: segments.collect(), name: None });
            rest = &rest[path.len()..];
        } else {
            rest = &rest[word.len()..];
        }
    }
    found
}

fn identifier(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// Calls `add` with each path of a `use` tree, such as `a::{b, c as d}`, and the name that it gets.
fn expand(tree: &str, prefix: &[String], add: &mut impl FnMut(Vec<String>, String)) {
    let tree = tree.trim();
    let (head, group) = tree
        .split_once('{')
        .map_or((tree, None), |(head, rest)| (head, rest.rsplit_once('}').map(|(group, _)| group)));
    let (head, alias) = head.split_once(" as ").unwrap_or((head, ""));
    let mut path = prefix.to_vec();
    path.extend(
        head.split("::").map(|part| part.trim().to_owned()).filter(|part| !part.is_empty()),
    );
    if let Some(group) = group {
        let mut depth = 0;
        let mut from = 0;
        for (at, c) in group.char_indices().chain([(group.len(), ',')]) {
            match c {
                '{' => depth += 1,
                '}' => depth -= 1,
                ',' if depth == 0 => {
                    expand(&group[from..at], &path, add);
                    from = at + 1;
                }
                _ => {}
            }
        }
    } else if path.len() > prefix.len() {
        if path.len() > 1 && path.last().is_some_and(|last| last == "self") {
            path.pop();
        }
        let name =
            if alias.is_empty() { path.last().cloned() } else { Some(alias.trim().to_owned()) };
        add(path, name.unwrap_or_default());
    }
}

#[test]
fn paths_are_found_in_every_form() {
    let text = "use a::{b, c::{self, d as e}};\n// use super::not;\nlet x = \
                super::f::g(crate::H);\n#[cfg(test)]\nmod tests { use crate::not; }\nuse i;";
    let found: Vec<_> = imports(text, "").iter().map(|import| import.path.join("::")).collect();
    assert_eq!(found, ["a::b", "a::c", "a::c::d", "super::f::g", "crate::H", "i"]);
}
