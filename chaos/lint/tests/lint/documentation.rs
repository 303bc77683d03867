//! Links lead somewhere, the book contains all pages, and each decision record has all its parts.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::root;

/// The parts that each decision record has.
const DECISION_PARTS: [&str; 4] = ["Problem", "Decision", "Failure cases", "Alternatives"];

struct Page {
    /// From the root of the repository.
    path: PathBuf,
    text: String,
}

/// All pages of the repository, apart from hidden folders.
fn pages(folder: &Path, found: &mut Vec<Page>) -> Result<()> {
    let root = root();
    for entry in fs::read_dir(root.join(folder)).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        let hidden = entry.file_name().to_string_lossy().starts_with('.');
        if entry.file_type()?.is_dir() && !hidden {
            pages(&path, found)?;
        } else if path.extension().is_some_and(|kind| kind == "md") {
            let text = fs::read_to_string(root.join(&path))?;
            found.push(Page { path, text });
        }
    }
    Ok(())
}

fn all_pages() -> Result<Vec<Page>> {
    let mut found = Vec::new();
    pages(Path::new(""), &mut found)?;
    Ok(found)
}

/// Text without examples.
fn prose(text: &str) -> String {
    text.split("```").step_by(2).collect()
}

/// The targets of the links that stay within the repository.
fn list_local_links(text: &str) -> Vec<String> {
    let text = prose(text);
    let links = text.split("](").skip(1);
    links
        .filter_map(|link| Some(link.split_once(')')?.0.to_owned()))
        .filter(|target| !target.contains("://"))
        .collect()
}

/// Returns true if a heading gets this anchor from GitHub and mdBook.
fn has_anchor(text: &str, anchor: &str) -> bool {
    let text = prose(text).to_lowercase();
    let mut headings = text.lines().filter(|line| line.starts_with('#'));
    headings.any(|heading| {
        let mut id = heading.trim_start_matches('#').trim().replace(' ', "-");
        id.retain(|c| c.is_alphanumeric() || matches!(c, '-' | '_'));
        id == anchor
    })
}

#[test]
fn link_targets_exist() -> Result<()> {
    let mut dead = Vec::new();
    for Page { path, text } in all_pages()? {
        let folder = root().join(path.parent().context("a folder")?);
        for link in list_local_links(&text) {
            let is_alive = match link.split_once('#') {
                None => folder.join(&link).exists(),
                Some(("", anchor)) => has_anchor(&text, anchor),
                Some((file, anchor)) => fs::read_to_string(folder.join(file))
                    .is_ok_and(|target| has_anchor(&target, anchor)),
            };
            if !is_alive {
                dead.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(dead.is_empty(), "{dead:#?}");
    Ok(())
}

#[test]
fn summary_lists_each_page() -> Result<()> {
    let listed = list_local_links(&fs::read_to_string(root().join("docs/SUMMARY.md"))?);
    let pages = all_pages()?;
    let missing: Vec<_> = pages
        .iter()
        .filter_map(|page| page.path.to_str()?.strip_prefix("docs/"))
        .filter(|name| *name != "SUMMARY.md" && !listed.iter().any(|link| link == name))
        .collect();
    assert!(missing.is_empty(), "docs/SUMMARY.md lacks {missing:#?}");
    Ok(())
}

#[test]
fn decisions_explain_failures_and_alternatives() -> Result<()> {
    let mut problems = Vec::new();
    for Page { path, text } in all_pages()? {
        if !path.starts_with("docs/design/decisions") || path.ends_with("README.md") {
            continue;
        }
        let name = path.display();
        for part in DECISION_PARTS {
            if !text.contains(&format!("**{part}.**")) {
                problems.push(format!("{name} lacks the part **{part}.**"));
            }
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
    Ok(())
}
