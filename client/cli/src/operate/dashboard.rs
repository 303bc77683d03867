//! `sign-in` and `metrics-token issue|list|revoke`.

use eggs_admin::access::token;
use eggs_client::Client;
use eggs_proto::sign_in::{TOKEN_NAME_BYTES_MAX, is_token_name};

use crate::failure::ExitStatus;
use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Args)]
pub(crate) struct SignInArgs {
    /// The address of the dashboard. If it is given, print a sign-in link instead of the code.
    url: Option<String>,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum MetricsTokenVerb {
    /// Print a new token. It is shown only once, and works until you revoke it.
    Issue {
        /// A name for the token, such as `prometheus`.
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// List the names of all tokens.
    List,
    /// Revoke a token.
    Revoke {
        /// The name of the token.
        #[arg(value_parser = parse_name)]
        name: String,
    },
}

impl SignInArgs {
    pub(super) async fn run(self, client: &Client, format: OutputFormat) -> VerbResult {
        format.print(&token::issue_sign_in_code(client, self.url.as_deref()).await?)
    }
}

impl MetricsTokenVerb {
    pub(super) async fn run(self, client: &Client, format: OutputFormat) -> VerbResult {
        match self {
            Self::Issue { name } => format.print(&token::issue_metrics_token(client, &name).await?),
            Self::List => format.print(&token::list_metrics_tokens(client).await?),
            Self::Revoke { name } => {
                token::revoke_metrics_token(client, &name).await?;
                Ok(ExitStatus::Fine)
            }
        }
    }
}

fn parse_name(name: &str) -> Result<String, String> {
    let rule =
        format!("use 1 to {TOKEN_NAME_BYTES_MAX} letters, digits, dots, dashes or underscores");
    is_token_name(name).then(|| name.into()).ok_or(rule)
}
