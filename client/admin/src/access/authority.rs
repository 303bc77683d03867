//! The certificate authority of a running cluster (ADR 81). All calls need the cluster secret.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use eggs_client::Client;
use eggs_proto::authority::{AuthorityRequest, CertificateChange, CertificateList};
use eggs_proto::credential::{CertificateClaims, CertificateSubject, JoinToken, TrustBundle};
use eggs_proto::registry::{ListCertificates, ListIdentities};
use eggs_proto::{IssuedIdentity, NodeInfo, ProcessRole, Time};
use eggs_rpc::clock;
use serde::Serialize;

use super::secret::{SecretList, write_secrets};
use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::format::table::TextTable;
use crate::format::time::show_log;
use crate::format::{show_list, to_strings};
use crate::outcome::ChangeReceipt;
use crate::session::{AdminSession, ProgressStep};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A server counts as stopped after this time without a heartbeat.
const SILENT_MS: u64 = 30_000;
/// An error names at most this many subjects.
const NAMED_SUBJECTS_MAX: usize = 10;

/// The newest certificate of each subject, sorted by name.
#[derive(Debug, Serialize)]
pub struct AuthorityReport {
    authority: u32,
    replacing: bool,
    certificates: Vec<CertificateReport>,
}

#[derive(Debug, Serialize)]
struct CertificateReport {
    name: String,
    state: CertificateState,
    authority: u32,
    expires_ms: Option<Time>,
}

/// Whether servers accept a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CertificateState {
    Valid,
    /// It is valid until the replacement of its authority is finished.
    Pending,
    Expired,
    Revoked,
    /// Its authority is no longer trusted.
    Outdated,
    /// Its subject has not connected since the registry was created or restored.
    Unseen,
}

/// The subjects that must have a new certificate before a replacement is finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwaitedSubjects {
    /// All subjects of a valid certificate.
    All,
    /// Only running servers. Other subjects need new credentials afterwards.
    RunningServers,
}

/// Lists the certificates that the registry knows.
///
/// # Errors
/// Fails if the registry is unreachable.
pub async fn list_certificates(client: &Client) -> AdminResult<AuthorityReport> {
    refresh_trust(client).await?;
    fetch_certificates(client).await
}

/// Writes a token with which a new host obtains the credentials of `subjects`, once.
///
/// # Errors
/// Fails if the registry is unreachable, or the file exists.
pub async fn invite_host(
    client: &Client,
    file: PathBuf,
    subjects: &[CertificateSubject],
) -> AdminResult<SecretList> {
    list_certificates(client).await?; // to learn the revocations
    let own = client.cluster().rpc().credentials().current();
    let names = Vec::from_iter(BTreeSet::from_iter(to_strings(subjects)));
    let revoked = names.iter().filter_map(|it| own.trust().revoked.get(it));
    let enrolled = revoked.copied().fold(clock::wall(), Ord::max);
    let id = getrandom::u64().expect("the system has random numbers");
    let subject = CertificateSubject::Token(JoinToken { id, names });
    let mut claims = CertificateClaims::new(subject, own.trust(), clock::wall());
    claims.serial.enrolled = enrolled;
    write_secrets([(file, own.issue_claims(claims)?)])
}

/// Revokes all credentials and tokens that were issued for these names so far.
///
/// # Errors
/// Fails if the registry is unreachable or refuses a name. The names before it stay revoked.
pub async fn revoke_subjects(client: &Client, names: &[String]) -> AdminResult<ChangeReceipt> {
    refresh_trust(client).await?;
    for name in names.iter().cloned() {
        let (action, now) = (format!("revoke {name}"), clock::wall());
        let revoked = client.call_registry(CertificateChange::Revoke { name, now });
        revoked.await.context(action)?;
    }
    let known = fetch_certificates(client).await?;
    // The revocations hold even if the file cannot be replaced.
    let _ = store_own_secret(client).await;
    let lines = Vec::from_iter(names.iter().map(|name| {
        let subject = name.parse::<CertificateSubject>();
        let remark = if subject.is_ok_and(|subject| subject.is_authority()) {
            "; it has the key of the authority, so next: eggscli access authority replace"
        } else if known.state_of(name) == CertificateState::Unseen {
            "; no subject of this name has ever connected, so check its spelling"
        } else {
            ""
        };
        format!("{name} is revoked{remark}")
    }));
    Ok(ChangeReceipt::new(lines.join("\n")).with_value("revoked", names))
}

/// Creates a new authority, and updates the client's cluster secret file.
///
/// # Errors
/// `Rejected` until [`finish_replacement`] has ended the previous replacement.
pub async fn replace_authority(client: &Client) -> AdminResult<ChangeReceipt> {
    refresh_trust(client).await?;
    let trust = own_trust(client);
    if trust.previous.is_some() {
        reject!("the last replacement is not finished; next: eggscli access authority finish");
    }
    let generation = trust.generation;
    change_authority(client, &AuthorityRequest::Replace { generation }).await?;
    let new = own_trust(client).generation;
    let message =
        format!("authority {new} signs from now on; next: eggscli access authority finish");
    Ok(ChangeReceipt::new(message).with_value("authority", new))
}

