//! The dashboard as a person sees it, in a real browser.

use std::time::Duration;

use anyhow::Result;
use eggs_harness::{ClusterOptions, HeadlessBrowser, TestCluster, until};

const BOUND: Duration = Duration::from_secs(120);

#[test]
fn a_browser_shows_the_cluster_and_what_becomes_of_it() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions {
        args: &["--no-mount"],
        ..ClusterOptions::default()
    })?;
    cluster.wait_healthy()?;
    let mut browser = HeadlessBrowser::open(&format!("http://{}/", cluster.http()))?;
    let shows = |browser: &mut HeadlessBrowser, what: &str, parts: &[&str]| {
        let mut text = String::new();
        let waited = until(what, BOUND, || {
            text = browser.text().unwrap_or_default();
            parts.iter().all(|part| text.contains(part))
        });
        waited.map_err(|error| error.context(format!("the page shows:\n{text}")))
    };
    shows(
        &mut browser,
        "the page shows a healthy cluster",
        &[
            "258 of 258",
            "32 of 32",
            "fd15",
            "blocks15",
            "cdc2",
            "Live from",
        ],
    )?;
    let cells = "document.querySelectorAll('button[data-state=ok]').length";
    assert_eq!(browser.evaluate(cells)?, "256", "one cell for each shard");
    a_person_signs_in(&cluster, &mut browser)?;
    // The page is not loaded again: it has to notice by itself.
    cluster.eggsrun(&["kill", "blocks3"])?.ok()?;
    cluster.eggsrun(&["kill", "shard1"])?.ok()?;
    shows(
        &mut browser,
        "the page shows what was lost and what to do",
        &["Affects:", "Next:", "blocks3", "shard1", "30 of 32"],
    )?;
    cluster.eggsrun(&["start", "blocks3"])?.ok()?;
    cluster.eggsrun(&["start", "shard1"])?.ok()?;
    until("the page shows a healthy cluster again", BOUND, || {
        let text = browser.text().unwrap_or_default();
        text.contains("32 of 32") && !text.contains("Affects:")
    })?;
    let (code, _) = eggs_harness::get(cluster.http(), "/health/cluster")?;
    assert_eq!(code, 200);
    Ok(())
}

