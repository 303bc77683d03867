//! What the command line takes.

use super::*;
use clap::CommandFactory as _;

fn parse(line: &[&str]) -> Result<Args, clap::Error> {
    Args::try_parse_from(std::iter::once(&"eggscli").chain(line))
}

#[test]
fn the_definition_is_sound() {
    Args::command().debug_assert();
}

#[test]
fn help_mentions_every_verb() {
    let help = Args::command().render_long_help().to_string();
    let verbs = [
        "ls",
        "cat",
        "put",
        "get",
        "write",
        "mkdir",
        "cp",
        "sync",
        "audit",
        "find",
        "tree",
        "rm",
        "mv",
        "stat",
        "ln",
        "policy",
        "quota",
        "xattr",
        "snapshots",
        "history",
        "undelete",
        "transient-files",
        "du",
        "fsck",
        "disk",
        "gc",
        "status",
        "meta",
        "clock",
        "upgrade",
        "sign-in",
        "metrics-token",
        "identity",
        "secret",
        "copy_into",
        "kernel",
        "retention",
        "authority",
    ];
    for verb in verbs {
        let listed = help
            .lines()
            .any(|line| line.trim_start().starts_with(&format!("{verb} ")));
        assert!(listed, "{verb} is missing in:\n{help}");
    }
    for command in Args::command().get_subcommands() {
        assert!(
            verbs.contains(&command.get_name()),
            "{} is not expected",
            command.get_name()
        );
        assert!(command.get_about().is_some());
    }
}

#[test]
fn older_spellings_work_and_copy_into_has_the_path_first() {
    let args = parse(&["copy_into", "/remote", "local"]).unwrap();
    let CliVerb::CopyInto { path, local } = args.verb else {
        panic!("{:?}", args.verb)
    };
    assert_eq!((path, local), ("/remote".into(), "local".into()));
    let args = parse(&["echo_into", "/f", "text"]).unwrap();
    assert!(matches!(args.verb, CliVerb::Write { .. }));
    let args = parse(&["transient_files", "--json"]).unwrap();
    assert!(args.json && matches!(args.verb, CliVerb::TransientFiles));
}

#[test]
fn every_verb_takes_json_and_nonsense_is_a_usage_error() {
    assert!(parse(&["ls", "-l", "/", "--json"]).unwrap().json);
    assert!(parse(&["policy", "get", "/", "--json"]).unwrap().json);
    for bad in [
        &["ln", "a"][..],
        &["fly"],
        &["rm"],
        &["--timeout", "0", "ls"],
        &["policy", "set", "/", "extent", "20M"],
    ] {
        assert_eq!(parse(bad).unwrap_err().exit_code(), 2, "{bad:?}");
    }
}

#[test]
fn old_versions_are_named_by_times() {
    let line = [
        "undelete",
        "-r",
        "--as",
        "b",
        "--version",
        "@5",
        "--deleted-after",
        "10m",
        "-n",
        "/a",
    ];
    let args = parse(&line).unwrap();
    let CliVerb::Undelete {
        recursive,
        name,
        version,
        deleted_after,
        replace,
        dry_run,
        path,
    } = args.verb
    else {
        panic!("{:?}", args.verb)
    };
    assert_eq!((recursive, replace, dry_run), (true, false, true));
    assert_eq!((name, path), (Some("b".into()), "/a".into()));
    assert_eq!(version, Some(PointInTime::At(5)));
    assert_eq!(deleted_after, Some(PointInTime::Ago(600_000)));
    assert!(parse(&["cat", "--version", "@5", "/f"]).is_ok());
    let bad = parse(&["get", "--version", "yesterday", "/f", "-"]);
    assert_eq!(bad.unwrap_err().exit_code(), 2);
}

#[test]
fn extended_attributes_parse() {
    let line = ["xattr", "set", "--create", "/f", "user.a", "-1"];
    assert!(parse(&line).is_err(), "an option");
    let args = parse(&["xattr", "set", "--create", "/f", "user.a", "1"]).unwrap();
    let CliVerb::Xattr(XattrVerb::Set { create, value, .. }) = args.verb else {
        panic!("{:?}", args.verb)
    };
    assert_eq!((create, value), (true, "1".into()));
    let both = ["xattr", "set", "--create", "--replace", "/f", "user.a", "1"];
    assert_eq!(parse(&both).unwrap_err().exit_code(), 2);
}

#[test]
fn quotas_parse() {
    let set = ["quota", "set", "/d", "--cluster-secret-file", "s"];
    assert!(parse(&set).is_err(), "a limit is missing");
    let args = parse(&[&set[..], &["--bytes", "10T", "--files", "1M"]].concat()).unwrap();
    assert_eq!(args.cluster_secret_file(), Some(Path::new("s")));
    let CliVerb::Quota(QuotaVerb::Set { bytes, files, .. }) = args.verb else {
        panic!("{:?}", args.verb)
    };
    assert_eq!((bytes, files), (Some(10 << 40), Some(1_000_000)));
    assert_eq!(
        parse(&["quota", "list"]).unwrap().cluster_secret_file(),
        None
    );
}

#[test]
fn policies_parse() {
    let line = [
        "policy",
        "set",
        "/d",
        "snapshot",
        "--keep",
        "10s",
        "--versions",
        "3",
    ];
    let args = parse(&line).unwrap();
    let CliVerb::Policy(PolicyVerb::Set { policy, .. }) = args.verb else {
        panic!("{:?}", args.verb)
    };
    let PolicyValue::Snapshot { keep, versions, .. } = policy else {
        panic!("{policy:?}")
    };
    assert_eq!((keep, versions), (RetentionTime(Some(10_000)), Some(3)));
}
