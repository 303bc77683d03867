//! `sign-in`: a code for the dashboard. It follows from a secret and the time; no server is asked.

use std::time::{SystemTime, UNIX_EPOCH};

use eggs_proto::Time;
use eggs_proto::sign_in::{DashboardRole, DashboardToken, SIGN_IN_CODE_MS, TokenKind};
use serde_json::json;

use crate::access::dashboard_secret;
use crate::args::Args;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};

pub(crate) fn run(
    args: &Args,
    format: OutputFormat,
    dashboard: Option<&str>,
) -> Result<ExitStatus, VerbFailure> {
    let (role, secret) = dashboard_secret(args)?;
    let mut nonce = [0; 8];
    getrandom::fill(&mut nonce).map_err(|error| {
        let sentence = format!("cannot get random bytes from the kernel: {error}");
        VerbFailure::new(ExitStatus::Failed, sentence)
    })?;
    let nonce = u64::from_be_bytes(nonce);
    let code = DashboardToken::new(role, TokenKind::Code, now(), nonce);
    let code = code.sign(TokenKind::Code, &secret);
    // The part behind `#` stays in the browser: no proxy and no log sees it.
    let link = dashboard.map(|url| format!("{}/#sign-in/{code}", url.trim_end_matches('/')));
    let mut output = VerbOutput::new();
    match format {
        OutputFormat::Text => output.line(link.as_ref().unwrap_or(&code))?,
        OutputFormat::Json => output.json(&json!({
            "code": code,
            "link": link,
            "role": match role {
                DashboardRole::User => "user",
                DashboardRole::Operator => "operator",
            },
            "valid_seconds": SIGN_IN_CODE_MS / 1000,
        }))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

fn now() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    Time(since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }))
}
