//! Generates manual pages, shell completions and a configuration template from clap's definitions.

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::{Arg, Command, Parser};
use clap_complete::Shell;

/// Columns that the text of a comment may take.
const WIDTH_MAX: usize = 96;

#[derive(Parser)]
struct GenerateArgs {
    /// Directory that gets the subdirectories `man`, `bash`, `zsh`, `fish` and `options`
    #[arg(long, value_name = "DIR")]
    generate: PathBuf,
    /// Section of the manual
    #[arg(long, default_value = "1")]
    section: String,
}

/// Handles the hidden `PROGRAM --generate DIR [--section N]` for packagers, and then exits.
/// Returns if the program was called in any other way.
pub fn generate_if_asked(command: impl FnOnce() -> Command) {
    if std::env::args_os().nth(1) != Some("--generate".into()) {
        return;
    }
    if let Err(error) = write_files(command(), &GenerateArgs::parse()) {
        eprintln!("cannot write to the directory of --generate: {error}");
        std::process::exit(1);
    }
    std::process::exit(0);
}

fn write_files(command: Command, args: &GenerateArgs) -> io::Result<()> {
    let name = command.get_name().to_owned();
    let create_dir = |kind: &str| {
        let dir = args.generate.join(kind);
        fs::create_dir_all(&dir).map(|()| dir)
    };
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        let dir = create_dir(&shell.to_string())?;
        clap_complete::generate_to(shell, &mut command.clone(), &name, dir)?;
    }
    fs::write(create_dir("options")?.join(name), list_options(&command))?;
    let mut command = command.disable_help_subcommand(true);
    command.build();
    write_pages(&command, &args.section, &create_dir("man")?)
}

/// Writes a page for the command and one for each subcommand, as in `eggscli-put.1`.
fn write_pages(command: &Command, section: &str, dir: &Path) -> io::Result<()> {
    let name = command.get_display_name().unwrap_or(command.get_name());
    clap_mangen::Man::new(command.clone())
        .title(name.to_uppercase())
        .section(section)
        .source(concat!("EggsFS ", env!("CARGO_PKG_VERSION")))
        .manual("EggsFS")
        .generate_to(dir)?;
    let mut visible = command.get_subcommands().filter(|sub| !sub.is_hide_set());
    visible.try_for_each(|sub| write_pages(sub, section, dir))
}

/// Lists each option that is not required as a TOML comment, with its help and its default.
fn list_options(command: &Command) -> String {
    let describe = |arg: &Arg| {
        let help = wrap_text(&arg.get_help()?.to_string()).join("\n# ");
        Some(format!(
            "# {help}\n#{} = {}\n\n",
            arg.get_long()?,
            example_value(arg)
        ))
    };
    let visible = command.get_arguments().filter(|arg| !arg.is_hide_set());
    let optional = visible.filter(|arg| !arg.is_required_set());
    optional.filter_map(describe).collect()
}

/// The default, or a placeholder in angle brackets.
fn example_value(arg: &Arg) -> String {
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

fn wrap_text(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WIDTH_MAX => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use clap::ArgAction;

    use super::*;

    #[test]
    fn generate_writes_the_files_that_packages_install() {
        let dir = tempfile::tempdir().unwrap();
        let command = Command::new("x")
            .subcommand(Command::new("put").about("Stores a file"))
            .subcommand(Command::new("inner").hide(true));
        let args = GenerateArgs {
            generate: dir.path().into(),
            section: "8".into(),
        };
        write_files(command, &args).unwrap();
        for file in [
            "man/x.8",
            "man/x-put.8",
            "bash/x.bash",
            "zsh/_x",
            "fish/x.fish",
        ] {
            let text = fs::read_to_string(dir.path().join(file)).unwrap();
            assert!(text.contains("put"), "{file}");
        }
        assert!(!dir.path().join("man/x-inner.8").exists());
    }

    #[test]
    fn optional_settings_are_listed_with_defaults() {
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
        assert_eq!(list_options(&command), expected);
        assert_eq!(wrap_text(&"abcd ".repeat(40)).len(), 3);
    }
}
