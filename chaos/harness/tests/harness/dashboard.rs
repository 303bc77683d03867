//! The dashboard as a person sees it, in a real browser.

use std::time::Duration;

use anyhow::Result;
use eggs_harness::{ClusterOptions, HeadlessBrowser, TestCluster, until};

const BOUND: Duration = Duration::from_secs(120);

#[test]
fn dashboard_follows_cluster_changes_in_a_browser() -> Result<()> {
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
        &["258 of 258", "32 of 32", "1 of 1 ok", "never", "Live from"],
    )?;
    browser.evaluate("document.querySelector('#first-hosts a').click()")?;
    let of_host = ["1 to 25 of 32", "blocks15", "cdc2", "gc0"];
    shows(&mut browser, "the page of the host", &of_host)?;
    browser.evaluate("document.querySelector('#host-disks input').focus()")?;
    browser.type_keys("BLOCKS15")?;
    shows(
        &mut browser,
        "the filter leaves two disks",
        &["Disks 2
"],
    )?;
    browser.evaluate("location.hash = '#/metadata'")?;
    shows(&mut browser, "the grid of shards", &["256 ok"])?;
    let cells = "document.querySelectorAll('#shards button').length";
    assert_eq!(browser.evaluate(cells)?, "256", "one cell for each shard");
    a_person_signs_in(&cluster, &mut browser)?;

    // The load of a real client reaches the graphs and the list of clients.
    until("the graphs show bytes and latencies", BOUND, || {
        let written = cluster.cli(&["write", "/load", &"x".repeat(100_000)]);
        let history = eggs_harness::get_json(cluster.http(), "/api/v1/samples");
        let (Ok(_), Ok((_, history))) = (written, history) else {
            return false;
        };
        std::thread::sleep(Duration::from_secs(1));
        ["written_bytes", "writes", "query_p99_us", "change_p99_us"]
            .map(|name| history["series"][name].as_array())
            .iter()
            .all(|values| values.is_some_and(|all| all.iter().any(|v| v.as_f64() > Some(0.0))))
    })?;
    browser.evaluate("location.hash = '#/clients'")?;
    shows(
        &mut browser,
        "the list of clients",
        &["eggscli", "Busiest programs"],
    )?;
    assert!(!browser.text()?.contains("gc0"), "a collector is no client");

    let victim = browser.evaluate(
        "fetch('/api/v1/dashboard/file?path=/load').then(answer => answer.json()) \
         .then(file => file.current.placement.disks[0].node)",
    )?;
    browser.evaluate("location.hash = '#/'")?;
    // The page is not loaded again: it has to notice by itself.
    cluster.eggsrun(&["kill", &victim])?.ok()?;
    cluster.eggsrun(&["kill", "shard1"])?.ok()?;
    shows(
        &mut browser,
        "the page shows what was lost and what to do",
        &["Affects:", "Next:", "2 processes silent", "30 of 32"],
    )?;
    browser.evaluate("location.hash = '#/data'")?;
    let at_risk = [
        "Endangered files",
        "No directory has snapshots",
        "No mirror runs",
        "/load",
        "Convert",
    ];
    shows(&mut browser, "the path of the file at risk", &at_risk)?;
    browser.evaluate("location.hash = '#/'")?;
    cluster.eggsrun(&["start", &victim])?.ok()?;
    cluster.eggsrun(&["start", "shard1"])?.ok()?;
    until("the page shows a healthy cluster again", BOUND, || {
        let text = browser.text().unwrap_or_default();
        text.contains("32 of 32") && !text.contains("Affects:")
    })?;
    browser.evaluate(&format!("location.hash = '#/events?filter={victim}'"))?;
    let story = [
        format!("{victim} has stopped reporting"),
        format!("2 disks of {victim} are now stale"),
        format!("{victim} has restarted"),
        format!("2 disks of {victim} are now active"),
    ];
    let story = story.each_ref().map(String::as_str);
    shows(&mut browser, "the events of the failure", &story)?;
    browser.evaluate("location.hash = '#/events?filter=command'")?;
    let commands = ["set quota", "pause work", "scrub for 3600 s"];
    shows(&mut browser, "the commands of the operator", &commands)?;
    let (code, _) = eggs_harness::get(cluster.http(), "/health/cluster")?;
    assert_eq!(code, 200);
    browser.evaluate("document.getElementById('sign-out').click()")?;
    shows(&mut browser, "the end of the session", &["Sign in"])?;
    an_operator_manages_tokens(&cluster)
}

