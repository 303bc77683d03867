//! Writes to standard output. A closed pipe ends a listing, but changes neither what another
//! command does nor its exit status.

use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal as _, Stdout, Write as _};

use indicatif::ProgressBar;
use rustix::fs::FileType;
use serde::Serialize;

use crate::failure::{ExitStatus, VerbFailure};
use crate::progress;

/// Text or JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutputFormat {
    Text,
    Json,
}

/// The exit status of a verb, or why it failed.
pub(crate) type VerbResult = Result<ExitStatus, VerbFailure>;

impl OutputFormat {
    /// Prints the report of a successful verb. Its text may be empty, and the last line feed is
    /// optional.
    pub(crate) fn print(self, report: &(impl Serialize + Display)) -> VerbResult {
        self.print_with_status(report, ExitStatus::Fine)
    }

    /// Prints an intermediate result, unless the output is JSON. A write error does not stop the
    /// running operation.
    pub(crate) fn print_step(self, step: &dyn Display) {
        if self == Self::Text {
            self.print(&step.to_string()).ok();
        }
    }

    /// Prints the report of a verb whose success needs no text.
    pub(crate) fn print_if_json(self, report: &impl Serialize) -> VerbResult {
        match self {
            Self::Text => Ok(ExitStatus::Fine),
            Self::Json => Self::Text.print(&to_json(report)),
        }
    }

    /// Prints a report, and returns `status`.
    pub(crate) fn print_with_status(
        self,
        report: &(impl Serialize + Display),
        status: ExitStatus,
    ) -> VerbResult {
        let text = match self {
            Self::Text => report.to_string(),
            Self::Json => to_json(report),
        };
        let mut output = VerbOutput::new();
        if !text.is_empty() {
            let written = output.write_line(text.strip_suffix('\n').unwrap_or(&text));
            ignore_closed_pipe(written.and_then(|()| output.finish()))?;
        }
        Ok(status)
    }
}

pub(crate) fn ignore_closed_pipe<T>(printed: Result<T, VerbFailure>) -> Result<(), VerbFailure> {
    match printed {
        Ok(_) | Err(VerbFailure::BrokenPipe) => Ok(()),
        Err(failure) => Err(failure),
    }
}

fn to_json(report: &impl Serialize) -> String {
    serde_json::to_string_pretty(report).expect("reports have string keys")
}

/// Prints a listing while it is produced: a line for each item, or one JSON array.
pub(crate) struct ListingPrinter {
    format: OutputFormat,
    output: VerbOutput,
    is_empty: bool,
}

impl ListingPrinter {
    pub(crate) const fn new(format: OutputFormat, output: VerbOutput) -> Self {
        Self {
            format,
            output,
            is_empty: true,
        }
    }

    pub(crate) fn print_item(
        &mut self,
        item: &(impl Serialize + Display),
    ) -> Result<(), VerbFailure> {
        let is_first = std::mem::take(&mut self.is_empty);
        if self.format == OutputFormat::Text {
            return self.output.write_line(item.to_string());
        }
        self.output
            .write_bytes(if is_first { b"[\n" } else { b",\n" })?;
        self.output.write_bytes(to_json(item).as_bytes())
    }

    pub(crate) fn finish(mut self) -> VerbResult {
        if self.format == OutputFormat::Json {
            self.output
                .write_line(if self.is_empty { "[]" } else { "\n]" })?;
        }
        self.output.finish()?;
        Ok(ExitStatus::Fine)
    }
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
    pub(crate) fn for_search() -> (Self, ProgressBar) {
        let (mut output, stdout) = (Self::new(), io::stdout());
        let kind = rustix::fs::fstat(&stdout).map(|stat| FileType::from_raw_mode(stat.st_mode));
        if kind == Ok(FileType::Fifo) {
            return (output, ProgressBar::hidden());
        }
        let bar = progress::search_bar();
        output.bar = stdout.is_terminal().then(|| bar.clone());
        (output, bar)
    }

    pub(crate) fn write_line(&mut self, line: impl AsRef<[u8]>) -> Result<(), VerbFailure> {
        self.write_bytes(line.as_ref())?;
        self.write_bytes(b"\n")?;
        match &self.bar {
            Some(bar) => bar
                .suspend(|| self.stdout.flush())
                .map_err(|error| stdout_failure(&error)),
            None => Ok(()),
        }
    }

    /// Prints one line: either `text`, which may hold any bytes, or `record` as JSON.
    pub(crate) fn print_record(
        &mut self,
        format: OutputFormat,
        text: impl AsRef<[u8]>,
        record: &impl Serialize,
    ) -> Result<(), VerbFailure> {
        match format {
            OutputFormat::Text => self.write_line(text),
            OutputFormat::Json => {
                self.write_line(serde_json::to_vec(record).expect("keys are strings"))
            }
        }
    }

    /// Prints a line for people, which JSON omits.
    pub(crate) fn print_note(
        &mut self,
        format: OutputFormat,
        text: &str,
    ) -> Result<(), VerbFailure> {
        match format {
            OutputFormat::Text => self.write_line(text),
            OutputFormat::Json => Ok(()),
        }
    }

    pub(crate) fn write_bytes(&mut self, bytes: &[u8]) -> Result<(), VerbFailure> {
        self.stdout
            .write_all(bytes)
            .map_err(|error| stdout_failure(&error))
    }

    /// Must be called at the end. Otherwise buffered output is lost silently.
    pub(crate) fn finish(mut self) -> Result<(), VerbFailure> {
        self.stdout.flush().map_err(|error| stdout_failure(&error))
    }
}

fn stdout_failure(error: &io::Error) -> VerbFailure {
    VerbFailure::local("write to", "the standard output", error)
}
