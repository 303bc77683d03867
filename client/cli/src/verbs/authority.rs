//! `authority list|invite|revoke|replace|finish`: the certificates of a running cluster (ADR 81).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Subcommand;
use eggs_client::{Client, ClientError};
use eggs_proto::authority::{
    AuthorityRequest, CertificateChange, CertificateList, KnownCertificate,
};
use eggs_proto::credential::{
    BadHolderName, CertificateClaims, CertificateHolder, JoinToken, TOKEN_NAMES_MAX, TrustBundle,
};
use eggs_proto::registry::{ListCertificates, ListIdentities};
use eggs_proto::{IssuedIdentity, NodeInfo, ProcessRole};
use eggs_rpc::clock;
use serde_json::json;

use super::secret::{show_expiry, write_files};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::table::{ColumnAlign, lines};
use crate::output::{OutputFormat, print_report};

/// Pause between two looks at the holders that `finish` waits for.
const PAUSE: Duration = Duration::from_secs(1);
/// A server that was silent for so many milliseconds does not run.
const SILENT_MS: u64 = 30_000;
/// Most names in an error.
const NAMED_MAX: usize = 10;

/// What to do with the authority.
#[derive(Debug, Subcommand)]
pub enum AuthorityVerb {
    /// List the newest certificate of each holder that has connected.
    List,
    /// Write a token with which a new host gets its credentials, once and within a day.
    Invite {
        /// A file that does not exist; for `eggscli secret join` on the new host.
        file: PathBuf,
        /// Processes such as blocks7, or client secrets such as client-host7.
        #[arg(required = true, num_args = 1..=TOKEN_NAMES_MAX)]
        names: Vec<CertificateHolder>,
    },
    /// Revoke all credentials and tokens that were issued for these names so far.
    Revoke {
        /// Processes such as blocks7, client secrets such as client-host7, or identity:NAME for an
        /// identity that a restored registry does not know.
        #[arg(required = true, value_parser = parse_revocable)]
        names: Vec<String>,
    },
    /// Make a new authority. Running processes and clients get its certificates by themselves.
    Replace,
    /// End the trust in the previous authority, once all holders have left it.
    Finish {
        /// Seconds to wait for the holders.
        #[arg(long, value_name = "SECONDS", default_value_t = 60)]
        wait: u64,
        /// Wait only for servers that run. All other holders of the previous authority need new
        /// credentials afterwards.
        #[arg(long)]
        force: bool,
    },
}

fn parse_revocable(name: &str) -> Result<String, BadHolderName> {
    CertificateHolder::is_revocable(name)
        .then(|| name.to_owned())
        .ok_or(BadHolderName)
}

/// Whether servers accept a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CertificateState {
    Valid,
    /// It is valid until the replacement of its authority is finished.
    Pending,
    Expired,
    Revoked,
    /// Its authority is no longer trusted.
    Outdated,
}

impl CertificateState {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Pending => "pending",
            Self::Expired => "expired",
            Self::Revoked => "revoked",
            Self::Outdated => "outdated",
        }
    }
}

pub(crate) async fn run(
    client: &Client,
    format: OutputFormat,
    verb: &AuthorityVerb,
) -> Result<ExitStatus, VerbFailure> {
    client.cluster().check_in().await.map_err(not_answered)?;
    match verb {
        AuthorityVerb::List => print_certificates(client, format).await,
        AuthorityVerb::Invite { file, names, .. } => invite_host(client, format, file, names).await,
        AuthorityVerb::Revoke { names, .. } => revoke_names(client, format, names).await,
        AuthorityVerb::Replace => replace_authority(client, format).await,
        AuthorityVerb::Finish { wait, force, .. } => {
            let awaited = if *force {
                AwaitedHolders::RunningServers
            } else {
                AwaitedHolders::All
            };
            await_holders(client, awaited, Duration::from_secs(*wait)).await?;
            finish_replacement(client, format).await
        }
    }
}

/// The holders without which a replacement is not finished.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AwaitedHolders {
    All,
    RunningServers,
}