/// Waits for the subjects to renew their certificates, then stops trusting the previous authority.
///
/// # Errors
/// `Rejected` after `timeout`. `Degraded` if a registry process did not confirm. A retry is safe.
pub async fn finish_replacement(
    session: &AdminSession,
    awaited: AwaitedSubjects,
    timeout: Duration,
) -> AdminResult<ChangeReceipt> {
    let client = &session.client;
    refresh_trust(client).await?;
    await_subjects(session, awaited, timeout).await?;
    let (cluster, generation) = (client.cluster(), own_trust(client).generation);
    let finish = AuthorityRequest::Finish { generation };
    // Without its new key, the operator would be locked out.
    store_own_secret(client).await?;
    change_authority(client, &finish).await?;
    // Each process that still trusts the old authority would hand its subject the new key.
    let mut unconfirmed = Vec::new();
    for info in &client.map().nodes {
        if info.node.role() == ProcessRole::Registry
            && let Some(address) = cluster.address_of(info.node)
            && let Err(error) = cluster.ask_authority(address, &finish).await
        {
            unconfirmed.push(format!("{} ({error})", info.node));
        }
    }
    let ended = client.call_registry(CertificateChange::EndSessions).await;
    ended.context("end the dashboard sessions")?;
    if !unconfirmed.is_empty() {
        return Err(AdminError::Degraded(format!(
            "the previous authority is no longer trusted, except at {}; give each such process a \
             new credential with `eggscli access secret issue`, start it, and repeat this command",
            show_list(unconfirmed)
        )));
    }
    let message = format!(
        "the cluster trusts only authority {generation}\nnext: make new safety copies of the \
         cluster secret, and check `eggscli access metrics-token list`"
    );
    Ok(ChangeReceipt::new(message).with_value("authority", generation))
}

/// Waits until no subject is known to depend on the previous authority.
async fn await_subjects(
    session: &AdminSession,
    awaited: AwaitedSubjects,
    timeout: Duration,
) -> AdminResult<()> {
    use CertificateState::{Expired, Outdated, Pending, Revoked, Unseen, Valid};
    let (client, awaits_all) = (&session.client, awaited == AwaitedSubjects::All);
    let (begin, progress) = (Instant::now(), (session.begin_step)(ProgressStep::Wait));
    while own_trust(client).previous.is_some() {
        let known = fetch_certificates(client).await?;
        // A process that has just started may not have checked in yet.
        let map = client.reload_map().await.context("fetch the cluster map")?;
        let is_running = |info: &NodeInfo| map.time.ms_since(info.last_seen) < SILENT_MS;
        let servers = map.nodes.iter().filter(|it| awaits_all || is_running(it));
        let mut pending: BTreeSet<_> = servers.map(|info| info.node.place().to_string()).collect();
        for CertificateReport { name, state, .. } in known.certificates {
            match state {
                Pending if awaits_all => pending.insert(name),
                // A process can still renew it.
                Pending | Expired | Unseen => continue,
                Valid | Revoked | Outdated => pending.remove(&name),
            };
        }
        let count @ 1.. = pending.len() else { break };
        let names = show_list(pending.iter().take(NAMED_SUBJECTS_MAX));
        let waiting = format!("subjects without the new authority ({count}): {names}");
        if begin.elapsed() >= timeout {
            reject!(
                "{waiting}; connect once with each credential while its file is writable, or \
                 revoke it; --force waits only for running servers"
            );
        }
        progress.report_delay(waiting);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn own_trust(client: &Client) -> TrustBundle {
    let credential = client.cluster().rpc().credentials().current();
    credential.trust().clone()
}

async fn refresh_trust(client: &Client) -> AdminResult<()> {
    let checked_in = client.cluster().check_in().await;
    checked_in.context("ask the authority")
}

async fn store_own_secret(client: &Client) -> AdminResult<()> {
    let stored = client.cluster().store_credentials().await;
    stored.context("update the cluster secret")
}

async fn change_authority(client: &Client, request: &AuthorityRequest) -> AdminResult<()> {
    let changed = client.cluster().change_authority(request).await;
    changed.context("change the authority")?;
    store_own_secret(client).await
}

pub(crate) async fn fetch_identities(client: &Client) -> AdminResult<Vec<IssuedIdentity>> {
    let identities = client.call_registry(ListIdentities).await;
    identities.context("list the identities")
}

/// Also adds the registry's revocations to the client's credential.
pub(super) async fn fetch_certificates(client: &Client) -> AdminResult<AuthorityReport> {
    let list = client.call_registry(ListCertificates).await;
    let CertificateList { mut known, revoked } = list.context("list the certificates")?;
    let identities = fetch_identities(client).await?.into_iter();
    let ended: BTreeSet<_> = identities
        .filter(IssuedIdentity::is_revoked)
        .map(|issued| CertificateSubject::name_of_identity(&issued.identity.name))
        .collect();
    let mut trust = own_trust(client);
    trust.add_revocations(&revoked);
    client.cluster().rpc().credentials().learn_trust(&trust)?;
    known.sort_by(|a, b| a.name.cmp(&b.name));
    let certificates = known.into_iter().map(|known| {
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
        CertificateReport {
            name: known.name,
            state,
            authority: known.serial.generation,
            expires_ms: known.expires,
        }
    });
    Ok(AuthorityReport {
        authority: trust.generation,
        replacing: trust.previous.is_some(),
        certificates: certificates.collect(),
    })
}

impl AuthorityReport {
    pub(super) fn state_of(&self, subject: &str) -> CertificateState {
        let all = &self.certificates;
        let found = all.binary_search_by_key(&subject, |certificate| &certificate.name);
        found.map_or(CertificateState::Unseen, |at| all[at].state)
    }
}

impl Display for CertificateState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Display for AuthorityReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = TextTable::new("NAME|STATE|AUTHORITY|EXPIRES");
        for row in &self.certificates {
            let expires = row.expires_ms.map_or("never".into(), show_log);
            table.add_row(&[&row.name, &row.state, &row.authority, &expires]);
        }
        let reminder =
            "the previous authority is still trusted; next: eggscli access authority finish\n";
        write!(f, "{table}{}", if self.replacing { reminder } else { "" })
    }
}
