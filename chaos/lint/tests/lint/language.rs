//! Checks that the name of a test has a clear subject, and that comments are wrapped.
//!
//! `docs/develop/style.md` explains the rules.

use std::fs;

use anyhow::Result;

use crate::layout::{CODE, sources};
use crate::root;

/// Subjects that hide the actor.
const VAGUE: [&str; 15] = [
    "it",
    "they",
    "what",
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
/// The width of `rustfmt`, which does not wrap comments itself.
const COMMENT_CHARS_MAX: usize = 100;
/// Problems that a failure shows.
const SHOWN_MAX: usize = 20;

fn function_name(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("fn ").filter(|_| comment(line).is_none())?;
    rest.split(['(', '<']).next()
}

fn comment(line: &str) -> Option<&str> {
    let text = line.trim_start().strip_prefix("//")?;
    Some(text.trim_start_matches(['/', '!']))
}

#[test]
fn test_names_have_no_vague_subject() -> Result<()> {
    // Only the first word counts: "changes_nothing" is a clear result.
    let is_vague = |name: &&str| {
        let subject = name.split('_').next().unwrap_or_default();
        VAGUE.contains(&subject)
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