async fn finish_replacement(
    client: &Client,
    format: OutputFormat,
) -> Result<ExitStatus, VerbFailure> {
    let (cluster, generation) = (client.cluster(), own_trust(client).generation);
    let finish = AuthorityRequest::Finish { generation };
    // Without its new key, the operator would be locked out.
    store_own_secret(client).await?;
    change_authority(client, &finish).await?;
    // Each process that still trusts the old authority would hand its holder the new key.
    let mut unconfirmed = Vec::new();
    for info in &client.map().nodes {
        if let (ProcessRole::Registry, Some(address)) =
            (info.node.role(), cluster.address(info.node))
            && let Err(error) = cluster.ask_authority(address, &finish).await
        {
            unconfirmed.push(format!("{} ({error})", info.node));
        }
    }
    let change = CertificateChange::EndSessions;
    client.registry(change).await.map_err(not_answered)?;
    if !unconfirmed.is_empty() {
        let sentence = format!(
            "the previous authority has ended, except at {}; give such a process a new credential \
             with `eggscli secret issue`, start it, and repeat this command",
            unconfirmed.join(", ")
        );
        return Err(VerbFailure::new(ExitStatus::Degraded, sentence));
    }
    let text = [
        format!("the cluster trusts only authority {generation}"),
        "next: make new safety copies of the cluster secret, and check `eggscli metrics-token list`".into(),
    ];
    print_report(format, &text, &json!({ "authority": generation }))
}

fn own_trust(client: &Client) -> TrustBundle {
    client
        .cluster()
        .rpc()
        .credentials()
        .current()
        .trust()
        .clone()
}

fn not_answered(error: impl Into<ClientError>) -> VerbFailure {
    VerbFailure::remote("ask", "the authority", &error.into())
}

async fn store_own_secret(client: &Client) -> Result<(), VerbFailure> {
    let stored = client.cluster().store_credentials().await;
    stored.map_err(|error| VerbFailure::local("update", "the cluster secret", &error))
}

async fn change_authority(client: &Client, request: &AuthorityRequest) -> Result<(), VerbFailure> {
    client
        .cluster()
        .change_authority(request)
        .await
        .map_err(not_answered)?;
    store_own_secret(client).await
}

/// Returns all certificates in order of their names. The operator's credential learns the
/// revocations.
pub(super) async fn fetch_certificates(
    client: &Client,
) -> Result<Vec<(KnownCertificate, CertificateState)>, VerbFailure> {
    let list = client.registry(ListCertificates).await;
    let CertificateList { mut known, revoked } = list.map_err(not_answered)?;
    let identities: Vec<IssuedIdentity> = client
        .registry(ListIdentities)
        .await
        .map_err(not_answered)?;
    let ended = identities.iter().filter(|issued| issued.is_revoked());
    let ended: BTreeSet<_> = ended
        .map(|issued| CertificateHolder::name_of_identity(&issued.identity.name))
        .collect();
    let mut trust = own_trust(client);
    trust.add_revocations(&revoked);
    client.cluster().rpc().credentials().hear_trust(&trust)?;
    known.sort_by(|a, b| a.name.cmp(&b.name));
    let judge = |known: KnownCertificate| {
        // Two replacements have begun at once. The previous authority has signed both.
        let is_rival = trust.previous.is_some() && known.serial.generation == trust.generation;
        let state = if trust.has_revoked(&known.name, known.serial) || ended.contains(&known.name) {
            CertificateState::Revoked
        } else if !trust.has_authority(known.authority) && !is_rival {
            CertificateState::Outdated
        } else if known.expires.is_some_and(|at| at <= clock::wall()) {
            CertificateState::Expired
        } else if known.authority != trust.fingerprint() {
            CertificateState::Pending
        } else {
            CertificateState::Valid
        };
        (known, state)
    };
    Ok(known.into_iter().map(judge).collect())
}

async fn print_certificates(
    client: &Client,
    format: OutputFormat,
) -> Result<ExitStatus, VerbFailure> {
    let mut rows = vec![
        ["NAME", "STATE", "AUTHORITY", "EXPIRES"]
            .map(String::from)
            .to_vec(),
    ];
    let mut entries = Vec::new();
    for (known, state) in fetch_certificates(client).await? {
        let (authority, state) = (known.serial.generation, state.name());
        entries.push(json!({
            "name": known.name, "state": state, "authority": authority, "expires_ms": known.expires,
        }));
        rows.push(vec![
            known.name,
            state.into(),
            authority.to_string(),
            show_expiry(known.expires),
        ]);
    }
    let (mut text, trust) = (lines(&[ColumnAlign::Left; 4], &rows), own_trust(client));
    let is_replacing = trust.previous.is_some();
    if is_replacing {
        text.push("the previous authority is still trusted; next: eggscli authority finish".into());
    }
    let json = json!({ "authority": trust.generation, "replacing": is_replacing, "certificates": entries });
    print_report(format, &text, &json)
}

