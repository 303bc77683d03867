//! The reference pages of all command lines, taken from the programs' own help. `UPDATE_EXPECT=1`
//! writes them anew.

use std::fmt::Write as _;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use eggs_harness::program_dir;
use expect_test::expect_file;

const CONFIGURATION: &str = "# Configuration

Every program takes its settings from the command line. This page lists all of them, with their defaults. `[env: NAME]` names an
environment variable that does the same. Sizes and rates may end with `K`, `M`, `G` or `T`, which are powers of 1,024.
Durations carry their units, as in `500ms`, `10m` or `1d12h`.

Generated from the programs' help by a test. `make reference` regenerates it.
";
const COMMANDS: &str = "# Commands of eggscli

`eggscli` works with the files of a cluster and operates the cluster. Paths begin at the root of the file system. The options
in the first table work with every command. Write sizes as `64K` or `1.5G`, and durations as `10m` or `1d12h`.

A command that cannot be undone shows its plan, and acts only with `--yes`. Other commands act at once, and so do those that
delete or revoke just what you have named. Many of them have `--dry-run`.

| exit code | meaning |
|---|---|
| 0 | done |
| 1 | failed |
| 2 | wrong usage |
| 3 | partly done |
| 4 | `status`, `fsck`, `meta status` or `meta verify` found a problem |
| 5 | the cluster cannot be reached |

Generated from the program's help by a test. `make reference` regenerates it.
";
/// Names are indented by less.
const MEANING_INDENT: &str = "          ";

/// What `-h` prints of one command.
fn help(command: &[&str]) -> Result<String> {
    let (program, arguments) = command.split_first().context("a program")?;
    let mut asked = Command::new(program_dir()?.join(program));
    asked.args(arguments).arg("-h");
    // The help shows the values of these variables.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("EGGS_") {
            asked.env_remove(name);
        }
    }
    let output = asked.output().with_context(|| format!("run {program}"))?;
    ensure!(output.status.success(), "{command:?} -h failed");
    Ok(String::from_utf8(output.stdout)?)
}

/// Entries of one list, each as a name and its meaning. Long names have their meaning on the next
/// line.
fn rows<'a>(help: &'a str, list: &str) -> Vec<(&'a str, &'a str)> {
    let lines = help.lines().skip_while(|line| *line != list).skip(1);
    let mut rows = Vec::new();
    for line in lines.take_while(|line| !line.is_empty()) {
        let text = line.trim();
        match rows.last_mut() {
            Some((_, meaning)) if line.starts_with(MEANING_INDENT) => *meaning = text,
            _ => rows.push(text.split_once("  ").unwrap_or((text, ""))),
        }
    }
    rows
}

/// Text as a cell of a table: nothing in it is taken for a tag or for a border.
fn cell(text: &str) -> String {
    let text = text.trim().replace('|', "\\|").replace("=]", "]");
    let parts = text.split('`').enumerate();
    let parts = parts.map(|(number, part)| match number % 2 {
        0 => part.replace('<', "\\<"),
        _quoted => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

/// Adds the options that are not in `known`. Returns all that are known then.
fn add_table(page: &mut String, options: &[(&str, &str)], known: &[String]) -> Result<Vec<String>> {
    let (mut told, mut table) = (known.to_vec(), String::new());
    for (name, meaning) in options {
        let name = format!("`{}`", name.replace('|', "\\|"));
        if !told.contains(&name) && !name.starts_with("`-h,") && !name.starts_with("`-V,") {
            writeln!(table, "| {name} | {} |", cell(meaning))?;
            told.push(name);
        }
    }
    if !table.is_empty() {
        write!(page, "\n| option | meaning |\n|---|---|\n{table}")?;
    }
    Ok(told)
}

/// Adds a command and those below it. Options in `known` were told before.
fn describe(page: &mut String, command: &[&str], known: &[String]) -> Result<()> {
    let help = help(command)?;
    let about = help.lines().next().unwrap_or_default();
    let usage = help.lines().find_map(|line| line.strip_prefix("Usage: "));
    writeln!(page, "\n## {}\n\n{}.\n", command.join(" "), cell(about))?;
    writeln!(page, "```\n{}\n```", usage.unwrap_or_default())?;
    let told = add_table(
        page,
        &[rows(&help, "Arguments:"), rows(&help, "Options:")].concat(),
        known,
    )?;
    for (name, _) in rows(&help, "Commands:") {
        if name != "help" {
            describe(page, &[command, &[name]].concat(), &told)?;
        }
    }
    Ok(())
}

#[test]
fn the_page_of_configuration_is_current() -> Result<()> {
    let mut page = CONFIGURATION.to_owned();
    for program in [
        "eggsshuckle",
        "eggsshard",
        "eggscdc",
        "eggsblocks",
        "eggsgc",
        "eggsfuse",
        "eggss3",
        "eggscsi",
        "eggsrun",
    ] {
        describe(&mut page, &[program], &[])?;
    }
    expect_file!["../../../../docs/operate/configuration.md"].assert_eq(&page);
    Ok(())
}

#[test]
fn the_page_of_commands_is_current() -> Result<()> {
    let mut page = COMMANDS.to_owned();
    let (overview, status) = (help(&["eggscli"])?, help(&["eggscli", "status"])?);
    add_table(&mut page, &rows(&status, "Options of all commands:"), &[])?;
    let names = overview
        .lines()
        .filter_map(|it| it.strip_prefix("  ")?.split(' ').next());
    for name in names.chain(["write", "transient-files", "copy_into"]) {
        describe(&mut page, &["eggscli", name], &[])?;
    }
    expect_file!["../../../../docs/use/cli.md"].assert_eq(&page);
    Ok(())
}
