//! Tokens for the dashboard and for metrics. The registry receives only the hash of each token.

use eggs_client::{Client, ClientError};
use eggs_proto::registry::{
    IssueMetricsToken, IssueSignInCode, ListMetricsTokens, RevokeMetricsToken,
};
use eggs_proto::sign_in::{METRICS_TOKENS_MAX, SIGN_IN_CODE_MS, TokenHash, TokenKind, token_text};
use eggs_proto::{InvalidArgument, Refusal, Time};
use serde::Serialize;

use crate::error::{AdminResult, ErrorContext as _, reject};
use crate::format::table::TextTable;
use crate::format::time::show_log;
use crate::outcome::ChangeReceipt;
use crate::reports::rows::{ReportRow, TableReport};

/// The name and origin of a metrics token.
#[derive(Debug, Serialize)]
pub struct IssuedToken {
    name: String,
    issued_ms: Time,
    issued_by: String,
}

/// Issues a single-use code with the client's rights, as a link if the dashboard's `url` is given.
///
/// # Errors
/// Fails if the registry is unreachable or refuses the client. A retry issues another code.
pub async fn issue_sign_in_code(client: &Client, url: Option<&str>) -> AdminResult<ChangeReceipt> {
    let code = new_token();
    let grant = client
        .call_registry(IssueSignInCode(TokenHash::of_token(&code)))
        .await;
    let TokenKind::Code(role) = grant.context("get a sign-in code")?.kind else {
        reject!("the registry sent an unexpected reply instead of a sign-in code");
    };
    // The part behind `#` stays in the browser: no proxy and no log sees it.
    let link = url.map(|url| format!("{}/#sign-in/{code}", url.trim_end_matches('/')));
    Ok(ChangeReceipt::new(link.as_ref().unwrap_or(&code).clone())
        .with_value("code", code)
        .with_value("link", link)
        .with_value("role", role.name())
        .with_value("valid_seconds", SIGN_IN_CODE_MS / 1000))
}

/// Issues a token that reads metrics and status. The receipt holds its only copy.
///
/// # Errors
/// `Rejected` if the name is taken, or the cluster has too many tokens.
pub async fn issue_metrics_token(client: &Client, name: &str) -> AdminResult<ChangeReceipt> {
    let token = new_token();
    let request = IssueMetricsToken {
        name: name.into(),
        token: TokenHash::of_token(&token),
    };
    match client.call_registry(request).await {
        Err(ClientError::Refused(Refusal::Exists)) => {
            reject!("the token {name} exists; choose another name, or revoke it first")
        }
        Err(ClientError::Refused(Refusal::Invalid(InvalidArgument::List))) => {
            reject!("the cluster has {METRICS_TOKENS_MAX} tokens already; revoke one first")
        }
        result => result.context(format!("issue the token {name}"))?,
    };
    let receipt = ChangeReceipt::new(token.clone());
    Ok(receipt.with_value("name", name).with_value("token", token))
}

/// Revokes a metrics token.
///
/// # Errors
/// `Rejected` if no token has this name.
pub async fn revoke_metrics_token(client: &Client, name: &str) -> AdminResult<()> {
    match client.call_registry(RevokeMetricsToken(name.into())).await {
        Err(ClientError::Refused(Refusal::NotFound)) => {
            reject!("there is no token {name}; see `eggscli access metrics-token list`")
        }
        result => result.context(format!("revoke the token {name}")),
    }
}

/// Lists the metrics tokens.
///
/// # Errors
/// Fails if the registry is unreachable, or the client lacks the cluster secret.
pub async fn list_metrics_tokens(client: &Client) -> AdminResult<TableReport<IssuedToken>> {
    let (grants, mut tokens) = (client.call_registry(ListMetricsTokens).await, Vec::new());
    for grant in grants.context("list the tokens")? {
        if let TokenKind::Metrics { name } = grant.kind {
            tokens.push(IssuedToken {
                name,
                issued_ms: grant.issued,
                issued_by: grant.holder,
            });
        }
    }
    Ok(TableReport(tokens))
}

/// Generates a secret token from 128 random bits.
pub fn new_token() -> String {
    let mut random = [0; 16];
    getrandom::fill(&mut random).expect("the system has random numbers");
    token_text(random)
}

impl ReportRow for IssuedToken {
    const TITLES: &str = "NAME|ISSUED|BY";
    const IF_EMPTY: &str = "no token";

    fn add_to(&self, table: &mut TextTable) {
        table.add_row(&[&self.name, &show_log(self.issued_ms), &self.issued_by]);
    }
}
