//! The commands of a page in `docs/operate`, for a test that types them.
//!
//! Each line of an `sh` block is a command. In a `console` block, a command follows `$ `, and the
//! lines below it are its output. Other blocks hold no commands.

use anyhow::{Context, Result, ensure};

/// The text of a page, or of one of its sections.
#[derive(Clone, Copy, Debug)]
pub struct OperatorPage<'a>(pub &'a str);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageCommand {
    /// The command, without its comment.
    pub line: String,
    /// The output that the page shows.
    pub shown: Vec<String>,
}

impl OperatorPage<'_> {
    /// The text below a heading, up to the next heading of any level.
    pub fn section(self, heading: &str) -> Result<Self> {
        let (mut begin, mut offset, mut is_fenced) = (None, 0, false);
        for line in self.0.split_inclusive('\n') {
            is_fenced ^= line.trim_start().starts_with("```");
            if !is_fenced && line.starts_with('#') {
                if begin.is_some() {
                    break;
                }
                let is_wanted = line.trim_start_matches('#').trim() == heading;
                begin = is_wanted.then_some(offset + line.len());
            }
            offset += line.len();
        }
        let begin = begin.with_context(|| format!("the page has no heading \"{heading}\""))?;
        Ok(Self(&self.0[begin..offset]))
    }

    /// All commands, in their order.
    pub fn commands(self) -> Vec<PageCommand> {
        let mut commands: Vec<PageCommand> = Vec::new();
        for block in self.0.split("```").skip(1).step_by(2) {
            let block = block.replace("\\\n", " ");
            let mut lines = block.lines().map(str::trim);
            let language = lines.next().unwrap_or_default();
            for line in lines.filter(|line| !line.is_empty()) {
                match (language, line.strip_prefix("$ "), commands.last_mut()) {
                    ("sh", _, _) if !line.starts_with('#') => commands.push(PageCommand::new(line)),
                    ("console", Some(line), _) => commands.push(PageCommand::new(line)),
                    ("console", None, Some(command)) => command.shown.push(line.to_owned()),
                    _ => {}
                }
            }
        }
        commands
    }
}

impl PageCommand {
    fn new(line: &str) -> Self {
        let line = line.split(" #").next().unwrap_or_default().trim();
        Self {
            line: line.to_owned(),
            shown: Vec::new(),
        }
    }

    /// Checks that each line on the page occurs in the real output.
    ///
    /// A word with a digit stands for any word with a digit, and `...` for any words.
    pub fn check_output(&self, printed: &str) -> Result<()> {
        for shown in &self.shown {
            let pattern = words(shown);
            ensure!(
                printed.lines().any(|line| matches(&pattern, &words(line))),
                "the page shows \"{shown}\", but `{}` prints:\n{printed}",
                self.line
            );
        }
        Ok(())
    }
}

fn words(line: &str) -> Vec<&str> {
    let words = line.split_whitespace();
    let has_digit = |word: &str| word.bytes().any(|byte| byte.is_ascii_digit());
    words
        .map(|word| if has_digit(word) { "0" } else { word })
        .collect()
}

fn matches(pattern: &[&str], words: &[&str]) -> bool {
    match pattern {
        [] => words.is_empty(),
        ["...", rest @ ..] => (0..=words.len()).any(|skipped| matches(rest, &words[skipped..])),
        [first, rest @ ..] => words.first() == Some(first) && matches(rest, &words[1..]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "# Title\n## One\n```sh\n# no heading\nA=1 # why\n```\n\
        ```text\nnothing\n```\n## Two\n```console\n$ count \\\n  all\n17 files ... lost\n```\n";

    #[test]
    fn section_has_only_its_own_commands() {
        let commands = OperatorPage(PAGE).section("One").unwrap().commands();
        assert_eq!(commands, [PageCommand::new("A=1")]);
        assert!(OperatorPage(PAGE).section("no heading").is_err());
    }

    #[test]
    fn output_may_differ_only_in_numbers_and_gaps() {
        let commands = OperatorPage(PAGE).section("Two").unwrap().commands();
        let check = |printed| commands[0].check_output(printed).is_ok();
        assert!(check("first\n  3 files of 9 are lost\n"));
        assert!(!check("no files are lost"));
        assert!(!check("3 files are lost or not"));
    }
}
