//! The options of a program as comments of its configuration file.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// Columns that the text of a comment may take.
const WIDTH_MAX: usize = 96;

/// A paragraph for each option that may be left out: what it is for, and its default as TOML.
pub fn list(command: &Command) -> String {
    let mut list = String::new();
    for arg in command.get_arguments().filter(|arg| !arg.is_required_set()) {
        let Some(long) = arg.get_long() else { continue };
        for line in wrap(&arg.get_help().map(ToString::to_string).unwrap_or_default()) {
            let _ = writeln!(list, "# {line}"); // a String takes everything
        }
        let _ = writeln!(list, "#{long} = {}\n", value(arg));
    }
    list
}

/// The default, or a placeholder in angle brackets.
fn value(arg: &Arg) -> String {
    if !arg.get_action().takes_values() {
        return "false".to_owned();
    }
    let default = arg
        .get_default_values()
        .first()
        .filter(|_| !arg.is_hide_default_value_set());
    match default.map(|default| default.to_string_lossy()) {
        Some(number) if number.parse::<f64>().is_ok() => number.into_owned(),
        Some(text) => format!("{text:?}"),
        None => format!(
            "\"<{}>\"",
            arg.get_value_names().unwrap_or_default().join(" ")
        ),
    }
}

fn wrap(text: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let full = lines
            .last()
            .is_some_and(|line| line.len() + word.len() >= WIDTH_MAX);
        if full {
            lines.push(String::new());
        }
        if let Some(line) = lines.last_mut() {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use clap::ArgAction;

    use super::*;

    #[test]
    fn what_may_be_left_out_is_listed_with_its_default() {
        let command = Command::new("x")
            .arg(Arg::new("id").long("id").required(true))
            .arg(
                Arg::new("join")
                    .long("join")
                    .action(ArgAction::SetTrue)
                    .help("Joins"),
            )
            .arg(
                Arg::new("http")
                    .long("http")
                    .value_name("ADDR")
                    .help("Where"),
            )
            .arg(
                Arg::new("threads")
                    .long("threads")
                    .default_value("1")
                    .help("How many"),
            );
        let expected =
            "# Joins\n#join = false\n\n# Where\n#http = \"<ADDR>\"\n\n# How many\n#threads = 1\n\n";
        assert_eq!(list(&command), expected);
        assert_eq!(wrap(&"abcd ".repeat(40)).len(), 3);
    }
}
