//! Measures the language of the code: names, subjects of comments, and length of lines.
//!
//! `docs/develop/style.md` explains the rules. A failure lists the worst files or lines.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use crate::layout::{CODE, sources};
use crate::root;

/// Types or functions with a name of one word, in percent of all.
const ONE_WORD_PERCENT_MAX: usize = 30;
/// Types that may share a name.
const TYPES_PER_NAME_MAX: usize = 3;
/// Names that a reader expects in many crates.
const COMMON_NAMES: [&str; 4] = ["Args", "Config", "Error", "State"];
/// Vague subjects per 1,000 words of comments.
const VAGUE_PER_1000_MAX: usize = 2;
const VAGUE: [&str; 12] = [
    "who",
    "whom",
    "whoever",
    "whatever",
    "somebody",
    "something",
    "nobody",
    "nothing",
    "everybody",
    "anybody",
    "someone",
    "anyone",
];
const COMMENT_CHARS_MAX: usize = 100;
/// Problems that a failure shows.
const SHOWN_MAX: usize = 20;

/// Folders and files that hold only tests.
fn is_test(path: &std::path::Path) -> bool {
    const FOLDERS: [&str; 6] = [
        "tests",
        "test",
        "benches",
        "examples",
        "fuzz_targets",
        "testing",
    ];
    let in_folder = path
        .components()
        .any(|part| FOLDERS.iter().any(|folder| part.as_os_str() == *folder));
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    in_folder || stem.starts_with("testing") || stem == "tests" || stem.ends_with("_tests")
}

/// All production code, without test modules.
fn production() -> Result<Vec<(PathBuf, String)>> {
    let mut found = Vec::new();
    let root = root();
    for part in CODE {
        for file in sources(&root.join(part))? {
            let path = file.strip_prefix(&root)?.to_owned();
            if !is_test(&path) {
                let text = fs::read_to_string(&file)?;
                let end = text.find("#[cfg(test)]\nmod ").unwrap_or(text.len());
                found.push((path, text[..end].to_owned()));
            }
        }
    }
    Ok(found)
}

/// The name of the type that a line at the top level of a module defines.
fn type_name(line: &str) -> Option<&str> {
    let line = match line.strip_prefix("pub") {
        Some(rest) if rest.starts_with('(') => rest.split_once(") ")?.1,
        Some(rest) => rest.strip_prefix(' ')?,
        None => line,
    };
    let kinds = ["struct ", "enum ", "trait ", "type "];
    let rest = kinds.iter().find_map(|kind| line.strip_prefix(kind))?;
    rest.split(|c: char| !c.is_alphanumeric()).next()
}

fn is_one_word(name: &str) -> bool {
    let pairs = name.chars().zip(name.chars().skip(1));
    !pairs
        .into_iter()
        .any(|(a, b)| !a.is_uppercase() && b.is_uppercase())
}

fn function_name(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("fn ").filter(|_| comment(line).is_none())?;
    rest.split(['(', '<']).next()
}

fn comment(line: &str) -> Option<&str> {
    let text = line.trim_start().strip_prefix("//")?;
    Some(text.trim_start_matches(['/', '!']))
}

#[test]
fn types_have_descriptive_names() -> Result<()> {
    let mut names: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for (path, text) in production()? {
        for name in text.lines().filter_map(type_name) {
            names.entry(name.to_owned()).or_default().push(path.clone());
        }
    }
    let all: usize = names.values().map(Vec::len).sum();
    let short = names.iter().filter(|(name, _)| is_one_word(name));
    let one_word: usize = short.map(|(_, files)| files.len()).sum();
    println!("{one_word} of {all} types have a name of one word");
    assert!(
        one_word * 100 <= all * ONE_WORD_PERCENT_MAX,
        "{one_word} of {all} types have a name of one word: name the role, too"
    );
    let shared: Vec<_> = names
        .iter()
        .filter(|(name, files)| {
            files.len() > TYPES_PER_NAME_MAX && !COMMON_NAMES.contains(&name.as_str())
        })
        .collect();
    assert!(shared.is_empty(), "many types share a name: {shared:#?}");
    Ok(())
}

#[test]
fn most_shipped_functions_name_their_object() -> Result<()> {
    let files = production()?;
    let shipped = files.iter().filter(|(path, _)| !path.starts_with("chaos"));
    let lines = shipped.flat_map(|(_, text)| text.lines());
    let names: Vec<&str> = lines.filter_map(function_name).collect();
    let one_word = names.iter().filter(|name| !name.contains('_')).count();
    let all = names.len();
    println!("{one_word} of {all} functions have a name of one word");
    assert!(
        one_word * 100 <= all * ONE_WORD_PERCENT_MAX,
        "{one_word} of {all} functions have a name of one word: use a verb and its object"
    );
    Ok(())
}

#[test]
fn test_names_have_no_vague_subject() -> Result<()> {
    // Only the first word counts: "changes_nothing" is a clear result.
    let is_vague = |name: &&str| {
        let subject = name.split('_').next().unwrap_or_default();
        VAGUE.contains(&subject) || ["what", "it", "they"].contains(&subject)
    };
    let mut vague = Vec::new();
    for part in CODE {
        for file in sources(&root().join(part))? {
            let text = fs::read_to_string(&file)?.replace("#[tokio::test", "#[test");
            let tests = text.split("#[test").skip(1);
            let names = tests.filter_map(|test| test.lines().find_map(function_name));
            vague.extend(names.filter(is_vague).map(str::to_owned));
        }
    }
    assert!(vague.is_empty(), "state operation and result: {vague:#?}");
    Ok(())
}

#[test]
fn comments_name_the_actor() -> Result<()> {
    let (mut words, mut vague) = (0, Vec::new());
    for (path, text) in production()? {
        for (at, line) in text.lines().enumerate() {
            let text = comment(line).unwrap_or_default();
            let mut found = false;
            for word in text.split(|c: char| !c.is_alphabetic()) {
                words += usize::from(!word.is_empty());
                found |= VAGUE.contains(&word.to_lowercase().as_str());
            }
            if found {
                vague.push(format!("{}:{}: {}", path.display(), at + 1, text.trim()));
            }
        }
    }
    println!("{} vague subjects in {words} words", vague.len());
    assert!(
        vague.len() * 1000 <= words * VAGUE_PER_1000_MAX,
        "{} vague subjects in {words} words: name the actor, for example in {:#?}",
        vague.len(),
        &vague[..vague.len().min(SHOWN_MAX)]
    );
    Ok(())
}

#[test]
fn comment_lines_are_short() -> Result<()> {
    let mut long = Vec::new();
    for part in CODE {
        for file in sources(&root().join(part))? {
            let mut in_example = false;
            for (at, line) in fs::read_to_string(&file)?.lines().enumerate() {
                let text = comment(line).unwrap_or_default().trim();
                in_example ^= text.starts_with("```");
                // Tables, examples and links cannot be broken.
                let can_break = text.contains(' ') && !text.starts_with('|') && !in_example;
                if can_break && line.chars().count() > COMMENT_CHARS_MAX {
                    long.push(format!("{}:{}", file.display(), at + 1));
                }
            }
        }
    }
    assert!(
        long.is_empty(),
        "{} comment lines have more than {COMMENT_CHARS_MAX} characters, for example {:#?}",
        long.len(),
        &long[..long.len().min(SHOWN_MAX)]
    );
    Ok(())
}
