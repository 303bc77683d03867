//! Pages stay short and plain, their links lead somewhere, and the book contains all of them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::root;

/// Most words of a page, by where it is. The first that fits counts.
const WORDS_MAX: &[(&str, usize)] = &[
    ("README.md", 900),
    ("docs/design/decisions/README.md", 2_000),
    ("docs/design/decisions/", 600),
    ("docs/use/semantics.md", 2_500), // one table row for each promise
    ("docs/", 2_000),
];
/// Fewest words of a decision record.
const DECISION_WORDS_MIN: usize = 250;
/// The parts that each decision record has.
const DECISION_PARTS: [&str; 4] = ["Problem", "Decision", "Failure cases", "Alternatives"];
/// Pages that a test or a program writes say so near their beginning.
const GENERATED: [&str; 2] = ["Generated from", "`make applications`"];
/// Subjects that hide the actor of a sentence.
const VAGUE: &[&str] = &[
    "who",
    "whoever",
    "whatever",
    "whom",
    "somebody",
    "nobody",
    "everybody",
    "anybody",
    "something",
    "nothing",
];
/// Most of them in 1,000 words of all pages together.
const VAGUE_PER_1000_MAX: usize = 2;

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
        if text.split_whitespace().count() < DECISION_WORDS_MIN {
            problems.push(format!("{name} has under {DECISION_WORDS_MIN} words"));
        }
        for part in DECISION_PARTS {
            if !text.contains(&format!("**{part}.**")) {
                problems.push(format!("{name} lacks the part **{part}.**"));
            }
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
    Ok(())
}

#[test]
fn pages_stay_short_and_name_the_actor() -> Result<()> {
    let (mut problems, mut words, mut vague) = (Vec::new(), 0, Vec::new());
    for Page { path, text } in all_pages()? {
        let name = path.to_string_lossy();
        let limit = WORDS_MAX.iter().find(|(start, _)| name.starts_with(start));
        let beginning: String = text.chars().take(1_000).collect();
        let Some((_, limit)) = limit else { continue };
        if GENERATED.iter().any(|mark| beginning.contains(mark)) {
            continue;
        }
        let length = text.split_whitespace().count();
        if length > *limit {
            problems.push(format!("{name} has {length} words, {limit} are enough"));
        }
        words += length;
        let lower = prose(&text).to_lowercase();
        let of_page = lower.split(|c: char| !c.is_alphabetic());
        let of_page = of_page.filter(|word| VAGUE.contains(word));
        vague.extend(of_page.map(|word| format!("{name}: {word}")));
    }
    if vague.len() * 1_000 > VAGUE_PER_1000_MAX * words {
        problems.append(&mut vague);
    }
    assert!(problems.is_empty(), "{problems:#?}");
    Ok(())
}

#[test]
fn known_limits_are_few_and_say_why() -> Result<()> {
    const LIMITS_MAX: usize = 80;
    let mut count = 0;
    for Page { path, text } in all_pages()? {
        for table in text.split("\n| if you |").skip(1) {
            for row in table.lines().skip(2).take_while(|it| it.starts_with('|')) {
                assert_eq!(row.split(" | ").count(), 4, "{}: {row}", path.display());
                count += 1;
            }
        }
    }
    assert!((1..=LIMITS_MAX).contains(&count), "{count} known limits");
    Ok(())
}
