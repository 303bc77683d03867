//! Progress bars on standard error. They are hidden unless it is a terminal.

use std::cell::Cell;
use std::time::{Duration, Instant};

use eggs_admin::{ProgressStep, StepProgress};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Without a terminal, a change of Raft groups prints a line this often.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// How often [`show_while`] draws.
const TICK_INTERVAL: Duration = Duration::from_millis(200);

struct StepBar {
    bar: ProgressBar,
    /// When the last line was printed; `None` if this step prints no lines.
    last_line: Cell<Option<Instant>>,
}

/// Shows one step of an administrative operation.
pub(crate) fn show_step(step: ProgressStep) -> Box<dyn StepProgress> {
    const GROUPS: &str = "{bar:20} {pos} of {len} groups{prefix}";
    let bar = match step {
        ProgressStep::Items(label, total) => count_bar(label, total),
        ProgressStep::Groups(total) => styled_bar(ProgressBar::new(total as u64), GROUPS),
        ProgressStep::Bytes(total) => copy_bar("verified".into(), total),
        ProgressStep::Search => search_bar(),
        ProgressStep::Wait => styled_bar(ProgressBar::no_length(), "{spinner} waiting{prefix}"),
    };
    let prints_lines = bar.is_hidden() && matches!(step, ProgressStep::Groups(_));
    let last_line = Cell::new(prints_lines.then(Instant::now));
    Box::new(StepBar { bar, last_line })
}

impl StepBar {
    fn show_remark(&self, remark: String) {
        if let (Some(last), Some(total)) = (self.last_line.get(), self.bar.length())
            && last.elapsed() >= LINE_INTERVAL
        {
            self.last_line.set(Some(Instant::now()));
            eprintln!("{} of {total} groups{remark}", self.bar.position());
        }
        self.bar.set_prefix(remark);
    }
}

impl StepProgress for StepBar {
    fn advance(&self, amount: u64) {
        self.bar.inc(amount);
        self.show_remark(String::new());
    }

    fn report_delay(&self, reason: String) {
        self.show_remark(format!("; {reason}"));
    }
}

/// Shows the bytes of a copy, with the remaining time if the total is known.
pub(crate) fn copy_bar(what: String, total: Option<u64>) -> ProgressBar {
    const TEMPLATE: &str = "{msg}: {binary_bytes}, {binary_bytes_per_sec}";
    let bar = styled_bar(ProgressBar::no_length(), TEMPLATE).with_message(what);
    if let Some(total) = total {
        show_total(&bar, total);
    }
    bar
}

/// Adds the remaining time to the bar of a copy.
pub(crate) fn show_total(bar: &ProgressBar, total: u64) {
    const TEMPLATE: &str =
        "{msg}: {bar:20} {percent}% of {binary_total_bytes}, {binary_bytes_per_sec}, {eta} left";
    styled_bar(bar.clone(), TEMPLATE).set_length(total);
}

/// Shows how many things are done, with the remaining time.
pub(crate) fn count_bar(what: &'static str, total: u64) -> ProgressBar {
    const TEMPLATE: &str = "{msg}: {bar:20} {pos} of {len}, {eta} left";
    styled_bar(ProgressBar::new(total), TEMPLATE).with_message(what)
}

/// Shows how many names a search has seen.
pub(crate) fn search_bar() -> ProgressBar {
    styled_bar(ProgressBar::no_length(), "{human_pos} names in {elapsed}")
}

/// Awaits work that counts its own progress, and shows what `describe` says about it meanwhile.
pub(crate) async fn show_while<T>(
    work: impl Future<Output = T>,
    describe: impl Fn() -> String,
) -> T {
    let bar = styled_bar(ProgressBar::no_length(), "{msg} ({elapsed})");
    let (mut work, mut ticks) = (std::pin::pin!(work), tokio::time::interval(TICK_INTERVAL));
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = ticks.tick() => bar.set_message(describe()),
        }
    }
}

/// Dropping the bar removes it from the terminal.
pub(crate) fn styled_bar(bar: ProgressBar, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the templates are valid");
    bar.with_style(style.progress_chars("=> "))
        .with_finish(ProgressFinish::AndClear)
}

#[cfg(test)]
mod tests {
    use indicatif::{InMemoryTerm, ProgressDrawTarget};

    use super::*;

    #[test]
    fn bars_show_share_and_names() {
        for (bar, expected) in [
            (copy_bar("a".into(), Some(4 << 20)), "25% of 4.00 MiB"),
            (copy_bar("a".into(), None), "a: 1.00 MiB"),
            (count_bar("files", 4 << 20), "1048576 of 4194304"),
            (search_bar(), "1,048,576 names"),
        ] {
            let terminal = InMemoryTerm::new(10, 120);
            bar.set_draw_target(ProgressDrawTarget::term_like(Box::new(terminal.clone())));
            bar.set_position(1 << 20);
            bar.tick();
            let shown = terminal.contents();
            assert!(shown.contains(expected), "{shown}");
            drop(bar);
            assert_eq!(terminal.contents(), "");
        }
    }
}
