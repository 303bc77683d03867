//! Progress bars on standard error. They are hidden unless it is a terminal.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Shows the bytes of a copy, with the remaining time if the total is known.
pub(crate) fn copy_bar(what: String, total: Option<u64>) -> ProgressBar {
    const TEMPLATE: &str = "{msg}: {binary_bytes}, {binary_bytes_per_sec}";
    let bar = styled(ProgressBar::no_length(), TEMPLATE).with_message(what);
    if let Some(total) = total {
        show_total(&bar, total);
    }
    bar
}

/// Adds the remaining time to the bar of a copy.
pub(crate) fn show_total(bar: &ProgressBar, total: u64) {
    const TEMPLATE: &str =
        "{msg}: {bar:20} {percent}% of {binary_total_bytes}, {binary_bytes_per_sec}, {eta} left";
    styled(bar.clone(), TEMPLATE).set_length(total);
}

/// Shows how many things are done, with the remaining time.
pub(crate) fn count_bar(what: &'static str, total: u64) -> ProgressBar {
    const TEMPLATE: &str = "{msg}: {bar:20} {pos} of {len}, {eta} left";
    styled(ProgressBar::new(total), TEMPLATE).with_message(what)
}

/// Shows how many names a search has seen.
pub(crate) fn search_bar() -> ProgressBar {
    styled(ProgressBar::no_length(), "{human_pos} names in {elapsed}")
}

/// Dropping the bar removes it from the terminal.
pub(crate) fn styled(bar: ProgressBar, template: &str) -> ProgressBar {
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
