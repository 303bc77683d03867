//! The files of the dashboard, embedded into the program.

use axum::Router;
use axum::http::header;
use axum::routing::get;

struct EmbeddedFile {
    path: &'static str,
    kind: &'static str,
    body: &'static str,
}

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const SVG: &str = "image/svg+xml";

macro_rules! asset {
    ($path:literal, $kind:expr, $file:literal) => {
        EmbeddedFile {
            path: $path,
            kind: $kind,
            body: include_str!(concat!("../../web/", $file)),
        }
    };
}

const ASSETS: [EmbeddedFile; 24] = [
    asset!("/", HTML, "index.html"),
    asset!("/style.css", CSS, "style.css"),
    asset!("/favicon.svg", SVG, "favicon.svg"),
    asset!("/app.js", SCRIPT, "app.js"),
    asset!("/chart.js", SCRIPT, "chart.js"),
    asset!("/clients.js", SCRIPT, "clients.js"),
    asset!("/dashboard.js", SCRIPT, "dashboard.js"),
    asset!("/data.js", SCRIPT, "data.js"),
    asset!("/disks.js", SCRIPT, "disks.js"),
    asset!("/dom.js", SCRIPT, "dom.js"),
    asset!("/events.js", SCRIPT, "events.js"),
    asset!("/files.js", SCRIPT, "files.js"),
    asset!("/graphs.js", SCRIPT, "graphs.js"),
    asset!("/groups.js", SCRIPT, "groups.js"),
    asset!("/health.js", SCRIPT, "health.js"),
    asset!("/hosts.js", SCRIPT, "hosts.js"),
    asset!("/inspect.js", SCRIPT, "inspect.js"),
    asset!("/manage.js", SCRIPT, "manage.js"),
    asset!("/overview.js", SCRIPT, "overview.js"),
    asset!("/policies.js", SCRIPT, "policies.js"),
    asset!("/request.js", SCRIPT, "request.js"),
    asset!("/table.js", SCRIPT, "table.js"),
    asset!("/words.js", SCRIPT, "words.js"),
    asset!("/work.js", SCRIPT, "work.js"),
];

/// One route per file.
pub(super) fn routes() -> Router {
    ASSETS.iter().fold(Router::new(), |router, asset| {
        let answer = ([(header::CONTENT_TYPE, asset.kind)], asset.body);
        router.route(asset.path, get(async move || answer))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_loads_no_external_resources() {
        for asset in &ASSETS {
            let without_namespace = asset.body.replace("http://www.w3.org/2000/svg", "");
            assert!(!without_namespace.contains("://"), "{}", asset.path);
            assert!(
                !asset.body.contains("innerHTML"),
                "{}: text goes in as text",
                asset.path
            );
        }
    }

    #[test]
    fn every_import_is_served() {
        for asset in &ASSETS {
            for import in asset.body.split("from \"./").skip(1) {
                let file = format!("/{}", import.split('"').next().unwrap());
                assert!(
                    ASSETS.iter().any(|a| a.path == file),
                    "{file} in {}",
                    asset.path
                );
            }
        }
    }
}