async fn invite_host(
    client: &Client,
    format: OutputFormat,
    file: &Path,
    names: &[CertificateHolder],
) -> Result<ExitStatus, VerbFailure> {
    fetch_certificates(client).await?;
    let own = client.cluster().rpc().credentials().current();
    let names: BTreeSet<String> = names.iter().map(ToString::to_string).collect();
    let revoked = names
        .iter()
        .filter_map(|name| own.trust().revoked.get(name));
    let enrolled = revoked.copied().fold(clock::wall(), Ord::max);
    let id = getrandom::u64().expect("the system has random numbers");
    let holder = CertificateHolder::Token(JoinToken {
        id,
        names: names.into_iter().collect(),
    });
    let mut claims = CertificateClaims::new(holder, own.trust(), clock::wall());
    claims.serial.enrolled = enrolled;
    write_files(format, &[(file.to_owned(), own.issue_claims(claims)?)])
}

async fn revoke_names(
    client: &Client,
    format: OutputFormat,
    names: &[String],
) -> Result<ExitStatus, VerbFailure> {
    for name in names {
        let change = CertificateChange::Revoke {
            name: name.clone(),
            now: clock::wall(),
        };
        let request = change;
        client
            .registry(request)
            .await
            .map_err(|error| VerbFailure::remote("revoke", name, &error))?;
    }
    let known = fetch_certificates(client).await?;
    // If the file cannot be replaced, the revocations hold all the same.
    let _ = store_own_secret(client).await;
    let describe = |name: &String| {
        let remark = if name
            .parse()
            .is_ok_and(|holder: CertificateHolder| holder.is_authority())
        {
            "; it has the key of the authority, so next: eggscli authority replace"
        } else if known.iter().all(|(known, _)| known.name != *name) {
            "; no holder of this name has ever connected, so check its spelling"
        } else {
            ""
        };
        format!("{name} is revoked{remark}")
    };
    let text: Vec<String> = names.iter().map(describe).collect();
    print_report(format, &text, &json!({ "revoked": names }))
}

async fn replace_authority(
    client: &Client,
    format: OutputFormat,
) -> Result<ExitStatus, VerbFailure> {
    let TrustBundle {
        generation,
        previous,
        ..
    } = own_trust(client);
    if previous.is_some() {
        let sentence = "the last replacement is not finished; next: eggscli authority finish";
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    change_authority(client, &AuthorityRequest::Replace { generation }).await?;
    let new = own_trust(client).generation;
    let line = format!("authority {new} signs from now on; next: eggscli authority finish");
    print_report(format, &[line], &json!({ "authority": new }))
}

/// Waits until no holder is known to depend on the previous authority.
async fn await_holders(
    client: &Client,
    awaited: AwaitedHolders,
    patience: Duration,
) -> Result<(), VerbFailure> {
    let (began, progress) = (Instant::now(), indicatif::ProgressBar::new_spinner());
    while own_trust(client).previous.is_some() {
        let known = fetch_certificates(client).await?;
        // A process that has just started may not have checked in yet.
        let map = client.reload_map().await.map_err(not_answered)?;
        let is_awaited = |info: &&NodeInfo| {
            awaited == AwaitedHolders::All || map.time.ms_since(info.last_seen) < SILENT_MS
        };
        let mut pending: BTreeSet<String> = map
            .nodes
            .iter()
            .filter(is_awaited)
            .map(|info| info.node.place().to_string())
            .collect();
        for (known, state) in known {
            match state {
                CertificateState::Pending if awaited == AwaitedHolders::All => {
                    pending.insert(known.name);
                }
                // A process can still renew it.
                CertificateState::Pending | CertificateState::Expired => {}
                CertificateState::Valid
                | CertificateState::Revoked
                | CertificateState::Outdated => {
                    pending.remove(&known.name);
                }
            }
        }
        if pending.is_empty() {
            break;
        }
        let names = Vec::from_iter(pending.iter().take(NAMED_MAX).cloned()).join(", ");
        let waiting = format!(
            "holders without the new authority ({}): {names}",
            pending.len()
        );
        if began.elapsed() >= patience {
            let sentence = format!(
                "{waiting}; use each credential once where its file can be replaced, or revoke it; --force leaves out all but running servers"
            );
            return Err(VerbFailure::new(ExitStatus::Failed, sentence));
        }
        progress.set_message(waiting);
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}
