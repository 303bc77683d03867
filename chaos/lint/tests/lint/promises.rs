//! Each promise of the README and of `docs/use/semantics.md` names a test on real processes. The
//! stages `readme-test` and `promise-test` read these names from the pages.

use std::fs;

use anyhow::{Context, Result};

use crate::root;

/// Returns true for the id of a promise, such as `D1`.
fn is_promise(id: &str) -> bool {
    let number = id.strip_prefix(|letter: char| letter.is_ascii_uppercase());
    number.is_some_and(|number| number.parse::<u8>().is_ok())
}

/// Returns true if the harness has this module of tests, this `module::submodule`, or this
/// `module::test`.
fn is_cluster_test(name: &str) -> bool {
    let (module, function) = name.split_once("::").unwrap_or((name, ""));
    let place = root().join("chaos/harness/tests/harness").join(module);
    let Ok(text) = fs::read_to_string(place.with_extension("rs")) else {
        let file = if function.is_empty() { "mod" } else { function };
        return place.join(file).with_extension("rs").is_file();
    };
    let opening = if function.is_empty() { "" } else { "(" };
    let beginnings = ["#[test]\nfn", ")]\nasync fn"];
    (beginnings.iter()).any(|test| text.contains(&format!("{test} {function}{opening}")))
}

#[test]
fn each_promise_names_a_test_on_real_processes() -> Result<()> {
    let page = fs::read_to_string(root().join("docs/use/semantics.md"))?;
    let (mut promises, mut problems) = (0, Vec::new());
    for row in page.lines() {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let Some(id) = cells.get(1).filter(|id| is_promise(id)) else {
            continue;
        };
        promises += 1;
        let tests = cells.get(3).with_context(|| format!("tests of {id}"))?;
        for test in tests.split(", ") {
            if !is_cluster_test(test.trim_matches('`')) {
                problems.push(format!("{id}: {test:?} is no test in chaos/harness"));
            }
        }
    }
    assert!(promises > 30, "only {promises} promises were found");
    assert!(problems.is_empty(), "{problems:#?}");
    Ok(())
}

#[test]
fn each_promise_of_the_readme_has_a_row_with_its_tests() -> Result<()> {
    let readme = fs::read_to_string(root().join("README.md"))?;
    let section = (readme.split("\n## ")).find(|it| it.starts_with("What it promises"));
    let promises: Vec<String> = (section.context("the promises of the README")?.lines())
        .filter_map(|line| line.strip_prefix("- **")?.split("**").next())
        .map(|promise| format!("**{}**", promise.replace("(docs/", "(../")))
        .collect();
    let page = fs::read_to_string(root().join("docs/develop/testing.md"))?;
    let mut tested = Vec::new();
    for row in page.lines().filter(|row| row.starts_with("| **")) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        tested.push(cells[1]);
        for test in cells[2].split(", ").map(|test| test.trim_matches('`')) {
            assert!(is_cluster_test(test), "{test} is no test in chaos/harness");
        }
    }
    assert!(!promises.is_empty());
    assert_eq!(tested, promises);
    Ok(())
}