fn an_operator_manages_tokens(cluster: &TestCluster) -> Result<()> {
    let secret = cluster.dir().join("secret/cluster");
    let secret = format!("--cluster-secret-file={}", secret.display());
    let run =
        |words: &[&str]| cluster.cli(&[&["access", "metrics-token"], words, &[&secret]].concat());
    assert_eq!(run(&["issue", "graphs"])?.ok()?.trim().len(), 32);
    assert!(run(&["issue", "graphs"])?.stderr.contains("exists"));
    assert!(run(&["list"])?.ok()?.contains("graphs"));
    run(&["revoke", "graphs"])?.ok()?;
    assert_eq!(run(&["list"])?.ok()?.trim(), "no token");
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
    let link = cluster.cli(&["access", "sign-in", &url, "--cluster-secret-file", &secret])?;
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
    browser.type_keys("2\t70\t\t\r")?;
    is(
        browser,
        "a quota",
        &format!("{}.includes('2G, 70 files')", text_of("quota")),
    )?;
    assert!(cluster.cli(&["quota", "list"])?.ok()?.contains("/papers"));
    // The second change keeps the number of versions.
    for (keys, shown) in [
        ("\t\t5\t\r", "1 day, at most 5"),
        ("\t7\t\t\r", "7 days, at most 5"),
        ("E\t1M=1+2\t\r", "1+2 up to 1M"),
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
    browser.evaluate("location.hash = '#/data'")?;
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
    is(browser, "a limit", &scrub("limit 25M/s"))?;
    is(
        browser,
        "the page fits",
        "document.documentElement.scrollWidth <= 375",
    )?;
    click(browser, "#work-scrub", "Resume")?;
    is(browser, "no pause", &scrub("Pause for an hour"))?;

    browser.evaluate("location.hash = '#/disks'")?;
    let manage = "document.querySelector('#disks button.operator')";
    is(browser, "a disk", &format!("{manage}.checkVisibility()"))?;
    browser.evaluate(&format!("{manage}.click()"))?;
    click(browser, "#manager", "Stop writes")?;
    click(browser, "#manager", "Return to service")?;
    click(browser, "#manager", "Close")?;
    cluster.wait_healthy()?;

    // A code works once, and nobody reads file names without a session.
    let post = |path: &str, body: &str| {
        format!(
            "fetch('/api/v1/dashboard/{path}', {{ method: 'POST', \
             headers: {{ 'Content-Type': 'application/json' }}, body: '{body}' }}) \
             .then(answer => answer.status)"
        )
    };
    let code = fragment.trim_start_matches("sign-in/");
    let sign_in = |code: &str| post("session", &format!(r#"{{ "code": "{code}" }}"#));
    assert_eq!(browser.evaluate(&sign_in(code))?, "401");
    let (status, _) = eggs_harness::get(cluster.http(), "/api/v1/dashboard/files?path=/")?;
    assert_eq!(status, 401);
    let (status, _) = eggs_harness::get(cluster.http(), "/api/v1/dashboard/damaged")?;
    assert_eq!(status, 401);

    // Who has only the client secret manages no disks, no work and no quotas.
    let code = cluster.cli(&["access", "sign-in"])?.ok()?.trim().to_owned();
    assert_eq!(browser.evaluate(&sign_in(&code))?, "200");
    let stop_writes = post("disks/1", r#"{ "state": "no_write" }"#);
    assert_eq!(browser.evaluate(&stop_writes)?, "403");
    assert_eq!(
        browser.evaluate(&post("work/repair", r#"{ "pause_ms": 5 }"#))?,
        "403"
    );
    assert_eq!(browser.evaluate(&post("quota?path=/papers", "{}"))?, "403");
    let inherit = r#"{ "path": "/papers", "change": { "clear": "Retention" } }"#;
    assert_eq!(browser.evaluate(&post("policies", inherit))?, "403");

    let code = cluster.cli(&["access", "sign-in", "--cluster-secret-file", &secret])?;
    assert_eq!(browser.evaluate(&sign_in(code.ok()?.trim()))?, "200");
    Ok(())
}
