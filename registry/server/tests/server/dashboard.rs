//! The page in a real browser: Debian's `chromium`, without a head.
//!
//! Skips with a message if `chromium` is missing. `EGGS_SCREENSHOTS=DIR` keeps pictures of the
//! pages.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::support::Replicas;
use crate::support::cluster::{announce_all, whole};

const BROWSER: &str = "/usr/bin/chromium";
const BROWSER_MAX: Duration = Duration::from_secs(90);

/// Runs the browser on a URL and returns its output.
async fn browse(url: &str, options: &[String]) -> String {
    let profile = TempDir::new().unwrap();
    let child = tokio::process::Command::new(BROWSER)
        .args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
        ])
        .args([
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
        ])
        .args([
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--virtual-time-budget=6000",
        ])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .args(options)
        .arg(url)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let output = tokio::time::timeout(BROWSER_MAX, child.wait_with_output())
        .await
        .expect("the browser ends")
        .unwrap();
    String::from_utf8(output.stdout).unwrap()
}

async fn dom(url: &str) -> String {
    browse(url, &["--dump-dom".to_owned()]).await
}

/// Keeps pictures of all public pages, if `EGGS_SCREENSHOTS` names a directory.
pub async fn keep_pictures(address: SocketAddr, cluster: &str, host: &str) {
    let Some(dir) = std::env::var_os("EGGS_SCREENSHOTS") else {
        return;
    };
    let (wide, host) = ("--window-size=1400,1300", format!("hosts/{host}"));
    let dark = "--blink-settings=preferredColorScheme=0";
    let pictures: [(&str, &str, &[&str]); 7] = [
        ("overview", "", &[wide]),
        ("narrow", "", &["--window-size=500,2400"]),
        ("hosts", "hosts", &[wide, dark]),
        ("host", &host, &[wide]),
        ("disks", "disks", &[wide]),
        ("metadata", "metadata", &[wide]),
        ("events", "events", &[wide]),
    ];
    for (name, page, more) in pictures {
        let file = Path::new(&dir).join(format!("{cluster}-{name}.png"));
        let mut options = vec![format!("--screenshot={}", file.display())];
        options.extend(more.iter().map(ToString::to_string));
        browse(&format!("http://{address}/#/{page}"), &options).await;
    }
}

fn count(text: &str, part: &str) -> usize {
    text.matches(part).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_browser_shows_the_cluster() {
    if !Path::new(BROWSER).exists() {
        eprintln!("skipped: {BROWSER} is not installed (apt-get install chromium)");
        return;
    }
    let replicas = Replicas::with_stale_ms(1, 3000).await;
    let (all, some) = (CancellationToken::new(), CancellationToken::new());
    let client = replicas.client();
    let dying = ["blocks3", "shard1"];
    let (staying, leaving): (Vec<_>, Vec<_>) = whole(&[])
        .into_iter()
        .partition(|(member, _)| !dying.contains(&member.node.to_string().as_str()));
    announce_all(&client, staying, &all);
    announce_all(&client, leaving, &some);
    replicas
        .status_when(0, "all is known", |status| {
            status["nodes"].as_array().unwrap().len() == 24
                && status["totals"]["disks"]["active"].as_u64() >= Some(30)
        })
        .await;
    some.cancel();
    replicas
        .status_when(0, "the dead are noticed", |status| {
            status["totals"]["disks"]["stale"] == 2 && status["groups"][1]["state"] == "no_leader"
        })
        .await;

    let url = format!("http://{}/", replicas.http(0));
    let page = dom(&url).await;
    assert!(page.contains("data-contact=\"live\""), "{page}");
    assert!(page.contains("Live from shuckle0 (leader)"));
    assert!(page.contains("data-severity=\"down\""));
    assert!(page.contains("Something does not work: "));
    assert!(page.contains("GROUP_WITHOUT_LEADER") && page.contains("DISK_STALE"));
    assert!(page.contains("2 processes silent"));
    assert!(page.contains("28 of 32 active") || page.contains("30 of 32 active"));
    assert_eq!(count(&page, ">0</text>"), 3, "three graphs with an axis");

    let page = dom(&format!("{url}#/metadata")).await;
    assert_eq!(count(&page, "aria-label=\"shard-"), 256);
    assert_eq!(
        count(&page, "at risk, led by shard"),
        171 + 1,
        "and the chosen one"
    );
    assert!(page.contains("aria-label=\"shard-017: at risk, led by shard2\""));
    assert!(page.contains("aria-label=\"shard-001: no leader"));

    let page = dom(&format!("{url}#/hosts/127.0.0.1?filter=stale")).await;
    assert!(page.contains("d15c000000000006") && !page.contains("d15c000000000008"));
    assert_eq!(count(&page, ">stale, "), 2);
    assert!(page.contains("127.0.0.1:12004") && page.contains(">eggscdc<"));
    keep_pictures(replicas.http(0), "32", "127.0.0.1").await;
    all.cancel();
    replicas.stop().await;
}
