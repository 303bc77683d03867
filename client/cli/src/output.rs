//! Writes to standard output. A closed pipe is no error.

use std::io::{self, BufWriter, IsTerminal as _, Stdout, Write as _};

use indicatif::ProgressBar;
use rustix::fs::FileType;
use serde_json::Value;

use crate::failure::{ExitStatus, VerbFailure};
use crate::progress;

/// Text or JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutputFormat {
    Text,
    Json,
}

pub(crate) struct VerbOutput {
    stdout: BufWriter<Stdout>,
    /// A bar that shares the terminal with the lines.
    bar: Option<ProgressBar>,
}

impl VerbOutput {
    pub(crate) fn new() -> Self {
        Self {
            stdout: BufWriter::with_capacity(64 << 10, io::stdout()),
            bar: None,
        }
    }

    /// For the results of a long search, with a bar that counts the searched names. A terminal gets
    /// each line at once. With a pipe the bar is hidden: the next program may use the terminal.
    pub(crate) fn searching() -> (Self, ProgressBar) {
        let (mut output, stdout) = (Self::new(), io::stdout());
        let kind = rustix::fs::fstat(&stdout).map(|stat| FileType::from_raw_mode(stat.st_mode));
        if kind == Ok(FileType::Fifo) {
            return (output, ProgressBar::hidden());
        }
        let bar = progress::search_bar();
        output.bar = stdout.is_terminal().then(|| bar.clone());
        (output, bar)
    }

    pub(crate) fn line(&mut self, line: impl AsRef<[u8]>) -> Result<(), VerbFailure> {
        self.bytes(line.as_ref())?;
        self.bytes(b"\n")?;
        match &self.bar {
            Some(bar) => bar
                .suspend(|| self.stdout.flush())
                .map_err(|error| failed(&error)),
            None => Ok(()),
        }
    }

    pub(crate) fn lines(&mut self, lines: &[String]) -> Result<(), VerbFailure> {
        lines.iter().try_for_each(|line| self.line(line))
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result<(), VerbFailure> {
        self.stdout.write_all(bytes).map_err(|error| failed(&error))
    }

    /// Prints one JSON document.
    pub(crate) fn json(&mut self, value: &Value) -> Result<(), VerbFailure> {
        let text = serde_json::to_string_pretty(value);
        self.line(text.expect("a JSON value always has a text"))
    }

    /// Must be called at the end. Otherwise buffered output is lost silently.
    pub(crate) fn finish(mut self) -> Result<(), VerbFailure> {
        self.stdout.flush().map_err(|error| failed(&error))
    }
}

/// Prints the result of a verb, as lines or as JSON.
pub(crate) fn print_report(
    format: OutputFormat,
    lines: &[String],
    json: &Value,
) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    match format {
        OutputFormat::Text => output.lines(lines)?,
        OutputFormat::Json => output.json(json)?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

fn failed(error: &io::Error) -> VerbFailure {
    VerbFailure::local("write to", "the standard output", error)
}