/// Signs in with the cluster secret, restores a deleted file, and takes a disk out of service.
fn a_person_signs_in(cluster: &TestCluster, browser: &mut HeadlessBrowser) -> Result<()> {
    let name = "/papers/café #1";
    cluster.cli(&["mkdir", "/papers"])?.ok()?;
    cluster.cli(&["write", name, "first"])?.ok()?;
    cluster.cli(&["rm", name])?.ok()?;
    let is = |browser: &mut HeadlessBrowser, what: &str, expression: &str| {
        let mut seen = String::new();
        let waited = until(what, BOUND, || {
            seen = browser.evaluate(expression).unwrap_or_default();
            seen == "true"
        });
        let text = browser.text().unwrap_or_default();
        waited
            .map_err(|error| error.context(format!("{expression} is {seen:?}; the page:\n{text}")))
    };
    let click = |browser: &mut HeadlessBrowser, part: &str, words: &str| {
        let buttons = format!("[...document.querySelectorAll('{part} button, {part} a')]");
        let found = format!("{buttons}.filter(button => button.textContent === '{words}')");
        is(browser, words, &format!("{found}.length === 1"))?;
        browser.evaluate(&format!("{found}[0].click()"))
    };
    let text_of = |id: &str| format!("document.getElementById('{id}').textContent");

    browser.evaluate("location.hash = '#/files/'")?;
    is(
        browser,
        "a form",
        "!document.getElementById('sign-in').hidden",
    )?;
    let secret = cluster.dir().join("secret/cluster");
    let secret = secret.display().to_string();
    let url = format!("http://{}/", cluster.http());
    let link = cluster.cli(&["sign-in", &url, "--cluster-secret-file", &secret])?;
    let link = link.ok()?.trim().to_owned();
    let (_, fragment) = link.split_once('#').unwrap_or_default();
    browser.evaluate(&format!("location.hash = '#{fragment}'"))?;
    click(browser, "#entries", "papers/")?;
    let nothing = format!("{} === 'Nothing is here.'", text_of("entries-count"));
    is(browser, "an empty directory", &nothing)?;
    browser.evaluate("document.getElementById('show-deleted').click()")?;
    click(browser, "#entries", "café #1")?;
    click(browser, "#inspector", "Restore")?;
    let closed = "!document.getElementById('inspector').open";
    is(browser, "the dialog closes", closed)?;
    assert_eq!(cluster.cli(&["cat", name])?.ok()?, "first");

    click(browser, "#browser", "Details and policies")?;
    is(
        browser,
        "no quota",
        &format!("{}.includes('none')", text_of("quota")),
    )?;
    browser.evaluate("document.querySelector('#quota + p input').focus()")?;
    browser.type_keys("2\t70\t\r")?;
    is(
        browser,
        "a quota",
        &format!("{}.includes('2 GiB, 70 files')", text_of("quota")),
    )?;
    assert!(cluster.cli(&["quota", "list"])?.ok()?.contains("/papers"));
    // The second change keeps the number of versions.
    for (keys, shown) in [
        ("\t\t5\t\r", "1 day, at most 5"),
        ("\t7\t\t\r", "7 days, at most 5"),
        ("E\t1M=1+2\t\r", "1+2 up to 1 MiB"),
    ] {
        browser.evaluate("document.querySelector('#policy select').focus()")?;
        browser.type_keys(keys)?;
        is(
            browser,
            shown,
            &format!("{}.includes('{shown}')", text_of("inspector")),
        )?;
    }
    click(browser, "#inspector", "Close")?;

    // Pauses and throttles the scrub by keyboard, on a narrow screen.
    browser.evaluate("location.hash = '#/'")?;
    browser.use_phone()?;
    let scrub =
        |part: &str| format!("document.getElementById('work-scrub').innerText.includes('{part}')");
    is(
        browser,
        "background work",
        "document.querySelector('#work-scrub button').checkVisibility()",
    )?;
    browser.evaluate("document.querySelector('#work-scrub button').focus()")?;
    browser.type_keys("\r\t25\r")?;
    is(browser, "a pause", &scrub("paused for"))?;
    is(browser, "a limit", &scrub("limit 25.0 MB/s"))?;
    is(
        browser,
        "the page fits",
        "document.documentElement.scrollWidth <= 375",
    )?;
    click(browser, "#work-scrub", "Resume")?;
    is(browser, "no pause", &scrub("Pause for an hour"))?;

    browser.evaluate("document.querySelector('button.operator').click()")?;
    click(browser, "#manager", "Stop writes")?;
    click(browser, "#manager", "Return to service")?;
    click(browser, "#manager", "Close")?;
    cluster.wait_healthy()?;

    // A code works once, and nobody reads file names without a session.
    let post = |path: &str, body: &str| {
        format!(
            "fetch('/api/v1/console/{path}', {{ method: 'POST', \
             headers: {{ 'Content-Type': 'application/json' }}, body: '{body}' }}) \
             .then(answer => answer.status)"
        )
    };
    let code = fragment.trim_start_matches("sign-in/");
    let sign_in = |code: &str| post("session", &format!(r#"{{ "code": "{code}" }}"#));
    assert_eq!(browser.evaluate(&sign_in(code))?, "401");
    let (status, _) = eggs_harness::get(cluster.http(), "/api/v1/console/files?path=/")?;
    assert_eq!(status, 401);

    // Who has only the client secret manages no disks, no work and no quotas.
    let code = cluster.cli(&["sign-in"])?.ok()?.trim().to_owned();
    assert_eq!(browser.evaluate(&sign_in(&code))?, "200");
    let stop_writes = post("disks/1", r#"{ "state": "no_write" }"#);
    assert_eq!(browser.evaluate(&stop_writes)?, "403");
    assert_eq!(
        browser.evaluate(&post("work/repair", r#"{ "pause_ms": 5 }"#))?,
        "403"
    );
    assert_eq!(browser.evaluate(&post("quota?path=/papers", "{}"))?, "403");
    Ok(())
}
