//! The options of a server.
//!
//! `--config FILE` gives options as TOML: `--threads 4` is `threads = 4`, a flag is `true`, and
//! a repeated option is a list. The command line wins over the environment, and that over the file.

use std::ffi::OsString;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, Parser, value_parser};
use toml::{Table, Value};

const CONFIG: &str = "config";
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Parses the command line and the file of `--config`. Ends the process with status 2 if they are
/// wrong.
pub fn parse_options<T: Parser>(program: &'static str) -> T {
    let command = || add_config_option(T::command().name(program));
    crate::generate_if_asked(command);
    parse_matches(command(), std::env::args_os().collect())
        .and_then(|matches| T::from_arg_matches(&matches))
        .unwrap_or_else(|error| error.exit())
}

fn add_config_option(command: Command) -> Command {
    let config = Arg::new(CONFIG)
        .long(CONFIG)
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf));
    command.arg(config.help("TOML file with further options, as in `log-format = \"json\"`"))
}

fn parse_matches(command: Command, mut words: Vec<OsString>) -> Result<ArgMatches, clap::Error> {
    let lenient = command.clone().mut_args(|arg| arg.required(false));
    // The strict command reports errors and prints the help.
    if let Ok(given) = lenient.clone().try_get_matches_from(&words)
        && let Some(path) = given.get_one::<PathBuf>(CONFIG)
    {
        let wrong = |error| {
            clap::Error::raw(
                ErrorKind::InvalidValue,
                format!("{}: {error:#}\n", path.display()),
            )
        };
        let more = read_config(path).and_then(|table| as_words(&lenient, &given, &table));
        words.extend(more.map_err(wrong)?.into_iter().map(OsString::from));
    }
    command.try_get_matches_from(words)
}

fn read_config(path: &Path) -> Result<Table> {
    let mut text = String::new();
    let bytes = std::fs::File::open(path)?
        .take(FILE_BYTES_MAX)
        .read_to_string(&mut text)?;
    ensure!(
        (bytes as u64) < FILE_BYTES_MAX,
        "a configuration file must be smaller than 1 MiB"
    );
    // The error quotes no line, because the file may be a secret by mistake.
    toml::from_str(&text).map_err(|error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        anyhow!(
            "line {}: {}",
            before.filter(|byte| *byte == b'\n').count() + 1,
            error.message()
        )
    })
}

/// The options of a file that are not given otherwise, as words of a command line.
fn as_words(command: &Command, given: &ArgMatches, table: &Table) -> Result<Vec<String>> {
    let (program, mut words) = (command.get_name(), Vec::new());
    for (key, value) in table {
        let arg = command
            .get_arguments()
            .find(|arg| arg.get_long() == Some(key) && key != CONFIG);
        let arg =
            arg.with_context(|| format!("there is no option `{key}`: see `{program} --help`"))?;
        let source = given.value_source(arg.get_id().as_str());
        if source.is_some_and(|source| source != ValueSource::DefaultValue) {
            continue;
        }
        for value in value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice)
        {
            match (arg.get_action().takes_values(), value) {
                (true, Value::String(text)) => words.push(format!("--{key}={text}")),
                (true, Value::Integer(number)) => words.push(format!("--{key}={number}")),
                (true, Value::Float(number)) => words.push(format!("--{key}={number}")),
                (true, _) => bail!("`{key}` has to be a number or a string"),
                (false, Value::Boolean(on)) => words.extend(on.then(|| format!("--{key}"))),
                (false, _) => bail!("`{key}` has to be true or false"),
            }
        }
    }
    // Options that need or exclude others are checked later, with the command line.
    let alone = std::iter::once(program).chain(words.iter().map(String::as_str));
    match command.clone().try_get_matches_from(alone) {
        Err(error) if error.kind() != ErrorKind::MissingRequiredArgument => {
            let text = error.to_string();
            bail!(
                "{}",
                text.trim_start_matches("error: ")
                    .split("\n\n")
                    .next()
                    .unwrap_or_default()
            )
        }
        Ok(_) | Err(_) => Ok(words),
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, FromArgMatches as _};

    use super::*;

    #[derive(Debug, Parser)]
    #[command(name = "server")]
    struct TestOptions {
        #[arg(long, required = true)]
        disk: Vec<String>,
        #[arg(long, default_value_t = 1)]
        threads: u8,
        #[arg(long)]
        join: bool,
    }

    fn parse(text: &str, words: &[&str]) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let path = file.path().to_str().unwrap();
        let words = [&["server", "--config", path], words].concat();
        match parse_matches(
            add_config_option(TestOptions::command()),
            words.iter().map(OsString::from).collect(),
        ) {
            Ok(matches) => {
                let options = TestOptions::from_arg_matches(&matches).unwrap();
                format!(
                    "{} {} {}",
                    options.disk.join(","),
                    options.threads,
                    options.join
                )
            }
            Err(error) => error.to_string().replace(path, "FILE"),
        }
    }

    #[test]
    fn the_command_line_wins_over_the_file() {
        let text = "disk = ['a', '--b']\nthreads = 7\njoin = true";
        assert_eq!(parse(text, &[]), "a,--b 7 true");
        assert_eq!(parse(text, &["--disk=c", "--threads=1"]), "c 1 true");
        assert_eq!(parse("join = false", &["--disk=c"]), "c 1 false");
    }

    #[test]
    fn errors_name_the_file_and_quote_no_line() {
        for (text, expected) in [
            ("cache = 1", "FILE: there is no option `cache`"),
            ("config = 'other'", "FILE: there is no option `config`"),
            ("threads = 999", "FILE: invalid value '999'"),
            ("threads = true", "FILE: `threads` has to be a number"),
            ("join = 'no'", "FILE: `join` has to be true or false"),
            ("\nsecret", "FILE: line 2: "),
            ("", "required arguments were not provided"),
        ] {
            let said = parse(text, &[]);
            assert!(
                said.contains(expected) && !said.contains("secret"),
                "{said}"
            );
        }
    }
}
