//! What the command line takes.

use super::*;
use std::path::PathBuf;

/// Parses the arguments of one verb, which single spaces separate.
pub(crate) fn parse_args<T: clap::Args>(line: &str) -> Result<T, clap::Error> {
    let command = T::augment_args(clap::Command::new("verb").no_binary_name(true));
    T::from_arg_matches(&command.try_get_matches_from(line.split(' '))?)
}

fn parse(line: &[&str]) -> Result<CommandLine, clap::Error> {
    CommandLine::try_parse_from(std::iter::once(&"eggscli").chain(line))
}

#[test]
fn clap_definition_is_valid() {
    CommandLine::command().debug_assert();
}

#[test]
fn overview_lists_each_command_on_one_screen() {
    let mut command = CommandLine::command();
    let mut all = Vec::from_iter(command.get_subcommands().map(|it| it.get_name().to_owned()));
    assert!(command.get_subcommands().all(|it| it.get_about().is_some()));
    let help = command.render_long_help().to_string();
    let rows = help
        .lines()
        .filter_map(|it| it.strip_prefix("  ")?.split_once(' '));
    assert!(rows.clone().count() <= 28 && help.lines().count() <= 40);
    for (name, summary) in rows {
        all.remove(all.iter().position(|it| it == name).expect(name));
        assert!(summary.trim().len() <= 60, "{summary}");
    }
    assert_eq!(all, ["write", "transient-files", "copy_into", "kernel"]);
}

#[test]
fn older_spellings_parse() {
    let args = parse(&["copy_into", "/remote", "local"]).unwrap();
    assert!(matches!(args.verb, CliVerb::Files(FileVerb::CopyInto(_))));
    let args = parse(&["echo_into", "/f", "text"]).unwrap();
    assert!(matches!(args.verb, CliVerb::Files(FileVerb::Write { .. })));
    let args = parse(&["transient_files", "--json"]).unwrap();
    assert!(args.options.json && matches!(args.verb, CliVerb::Files(FileVerb::TransientFiles)));
}

#[test]
fn every_verb_takes_json_and_bad_arguments_are_usage_errors() {
    assert!(parse(&["ls", "-l", "/", "--json"]).unwrap().options.json);
    assert!(
        parse(&["policy", "get", "/", "--json"])
            .unwrap()
            .options
            .json
    );
    for bad in [
        &["cp", "-l", "-r", "a", "b"][..],
        &["put", "-r", "--delete", "local", ""],
        &["get", "-r", "--delete", "", "local"],
        &["get", "-r", "--delete", "/a", ""],
        &["cp", "-r", "/a", ""],
        &["mv", "/a", ""],
        &["fly"],
        &["rm"],
        &["snapshot", "create", "/d", "a/b"],
        &["snapshot", "clone", "/d", "a", ""],
        &["policy", "set", "/", "snapshots", "--every=1ms", "--keep=1"],
        &["policy", "set", "/", "snapshots", "--every=1h", "--keep=0"],
        &["--timeout", "0", "ls"],
        &["policy", "set", "/", "extent", "20M"],
    ] {
        assert_eq!(parse(bad).unwrap_err().exit_code(), 2, "{bad:?}");
    }
}

#[test]
fn old_versions_are_named_by_times() {
    assert!(parse(&["cat", "--version", "@5", "/f"]).is_ok());
    let bad = parse(&["get", "--version", "yesterday", "/f", "-"]);
    assert_eq!(bad.unwrap_err().exit_code(), 2);
}

#[test]
fn only_operator_commands_use_the_cluster_secret() {
    let select = |line: &[&str], given: Option<&str>| {
        let CommandLine { mut options, verb } = parse(line).unwrap();
        options.cluster_secret_file = given.map(PathBuf::from);
        let selected = options.select_secret(verb.secret_use());
        selected.map(|()| options.cluster_secret_file)
    };
    let set = ["quota", "set", "/d", "--files", "1"];
    assert_eq!(select(&set, Some("s")).unwrap(), Some("s".into()));
    assert!(select(&set, None).is_err());
    assert_eq!(select(&["quota", "list"], Some("s")).unwrap(), None);
    assert_eq!(select(&["rm", "/f"], Some("s")).unwrap(), None);
}

#[test]
fn the_file_names_registry_and_secret_unless_an_option_does() {
    let text = "#EGGS_REGISTRY=old\nEGGS_REGISTRY_PEERS=0=a:1\nEGGS_REGISTRY=\"a:1,b:1\"\n\
                    EGGS_SECRET_FILE=/dev/null\n";
    for (option, secret) in [(None, "/dev/null"), (Some("mine"), "mine")] {
        let mut args = parse(&["status"]).unwrap().options;
        args.secret_file = option.map(PathBuf::from);
        args.use_host_cluster(text);
        assert_eq!(args.registry, "a:1,b:1");
        assert_eq!(args.secret_file, Some(secret.into()));
    }
}
