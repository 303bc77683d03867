//! `sign-in` and `metrics-token`. This program chooses each token, and sends only its hash.

use eggs_client::ClientError;
use eggs_proto::registry::{
    IssueMetricsToken, IssueSignInCode, ListMetricsTokens, RevokeMetricsToken,
};
use eggs_proto::sign_in::{
    DashboardGrant, METRICS_TOKENS_MAX, SIGN_IN_CODE_MS, TokenHash, TokenKind, token_text,
};
use eggs_proto::{InvalidArgument, Refusal};
use serde_json::json;

use super::args::{MetricsTokenVerb, SignInArguments};
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::table::{ColumnAlign, lines};
use crate::format::time;
use crate::output::{OutputFormat, VerbOutput};

pub(crate) async fn print_code(
    context: &VerbContext,
    arguments: SignInArguments,
) -> Result<ExitStatus, VerbFailure> {
    let code = new_token()?;
    let grant: DashboardGrant = context
        .client
        .registry(IssueSignInCode(TokenHash::of(&code)))
        .await
        .map_err(|error| VerbFailure::remote("get", "a sign-in code", &error))?;
    let TokenKind::Code(role) = grant.kind else {
        return Err(failed("the registry has not issued a code".into()));
    };
    // The part behind `#` stays in the browser: no proxy and no log sees it.
    let url = arguments.dashboard;
    let link = url.map(|url| format!("{}/#sign-in/{code}", url.trim_end_matches('/')));
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Text => output.line(link.as_ref().unwrap_or(&code))?,
        OutputFormat::Json => output.json(&json!({
            "code": code,
            "link": link,
            "role": role.name(),
            "valid_seconds": SIGN_IN_CODE_MS / 1000,
        }))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

pub(crate) async fn manage_tokens(
    context: &VerbContext,
    verb: MetricsTokenVerb,
) -> Result<ExitStatus, VerbFailure> {
    match verb {
        MetricsTokenVerb::Issue { name, .. } => issue_token(context, &name).await?,
        MetricsTokenVerb::List => list_tokens(context).await?,
        MetricsTokenVerb::Revoke { name, .. } => {
            let revoked = context.client.registry(RevokeMetricsToken(name.clone()));
            revoked
                .await
                .map_err(|error| explain("revoke", &name, &error))?;
        }
    }
    Ok(ExitStatus::Fine)
}

async fn issue_token(context: &VerbContext, name: &str) -> Result<(), VerbFailure> {
    let token = new_token()?;
    let request = IssueMetricsToken {
        name: name.into(),
        token: TokenHash::of(&token),
    };
    let issued = context.client.registry(request).await;
    issued.map_err(|error| explain("issue", name, &error))?;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Text => output.line(&token)?,
        OutputFormat::Json => output.json(&json!({ "name": name, "token": token }))?,
    }
    output.finish()
}

async fn list_tokens(context: &VerbContext) -> Result<(), VerbFailure> {
    let all: Vec<DashboardGrant> = context
        .client
        .registry(ListMetricsTokens)
        .await
        .map_err(|error| VerbFailure::remote("list", "the tokens", &error))?;
    let mut rows = vec![["NAME", "ISSUED", "BY"].map(String::from).to_vec()];
    let mut entries = Vec::new();
    for DashboardGrant {
        kind,
        holder,
        issued,
    } in all
    {
        if let TokenKind::Metrics { name } = kind {
            entries.push(json!({ "name": name, "issued_ms": issued.0, "issued_by": holder }));
            rows.push(vec![name, time::show_log(issued), holder]);
        }
    }
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Text if entries.is_empty() => output.line("no token")?,
        OutputFormat::Text => output.lines(&lines(&[ColumnAlign::Left; 3], &rows))?,
        OutputFormat::Json => output.json(&entries.into())?,
    }
    output.finish()
}

fn explain(action: &str, name: &str, error: &ClientError) -> VerbFailure {
    failed(match error {
        ClientError::Refused(Refusal::Exists) => {
            format!("the token {name} exists; choose another name, or revoke it first")
        }
        ClientError::Refused(Refusal::NotFound) => {
            format!("there is no token {name}; `eggscli metrics-token list` shows all")
        }
        ClientError::Refused(Refusal::Invalid(InvalidArgument::List)) => {
            format!("the cluster has {METRICS_TOKENS_MAX} tokens already; revoke one first")
        }
        other => return VerbFailure::remote(action, format!("the token {name}"), other),
    })
}

fn new_token() -> Result<String, VerbFailure> {
    let mut random = [0; 16];
    getrandom::fill(&mut random)
        .map_err(|error| failed(format!("cannot get random bytes from the kernel: {error}")))?;
    Ok(token_text(random))
}

fn failed(sentence: String) -> VerbFailure {
    VerbFailure::new(ExitStatus::Failed, sentence)
}
