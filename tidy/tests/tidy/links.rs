//! Checks that the pages and headings exist to which messages, comments and charts point. The
//! manual's own test does the same for the links between pages.

use std::fs;

use crate::{files, root};

/// The sources of what users run or copy.
const FOLDERS: [&str; 5] =
    ["crates", "controller/src", "deploy/helm", "deploy/recipes", "deploy/static-pod"];

/// Each `docs/….md` in `text`, with its `#anchor` if it has one.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "/-_.#".contains(c);
    text.split(move |c| !is_part(c))
        .map(|word| word.trim_start_matches("../").trim_end_matches('.'))
        .filter(|word| word.starts_with("docs/") && word.contains(".md"))
}

/// The anchor that GitHub gives to a heading.
fn anchor_of(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
}

fn leads_somewhere(link: &str) -> bool {
    let (page, anchor) = link.split_once('#').unwrap_or((link, ""));
    let Ok(text) = fs::read_to_string(root().join(page)) else { return false };

    let mut headings = text.lines().filter(|line| line.starts_with('#'));
    anchor.is_empty() || headings.any(|heading| anchor_of(heading) == anchor)
}

#[test]
fn every_link_from_the_program_or_a_deployment_leads_somewhere() {
    let mut broken = Vec::new();
    for path in FOLDERS.iter().flat_map(|folder| files(&root().join(folder))) {
        // Some fixtures are no text.
        let Ok(text) = fs::read_to_string(&path) else { continue };
        let lost = links(&text).filter(|link| !leads_somewhere(link));
        broken.extend(lost.map(|link| format!("{}: {link}", path.display())));
    }
    assert!(broken.is_empty(), "no such page or heading: {broken:#?}");
}

#[test]
fn a_missing_page_or_heading_is_noticed() {
    let text =
        "(docs/start/concepts.md#the-journal), docs/gone.md. `../docs/start/concepts.md#gone`";
    let verdicts: Vec<bool> = links(text).map(leads_somewhere).collect();
    assert_eq!(verdicts, [true, false, false]);
}
